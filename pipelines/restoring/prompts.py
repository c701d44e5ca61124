"""Gives a network a text prompt that describes its clips."""

from __future__ import annotations

from models import Network
from models.diffusion.prompted import Prompted
from pipelines.support.errors import VSRError


def tell(network: Network, prompt: str | None, where: str = "--prompt") -> None:
    """Set a network's text prompt; do nothing if `prompt` is None.

    `where` names the option or key that the prompt came from, for error messages.

    Raises:
        VSRError: the network takes no prompt, or the prompt is not valid UTF-8.
    """
    if prompt is None:
        return
    if not isinstance(network, Prompted):
        raise VSRError(
            f"{network.name} takes no text: omit {where}, or choose a network that does, such as "
            "star."
        )
    try:
        prompt.encode()
    except UnicodeEncodeError as error:
        raise VSRError(
            f"{where} has bytes that are not UTF-8: write it in that encoding."
        ) from error
    network.prompt = prompt
