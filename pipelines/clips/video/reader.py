"""Reads the tracks of a video file and decodes its frames with PyAV, which includes libav."""

from __future__ import annotations

import contextlib
import re
import struct
from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from fractions import Fraction
from pathlib import Path
from typing import Any, Literal, cast

import av
import numpy as np
from av.sidedata.sidedata import Type as SideData
from av.stream import Discard

from pipelines.clips.video import colour_tags, libav_log
from pipelines.clips.video.process import damaged, url, without_tags
from pipelines.clips.video.raw import Raw, is_raw, named
from pipelines.support import limits, settings
from pipelines.support.errors import VSRError

Rough = Literal["noref", "all"]
"""The frames that no other frame depends on, or all, whose pixels are then of no use."""

_BROADCAST = {"mpegts", "mpeg"}
"""Containers of broadcast recordings, which may begin and end in the middle of the stream."""
_DAMAGE = re.compile(
    r"ended prematurely|partial file|moov atom not found|Truncating packet", re.IGNORECASE
)
_CUT_SHORT = "it ends before its header says"
_MARKS_DAMAGE = "h264"
"""The decoder that marks damaged frames. All others are told to stop at an error.

This one would also stop on a sound stream that is entered in an open group of pictures, because the
stream then releases reference frames that the decoder has not seen.
"""

# PyAV fails on a frame with a type of side data that it has no name for, such as EXIF. Map those
# types to one that is never read here.
SideData._missing_ = classmethod(lambda kinds, value: kinds.VIDEO_HINT)  # type: ignore[method-assign,assignment]


@dataclass(frozen=True)
class Sound:
    """An audio track: ffmpeg's name of its codec, and its start in seconds into the file."""

    codec: str
    start: Fraction


@dataclass(frozen=True)
class Extras:
    """The contents of a video file besides its frames and audio.

    Attributes:
        subtitles: the codec of each subtitle track.
        attachments, chapters: how many the file has.
        tags: the file's (key, value) tags.
        covers: the indices of the video streams that are cover images.
        timecode: the timecode of the first frame.
        titles: (ffmpeg's specifier such as `a:0`, title) for each track with a title.
        others: the names of the contents that a remade video loses.
    """

    subtitles: tuple[str, ...] = ()
    attachments: int = 0
    chapters: int = 0
    tags: tuple[tuple[str, str], ...] = ()
    covers: tuple[int, ...] = ()
    timecode: str | None = None
    titles: tuple[tuple[str, str], ...] = ()
    others: tuple[str, ...] = ()

    def without_timecode(self) -> Extras:
        """A copy for retimed frames: the timecode is removed and listed as lost in `others`."""
        if self.timecode:
            return replace(self, timecode=None, others=(*self.others, "timecode"))
        return self


