"""Reads the tracks of a video file and decodes its frames, through PyAV, which includes libav."""

from __future__ import annotations

import contextlib
import re
import struct
from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from fractions import Fraction
from pathlib import Path
from typing import Any, cast

import av
import numpy as np
from av.sidedata.sidedata import Type as SideData
from av.stream import Discard

from pipelines.clips import limits
from pipelines.clips.video.process import damaged, url, without_tags
from pipelines.clips.video.raw import Raw, is_raw, named
from pipelines.support.errors import VSRError

_BROADCAST = {"mpegts", "mpeg"}
"""Containers of recordings, which may begin and end anywhere."""
_DAMAGE = re.compile(
    r"ended prematurely|partial file|moov atom not found|Truncating packet", re.IGNORECASE
)

# PyAV fails at a frame whose side data is of a kind that it has no name for, such as EXIF. They pass as one that is not read here.
SideData._missing_ = classmethod(lambda kinds, value: kinds.VIDEO_HINT)  # type: ignore[method-assign,assignment]


@dataclass(frozen=True)
class Sound:
    """An audio track: ffmpeg's name of its codec, and its start in seconds from the start of the file."""

    codec: str
    start: Fraction


@dataclass(frozen=True)
class Extras:
    """What a file holds besides video and audio: the codecs of subtitles, the numbers of attachments and chapters, its tags, which
    of its video streams are cover pictures, the timecode of the first frame, the titles of tracks by ffmpeg's specifier such as `a:0`,
    and the names of all that no new video keeps."""

    subtitles: tuple[str, ...] = ()
    attachments: int = 0
    chapters: int = 0
    tags: tuple[tuple[str, str], ...] = ()
    covers: tuple[int, ...] = ()
    timecode: str | None = None
    titles: tuple[tuple[str, str], ...] = ()
    others: tuple[str, ...] = ()

    def without_timecode(self) -> Extras:
        """The same for frames at other times, which have no timecode."""
        return (
            replace(self, timecode=None, others=(*self.others, "timecode"))
            if self.timecode
            else self
        )


