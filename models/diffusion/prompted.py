"""Marks the networks that are guided by text."""


class Prompted:
    """A network that is guided by text. `prompt` says what the clips show. It belongs to them, and
    is not saved with the network.
    """

    prompt: str = ""
