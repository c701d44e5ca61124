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
from pipelines.clips.excerpts import bars
from pipelines.clips.excerpts.record import Chosen, Position, span
from pipelines.clips.excerpts.survey import LocalFile
from pipelines.clips.store import ClipAttributes, Frame
from pipelines.clips.video.decoding import rgb_converter
from pipelines.clips.video.display import has_wide_gamut, is_hdr, shown, shown_size
from pipelines.clips.video.fields import CYCLE, Fields
from pipelines.clips.video.images import to_uint8
from pipelines.clips.video.probing import VideoInfo, frame_rate, probe
from pipelines.clips.video.process import damaged
from pipelines.clips.video.reader import rotated
from pipelines.clips.video.seeking import open_at
from pipelines.params import Excerpts, Split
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


def source_clip(
    whole: SourceClip, chosen: Chosen, start: Position, settings: Excerpts, split: Split
) -> SourceClip:
    """The excerpt of the video `whole` that begins at `start`, as a clip for `ExcerptReader`."""
    request = Request(
        video=whole.name,
        start=start,
        frames=settings.frames,
        height=settings.height,
        width=settings.width,
        interlacing=Fields(chosen.field_order, chosen.telecine) if chosen.field_order else None,
    )
    location = whole.location
    if isinstance(location, Frames):
        location = replace(location, names=location.names[start.frame :][: settings.frames])
    elif isinstance(location, Video):
        location = replace(location, kept=range(start.frame, start.frame + settings.frames))
    name = clip_name(whole.name, start.frame)
    parameters = request.model_dump()
    return SourceClip(
        name, split, whole.source, whole.fps, location, parameters, caption=whole.caption
    )


@dataclass
class _Decoded:
    """An excerpt's upright RGB `frames`, (H, W, 3) uint8 or uint16, and what is known about them.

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
    that frame's time in `seconds`, its `conversions` in words, and `timestamps` if its frame rate
    varies. It raises VSRError if the file is missing or damaged.
    """

    def __init__(self) -> None:
        self._local = LocalFile()

    def __call__(self, clip: SourceClip) -> Iterator[list[Frame] | ClipAttributes]:
        request = Request.model_validate(clip.parameters)
        with self._decode(clip, request) as decoded:
            first = next(decoded.frames)
            framing = _Framing(first, decoded.info, request)
            resized = map(framing, chain([first], decoded.frames))
            while batch := list(islice(resized, _BATCH)):
                yield [{"rgb": frame} for frame in _for_display(batch, decoded.info)]
        parameters: dict[str, object] = {
            "video": request.video,
            "frame": request.start.frame,
            "seconds": round(decoded.seconds, 3),
            "conversions": [*decoded.conversions, *framing.conversions],
        }
        if decoded.timestamps:
            parameters["timestamps"] = decoded.timestamps
        yield ClipAttributes(clip.split, decoded.fps, *framing.size, clip.source, parameters)

    def still(self, clip: SourceClip, height: int) -> tuple[np.ndarray, float]:
        """A clip's first frame with its bars, (height, W, 3) uint8, and its time in seconds."""
        request = Request.model_validate(clip.parameters | {"frames": 1, "interlacing": None})
        with self._decode(clip, request) as decoded:
            frame, *_ = decoded.frames
        rows, columns = shown_size(frame.shape[:2], decoded.info)
        small = _resize(frame, (height, max(1, round(columns * height / rows))))
        return _for_display([small], decoded.info)[0], decoded.seconds

    @contextmanager
    def _decode(self, clip: SourceClip, request: Request) -> Iterator[_Decoded]:
        if isinstance(clip.location, Video):
            with _decode_video(self._local(replace(clip.location, kept=None)), request) as decoded:
                yield decoded
        else:
            assert isinstance(clip.location, Frames)
            frames = (frame["rgb"] for frame in islice(clip.location.read(), request.frames))
            fps = clip.fps or FRAMES_FPS
            yield _Decoded(frames, None, fps, request.start.frame / fps)


