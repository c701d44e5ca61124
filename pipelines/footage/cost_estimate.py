"""Prints the estimated cost of a network with frozen parts, before those parts are downloaded."""

from __future__ import annotations

from collections.abc import Sequence

from pipelines.footage.folders import say
from pipelines.footage.model import Model
from pipelines.footage.pieces import Pieces
from pipelines.restoring.tiles import Size


def announce(model: Model, clips: Sequence[tuple[int, Size]], pieces: Pieces) -> None:
    """Print the resources and time that restoring will need, then fetch the frozen parts.

    Does nothing for a network without frozen (pretrained, separately stored) parts.

    Raises:
        VSRError: the network cannot restore the clips, or a part cannot be downloaded.

    Args:
        clips: the frame count and (height, width) of each clip.
        pieces: the windows and tiles that the clips are restored in.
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
