"""Plans a remade video: which tracks are copied, converted or dropped, with notes for the user."""

from __future__ import annotations

import functools
import tempfile
from collections.abc import Iterable
from dataclasses import dataclass, replace
from fractions import Fraction
from pathlib import Path

import av
import ffmpeg

from pipelines.clips.video.encoding import HDR, MUXERS, Coding
from pipelines.clips.video.frames import subsampling
from pipelines.clips.video.probing import HdrMetadata, VideoInfo
from pipelines.clips.video.process import capture, find_binary, url
from pipelines.clips.video.reader import Sound, codec_name, open_file

MP4 = {".mp4", ".m4v"}
MOV = {".mp4", ".m4v", ".mov"}
_MOV_DATES = ("1970-01-01T00:00:01", "2040-02-06")
"""The range of dates that ffmpeg keeps in these containers. An undated WMV lies just before it."""
_MP4_SOUND = {"aac", "ac3", "alac", "eac3", "flac", "mp2", "mp3", "opus"}
"""Audio codecs that players support in an MP4. Others become AAC, even if MP4 can hold them."""
_TEXT_SUBTITLES = {"ass", "ssa", "srt", "subrip", "mov_text", "webvtt", "text"}


@dataclass(frozen=True)
class Track:
    """What happens to an audio or subtitle track of the source.

    Attributes:
        codec: its codec in the source.
        becomes: "copy", the encoder that converts it, or None if it is dropped.
        why: the reason for dropping or converting it; may be empty.
    """

    codec: str
    becomes: str | None
    why: str = ""


@dataclass(frozen=True)
class Plan:
    """How a video will be remade: its encoding, its frame size, and the fate of each track.

    `notes` lists the differences from the source, for the user. `created` is the new video's date.
    """

    source: Path
    info: VideoInfo
    coding: Coding
    size: tuple[int, int]
    sound: tuple[Track, ...]
    subtitles: tuple[Track, ...]
    notes: tuple[str, ...]
    created: str | None

    @property
    def sound_codecs(self) -> list[str]:
        """The codecs of the new video's audio tracks."""
        return _codecs(self.sound)

    @property
    def subtitle_codecs(self) -> list[str]:
        """The codecs of the new video's subtitles."""
        return _codecs(self.subtitles)

    @property
    def kept(self) -> list[tuple[str, str, Track]]:
        """The audio and subtitle tracks that the new video keeps.

        Each entry is (ffmpeg's specifier in the source, such as `a:1`; the specifier in the new
        video; the track).
        """
        entries = []
        for kind, tracks in (("a", self.sound), ("s", self.subtitles)):
            kept = [(index, track) for index, track in enumerate(tracks) if track.becomes]
            entries += [
                (f"{kind}:{index}", f"{kind}:{number}", track)
                for number, (index, track) in enumerate(kept)
            ]
        return entries

    @property
    def titles(self) -> dict[str, str]:
        """The titles of the new video's tracks, keyed by ffmpeg's specifier, such as `a:0`."""
        new_specifiers = {"v:0": "v:0"} | {old: new for old, new, _ in self.kept}
        return {
            new_specifiers[track]: title
            for track, title in self.info.extras.titles
            if track in new_specifiers
        }


def _codecs(tracks: Iterable[Track]) -> list[str]:
    return [
        track.codec if track.becomes == "copy" else track.becomes
        for track in tracks
        if track.becomes
    ]


def plan(
    source: Path,
    info: VideoInfo,
    target: Path,
    how: Coding,
    size: tuple[int, int],
    silent: bool = False,
) -> Plan:
    """Decide which tracks of a video its remake copies, converts or drops, and note each change.

    Args:
        source: the video.
        info: the result of `probe` for it.
        target: the new file; its suffix decides which tracks are copied, converted or left out.
        how: the encoding settings, see `encoding.coding`.
        size: (height, width) of the new frames.
        silent: leave out all audio.

    Raises:
        VSRError: the codec does not support the size.
    """
    how.check_size(size, f"{target.name} ({how.title})")
    suffix = target.suffix.lower()
    how = replace(how, aspect=_pixel_aspect(info, size))
    sound = tuple(
        Track(track.codec, None) if silent else _plan_audio(source, index, track, suffix)
        for index, track in enumerate(info.sound)
    )
    subtitles = tuple(
        _subtitles(source, index, codec, suffix)
        for index, codec in enumerate(info.extras.subtitles)
    )
    if info.span:
        sound = tuple(_cut(source, index, track, suffix) for index, track in enumerate(sound))
        subtitles = tuple(
            Track(track.codec, None, "a part of a video has none") for track in subtitles
        )
    notes = ["its transparency is left out"] if info.alpha and not how.alpha else []
    if how.matrix != info.matrix and not (info.rgb or info.grey) and how.matrix != "gbr":
        notes.append(
            f"its colours are converted from the matrix {info.matrix} to {how.matrix}"
            if info.matrix
            else f"its colours have no matrix tag; they are read as {how.matrix}, by their size, "
            "and the new video is tagged so"
        )
    if info.rgb and how.matrix != "gbr":
        notes.append(f"RGB becomes {how.pixels} ({how.matrix}); --codec ffv1 with a .mkv keeps it")
    elif not info.grey and any(
        new > old
        for new, old in zip(subsampling(how.pixels), subsampling(info.pixels), strict=True)
    ):
        notes.append(
            f"chroma of {info.pixels} becomes {how.pixels}; --codec ffv1 with a .mkv keeps it"
        )
    if info.depth > how.depth:
        notes.append(f"{info.depth} bits per colour become {how.depth}")
    if info.range == "pc" and how.codec == "prores":
        notes.append("its full range becomes limited, the only one of ProRes")
    if info.hdr != HdrMetadata() and how.codec not in HDR:
        notes.append(
            f"{how.title} holds no HDR metadata; mastering display and light levels are left out"
        )
    if how.aspect != info.pixel_aspect:
        notes.append(
            f"the pixel aspect changes from {info.pixel_aspect} to {how.aspect}, so that the image "
            "keeps its shape"
        )
    for kind, tracks in (("audio track", sound), ("subtitles", subtitles)):
        for number, track in enumerate(tracks, start=1):
            if track.becomes is None:
                notes.append(
                    f"{kind} {number} ({track.codec}) is left out"
                    + (f": {track.why}" if track.why else "")
                )
            elif track.becomes != "copy":
                why = track.why or f"it cannot be copied into {suffix}"
                notes.append(f"{kind} {number} ({track.codec}) becomes {track.becomes}: {why}")
    if info.extras.attachments and suffix != ".mkv":
        notes.append(
            f"{info.extras.attachments} attachments are left out: {suffix} does not hold them, "
            ".mkv does"
        )
    if info.extras.covers and suffix not in MP4:
        notes.append("its cover image is left out; .mp4 keeps it")
    notes += [f"its {what} is left out" for what in info.extras.others]
    created = dict(info.extras.tags).get("creation_time")
    earliest, latest = _MOV_DATES
    if created and suffix in MOV and not earliest <= created < latest:
        notes.append(f"its date {created.partition('T')[0]} is left out: {suffix} cannot hold it")
        created = None
    return Plan(source, info, how, size, sound, subtitles, tuple(notes), created)


