"""Reads the properties of a video file from libav's structures.

The number of packets is not the number of frames: they differ for field pictures, packed B-frames,
hidden frames and recordings that begin within a group of pictures. So `probe` decodes a file once
before any work.
"""

from __future__ import annotations

import math
import re
import struct
from dataclasses import dataclass, field
from fractions import Fraction
from pathlib import Path
from typing import Any

import av
import numpy as np
from av.sidedata.sidedata import Type as SideData

from pipelines.clips.video import colour_tags
from pipelines.clips.video.frames import rational
from pipelines.clips.video.process import damaged
from pipelines.clips.video.raw import Raw
from pipelines.clips.video.reader import (
    Extras,
    Sound,
    VideoReader,
    fraction,
    has_alpha,
    packet_times,
    side_data,
)
from pipelines.support.errors import VSRError

HD = 720
"""From this height on, players assume BT.709 for a file without a matrix tag; below, BT.601."""

_WITHIN = {
    SideData.A53_CC: "closed captioning",
    SideData.DYNAMIC_HDR_PLUS: "HDR10+ metadata",
    SideData.DOVI_METADATA: "Dolby Vision metadata",
    SideData.DOVI_RPU_BUFFER: "Dolby Vision metadata",
}
"""Display names of the per-frame side data that a remade video loses."""

_MS = Fraction(1, 1000)


@dataclass(frozen=True)
class HdrMetadata:
    """HDR metadata.

    `display` is the mastering display (SMPTE ST 2086): x and y of red, green, blue and white, then
    the minimum and maximum luminance in cd/m². `content` is the light level (CTA-861.3): MaxCLL and
    MaxFALL.
    """

    display: tuple[Fraction, ...] | None = None
    content: tuple[int, int] | None = None


@dataclass(frozen=True)
class VideoInfo:
    """The properties of a video file: size, timing, colours and other tracks.

    Attributes:
        width, height: of the decoded frames, after the file's rotation.
        coded: the (height, width) as stored, before the rotation.
        fps: the exact frame rate, or the mean rate if `variable`.
        frames: the number of displayed frames.
        variable: whether the frame rate varies, so that frames are not evenly spaced to within 1
            ms.
        start: the time of the first frame, in seconds from the start of the file; audio may begin
            earlier.
        sound: the audio tracks.
        pixel_aspect: the width of a pixel divided by its height.
        matrix, primaries, transfer, range: the colour tags; None if the file has none.
        interlaced: whether the file is tagged as interlaced, so that a frame is two fields of
            different times.
        codec, pixels: ffmpeg's names of the codec and the pixel format.
        depth: bits per channel.
        alpha: whether any pixel is transparent.
        last: how long the last frame is displayed, in seconds.
        base, ticks: the time of every frame, relative to the first, is `ticks` times `base`
            seconds.
        repeats: how often each decoded frame is displayed; None for once.
        lost: the number of frames at the (start, end) that cannot be decoded.
        origin: the start of the file on its own clock, in seconds.
        hdr, extras: see their classes.
        raw: the format of a file without a header; None for others.
        span: for a trimmed video, its start and end in seconds on the file's own clock. All other
            attributes then describe the trimmed part.
        siting: the tag for the position of the chroma samples, such as "left"; None without one.
    """

    width: int
    height: int
    coded: tuple[int, int]
    fps: Fraction
    frames: int
    variable: bool
    start: Fraction
    sound: tuple[Sound, ...]
    pixel_aspect: Fraction
    matrix: str | None
    primaries: str | None
    transfer: str | None
    range: str | None
    interlaced: bool
    codec: str
    pixels: str
    depth: int
    alpha: bool
    last: Fraction
    base: Fraction
    ticks: np.ndarray = field(repr=False, compare=False)
    repeats: np.ndarray | None = field(repr=False, compare=False)
    lost: tuple[int, int] = (0, 0)
    origin: Fraction = Fraction(0)
    hdr: HdrMetadata = HdrMetadata()
    extras: Extras = Extras()
    raw: Raw | None = None
    span: tuple[Fraction, Fraction] | None = None
    siting: str | None = None

    @property
    def audio(self) -> tuple[str, ...]:
        """The codecs of the audio tracks."""
        return tuple(track.codec for track in self.sound)

    @property
    def has_audio(self) -> bool:
        return bool(self.sound)

    @property
    def rgb(self) -> bool:
        """Whether pixels are stored as RGB and need no matrix."""
        return self.matrix == "gbr" or _is_rgb(self.pixels)

    @property
    def grey(self) -> bool:
        return self.pixels.startswith("gray")

    def times(self) -> list[Fraction]:
        """The time of every displayed frame, in seconds from the start of the file."""
        if not self.variable:
            return [self.start + index / self.fps for index in range(self.frames)]
        return [self.start + int(tick) * self.base for tick in self.ticks]


