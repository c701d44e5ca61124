"""What `vsr restore` does for networks with a prompt or with frozen parts."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Annotated, Any

import typer

Prompt = Annotated[str | None, typer.Option(metavar="TEXT", help="What the footage shows, in English, for star.")]


def announce(network: Any, clips: Iterable[tuple[int, tuple[int, int]]], window: int | None, how: Mapping[str, Any]) -> None:
    """Say what a network with frozen parts needs and how long it will take, and then get the parts.

    Args:
        network: any network.
        clips: the frames and (h, w) of every LR clip.
        window: frames per pass; None for whole clips.
        how: further arguments of `pipelines.restoring.restore.restore`, at least `overlap`, `device` and `speed`.

    Raises:
        VSRError: the network cannot restore the clips, or a part cannot be had.
    """
    if not network.frozen or not (clips := list(clips)):
        return
    from pipelines.restoring import forecast

    job = forecast.Job(clips, window, **{key: value for key, value in how.items() if key not in ("device", "speed")})
    for sentence in forecast.of_network(network, job, how["device"], how["speed"]):
        typer.echo(sentence, err=True)
    forecast.fetch(network)