class VideoReader:
    """An open video file and its single-threaded decoder; a context manager. `raw` replaces the format in the name of a raw file."""

    def __init__(self, path: Path, raw: Raw | None = None) -> None:
        if not path.is_file():
            raise VSRError(
                f"{path} {'is not a file' if path.exists() else 'does not exist'}: give the path of a video file."
            )
        self.raw = (raw or named(path)) if is_raw(path) else None
        if not self.raw and not _has_complete_boxes(path):
            raise damaged(path, "it ends before its header says")
        self.path = path
        self.rotation: tuple[bool, bool, bool] | None = None
        """How to rotate decoded frames, see `rotated`; None before the first frame."""
        self._stamps: list[
            tuple[int | None, int | None]
        ] = []  # (pts, dts) of the packets of displayed frames
        self._failed_first = self._failed_last = 0
        self._stack = contextlib.ExitStack()

    def __enter__(self) -> VideoReader:
        kind, options = (
            ("rawvideo", self.raw.options(self.path))
            if self.raw
            else (_forced_format(self.path), {})
        )
        # libav decodes a frame to learn about a file, which it must not do with one that is too large.
        options["max_pixels"] = str(min(2 * limits.PIXELS.most + 2**16, 2**31 - 1))
        self._log = self._stack.enter_context(_capture_log())
        try:
            self.container = self._stack.enter_context(
                av.open(url(self.path), format=kind, options=options, metadata_errors="replace")
            )
        except (av.FFmpegError, OSError, ValueError) as error:
            self._stack.close()
            limits.check_frame(_refused_size(self._log) or (0, 0), self.path)
            raise damaged(self.path, _reason(error, self._log)) from error
        videos = [stream for stream in self.container.streams.video if not _is_cover(stream)]
        if not videos:
            self._stack.close()
            raise VSRError(f"{self.path} has no video stream: give a video file.")
        self.stream = videos[0]
        self.decoder = self.stream.codec_context
        try:
            limits.check_frame(
                _refused_size(self._log) or (self.stream.height, self.stream.width), self.path
            )
        except VSRError:
            self._stack.close()
            raise
        if self.stream.metadata.get("alpha_mode") == "1":
            # VP8 and VP9 store alpha as a second picture, which only libvpx decodes.
            self.decoder = cast(
                Any,
                av.CodecContext.create(
                    "libvpx" if self.decoder.name == "vp8" else "libvpx-vp9", "r"
                ),
            )
        self.decoder.thread_count = 1
        self.decoder.options = {"err_detect": "explode"}
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()

    def frames(self) -> Iterator[av.VideoFrame]:
        """Yield the decoded frames in display order. Frames at the ends of a recording that cannot be decoded are skipped.

        Raises:
            VSRError: any other frame is damaged, or the stream is encrypted.
        """
        shown, fault = 0, None
        broadcast = self.container.format.name in _BROADCAST
        try:
            for packet in self.container.demux(self.stream):
                if packet.has_sidedata("encryption_info"):
                    raise VSRError(f"{self.path} is encrypted: decrypt it first.")
                if packet.size and not packet.is_discard:
                    self._stamps.append((packet.pts, packet.dts))
                try:
                    decoded = self.decoder.decode(packet)
                except av.FFmpegError as error:
                    if not broadcast:
                        raise damaged(self.path, _reason(error, self._log)) from error
                    if shown:
                        fault = error
                        self._failed_last += 1
                    else:
                        self._failed_first += 1
                    continue
                if fault and packet.size:
                    raise damaged(self.path, _reason(fault, self._log))
                for frame in decoded:
                    if self.rotation is None:
                        self.rotation = _rotation(frame)
                    shown += 1
                    yield frame
        except av.FFmpegError as error:
            raise damaged(self.path, _reason(error, self._log)) from error

    def check(self) -> None:
        """Check libav's log for damage that did not stop the decoder.

        Raises:
            VSRError: the file is truncated.
        """
        for _, _, line in self._log:
            if _DAMAGE.search(line):
                raise damaged(self.path, without_tags(line))

    def avi_slots(self, stamps: list[int | None]) -> list[int] | None:
        """The positions of an AVI's frames among its chunks; None for other containers.

        AVI stores no times. A frame's time is its position, and an empty chunk repeats the frame before. libav's time stamps are
        these positions if they increase from frame to frame; otherwise the decoding times are.
        """
        if self.container.format.name != "avi":
            return None
        shown = [pts for pts in stamps if pts is not None]
        if len(shown) == len(stamps) and all(a < b for a, b in zip(shown, shown[1:], strict=False)):
            return shown
        return sorted(dts for _, dts in self._stamps if dts is not None)

    def lost(self, stamps: list[int | None]) -> tuple[int, int]:
        """The number of frames at the start and the end of a recording that are not decoded."""
        begin = stamps[0]
        before = sum(
            1 for pts, _ in self._stamps if pts is not None and begin is not None and pts < begin
        )
        broadcast = self.container.format.name in _BROADCAST
        return (max(before, self._failed_first) if broadcast else 0), self._failed_last

    def pixel_aspect(self) -> Fraction:
        """The width of a stored pixel divided by its height: the container's value, or else the stream's."""
        for found in (
            self.stream.sample_aspect_ratio,
            self.stream.codec_context.sample_aspect_ratio,
        ):
            if found and found != 1 and found > 0:
                return Fraction(found)
        return Fraction(1)

    def sound(self, origin: Fraction) -> tuple[Sound, ...]:
        tracks = []
        for stream in self.container.streams.audio:
            start = (
                Fraction(0)
                if stream.start_time is None
                else stream.start_time * Fraction(stream.time_base or 0) - origin
            )
            tracks.append(Sound(codec_name(stream), start))
        return tuple(tracks)

    def extras(self, within: set[str]) -> Extras:
        streams = self.container.streams
        names = tuple(map(codec_name, streams.subtitles))
        attached = sum(1 for stream in streams if stream.type == "attachment")
        tags = _tags(self.container)
        tags["creation_time"] = _utc(tags.get("creation_time", ""))
        kept = tuple(
            sorted(
                (key, tags[key])
                for key in ("title", "artist", "comment", "creation_time", "date")
                if tags.get(key)
            )
        )
        covers = tuple(index for index, stream in enumerate(streams.video) if _is_cover(stream))
        others = within | {
            f"video track {number}" for number in range(2, len(streams.video) - len(covers) + 1)
        }
        for number, stream in enumerate(streams.data, start=1):
            discarded = stream.discard == Discard.all  # as the chapters of a QuickTime file are
            if not discarded and "timecode" not in stream.metadata:
                others.add(f"data track {number}")
        tracks = {"v:0": _tags(self.stream)}
        for kind, found in (("a", streams.audio), ("s", streams.subtitles)):
            tracks |= {f"{kind}:{index}": _tags(track) for index, track in enumerate(found)}
        titles = tuple(
            (name, title)
            for name, track in tracks.items()
            if (title := track.get("title") or track.get("name"))
        )
        timecode = tracks["v:0"].get("timecode") or tags.get("timecode")
        return Extras(
            names,
            attached,
            len(self.container.chapters()),
            kept,
            covers,
            timecode,
            titles,
            tuple(sorted(others)),
        )


