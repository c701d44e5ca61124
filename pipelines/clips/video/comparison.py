"""Compares a remade video with its source. Only what was planned may differ."""

from __future__ import annotations

from collections.abc import Mapping
from fractions import Fraction
from pathlib import Path

from pipelines.clips.video.encoding import HDR
from pipelines.clips.video.probing import VideoInfo, probe
from pipelines.clips.video.reader import first_packet
from pipelines.clips.video.track_plan import MP4, Plan, notes_of
from pipelines.support.errors import VSRError

_SAME_IN_MP4 = {"mp1": "MPEG audio", "mp2": "MPEG audio", "mp3": "MPEG audio"}
"""Codecs that an MP4 does not distinguish."""


def compare(planned: Plan, file: Path, target: Path) -> dict[str, object]:
    """Probe the new file and compare it with the source.

    Args:
        planned: what it should be.
        file: the new file.
        target: its final name.

    Returns:
        What was compared, and the intended differences (JSON values).

    Raises:
        VSRError: there is an unintended difference.
    """
    info, found = planned.info, probe(file, by_packets=True)
    error = _time_error(planned, found, file)
    wrong = [*_picture(planned, found), *_other_tracks(planned, found, target.suffix.lower())]
    if info.frames > 1:  # libav does not tell where a Matroska file with a single frame begins
        wrong += _sound_starts(planned, found, file)
        if error > _tolerance(found):
            wrong.append(f"a frame is {float(error) * 1000:.1f} ms from its time")
    if wrong:
        raise VSRError(
            f"{target} would differ from its source in more than its size ({'; '.join(wrong)}), so it is not kept: report it, and choose "
            "another container or codec."
        )
    return {
        "source": {
            "file": planned.source.name,
            "codec": info.codec,
            "pixels": info.pixels,
            "size": f"{info.width}x{info.height}",
        },
        "target": {
            "file": target.name,
            "codec": found.codec,
            "pixels": found.pixels,
            "size": f"{found.width}x{found.height}",
        },
        "frames": found.frames,
        "fps": str(info.fps),
        "variable": info.variable,
        "start": float(info.start),
        "furthest_ms": round(float(error) * 1000, 3),
        "sound": planned.sound_codecs,
        "subtitles": planned.subtitle_codecs,
        "chapters": info.extras.chapters,
        "on_purpose": [*notes_of(info), *planned.notes],
    }


def _picture(planned: Plan, found: VideoInfo) -> list[str]:
    """Differences in the frames' number, size and colours."""
    info, how = planned.info, planned.coding
    compared = {
        "the number of frames": (found.frames, info.frames),
        "the size": ((found.height, found.width), planned.size),
        "the matrix": (found.matrix, how.matrix),
        "the range": (found.range or "tv", how.range or "tv"),
        "the depth": (found.depth, how.depth),
    }
    if (
        abs(found.pixel_aspect - how.aspect) * planned.size[1] > 1
    ):  # Matroska stores the displayed size in whole pixels
        compared["the pixel aspect"] = found.pixel_aspect, how.aspect
    if how.codec != "ffv1":
        compared |= {
            "the primaries": (found.primaries, how.primaries),
            "the transfer": (found.transfer, how.transfer),
        }
    if how.codec not in HDR:
        return _differences(compared)
    compared["the content's light level"] = found.hdr.content, info.hdr.content
    actual, expected = (hdr.display or () for hdr in (found.hdr, info.hdr))
    same = len(actual) == len(expected) and all(
        abs(a - b) <= Fraction(1, 5000) for a, b in zip(actual, expected, strict=True)
    )
    return _differences(compared) + ([] if same else ["the mastering display differs"])


def _other_tracks(planned: Plan, found: VideoInfo, suffix: str) -> list[str]:
    """Differences in sound, subtitles, chapters, attachments, cover pictures and tags."""
    info = planned.info
    sound = [
        [_SAME_IN_MP4.get(name, name) for name in codecs]
        for codecs in (found.audio, planned.sound_codecs)
    ]
    compared: dict[str, tuple[object, object]] = {
        "the audio": (sound[0], sound[1]),
        "the subtitles": (list(found.extras.subtitles), planned.subtitle_codecs),
        "the number of chapters": (found.extras.chapters, info.extras.chapters),
        "the timecode": (found.extras.timecode, info.extras.timecode),
        "the titles of tracks": (dict(found.extras.titles), planned.titles),
    }
    if suffix == ".mkv":
        compared["the number of attachments"] = found.extras.attachments, info.extras.attachments
    if suffix in MP4:
        compared["the number of cover images"] = len(found.extras.covers), len(info.extras.covers)
    for key, value in info.extras.tags:
        if key in ("title", "creation_time"):
            compared[f"the tag {key}"] = dict(found.extras.tags).get(key), value
    return _differences(compared)


def _differences(compared: Mapping[str, tuple[object, object]]) -> list[str]:
    """A phrase for each property whose actual and expected value differ."""
    return [
        f"{what} is {actual}, not {expected}"
        for what, (actual, expected) in compared.items()
        if actual != expected
    ]


def _time_error(planned: Plan, found: VideoInfo, file: Path) -> Fraction:
    """The largest difference between the times of a frame and its source, in seconds; 0 if there are not as many frames."""
    if found.frames != planned.info.frames:
        return Fraction(0)
    ours, theirs = found.times(), planned.info.times()
    # Times count from the first sound or frame of a file. Converted sound may start elsewhere; the file's clock then has the
    # right start. A file may also begin with what its encoder put before the sound, and then all of it is later. Without sound,
    # only the first frame can mark the start.
    shifts = [Fraction(0), found.origin] if planned.sound_codecs else [theirs[0] - ours[0]]

    def error(shift: Fraction) -> Fraction:
        return max(abs(a + shift - b) for a, b in zip(ours, theirs, strict=True))

    least = min(map(error, shifts))
    if least <= _tolerance(found):
        return least
    return min(
        [
            least,
            *(
                error(-_packet_shift(planned, found, file, *tracks))
                for tracks in _copied(planned, found)
            ),
        ]
    )


def _sound_starts(planned: Plan, found: VideoInfo, file: Path) -> list[str]:
    """Copied audio tracks that start at another time."""
    wrong = []
    for new, old in _copied(planned, found):
        shift = abs(found.sound[new].start - planned.info.sound[old].start)
        if shift > _tolerance(found):
            shift = abs(_packet_shift(planned, found, file, new, old))
        if shift > _tolerance(found):
            wrong.append(f"audio track {new + 1} starts {float(shift) * 1000:.1f} ms off")
    return wrong


def _copied(planned: Plan, found: VideoInfo) -> list[tuple[int, int]]:
    """The copied audio tracks: their numbers in the new file and in the source; none if the new file lacks one."""
    copied = [track for track, how in enumerate(planned.sound) if how.becomes == "copy"]
    return list(enumerate(copied)) if len(copied) == len(found.sound) else []


def _packet_shift(planned: Plan, found: VideoInfo, file: Path, new: int, old: int) -> Fraction:
    """How many seconds later the first packet of a audio track is than in the source, both from the start of their file."""
    return (
        first_packet(file, new)
        - found.origin
        - first_packet(planned.source, old)
        + planned.info.origin
    )


def _tolerance(info: VideoInfo) -> Fraction:
    """How far a time may be off: 1 ms and half a unit of the container, in seconds."""
    return Fraction(1, 1000) + info.base / 2
