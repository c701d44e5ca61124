"""Recovers the compressed stream from which the frames of an LR clip were decoded.

A store keeps only the decoded frames. Its manifest has the drawn degradation, and the encoders are
deterministic. So degrading the HR clip again gives the same stream, which is checked frame by frame.
"""

from __future__ import annotations

import logging
import tempfile
from collections.abc import Iterable
from pathlib import Path

import numpy as np

from pipelines.clips.store import Clip, Store
from pipelines.clips.video.bare_streams import wrap
from pipelines.degradations import recipes
from pipelines.degradations.base import step_class
from pipelines.degradations.steps.codec import Codec, compress
from pipelines.support.errors import VSRError

log = logging.getLogger(__name__)


def why_unavailable(clip: Clip, hr: Store | None) -> str | None:
    """Why the stream of a compressed clip cannot be recovered from the store `hr`, or None."""
    steps = clip.attributes.parameters["steps"]
    if any(entry["op"] == "own" for entry in steps):  # a store must not name code to run
        return "their degradation has a step of your own"
    if not issubclass(step_class(steps[-1]["op"]), Codec):
        return "their degradation goes on after its codec"
    if hr is None or clip.name not in hr.clips:
        return "their HR clips are not in the workspace"
    return None


def write(clip: Clip, hr: Store, frames: Iterable[np.ndarray], path: Path) -> None:
    """Write the stream of a compressed clip to the MP4 file `path`; see `why_unavailable`.

    If the encoder needed an even or larger frame size, the video has that padding, and a warning
    says so.

    Args:
        clip: the LR clip.
        hr: the store with its HR frames.
        frames: its stored frames, (h, w, 3) uint8, which the stream must decode to.
        path: the new file.

    Raises:
        VSRError: the encoder is missing, or the stream decodes to other frames.
    """
    drawn = clip.attributes.parameters
    *earlier_steps, codec = drawn["steps"]
    uncompressed = recipes.remake({**drawn, "steps": earlier_steps}, hr.frames(clip.name))
    with tempfile.TemporaryDirectory(prefix="vsr-stream-") as folder:
        stream = Path(folder, "stream")
        with compress(codec, uncompressed, copy_to=stream) as (decoded, _):
            is_same = all(np.array_equal(frame, next(decoded, ())) for frame in frames)
        if not is_same:
            raise VSRError(
                f"the stream of the clip {clip.name!r} cannot be made again, because its HR clip "
                f"or ffmpeg (then {codec['measured']['ffmpeg']}) has changed: export its frames "
                "with --lossless."
            )
        encoder = step_class(codec["op"])
        assert issubclass(encoder, Codec)
        height, width = wrap(stream, encoder.encoder, path, clip.attributes.fps)
    stored = clip.attributes
    if (height, width) != (stored.height, stored.width):
        log.warning(
            f"{path.name} is {width}x{height}, as its codec needed padding: the clip is its top "
            f"left {stored.width}x{stored.height}."
        )