class VideoReader:
    """A context manager that opens a file's main video track with a single-threaded decoder.

    For a raw `.yuv` file, `raw` overrides the format in its name. `rough` names the frames for which
    the decoder saves time by skipping its deblocking filter, unless they have transparency.
    """

    def __init__(self, path: Path, raw: Raw | None = None, *, rough: Rough | None = None) -> None:
        if not path.is_file():
            raise VSRError(
                f"{path} {'is not a file' if path.exists() else 'does not exist'}: give the path "
                "of a video file."
            )
        self.raw = (raw or named(path)) if is_raw(path) else None
        self._unfinished_box = None if self.raw else _unfinished_box(path)
        self.path = path
        self._rough = rough
        self.rotation: tuple[bool, bool, bool] | None = None
        """How to rotate decoded frames, see `rotated`; None before the first frame."""
        self.colours = colour_tags.ColourTags()
        """The colour tags of the first frame."""
        # (pts, dts) of the packets of displayed frames
        self._stamps: list[tuple[int | None, int | None]] = []
        self._failed_first = self._failed_last = 0
        self._has_sought = False
        self._stack = contextlib.ExitStack()

    def __enter__(self) -> VideoReader:
        kind, options = (
            ("rawvideo", self.raw.options(self.path))
            if self.raw
            else (_forced_format(self.path), {})
        )
        # libav decodes a frame when it opens a file; keep it from doing so with oversized frames.
        options["max_pixels"] = str(min(2 * settings.MAX_PIXELS.most + 2**16, 2**31 - 1))
        self._log = self._stack.enter_context(libav_log.errors())
        try:
            self.container = self._stack.enter_context(
                open_file(self.path, format=kind, options=options)
            )
        except (av.FFmpegError, OSError, ValueError) as error:
            self._stack.close()
            limits.check_frame(_refused_size(self._log) or (0, 0), self.path)
            reason = _CUT_SHORT if self._unfinished_box else _reason(error, self._log)
            raise damaged(self.path, reason) from error
        if self._is_cut_short():
            self._stack.close()
            raise damaged(self.path, _CUT_SHORT)
        self.tracks = [stream for stream in self.container.streams.video if not _is_cover(stream)]
        if not self.tracks:
            self._stack.close()
            raise VSRError(f"{self.path} has no video stream: give a video file.")
        self.stream = max(self.tracks, key=_track_rank)
        if self.stream.codec_context is None:
            self._stack.close()
            raise VSRError(
                f"{self.path} has a video stream for which ffmpeg has no decoder: export it from "
                "the program that made it, as H.264, ProRes or FFV1."
            )
        self.decoder = self.stream.codec_context
        try:
            limits.check_frame(
                _refused_size(self._log) or (self.decoder.height, self.decoder.width), self.path
            )
        except VSRError:
            self._stack.close()
            raise
        if self.stream.metadata.get("alpha_mode") == "1":
            # VP8 and VP9 store alpha as a second image, which only libvpx decodes.
            self.decoder = cast(
                Any,
                av.CodecContext.create(
                    "libvpx" if self.decoder.name == "vp8" else "libvpx-vp9", "r"
                ),
            )
        self.decoder.thread_count = 1
        self.decoder.options = (
            {} if self.decoder.name == _MARKS_DAMAGE else {"err_detect": "explode"}
        )
        if self._rough and not (self.decoder.format and has_alpha(self.decoder.format)):
            self.decoder.options["skip_loop_filter"] = self._rough
        return self

    def __exit__(self, kind: object, error: BaseException | None, trace: object) -> None:
        self._stack.close()
        if isinstance(error, av.FFmpegError):  # for example, while a frame was converted
            raise VSRError(
                f"{self.path} has frames that ffmpeg cannot convert ({_reason(error, self._log)}): "
                "encode it again."
            ) from error

    def _is_cut_short(self) -> bool:
        """Whether an MP4 or QuickTime file lacks its end."""
        if (
            self._unfinished_box == b"mdat"
        ):  # some programs overstate the length of the packets' box
            return _lacks_packets(self.container, self.path.stat().st_size)
        return self._unfinished_box is not None

    def seek(self, stamp: int) -> bool:
        """Let `frames` begin at a keyframe near a time in the stream's ticks, usually before it.

        Call it before any frame is decoded. Returns False if the container cannot seek there.
        """
        try:
            self.container.seek(stamp, stream=self.stream)
        except av.FFmpegError:
            return False
        self._has_sought = True
        return True

    def _packets(self) -> Iterator[av.Packet]:
        """Yield the video's packets. After `seek`, leave out those that need earlier ones."""
        packets = self.container.demux(self.stream)
        if self._has_sought:
            keyframe = next((packet for packet in packets if packet.is_keyframe), None)
            if keyframe is None:
                return
            yield keyframe
            for packet in packets:
                # An open group of pictures has frames that are displayed before its keyframe.
                if packet.pts is None or keyframe.pts is None or packet.pts > keyframe.pts:
                    yield packet
        else:
            yield from packets

    def frames(self) -> Iterator[av.VideoFrame]:
        """Yield the decoded frames in display order. Their colour tags are in `colours`.

        A file that was cut out of a longer one may begin with frames that need earlier ones. These
        are skipped, and so are all undecodable frames at the start and end of a broadcast recording.

        Raises:
            VSRError: any other frame is damaged, or the stream is encrypted.
        """
        shown = 0
        fault = None
        keyframe = None
        broadcast = self.container.format.name in _BROADCAST
        try:
            for packet in self._packets():
                if packet.has_sidedata("encryption_info"):
                    raise VSRError(f"{self.path} is encrypted: decrypt it first.")
                if packet.size and not packet.is_discard:
                    self._stamps.append((packet.pts, packet.dts))
                if keyframe is None and packet.is_keyframe:
                    keyframe = packet
                decoded, reason = self._decode(packet)
                if reason is None:
                    if fault and packet.size:
                        raise damaged(self.path, fault)
                elif not shown and (broadcast or _needs_earlier(packet, keyframe)):
                    self._failed_first += 1
                elif broadcast:
                    fault = reason
                    self._failed_last += 1
                else:
                    raise damaged(self.path, reason)
                for frame in decoded:
                    if self.rotation is None:
                        self.rotation = _rotation(frame)
                        self.colours = colour_tags.of_frame(frame)
                    colour_tags.make_scalable(frame)
                    shown += 1
                    yield frame
        except av.FFmpegError as error:
            raise damaged(self.path, _reason(error, self._log)) from error

    def _decode(self, packet: av.Packet) -> tuple[list[av.VideoFrame], str | None]:
        """Return the sound frames that a packet completes, and what is damaged, if anything is."""
        try:
            decoded = self.decoder.decode(packet)
        except av.FFmpegError as error:
            return [], _reason(error, self._log)
        if self.decoder.name == _MARKS_DAMAGE and any(frame.is_corrupt for frame in decoded):
            sound = [frame for frame in decoded if not frame.is_corrupt]
            return sound, "a part of a frame cannot be decoded"
        return decoded, None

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

        AVI stores no times. A frame's time is its position, and an empty chunk repeats the previous
        frame. The positions are libav's presentation time stamps, `stamps`, if those increase from
        frame to frame, and otherwise its decoding time stamps.
        """
        if self.container.format.name != "avi":
            return None
        shown = [pts for pts in stamps if pts is not None]
        if len(shown) == len(stamps) and all(a < b for a, b in zip(shown, shown[1:], strict=False)):
            return shown
        return sorted(dts for _, dts in self._stamps if dts is not None)

    def lost(self, stamps: list[int | None]) -> tuple[int, int]:
        """Count the frames that `frames` has skipped at the (start, end).

        `stamps` are the presentation time stamps of the decoded frames.
        """
        begin = stamps[0]
        earlier_packets = sum(
            1 for pts, _ in self._stamps if pts is not None and begin is not None and pts < begin
        )
        broadcast = self.container.format.name in _BROADCAST
        return max(earlier_packets if broadcast else 0, self._failed_first), self._failed_last

    def pixel_aspect(self) -> Fraction:
        """A stored pixel's width divided by its height, from the container or else the stream."""
        for ratio in (
            self.stream.sample_aspect_ratio,
            self.stream.codec_context.sample_aspect_ratio,
        ):
            if ratio and ratio != 1 and ratio > 0:
                return fraction(ratio)
        return Fraction(1)

    def sound(self, origin: Fraction) -> tuple[Sound, ...]:
        tracks = []
        for stream in self.container.streams.audio:
            start = (
                Fraction(0)
                if stream.start_time is None
                else stream.start_time * fraction(stream.time_base) - origin
            )
            tracks.append(Sound(codec_name(stream), start))
        return tuple(tracks)

    def extras(self, within: set[str]) -> Extras:
        streams = self.container.streams
        subtitles = tuple(map(codec_name, streams.subtitles))
        attached = sum(1 for stream in streams if stream.type == "attachment")
        tags = _tags(self.container)
        tags["creation_time"] = _utc(tags.get("creation_time", ""))
        kept_tags = tuple(
            sorted(
                (key, tags[key])
                for key in ("title", "artist", "comment", "creation_time", "date")
                if tags.get(key)
            )
        )
        covers = tuple(index for index, stream in enumerate(streams.video) if _is_cover(stream))
        others = set(within)
        for number, video in enumerate(self.tracks, start=1):
            if video.index != self.stream.index:
                others.add(f"video track {number}")
        for number, stream in enumerate(streams.data, start=1):
            discarded = stream.discard == Discard.all  # as the chapters of a QuickTime file are
            if not discarded and "timecode" not in stream.metadata:
                others.add(f"data track {number}")
        tracks = {"v:0": _tags(self.stream)}
        for kind, of_kind in (("a", streams.audio), ("s", streams.subtitles)):
            tracks |= {f"{kind}:{index}": _tags(track) for index, track in enumerate(of_kind)}
        titles = tuple(
            (name, title)
            for name, track in tracks.items()
            if (title := track.get("title") or track.get("name"))
        )
        timecode = tracks["v:0"].get("timecode") or tags.get("timecode")
        return Extras(
            subtitles,
            attached,
            len(self.container.chapters()),
            kept_tags,
            covers,
            timecode,
            titles,
            tuple(sorted(others)),
        )