def probe(
    path: Path, *, by_packets: bool = False, first_only: bool = False, raw: Raw | None = None
) -> VideoInfo:
    """Decode a video file once and return its properties.

    Args:
        path: the file.
        by_packets: decode only the first frame, and assume that every packet is one such frame.
            That holds for videos that `encoding` has written. Damage and transparency in later
            frames go unnoticed.
        first_only: read only the first frame, and describe the video as if it ended there.
        raw: the format of a raw file, instead of the one in its name.

    Raises:
        VSRError: the file is missing, has no video, is truncated or damaged, or its frames change
            size.
    """
    with VideoReader(path, raw, rough="all") as file:
        sizes: set[tuple[int, int]] = set()
        stamps: list[int | None] = []
        durations: list[int] = []
        side_data_names: set[str] = set()
        first = None
        opaque = True
        for frame in file.frames():
            first = first or _FirstFrame(frame, file.stream)
            size = (frame.width, frame.height)
            if sizes and size not in sizes:
                old_size = "x".join(map(str, sizes.pop()))
                raise VSRError(
                    f"{path} changes from {old_size} to {size[0]}x{size[1]}: cut it there, into "
                    "two videos."
                )
            sizes.add(size)
            stamps.append(frame.pts)
            durations.append(frame.duration)
            side_data_names |= {
                _WITHIN[data.type] for data in side_data(frame) if data.type in _WITHIN
            }
            if opaque and first.alpha:
                opaque = bool(frame.reformat(format="rgba").to_ndarray()[..., 3].min() == 255)
            if first_only:
                break
            if by_packets:
                stamps, durations = map(
                    list, zip(*packet_times(path, file.stream.index), strict=True)
                )
                break
        file.check()
        if first is None:
            raise damaged(path, "none of its frames can be decoded")
        base = fraction(file.stream.time_base) or Fraction(1)
        tagged_fps = fraction(file.stream.guessed_rate or file.stream.average_rate) or None
        ticks, repeats = _frame_times(file, stamps, durations, base, tagged_fps)
        fps, variable = frame_rate(ticks, base, tagged_fps)
        origin = Fraction(file.container.start_time or 0, av.time_base)
        start = max(Fraction(0), int(ticks[0]) * base - origin)
        transposed = file.rotation is not None and file.rotation[0]
        width, height = next(iter(sizes))
        aspect = file.pixel_aspect()
        extras = file.extras(side_data_names)
        last = durations[-1] * base
        # The last frame's duration may be unknown or rounded.
        if not last or abs(last - 1 / fps) <= max(_MS, base) or repeats is not None:
            last = 1 / fps
        return VideoInfo(
            width=height if transposed else width,
            height=width if transposed else height,
            coded=(height, width),
            fps=fps,
            frames=len(ticks),
            variable=variable,
            start=start,
            sound=file.sound(origin),
            pixel_aspect=1 / aspect if transposed else aspect,
            matrix=file.colours.matrix,
            primaries=file.colours.primaries,
            transfer=file.colours.transfer,
            range=file.colours.range,
            siting=first.siting,
            interlaced=first.interlaced,
            codec=file.stream.codec_context.codec.canonical_name,
            pixels=first.pixels,
            depth=first.depth,
            alpha=not opaque,
            last=last,
            base=base,
            ticks=ticks - ticks[0],
            repeats=repeats,
            lost=file.lost(stamps),
            origin=origin,
            hdr=first.hdr,
            extras=extras if _counts(extras.timecode, fps, variable) else extras.without_timecode(),
            raw=file.raw,
        )


class _FirstFrame:
    """The pixel format, chroma siting, interlacing and HDR metadata of a video's first frame."""

    def __init__(self, frame: av.VideoFrame, stream: Any) -> None:
        self.pixels = frame.format.name
        self.depth = max((part.bits for part in frame.format.components), default=8)
        self.depth = 8 if self.pixels == "pal8" else self.depth
        self.alpha = has_alpha(frame.format)
        self.siting = colour_tags.siting(frame)
        self.interlaced = (
            bool(frame.interlaced_frame) or stream.codec_context.field_order > _PROGRESSIVE
        )
        self.hdr = _hdr(frame)


