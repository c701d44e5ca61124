"""Decodes excerpts, and converts them to upright, progressive frames of square pixels in 8 bits."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from fractions import Fraction
from itertools import chain, islice
from pathlib import Path

import av
import numpy as np
from PIL import Image
from pydantic import BaseModel

from pipelines.clips.corpora.source_clips import FRAMES_FPS, Frames, SourceClip, Video
from pipelines.clips.excerpts import bars, framing
from pipelines.clips.excerpts.record import Excerpt, Position, Treatment, span
from pipelines.clips.excerpts.survey import LocalFile
from pipelines.clips.store import ClipAttributes, Frame
from pipelines.clips.video.decoding import rgb_converter
from pipelines.clips.video.display import has_wide_gamut, is_hdr, shown, shown_size
from pipelines.clips.video.fields import CYCLE, Fields
from pipelines.clips.video.images import to_uint8
from pipelines.clips.video.probing import VideoInfo, frame_rate, probe
from pipelines.clips.video.process import damaged
from pipelines.clips.video.reader import fraction, rotated
from pipelines.clips.video.seeking import open_at
from pipelines.params import Excerpts, Split
from pipelines.params.base import optional
from pipelines.support.excerpt_names import clip_name

_BATCH = 8
"""The frames that are converted and passed on together."""


class Request(BaseModel):
    """All that decides an excerpt's frames, beside its file. It is a source clip's `parameters`."""

    video: str
    start: Position
    frames: int
    height: int | None
    width: int | None
    interlacing: Fields | None
    treatment: Treatment | None = optional()

    @property
    def picks(self) -> Sequence[int]:
        """Its frames, counted from the first, once they are progressive."""
        return (self.treatment and self.treatment.picks) or range(self.frames)


def source_clip(
    whole: SourceClip, excerpt: Excerpt, settings: Excerpts, split: Split
) -> SourceClip:
    """An excerpt of the video `whole`, as a clip for `ExcerptReader`."""
    start = Position(frame=excerpt.frame, stamp=excerpt.stamp)
    request = Request(
        video=whole.name,
        start=start,
        frames=settings.frames,
        height=settings.height,
        width=settings.width,
        interlacing=excerpt.interlacing,
        treatment=excerpt.treatment,
    )
    location = whole.location
    if isinstance(location, Frames):
        names = location.names[start.frame :][: request.picks[-1] + 1]
        location = replace(location, names=tuple(names[n] for n in request.picks if n < len(names)))
    elif isinstance(location, Video):
        location = replace(location, kept=range(start.frame, start.frame + settings.frames))
    name = clip_name(whole.name, start.frame)
    parameters = request.model_dump()
    return SourceClip(
        name, split, whole.source, whole.fps, location, parameters, caption=whole.caption
    )


@dataclass
class _Decoded:
    """An excerpt's upright RGB `frames` without their bars, (H, W, 3) uint8 or uint16.

    `seconds` is the time of the first in its video. `conversions` lists what was done to them.
    `timestamps` are their times from the first in seconds, if these are not evenly spaced. All but
    `info` is complete only after the last frame has been read.
    """

    frames: Iterator[np.ndarray] = field(default_factory=lambda: iter(()))
    info: VideoInfo | None = None
    fps: float = FRAMES_FPS
    seconds: float = 0.0
    timestamps: list[float] | None = None
    conversions: list[str] = field(default_factory=list)


class ExcerptReader:
    """A worker that reads one `source_clip` per call, like `clips.ingest.Ingest`.

    The clip's `parameters` in the manifest are its `video`, the number of its first `frame` there,
    that frame's time in `seconds`, its `conversions` in words, its `quality.MEASURES`, and
    `timestamps` if its frames are not spaced exactly evenly. It raises VSRError if the file is missing or damaged.
    """

    def __init__(self) -> None:
        self._local = LocalFile()

    def __call__(self, clip: SourceClip) -> Iterator[list[Frame] | ClipAttributes]:
        request = Request.model_validate(clip.parameters)
        with self._decode(clip, request) as decoded:
            first = next(decoded.frames)
            resize = _Resizer(first, decoded.info, request)
            resized = map(resize, chain([first], decoded.frames))
            while batch := list(islice(resized, _BATCH)):
                yield [{"rgb": frame} for frame in _for_display(batch, decoded.info)]
        parameters: dict[str, object] = {
            "video": request.video,
            "frame": request.start.frame,
            "seconds": round(decoded.seconds, 3),
            "conversions": [*decoded.conversions, *resize.conversions],
            **(request.treatment.measures if request.treatment else {}),
        }
        if decoded.timestamps:
            parameters["timestamps"] = decoded.timestamps
        yield ClipAttributes(clip.split, decoded.fps, *resize.size, clip.source, parameters)

    def still(self, clip: SourceClip, height: int) -> tuple[np.ndarray, float]:
        """A clip's first frame with its bars, (height, W, 3) uint8, and its time in seconds."""
        request = Request.model_validate(clip.parameters | {"frames": 1})
        with self._decode(clip, request, keep_bars=True) as decoded:
            frame, *_ = decoded.frames
        rows, columns = shown_size(frame.shape[:2], decoded.info)
        small = _resize(frame, (height, max(1, round(columns * height / rows))))
        return _for_display([small], decoded.info)[0], decoded.seconds

    @contextmanager
    def _decode(
        self, clip: SourceClip, request: Request, keep_bars: bool = False
    ) -> Iterator[_Decoded]:
        crop = _Crop(request.treatment, keep_bars)
        if isinstance(clip.location, Video):
            path = self._local(replace(clip.location, kept=None))
            with _decode_video(path, request, crop) as decoded:
                yield decoded
        else:
            assert isinstance(clip.location, Frames)
            frames = (crop(frame["rgb"]) for frame in islice(clip.location.read(), request.frames))
            fps = clip.fps or FRAMES_FPS
            decoded = _Decoded(frames, None, fps, request.start.frame / fps)
            yield decoded
        if crop.has_cropped:
            decoded.conversions.append("black bars cropped")
        if request.picks[-1] >= request.frames:
            decoded.fps *= (request.frames - 1) / request.picks[-1]
            decoded.conversions.append("copies of frames left out")


