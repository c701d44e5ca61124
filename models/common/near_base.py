"""Lets a block decide how `initial: near_base` treats it; see `pipelines.training.starts.initial`."""


class OwnInitialisation:
    """A block whose layers `near_base` leaves as its constructor initialised them."""

    keeps_layers = True
    """If False, its convolutions first get He initialisation like all others."""

    def initialise_near_base(self) -> None:
        """Adjust the weights after all other layers are initialised. Runs without gradients."""