def open_file(path: Path, **options: Any) -> av.container.InputContainer:
    """Open a file for reading, even if its tags are not UTF-8. `options` are those of `av.open`."""
    if av.__version__.startswith("18."):  # later versions always decode tags like this
        options["metadata_errors"] = "surrogateescape"
    return av.open(url(path), "r", **options)


def first_packet(path: Path, track: int) -> Fraction:
    """The time of an audio track's first packet, in seconds on the file's own clock.

    It is 0 for an empty track. Unlike the track's start time, it includes the encoder's priming
    samples in every container.
    """
    with open_file(path) as file:
        stream = file.streams.audio[track]
        packet = next((packet for packet in file.demux(stream) if packet.size), None)
        return Fraction((packet and packet.pts) or 0) * fraction(stream.time_base)


def packet_sizes(path: Path, container: str) -> list[int]:
    """The size in bytes of every packet of a file's first video stream, in coding order."""
    with open_file(path, format=container) as file:
        return [packet.size for packet in file.demux(file.streams.video[0]) if packet.size]


def packet_times(path: Path, stream: int) -> list[tuple[int, int]]:
    """The (time, duration) of every displayed packet of a stream, in ticks and display order."""
    with open_file(path) as file:
        packets = (
            packet
            for packet in file.demux(file.streams[stream])
            if packet.size and not packet.is_discard
        )
        return sorted((packet.pts or 0, packet.duration or 0) for packet in packets)


