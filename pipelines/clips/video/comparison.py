"""Compares a remade video with its source. Only planned differences are allowed."""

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
    """Probe a remade video and check that it differs from its source only as planned.

    Args:
        planned: the plan that it was made by.
        file: the new video, under its temporary name.
        target: its final path.

    Returns:
        The properties that were compared, and the intended differences (JSON values).

    Raises:
        VSRError: there is an unintended difference.
    """
    info = planned.info
    probed = probe(file, by_packets=True)
    time_error = _time_error(planned, probed, file)
    differences = [
        *_picture(planned, probed),
        *_other_tracks(planned, probed, target.suffix.lower()),
    ]
    if info.frames > 1:  # libav gives no start time for a Matroska file with a single frame
        differences += _sound_starts(planned, probed, file)
        if time_error > _tolerance(probed):
            differences.append(f"a frame is {float(time_error) * 1000:.1f} ms from its time")
    if differences:
        raise VSRError(
            f"{target} would differ from its source in more than its size "
            f"({'; '.join(differences)}), so it is not kept: report it, and choose another "
            "container or codec."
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
            "codec": probed.codec,
            "pixels": probed.pixels,
            "size": f"{probed.width}x{probed.height}",
        },
        "frames": probed.frames,
        "fps": str(info.fps),
        "variable": info.variable,
        "start": float(info.start),
        "furthest_ms": round(float(time_error) * 1000, 3),
        "sound": planned.sound_codecs,
        "subtitles": planned.subtitle_codecs,
        "chapters": info.extras.chapters,
        "on_purpose": [*notes_of(info), *planned.notes],
    }


def _picture(planned: Plan, found: VideoInfo) -> list[str]:
    """Describe how the new video's frame count, size and colours differ from the plan."""
    info, coding = planned.info, planned.coding
    compared = {
        "the number of frames": (found.frames, info.frames),
        "the size": ((found.height, found.width), planned.size),
        "the matrix": (found.matrix, coding.matrix),
        "the range": (found.range or "tv", coding.range or "tv"),
        "the depth": (found.depth, coding.depth),
    }
    # Matroska stores the displayed size in whole pixels.
    if abs(found.pixel_aspect - coding.aspect) * planned.size[1] > 1:
        compared["the pixel aspect"] = found.pixel_aspect, coding.aspect
    if coding.codec != "ffv1":
        compared |= {
            "the primaries": (found.primaries, coding.primaries),
            "the transfer": (found.transfer, coding.transfer),
        }
    if coding.codec not in HDR:
        return _differences(compared)
    compared["the content's light level"] = found.hdr.content, info.hdr.content
    actual, expected = (hdr.display or () for hdr in (found.hdr, info.hdr))
    same_display = len(actual) == len(expected) and all(
        abs(a - b) <= Fraction(1, 5000) for a, b in zip(actual, expected, strict=True)
    )
    return _differences(compared) + ([] if same_display else ["the mastering display differs"])


def _other_tracks(planned: Plan, found: VideoInfo, suffix: str) -> list[str]:
    """Describe unplanned changes of audio, subtitles, chapters, attachments, covers and tags."""
    info = planned.info
    audio = [
        [_SAME_IN_MP4.get(name, name) for name in codecs]
        for codecs in (found.audio, planned.sound_codecs)
    ]
    compared: dict[str, tuple[object, object]] = {
        "the audio": (audio[0], audio[1]),
        "the subtitles": (list(found.extras.subtitles), planned.subtitle_codecs),
        "the number of chapters": (found.extras.chapters, info.extras.chapters),
        "the timecode": (found.extras.timecode, info.extras.timecode),
        "the titles of tracks": (dict(found.extras.titles), planned.titles),
    }
    if suffix == ".mkv":
        compared["the number of attachments"] = found.extras.attachments, info.extras.attachments
    if suffix in MP4:
        compared["the number of cover images"] = len(found.extras.covers), len(info.extras.covers)
    tags = {"title": dict(info.extras.tags).get("title"), "creation_time": planned.created}
    for key, value in tags.items():
        if value:
            compared[f"the tag {key}"] = dict(found.extras.tags).get(key), value
    return _differences(compared)


def _differences(compared: Mapping[str, tuple[object, object]]) -> list[str]:
    """A phrase for each property whose (actual, expected) values differ."""
    return [
        f"{what} is {actual}, not {expected}"
        for what, (actual, expected) in compared.items()
        if actual != expected
    ]


def _time_error(planned: Plan, found: VideoInfo, file: Path) -> Fraction:
    """The largest offset in seconds between a frame's time and that of its source frame.

    It is 0 if the frame counts differ, which is reported separately.
    """
    if found.frames != planned.info.frames:
        return Fraction(0)
    new_times, source_times = found.times(), planned.info.times()
    # Times count from a file's first audio sample or frame. Converted audio may start elsewhere;
    # the file's clock then has the right start. A file may also begin with the audio encoder's
    # priming samples, which delay everything. Without audio, only the first frame marks the start.
    shifts = (
        [Fraction(0), found.origin] if planned.sound_codecs else [source_times[0] - new_times[0]]
    )

    def error(shift: Fraction) -> Fraction:
        return max(abs(a + shift - b) for a, b in zip(new_times, source_times, strict=True))

    least = min(map(error, shifts))
    if least <= _tolerance(found):
        return least
    return min(
        [
            least,
            *(
                error(-_packet_shift(planned, found, file, *tracks))
                for tracks in _copied_tracks(planned, found)
            ),
        ]
    )


def _sound_starts(planned: Plan, found: VideoInfo, file: Path) -> list[str]:
    """A phrase for each copied audio track that starts at another time than in the source."""
    differences = []
    for new, old in _copied_tracks(planned, found):
        shift = abs(found.sound[new].start - planned.info.sound[old].start)
        if shift > _tolerance(found):
            shift = abs(_packet_shift(planned, found, file, new, old))
        if shift > _tolerance(found):
            differences.append(f"audio track {new + 1} starts {float(shift) * 1000:.1f} ms off")
    return differences


def _copied_tracks(planned: Plan, found: VideoInfo) -> list[tuple[int, int]]:
    """The (index in the new file, index in the source) of each copied audio track.

    The list is empty if the new file has more or fewer audio tracks than were copied.
    """
    copied = [track for track, how in enumerate(planned.sound) if how.becomes == "copy"]
    return list(enumerate(copied)) if len(copied) == len(found.sound) else []


def _packet_shift(planned: Plan, found: VideoInfo, file: Path, new: int, old: int) -> Fraction:
    """How many seconds later an audio track's first packet is in the new file than in the source.

    `new` and `old` are the track's indices in the two files. Each time counts from its file's
    start.
    """
    return (
        first_packet(file, new)
        - found.origin
        - first_packet(planned.source, old)
        + planned.info.origin
    )


def _tolerance(info: VideoInfo) -> Fraction:
    """The allowed timing error in seconds: 1 ms plus half of the container's time unit."""
    return Fraction(1, 1000) + info.base / 2