def first_packet(path: Path, track: int) -> Fraction:
    """The time of the first packet of an audio track, in seconds on the file's own clock; 0 for an empty track. Unlike the start of the
    track, it includes what the encoder put before the sound in every container."""
    with av.open(url(path)) as file:
        stream = file.streams.audio[track]
        packet = next((packet for packet in file.demux(stream) if packet.size), None)
        return Fraction((packet and packet.pts) or 0) * Fraction(stream.time_base or 0)


def packet_sizes(path: Path, container: str) -> list[int]:
    """The bytes of every packet of a video stream, in coding order."""
    with av.open(url(path), format=container) as file:
        return [packet.size for packet in file.demux(file.streams.video[0]) if packet.size]


def packet_times(path: Path, stream: int) -> list[tuple[int, int]]:
    """The time and the duration of every displayed packet of the stream with this index, in its ticks and in display order."""
    with av.open(url(path), metadata_errors="replace") as file:
        packets = (
            packet
            for packet in file.demux(file.streams[stream])
            if packet.size and not packet.is_discard
        )
        return sorted((packet.pts or 0, packet.duration or 0) for packet in packets)


def side_data(frame: av.VideoFrame) -> Iterator[Any]:
    return iter(cast(Any, frame.side_data))


def _rotation(frame: av.VideoFrame) -> tuple[bool, bool, bool]:
    """The rotation of a frame, see `rotated`, by its display matrix (ISO/IEC 14496-12, 8.3.2): x' = a x + c y, y' = b x + d y.

    Quarter turns and mirrors are exact; other angles become the nearest of them.
    """
    for data in side_data(frame):
        if data.type == SideData.DISPLAYMATRIX:
            a, b, _, c, d = struct.unpack("5i", bytes(data)[:20])
            transposed = abs(b) > abs(a)
            return transposed, (c if transposed else a) < 0, (b if transposed else d) < 0
    return False, False, False


def rotated(picture: np.ndarray, rotation: tuple[bool, bool, bool] | None) -> np.ndarray:
    """Rotate (H, W, C) for display: transpose it, mirror it left to right, turn it upside down, each if its flag is set."""
    if rotation is None or not any(rotation):
        return picture
    transposed, mirrored, flipped = rotation
    picture = picture.transpose(1, 0, 2) if transposed else picture
    picture = picture[:, ::-1] if mirrored else picture
    return np.ascontiguousarray(picture[::-1] if flipped else picture)