def has_alpha(pixels: av.VideoFormat) -> bool:
    """Whether a pixel format can hold transparency."""
    return pixels.name == "pal8" or any(part.is_alpha for part in pixels.components)


def side_data(frame: av.VideoFrame) -> Iterator[Any]:
    """The side data of a frame. PyAV 18 iterates over the entries, PyAV 19 over their types."""
    entries: Any = frame.side_data
    return (entries[entry] if isinstance(entry, SideData) else entry for entry in entries)


def _rotation(frame: av.VideoFrame) -> tuple[bool, bool, bool]:
    """The (transpose, mirror, flip) flags for `rotated`, from a frame's display matrix.

    The matrix (ISO/IEC 14496-12, 8.3.2) maps x' = a x + c y, y' = b x + d y. Quarter turns and
    mirrors are exact; other angles become the nearest of them.
    """
    for data in side_data(frame):
        if data.type == SideData.DISPLAYMATRIX:
            a, b, _, c, d = struct.unpack("5i", bytes(data)[:20])
            transposed = abs(b) > abs(a)
            return transposed, (c if transposed else a) < 0, (b if transposed else d) < 0
    return False, False, False


def rotated(picture: np.ndarray, rotation: tuple[bool, bool, bool] | None) -> np.ndarray:
    """Orient an (H, W, C) image for display.

    The three flags of `rotation` transpose it, mirror it left to right and flip it upside down, in
    that order.
    """
    if rotation is None or not any(rotation):
        return picture
    transposed, mirrored, flipped = rotation
    picture = picture.transpose(1, 0, 2) if transposed else picture
    picture = picture[:, ::-1] if mirrored else picture
    return np.ascontiguousarray(picture[::-1] if flipped else picture)


def _tags(of: av.container.Container | av.stream.Stream) -> dict[str, str]:
    """The tags of a file or track, with lower-case keys; Matroska has them in upper case."""
    return {
        key.lower(): value.encode(errors="surrogateescape").decode(errors="replace")
        for key, value in of.metadata.items()
    }


def codec_name(stream: av.stream.Stream) -> str:
    """ffmpeg's name of a track's codec; "unknown" if it has no decoder."""
    context = stream.codec_context
    return str(context.codec.canonical_name) if context else "unknown"