def notes_of(info: VideoInfo) -> list[str]:
    """Notes for the user on a source video that is unusual to read.

    They cover raw video, lost or dropped frames, a variable frame rate, and interlacing.
    """
    notes = [f"it is raw video, read as {info.raw}"] if info.raw else []
    start, end = info.lost
    if start:
        notes.append(
            "frames left out at its start, as the recording begins within a group of pictures: "
            f"{start}"
        )
    if end:
        notes.append(f"frames left out at its end, as the recording was cut: {end}")
    if info.repeats is not None:
        notes.append(
            "dropped frames, which repeat the frame before: "
            f"{int(info.repeats.sum()) - len(info.repeats)}"
        )
    if info.variable:
        notes.append(
            f"its frame rate varies ({float(info.fps):.3f} per second on average): every frame "
            "keeps its own time"
        )
    if info.interlaced:
        notes.append(
            "it is interlaced, and both fields are read as one image: deinterlace it first"
        )
    return notes


def _pixel_aspect(info: VideoInfo, size: tuple[int, int]) -> Fraction:
    """The pixel aspect ratio with which frames of `size` keep the source's displayed shape.

    It is the source's own if the horizontal and vertical scales differ only by rounding.
    """
    across, down = Fraction(size[1], info.width), Fraction(size[0], info.height)
    if abs(across - down) * min(info.width, info.height) <= 1:
        return info.pixel_aspect
    return (info.pixel_aspect * down / across).limit_denominator(1000)


def _plan_audio(source: Path, index: int, track: Sound, suffix: str) -> Track:
    stream = f"a:{index}"
    if (
        track.codec in _MP4_SOUND
        if suffix in MP4
        else _can_hold(source, stream, track.codec, suffix)
    ):
        return Track(track.codec, "copy")
    if _can_hold(source, stream, "aac", suffix, encoder="aac"):
        return Track(track.codec, "aac")
    return Track(
        track.codec, None, f"{suffix} does not hold it, and ffmpeg cannot convert it to AAC"
    )


def _cut(source: Path, index: int, track: Track, suffix: str) -> Track:
    """Plan an audio track of a trimmed video. It is re-encoded, as packets cannot be cut."""
    encoder = "flac" if suffix == ".mkv" else "aac"
    if track.becomes is None:
        return track
    if _can_hold(source, f"a:{index}", encoder, suffix, encoder=encoder):
        return Track(track.codec, encoder, "it is cut to the part")
    return Track(track.codec, None, "ffmpeg cannot convert it, which cutting needs")


def _subtitles(source: Path, index: int, codec: str, suffix: str) -> Track:
    if suffix in MOV:
        if codec in _TEXT_SUBTITLES:
            return Track(codec, "copy" if codec == "mov_text" else "mov_text")
        return Track(codec, None, f"they are images, which {suffix} does not hold; .mkv does")
    if codec == "mov_text":
        return Track(codec, "subrip")
    if _can_hold(source, f"s:{index}", codec, suffix):
        return Track(codec, "copy")
    return Track(codec, None, f"{suffix} does not hold them")


@functools.cache  # a video is planned before all work, and again when it is written
def _can_hold(source: Path, stream: str, codec: str, suffix: str, encoder: str = "copy") -> bool:
    """Whether the container `suffix` can hold a track of the source in `codec`.

    It is tested by writing the track's first packet with `encoder` and reading it back.
    """
    track = ffmpeg.input(url(source), protocol_whitelist="file,pipe")[stream]
    with tempfile.TemporaryDirectory() as folder:
        copy = Path(folder) / "copy"  # a muxer may have to seek in it
        output = ffmpeg.output(track, url(copy), format=MUXERS[suffix], c=encoder, frames=1)
        if capture(
            [find_binary(), "-hide_banner", "-v", "error", "-y", *output.get_args()]
        ).returncode:
            return False
        try:
            with open_file(copy) as file:
                return any(codec_name(stream) == codec for stream in file.streams)
        except av.EOFError:  # the track is empty
            return True
        except av.FFmpegError:
            return False