@contextmanager
def _decode_video(path: Path, request: Request) -> Iterator[_Decoded]:
    info = probe(path, first_only=True)
    interlacing, start = request.interlacing, request.start
    length = span(request.frames, bool(interlacing and interlacing.telecine))
    skipped = start.frame if start.stamp is None else 0
    decoded = _Decoded(info=info, conversions=_colour_conversions(info))
    with open_at(path, start.stamp) as (file, frames):
        base = Fraction(file.stream.time_base or 1)

        def timed() -> Iterator[av.VideoFrame]:
            stamps = []
            for frame in islice(frames, skipped, skipped + length):
                stamps.append(frame.pts)
                if len(stamps) == length:  # a reader need not ask for more than the last frame
                    _note_times(decoded, start, np.array(stamps), base)
                yield frame
            if len(stamps) < length:
                raise damaged(path, "it has fewer frames than when its excerpts were chosen")

        def upright() -> Iterator[np.ndarray]:
            to_rgb = rgb_converter(info)
            progressive = list(interlacing.undone(timed())) if interlacing else timed()
            for frame in islice(progressive, request.frames):
                yield rotated(to_rgb(frame), file.rotation)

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
        decoded.conversions.append("variable frame rate kept, with each frame's time")


def _note_times(decoded: _Decoded, start: Position, stamps: np.ndarray, base: Fraction) -> None:
    """Set an excerpt's time and frame rate, given its frames' stamps in ticks of `base` seconds."""
    assert decoded.info
    tagged_fps = decoded.info.fps
    if start.stamp is None:  # the file's stamps mean nothing
        decoded.fps, decoded.seconds = float(tagged_fps), float(start.frame / tagged_fps)
        return
    fps, is_variable = frame_rate(stamps, base, tagged_fps)
    decoded.fps, decoded.seconds = float(fps), float(start.stamp * base - decoded.info.origin)
    if is_variable:
        decoded.timestamps = [round(float(int(each) * base), 6) for each in stamps - stamps[0]]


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


class _Framing:
    """Crops the bars off an excerpt's frames, downscales them and crops them to their width.

    It never upscales, so pixels are made square by shrinking one side.

    Attributes:
        size: the (height, width) of the result.
        conversions: what it does, in words.
    """

    def __init__(self, first: np.ndarray, info: VideoInfo | None, request: Request) -> None:
        self._rows, self._columns = rows, columns = bars.picture(to_uint8(first))
        self.conversions = []
        if (len(rows), len(columns)) != first.shape[:2]:
            self.conversions.append(f"black bars cropped, leaving {len(columns)}x{len(rows)}")
        aspect = info.pixel_aspect if info else Fraction(1)
        if aspect != 1:
            self.conversions.append(f"pixels of the aspect {aspect} made square")
        height = min(len(rows), request.height or len(rows), round(len(rows) / aspect))
        width = min(len(columns), round(len(columns) * aspect * height / len(rows)))
        self._scaled = height, width
        if self._scaled != (len(rows), len(columns)):
            self.conversions.append(f"downscaled to {width}x{height}")
        self.size = height, min(width, request.width or width)
        if self.size != self._scaled:
            self.conversions.append(f"cropped to a width of {self.size[1]}")

    def __call__(self, frame: np.ndarray) -> np.ndarray:
        rows, columns = self._rows, self._columns
        scaled = _resize(frame[rows.start : rows.stop, columns.start : columns.stop], self._scaled)
        left = (self._scaled[1] - self.size[1]) // 2
        return scaled[:, left : left + self.size[1]]


def _resize(frame: np.ndarray, size: tuple[int, int]) -> np.ndarray:
    """Resize (H, W, 3) uint8 or uint16 to a (height, width) with an antialiasing Lanczos filter."""
    lanczos = Image.Resampling.LANCZOS
    if frame.dtype == np.uint8:
        return np.asarray(Image.fromarray(frame).resize(size[::-1], lanczos))
    planes = [Image.fromarray(frame[..., channel].astype(np.float32)) for channel in range(3)]
    resized = np.dstack([np.asarray(plane.resize(size[::-1], lanczos)) for plane in planes])
    return np.asarray(resized.round().clip(0, 65535), np.uint16)