def fraction(ratio: av.AVRational | None) -> Fraction:
    """One of ffmpeg's ratios, such as a time base, as a fraction; 0 if it is not set."""
    return Fraction(ratio.num, ratio.den) if ratio else Fraction(0)


def _utc(written: str) -> str:
    """Normalise a creation time to ffmpeg's UTC format, to the second; empty if it is invalid.

    A time without a zone, as in AVI, is taken as UTC.
    """
    try:
        time = datetime.fromisoformat(written.strip())
        time = (time if time.tzinfo else time.replace(tzinfo=UTC)).astimezone(UTC)
    except ValueError, OverflowError:
        return ""
    return time.strftime("%Y-%m-%dT%H:%M:%S.000000Z")


def _reason(error: BaseException, log: libav_log.Log) -> str:
    """The first line of libav's log that reports damage, or else the error's own text."""
    last = re.search(r"last error log: (.*)", str(error))
    last_line = last[1] if last else None
    line = next((line for _, _, line in log if _DAMAGE.search(line)), last_line)
    return without_tags(line or getattr(error, "strerror", None) or str(error))


def _refused_size(log: libav_log.Log) -> tuple[int, int] | None:
    """The (height, width) that libav's log reports as too large; None if it reports none."""
    matches = (re.search(r"Picture size (\d+)x(\d+)", line) for _, _, line in log)
    match = next(filter(None, matches), None)
    return (int(match[2]), int(match[1])) if match else None


def _forced_format(path: Path) -> str | None:
    """Return "mpegts" if the file begins like a transport stream, else None to let libav guess.

    libav may mistake a transport stream that is cut at its start for the stream inside it.
    """
    with path.open("rb") as file:
        head = file.read(188 * 8)
    return "mpegts" if len(head) == 188 * 8 and set(head[::188]) == {0x47} else None


def _is_cover(stream: av.stream.Stream) -> bool:
    """Whether a video stream is a cover or thumbnail."""
    return bool(stream.disposition & av.stream.Disposition.attached_pic)


_BOXES = {b"ftyp", b"moov", b"mdat", b"wide", b"free", b"skip", b"moof", b"mfra", b"sidx", b"styp",
          b"uuid", b"meta", b"pdin", b"pnot", b"ssix", b"prft", b"emsg", b"udta"}  # fmt: skip


def _track_rank(stream: av.VideoStream) -> tuple[bool, bool, bool, int]:
    """The higher this is, the better a track stands for its file.

    As in ffmpeg, the largest track wins, and the default one counts as five megapixels larger. But
    still images, as in a phone's motion photo, come after all videos.
    """
    decoder = stream.codec_context
    pixels = decoder.width * decoder.height if decoder else 0
    is_default = bool(stream.disposition & av.stream.Disposition.default)
    is_slide_show = 0 < (stream.average_rate or 0) < 2
    size = pixels + 5_000_000 * is_default
    return decoder is not None, stream.frames != 1, not is_slide_show, size


def _needs_earlier(packet: av.Packet, keyframe: av.Packet | None) -> bool:
    """Whether a packet is stored or displayed before a file's first `keyframe`, if that has come."""
    if keyframe is None:
        return True
    return packet.pts is not None and keyframe.pts is not None and packet.pts < keyframe.pts


def _lacks_packets(container: av.container.InputContainer, size: int) -> bool:
    """Whether a file's index has a packet that ends beyond the file's `size` in bytes."""
    entries = (entry for stream in container.streams for entry in stream.index_entries)
    return any(entry.pos + entry.size > size for entry in entries)


def _unfinished_box(path: Path) -> bytes | None:
    """The type of the top-level box that extends beyond the end of an MP4 or QuickTime file, if any.

    Without this check, a file that is cut exactly between two frames reads as a shorter, valid one.
    Some phones and cameras append data after the last box (ISO/IEC 14496-12, 4.2); such data is
    recognised by its unknown type. Files of other formats give None.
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
                return None
            size = int.from_bytes(header[:4])
            if position and header[4:8] not in _BOXES:
                return None
            if size == 1:
                size = int.from_bytes(header[8:16])
            if size < 8:  # 0: the box extends to the end of the file; other values are padding
                return None
            position += size
            if position > end:
                return header[4:8]
    return None