def _tags(of: av.container.Container | av.stream.Stream) -> dict[str, str]:
    """The tags of a file or track by their names in lower case; Matroska has them in upper case."""
    return {key.lower(): value for key, value in of.metadata.items()}


def codec_name(stream: av.stream.Stream) -> str:
    """ffmpeg's name of a track's codec; "unknown" if it has no decoder."""
    try:
        return str(stream.codec_context.codec.canonical_name)
    except (AttributeError, ValueError):  # without a decoder in ffmpeg, PyAV has no codec context
        return "unknown"


def _utc(written: str) -> str:
    """A creation time as ffmpeg writes it, to the second; empty if it is none. AVI has no time zones: its times are taken for UTC."""
    try:
        time = datetime.fromisoformat(written.strip())
    except ValueError:
        return ""
    return (
        (time if time.tzinfo else time.replace(tzinfo=UTC))
        .astimezone(UTC)
        .strftime("%Y-%m-%dT%H:%M:%S.000000Z")
    )


@contextlib.contextmanager
def _capture_log() -> Iterator[list[tuple[int, str, str]]]:
    """Collect libav's errors of this thread, and keep them off the terminal."""
    level, skip = av.logging.get_level(), av.logging.get_skip_repeated()
    av.logging.set_level(av.logging.ERROR)
    av.logging.set_skip_repeated(False)  # two files may have the same error
    try:
        with av.logging.Capture() as log:
            yield log
    finally:
        av.logging.set_level(level)
        av.logging.set_skip_repeated(skip)


def _reason(error: BaseException, log: list[tuple[int, str, str]]) -> str:
    """The first line of libav's log that reports damage, or else the error's own text."""
    last = re.search(r"last error log: (.*)", str(error))
    line = next((line for _, _, line in log if _DAMAGE.search(line)), None) or (
        last[1] if last else None
    )
    return without_tags(line or getattr(error, "strerror", None) or str(error))


def _refused_size(log: list[tuple[int, str, str]]) -> tuple[int, int] | None:
    """The (height, width) of frames that libav found too large, by its log; None if it has none."""
    found = next(
        (found for _, _, line in log if (found := re.search(r"Picture size (\d+)x(\d+)", line))),
        None,
    )
    return (int(found[2]), int(found[1])) if found else None


def _forced_format(path: Path) -> str | None:
    """The format that libav must not guess: a transport stream that is cut at its start may look like its content."""
    with path.open("rb") as file:
        head = file.read(188 * 8)
    return "mpegts" if len(head) == 188 * 8 and set(head[::188]) == {0x47} else None


def _is_cover(stream: av.stream.Stream) -> bool:
    """Whether a video stream is a cover or thumbnail."""
    return bool(stream.disposition & av.stream.Disposition.attached_pic)


_BOXES = {b"ftyp", b"moov", b"mdat", b"wide", b"free", b"skip", b"moof", b"mfra", b"sidx", b"styp", b"uuid", b"meta", b"pdin",
          b"pnot", b"ssix", b"prft", b"emsg", b"udta"}  # fmt: skip


def _has_complete_boxes(path: Path) -> bool:
    """False if a top-level box of an MP4 or QuickTime file (ISO/IEC 14496-12, 4.2) extends beyond the end of the file.

    Without this check, a file that is cut exactly between two frames reads as a shorter, valid one. Some phones and cameras
    append data after the last box; it is recognised by its unknown type.
    """
    end = path.stat().st_size
    position = 0
    with path.open("rb") as file:
        while position + 8 <= end:
            file.seek(position)
            header = file.read(16)
            if position == 0 and header[4:8] not in {
                b"ftyp",
                b"moov",
                b"mdat",
                b"wide",
                b"free",
                b"skip",
            }:
                return True
            size = int.from_bytes(header[:4])
            if position and header[4:8] not in _BOXES:
                return True
            if size == 1:
                size = int.from_bytes(header[8:16])
            if size < 8:  # 0: the box extends to the end of the file; other values are padding
                return True
            position += size
    return position <= end
