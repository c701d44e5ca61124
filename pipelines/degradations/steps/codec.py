"""The steps `x264` and `mpeg4`, which differ only in their encoder: the clip is encoded as a whole and decoded again.

Papers on compressed video super-resolution use two settings. Test sets are encoded by `ffmpeg -c:v libx264 -crf {15,25,35}
-preset medium -pix_fmt yuv420p` from the LR frames at the clip's own frame rate. Training sets have a bit rate of 10,000 to
100,000 at one frame per second, i.e. that many bits per frame (Chan et al., "Investigating Tradeoffs in Real-World Video
Super-Resolution", CVPR 2022). Papers specify neither the GOP size nor the colour matrix. Here they are the encoder's default
and BT.601 limited range; the parameters of every clip record them with the exact ffmpeg arguments.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from itertools import chain
from typing import NotRequired, TypedDict, cast

import numpy as np

from pipelines.clips import video
from pipelines.clips.levels import quantise
from pipelines.clips.video.frames import subsampling
from pipelines.degradations.entries import ClipState, Entry, per_clip
from pipelines.degradations.registry import register
from pipelines.degradations.steps import resize
from pipelines.degradations.streams import Stream
from pipelines.params.degradations import X264, Mpeg4

ENCODERS: dict[str, video.Encoder] = {"x264": "libx264", "mpeg4": "mpeg4"}
"""The ffmpeg encoder of each codec step."""


class Values(TypedDict):
    """`op` is `x264` or `mpeg4`; the others are the arguments of `video.recompressed`."""

    op: str
    fps: float
    bit_rate: NotRequired[int | None]
    crf: NotRequired[int | None]
    preset: NotRequired[str]
    gop: NotRequired[int | None]
    pixel_format: NotRequired[video.PixelFormat]


def draw(step: X264 | Mpeg4, generator: np.random.Generator, state: ClipState) -> list[Entry]:
    # A video stream has one frame size: that of the first frame.
    resized = [resize.entry_for("bilinear", state.sizes[:1] * state.count, state)] if len(set(state.sizes)) > 1 else []
    bit_rate = None if step.bit_rate is None else round(per_clip(step.bit_rate, generator))
    entry = {**step.model_dump(), "bit_rate": bit_rate, "fps": step.fps or state.fps}
    if isinstance(step, X264):
        entry["pixel_format"] = step.pixel_format or "yuv420p"
    return [*resized, entry]


def apply(entry: Entry, stream: Stream) -> Stream:
    """Encode the whole stream at once, and add the record of the encoding to the entry as `measured`."""
    decoded, entry["measured"] = stream.stack.enter_context(compress(cast(Values, entry), map(quantise, stream.frames())))
    return stream.with_frames(map(stream.tensor, decoded))


def check(ops: Iterable[str]) -> None:
    """Check that this machine has the encoders that these steps need.

    Raises:
        VSRError: one is missing; the message says how to install it.
    """
    for op in sorted(ENCODERS.keys() & set(ops)):
        video.check_encoder(ENCODERS[op])


@contextmanager
def compress(step: Values, frames: Iterable[np.ndarray]) -> Iterator[tuple[Iterator[np.ndarray], dict[str, object]]]:
    """Encode and decode a clip. If the pixel format subsamples chroma along an odd side, the last row or column is repeated for
    the encoder and cropped again.

    Args:
        step: a drawn entry.
        frames: (H, W, 3) uint8 RGB. All are read on entering the context, one at a time.

    Returns:
        A context of the decoded frames, (H, W, 3) uint8 RGB, and of a record of the encoding, see `video.recompressed`.
    """
    pixel_format: video.PixelFormat = step.get("pixel_format") or "yuv420p"
    frames = iter(frames)
    first = next(frames, None)
    if first is not None:
        frames = chain([first], frames)
    height, width = (0, 0) if first is None else first.shape[:2]
    down, across = subsampling(pixel_format)
    bottom, right = -height % down, -width % across
    if bottom or right:
        frames = (np.pad(frame, ((0, bottom), (0, right), (0, 0)), mode="edge") for frame in frames)
    with video.recompressed(
        frames,
        step["fps"],
        ENCODERS[step["op"]],
        crf=step.get("crf"),
        bit_rate=step.get("bit_rate"),
        preset=step.get("preset"),
        gop=step.get("gop"),
        pixel_format=pixel_format,
    ) as (decoded, info):
        yield (frame[:height, :width] for frame in decoded) if bottom or right else decoded, info


register(X264, draw, apply)
register(Mpeg4, draw, apply)