_PROGRESSIVE = 1
"""libav's `AV_FIELD_PROGRESSIVE`. 0 is unknown, and higher values are orders of two fields."""


def _hdr(frame: av.VideoFrame) -> HdrMetadata:
    display = content = None
    for data in side_data(frame):
        if data.type == SideData.MASTERING_DISPLAY_METADATA:
            numbers = struct.unpack("20i2i", bytes(data)[:88])
            if all(numbers[1:20:2]) and all(numbers[20:]):
                display = tuple(Fraction(*numbers[i : i + 2]) for i in range(0, 20, 2))
        elif data.type == SideData.CONTENT_LIGHT_LEVEL:
            levels = struct.unpack("2I", bytes(data)[:8])
            content = levels if any(levels) else None  # 0 means unknown
    return HdrMetadata(display, content)


def _frame_times(
    file: VideoReader,
    stamps: list[int | None],
    durations: list[int],
    base: Fraction,
    reference: Fraction | None,
) -> tuple[np.ndarray, np.ndarray | None]:
    """Return the times of all displayed frames, and how often each decoded frame is displayed.

    The times are strictly increasing ticks of `base` seconds. The repeat counts are None unless an
    AVI has dropped frames. `reference` is the frame rate that the file is tagged with.
    """
    count = len(stamps)
    slots = file.avi_slots(stamps)
    if slots is not None:
        if slots:
            slots = slots[:count] + [slots[-1] + 1 + i for i in range(count - len(slots))]
        else:
            slots = list(range(count))
        if len(set(slots)) == count:
            step = math.gcd(*(b - a for a, b in zip(slots, slots[1:], strict=False))) or 1
            repeats = np.diff(np.array([*slots, slots[-1] + step])) // step
            if repeats.max() < 250:  # a longer gap is a pause, not dropped frames
                return slots[0] + step * np.arange(int(repeats.sum())), (
                    None if (repeats == 1).all() else repeats
                )
    frame_ticks = max(1, round(1 / ((reference or 25) * base)))
    ticks = np.empty(count, np.int64)
    for index, pts in enumerate(stamps):
        if pts is None:
            pts = int(ticks[index - 1]) + (durations[index - 1] or frame_ticks) if index else 0
        ticks[index] = pts
    if (np.diff(ticks) <= 0).any():  # time stamps that go back are meaningless
        return ticks[0] + frame_ticks * np.arange(count), None
    return ticks, None


def frame_rate(
    ticks: np.ndarray, base: Fraction, reference: Fraction | None
) -> tuple[Fraction, bool]:
    """Derive (frame rate, whether it varies) from the times of the frames.

    Containers round times to their unit; a file that was remuxed from Matroska has times in
    milliseconds. So a rate is constant if it explains every time to within one unit or a
    millisecond, and within a quarter of a frame. If several rates do, the one that the file is
    tagged with (`reference`) wins.
    """
    if len(ticks) == 1:
        return (rational(reference) if reference else Fraction(25)), False
    mean = Fraction(len(ticks) - 1, int(ticks[-1] - ticks[0])) / base
    candidates = [
        Fraction(round(mean)),
        Fraction(round(mean * Fraction(1001, 1000))) * Fraction(1000, 1001),
        *([Fraction(reference)] if reference else []),
        rational(mean),
        mean,
    ]
    if reference:
        candidates.sort(key=lambda rate: abs(rate - reference) > Fraction(1, 200))
    for rate in candidates:
        if not rate:
            continue
        tolerance = max(Fraction(1), min(_MS, 1 / rate / 4) / base)
        errors = np.abs(
            (ticks - ticks[0]).astype(np.float64) - np.arange(len(ticks)) / float(rate * base)
        )
        if errors.max() <= float(tolerance) + 1e-6:
            return rate, False
    return mean, True


def _counts(timecode: str | None, fps: Fraction, variable: bool) -> bool:
    """Whether a timecode (SMPTE ST 12-1) is well formed and valid for this frame rate.

    The rate must be constant, and for a drop-frame timecode (`;`) a multiple of 30000/1001.
    """
    match = re.fullmatch(r"\d\d:\d\d:\d\d([:;.])\d\d", timecode or "")
    return (
        match is not None
        and not variable
        and (match[1] == ":" or (fps / Fraction(30000, 1001)).denominator == 1)
    )


def _is_rgb(pixels: str) -> bool:
    return pixels == "pal8" or bool(av.VideoFormat(pixels).is_rgb)
