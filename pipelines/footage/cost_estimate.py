"""Says what a network with frozen parts needs and how long it will take, before the parts are downloaded."""

from __future__ import annotations

from collections.abc import Sequence

from pipelines.footage.folders import say
from pipelines.footage.model import Model
from pipelines.footage.pieces import Pieces
from pipelines.restoring.tiles import Size


def announce(model: Model, clips: Sequence[tuple[int, Size]], pieces: Pieces) -> None:
    """Forecast the work on clips with these frames and (h, w), and then get the parts. Other networks have nothing to announce.

    Raises:
        VSRError: the network cannot restore the clips, or a part cannot be had.
    """
    if model.network.frozen and clips:
        from pipelines.restoring import forecast

        job = forecast.Job(
            list(clips),
            pieces.window,
            pieces.overlap,
            pieces.mirrored,
            pieces.tile,
            pieces.tile_overlap,
        )
        for sentence in forecast.of_network(model.network, job, model.device, model.speed):
            say(sentence)
        forecast.fetch(model.network)
