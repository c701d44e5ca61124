"""Tells a network what its clips show."""

from __future__ import annotations

from models import Network
from models.diffusion.prompted import Prompted
from pipelines.support.errors import VSRError


def tell(network: Network, prompt: str | None, where: str = "--prompt") -> None:
    """Give a network a prompt, unless that is None. `where` is the place that the user wrote it in.

    Raises:
        VSRError: the network takes none, or the prompt is not text.
    """
    if prompt is None:
        return
    if not isinstance(network, Prompted):
        raise VSRError(
            f"{network.name} takes no text: omit {where}, or choose a network that does, such as star."
        )
    try:
        prompt.encode()
    except UnicodeEncodeError as error:
        raise VSRError(
            f"{where} has bytes that are not UTF-8: write it in that encoding."
        ) from error
    network.prompt = prompt
