"""The base class of video codec steps, which encode the whole clip and decode it again.

Papers on compressed video super-resolution use two settings. Test sets are encoded by `ffmpeg -c:v
libx264 -crf {15,25,35} -preset medium -pix_fmt yuv420p` from the LR frames at the clip's own frame
rate. Training sets have a bit rate of 10,000 to 100,000 at one frame per second, i.e. that many
bits per frame (Chan et al., "Investigating Tradeoffs in Real-World Video Super-Resolution", CVPR
2022). Papers specify neither the GOP size nor the colour matrix. Here they are the encoder's
default and BT.601 limited range; the parameters of every clip record them with the exact ffmpeg
arguments.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING, ClassVar, Self, cast

from pydantic import model_validator

from pipelines.degradations.base import BaseStep, step_class
from pipelines.degradations.entries import ClipState, Entry, per_clip
from pipelines.degradations.steps import resize
from pipelines.params.degradations import Drawn, Range, high, low, middle

if TYPE_CHECKING:
    import numpy as np
    from numpy.random import Generator

    from pipelines.clips import video
    from pipelines.degradations.streams import Stream


class Codec(BaseStep):
    """Compression by an ffmpeg encoder. Subclasses have the fields `bit_rate` and `fps`."""

    whole_clip = True
    encoder: ClassVar[video.Encoder]
    min_side: ClassVar[int] = 0
    """The shortest side that the encoder takes."""
    min_width: ClassVar[int] = 0

    if TYPE_CHECKING:  # as fields, they would change the order of keys in manifests
        bit_rate: Drawn | None
        fps: float | None

    def draw(self, generator: Generator, state: ClipState) -> list[Entry]:
        # A video stream has one frame size: that of the first frame.
        resized = (
            [resize.entry_for("bilinear", state.sizes[:1] * state.count, state)]
            if len(set(state.sizes)) > 1
            else []
        )
        bit_rate = None if self.bit_rate is None else round(per_clip(self.bit_rate, generator))
        entry = {**self.model_dump(), "bit_rate": bit_rate, "fps": self.fps or state.fps}
        if isinstance(crf := getattr(self, "crf", None), Range):
            entry["crf"] = int(generator.integers(math.ceil(crf.low), math.floor(crf.high) + 1))
        if "pixel_format" in entry:
            entry["pixel_format"] = entry["pixel_format"] or "yuv420p"
        return [*resized, entry]

    @classmethod
    def apply_to_stream(cls, entry: Entry, stream: Stream) -> Stream:
        """Encode the whole stream, and add the encoder's record to the entry as `measured`."""
        from pipelines.clips.levels import quantise

        decoded, entry["measured"] = stream.stack.enter_context(
            compress(entry, map(quantise, stream.frames()))
        )
        return stream.with_frames(map(stream.tensor, decoded))

    def check(self) -> None:
        check([self.op])

    def bits_level(self, pixels: float) -> float:
        """The binary logarithm of the typical bits per pixel, for frames of `pixels` pixels."""
        assert self.bit_rate is not None
        return math.log2(middle(self.bit_rate) / (self.fps or 25) / pixels)


class ConstantQuality(Codec):
    """A codec with either a `crf`, which may be a range of whole numbers, or a `bit_rate`."""

    codec: ClassVar[str]
    """ffmpeg's name of the codec, by which `diagnosis.compression.SCALES` knows it."""
    crfs: ClassVar[range]
    """The values that `crf` can have."""
    usual: ClassVar[Mapping[str, object]] = {}
    """The other keys with which `diagnosis.compression.SCALES` were measured."""

    if TYPE_CHECKING:
        crf: int | Range | None

    @model_validator(mode="after")
    def _check(self) -> Self:
        if (self.crf is None) == (self.bit_rate is None):
            raise ValueError("set either crf or bit_rate")
        if self.crf is not None and not {low(self.crf), high(self.crf)} <= {*self.crfs}:
            raise ValueError(f"crf must be a whole number from {self.crfs[0]} to {self.crfs[-1]}")
        return self

    def compression(self, pixels: float) -> tuple[str, float]:
        if self.crf is None:
            return f"{self.codec} by bits", self.bits_level(pixels)
        return f"{self.codec} by crf", self.level(middle(self.crf))

    @staticmethod
    def level(crf: float) -> float:
        """A measure of `crf` that is about linear in the CRF of x264."""
        return crf


def check(ops: Iterable[str]) -> None:
    """Check that this machine has the encoders that the steps with these `ops` need.

    Raises:
        VSRError: one is missing; the message says how to install it.
    """
    from pipelines.clips import video

    for step in map(step_class, ops):
        if issubclass(step, Codec):
            video.check_encoder(step.encoder)


@contextmanager
def compress(
    step: Entry, frames: Iterable[np.ndarray], copy_to: Path | None = None
) -> Iterator[tuple[Iterator[np.ndarray], dict[str, object]]]:
    """Encode and decode a clip.

    If the pixel format subsamples chroma along an odd side, or a side is too short for the encoder,
    the last row or column is repeated for the encoder and cropped again.

    Args:
        step: a drawn entry: `op`, and the arguments of `video.recompressed`.
        frames: (H, W, 3) uint8 RGB. All are read on entering the context, one at a time.
        copy_to: a file that gets a copy of the encoded stream.

    Returns:
        A context of the decoded frames, (H, W, 3) uint8 RGB, and of a record of the encoding, see
        `video.recompressed`.
    """
    import numpy as np

    from pipelines.clips import video
    from pipelines.clips.video.frames import subsampling

    pixel_format: video.PixelFormat = step.get("pixel_format") or "yuv420p"
    frames = iter(frames)
    first = next(frames, None)
    if first is not None:
        frames = chain([first], frames)
    height, width = (0, 0) if first is None else first.shape[:2]
    down, across = subsampling(pixel_format)
    codec = cast(type[Codec], step_class(step["op"]))
    bottom = max(-height % down, codec.min_side - height)
    right = max(-width % across, codec.min_side - width, codec.min_width - width)
    if bottom or right:
        frames = (np.pad(frame, ((0, bottom), (0, right), (0, 0)), mode="edge") for frame in frames)
    with video.recompressed(
        frames,
        step["fps"],
        codec.encoder,
        crf=step.get("crf"),
        bit_rate=step.get("bit_rate"),
        preset=step.get("preset"),
        gop=step.get("gop"),
        pixel_format=pixel_format,
        copy_to=copy_to,
    ) as (decoded, info):
        yield (frame[:height, :width] for frame in decoded) if bottom or right else decoded, info