class _Crop:
    """Crops the bars off an excerpt's frames. Without a treatment, its first frame shows them."""

    def __init__(self, treatment: Treatment | None, keep_bars: bool) -> None:
        self._is_known = keep_bars or treatment is not None
        self._picture = treatment.picture if treatment else None
        self.has_cropped = False

    def __call__(self, frame: np.ndarray) -> np.ndarray:
        if not self._is_known:
            (lines,) = bars.of_shots([bars.margins(to_uint8(frame[..., 1]))[None]])
            self._picture, self._is_known = bars.inside(lines, frame.shape[:2]), True
        picture = self._picture.of(frame) if self._picture else frame
        self.has_cropped = picture.shape != frame.shape
        return picture


@contextmanager
def _decode_video(path: Path, request: Request, crop: _Crop) -> Iterator[_Decoded]:
    info = probe(path, first_only=True)
    interlacing, start = request.interlacing, request.start
    length = span(request.picks[-1] + 1, bool(interlacing and interlacing.telecine))
    skipped = start.frame if start.stamp is None else 0
    decoded = _Decoded(info=info, conversions=_colour_conversions(info))
    with open_at(path, start.stamp) as (file, frames):
        base = fraction(file.stream.time_base) or Fraction(1)

        def timed() -> Iterator[av.VideoFrame]:
            stamps = []
            for frame in islice(frames, skipped, skipped + length):
                stamps.append(frame.pts)
                if len(stamps) == length:  # a reader need not ask for more than the last frame
                    _note_times(decoded, request, np.array(stamps), base)
                yield frame
            if len(stamps) < length:
                raise damaged(path, "it has fewer frames than when its excerpts were chosen")

        def upright() -> Iterator[np.ndarray]:
            to_rgb = rgb_converter(info)
            progressive = list(interlacing.undone(timed())) if interlacing else timed()
            for number, frame in enumerate(islice(progressive, request.picks[-1] + 1)):
                if number in request.picks:
                    yield rotated(crop(to_rgb(frame)), file.rotation)

        decoded.frames = upright()
        yield decoded
    if interlacing:
        undone = "restored to film frames" if interlacing.telecine else "deinterlaced"
        decoded.conversions.append(f"{undone} (it is {interlacing})")
    if interlacing and interlacing.telecine:
        decoded.fps, decoded.timestamps = decoded.fps * (CYCLE - 1) / CYCLE, None
    if file.rotation and any(file.rotation):
        decoded.conversions.append("turned upright")
    if decoded.timestamps:
        decoded.conversions.append("variable frame rate kept with each frame's time")


def _note_times(decoded: _Decoded, request: Request, stamps: np.ndarray, base: Fraction) -> None:
    """Set an excerpt's time and frame rate, given its frames' stamps in ticks of `base` seconds."""
    assert decoded.info
    start, tagged_fps = request.start, decoded.info.fps
    if start.stamp is None:  # the file's stamps mean nothing
        decoded.fps, decoded.seconds = float(tagged_fps), float(start.frame / tagged_fps)
        return
    fps, is_variable = frame_rate(stamps, base, tagged_fps)
    decoded.fps, decoded.seconds = float(fps), float(start.stamp * base - decoded.info.origin)
    if is_variable:
        times = stamps[request.picks] - stamps[0]
        decoded.timestamps = [round(float(int(each) * base), 6) for each in times]


def _colour_conversions(info: VideoInfo) -> list[str]:
    conversions = []
    if is_hdr(info):
        transfer = "PQ" if info.transfer == "smpte2084" else "HLG"
        conversions.append(f"HDR ({transfer}) tone-mapped to BT.709")
    elif has_wide_gamut(info):
        conversions.append(f"colours converted from {info.primaries} to BT.709")
    if info.depth > 8:
        conversions.append(f"{info.depth} bits rounded to 8")
    if info.alpha:
        conversions.append("transparency dropped")
    return conversions


def _for_display(frames: Sequence[np.ndarray], info: VideoInfo | None) -> list[np.ndarray]:
    """Convert frames that already have square pixels to uint8 in BT.709."""
    return list(shown(frames, info and replace(info, pixel_aspect=Fraction(1))))


class _Resizer:
    """Downscales an excerpt's frames to square pixels, and crops their longer side.

    Attributes:
        size: the (height, width) of the result.
        conversions: what it does, in words.
    """

    def __init__(self, first: np.ndarray, info: VideoInfo | None, request: Request) -> None:
        self.conversions = []
        aspect = info.pixel_aspect if info else Fraction(1)
        if aspect != 1:
            self.conversions.append(f"pixels of the aspect {aspect} made square")
        treatment, size = request.treatment, (first.shape[0], first.shape[1])
        self._scaled = framing.scaled(size, aspect, treatment.side if treatment else request.height)
        if self._scaled != size:
            self.conversions.append(f"downscaled to {self._scaled[1]}x{self._scaled[0]}")
        if treatment and treatment.too_large_for:
            self.conversions.append(f"made smaller for its {treatment.too_large_for}")
        self.size = framing.cropped(self._scaled, request.width)
        if self.size != self._scaled:
            side = "width" if self.size[0] == self._scaled[0] else "height"
            self.conversions.append(f"cropped to a {side} of {request.width}")

    def __call__(self, frame: np.ndarray) -> np.ndarray:
        top, left = (
            (whole - part) // 2 for whole, part in zip(self._scaled, self.size, strict=True)
        )
        return bars.Picture(top, left, *self.size).of(_resize(frame, self._scaled))


def _resize(frame: np.ndarray, size: tuple[int, int]) -> np.ndarray:
    """Resize (H, W, 3) uint8 or uint16 to a (height, width) with an antialiasing Lanczos filter."""
    lanczos = Image.Resampling.LANCZOS
    if frame.dtype == np.uint8:
        return np.asarray(Image.fromarray(frame).resize(size[::-1], lanczos))
    planes = [Image.fromarray(frame[..., channel].astype(np.float32)) for channel in range(3)]
    resized = np.dstack([np.asarray(plane.resize(size[::-1], lanczos)) for plane in planes])
    return np.asarray(resized.round().clip(0, 65535), np.uint16)
