"""Remakes a video with other pixels and leaves everything else as it is.

The video stream is encoded in parts of `PART` frames. Each part begins with a key frame and survives an interruption, as do
frames of an unfinished part that took long. Complete parts are joined without encoding them again, and get the time stamps of
the source's frames. Sound, subtitles, chapters, attachments and tags are copied from the source. The result gets its name only
after it was compared with the source; a black frame goes through all of this before the work.
"""

from __future__ import annotations

import itertools
import json
import os
import shutil
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace
from fractions import Fraction
from pathlib import Path
from typing import Any

import av
import ffmpeg
import numpy as np

from pipelines.clips.video.comparison import compare
from pipelines.clips.video.encoding import MUXERS, start_encoding
from pipelines.clips.video.frame_cache import KeptFrames
from pipelines.clips.video.probing import VideoInfo, probe
from pipelines.clips.video.process import Sink, capture, check_log, find_binary, url
from pipelines.clips.video.track_plan import MOV, MP4, Plan
from pipelines.support.errors import VSRError

PART = 120
"""Frames per part."""


def remake(
    planned: Plan,
    target: Path,
    frames: Callable[[int], Iterable[np.ndarray]],
    identity: object = None,
    notify: Callable[[str], None] = lambda line: None,
) -> dict[str, object]:
    """Write the new video. The file appears only when it is complete and was compared with the source.

    Args:
        planned: see `plan`.
        target: the new file.
        frames: called with an index, yields the new frames from that one on: as `encode` takes them.
        identity: everything that the frames depend on (JSON values). Parts of an interrupted run with another identity are
            discarded.
        notify: receives lines for the user.

    Returns:
        What was compared with the source, and the intended differences (JSON values).

    Raises:
        VSRError: the number of frames is wrong, the disk is full, or the result differs from the source.
    """
    info = planned.info
    target.parent.mkdir(parents=True, exist_ok=True)
    work = target.with_name(f".{target.name}.parts")
    partial = target.with_name(f".{target.stem}.{os.getpid()}.partial{target.suffix}")
    suffix = ".mov" if planned.coding.codec == "prores" else ".mkv"
    parts = [work / f"{index:06d}{suffix}" for index in range(-(-info.frames // PART))]
    kept = KeptFrames(work / "frames")
    try:
        _open_work(work, planned, identity)
        done = _intact_parts(parts, info.frames, notify)
        if resumed := min(kept.end(done * PART), info.frames):
            notify(
                f"resumes after frame {resumed} of {info.frames}, where an interrupted run ended"
            )
        if not done:
            _rehearse(parts[0], partial, planned, target)
        if done < len(parts):
            _encode_parts(
                planned, kept.resume(frames, done * PART, info.frames), parts, done, kept, target
            )
        report = _assemble(parts, partial, planned, target)
        os.replace(partial, target)
    except BaseException:
        if kept or any(part.exists() for part in parts):
            for file in work.iterdir():
                if file not in (*parts, kept.folder) and file.name != _RECORD:
                    file.unlink()
        else:
            shutil.rmtree(work, ignore_errors=True)
        raise
    finally:
        partial.unlink(missing_ok=True)
    shutil.rmtree(work, ignore_errors=True)
    return report


# ---------------------------------------------------------------- the video stream

_RECORD = "made.json"


def _open_work(work: Path, planned: Plan, identity: object) -> None:
    """Create the folder of the parts, or keep it if its parts were made from the same inputs."""
    stat = planned.source.stat()
    key = {
        "source": [planned.source.name, stat.st_size, stat.st_mtime_ns],
        "coding": repr(planned.coding),
        "size": list(planned.size),
        "ffmpeg": find_binary(),
        "identity": identity,
    }
    text = json.dumps(key, sort_keys=True, default=str)
    record = work / _RECORD
    if not record.exists() or record.read_text() != text:
        shutil.rmtree(work, ignore_errors=True)
        work.mkdir(parents=True)
        record.write_text(text)


def _intact_parts(parts: Sequence[Path], frames: int, notify: Callable[[str], None]) -> int:
    """The number of parts to resume after. They are decoded, because a crash of the machine may have damaged the last ones."""
    found = list(itertools.takewhile(Path.exists, parts))
    for index, part in enumerate(found):
        if index and not index % 10:
            notify(f"checked {index} of the {len(found)} parts of an interrupted run")
        with suppress(VSRError):
            if probe(part).frames == min(PART, frames - index * PART):
                continue
        notify(f"an interrupted run left a damaged part: restores again after frame {index * PART}")
        return index
    return len(found)


def _encode_parts(
    planned: Plan,
    frames: Iterable[np.ndarray],
    parts: Sequence[Path],
    done: int,
    kept: KeptFrames,
    target: Path,
) -> None:
    """Encode all parts from index `done` on; `frames` begin with the first frame of that part."""
    info = planned.info
    iterator = iter(frames)
    try:
        with ThreadPoolExecutor(1, thread_name_prefix="parts") as pool:
            encoded: Future[None] | None = None
            for index in range(done, len(parts)):
                wanted = min(PART, info.frames - index * PART)
                partial = parts[index].with_name(f"partial_{parts[index].name}")
                last = index + 1 == len(parts)
                given = itertools.islice(
                    iterator, wanted + last
                )  # one more than wanted is an error, too
                count, encoder = start_encoding(
                    given, partial, info.fps, planned.coding, target.name, g=PART
                )
                if count != wanted:
                    encoder.finish()
                    raise VSRError(
                        f"{planned.source}: {index * PART + count} frames were restored, not {info.frames}: run again, and report it if "
                        "it happens again."
                    )
                if encoded:
                    encoded.result()
                # While the next part is restored.
                encoded = pool.submit(
                    _finish_part, encoder, partial, parts[index], kept, (index + 1) * PART
                )
            if encoded:
                encoded.result()
    finally:
        if hasattr(iterator, "close"):
            iterator.close()


def _finish_part(encoder: Sink, partial: Path, part: Path, kept: KeptFrames, end: int) -> None:
    encoder.finish()
    os.replace(partial, part)
    kept.discard(end)


def timescale(info: VideoInfo) -> int:
    """Time units per second in the new file. At a steady rate, every frame lies on a whole unit."""
    if info.variable:
        return 90000
    scale = info.fps.numerator
    while scale < 10000:
        scale *= 2
    return scale


def _join(parts: Sequence[Path], target: Path, planned: Plan) -> None:
    """Join the parts to one stream, whose first frame is at 0 and whose other frames are as far from it as in the source.

    A frame is decoded as many frames before it is displayed as the encoder reorders. So the decoding time of packet i is the
    display time of frame i minus that delay: these times increase, and none is later than the packet's own display time.
    """
    scale = timescale(planned.info)
    times = planned.info.times()
    ticks = [round((time - times[0]) * scale) for time in times]
    ranks: list[int] = []  # for every packet, the index of its frame in display order
    for part in parts:
        with av.open(url(part)) as file:
            shown = [packet.pts or 0 for packet in file.demux(file.streams.video[0]) if packet.size]
        order, before = {pts: rank for rank, pts in enumerate(sorted(shown))}, len(ranks)
        ranks += [before + order[pts] for pts in shown]
    if len(ranks) != len(ticks):
        raise VSRError(
            f"{parts[0].parent} holds {len(ranks)} frames, not {len(ticks)}: remove it and run again."
        )
    delay = max(position - rank for position, rank in enumerate(ranks))
    step = ticks[1] - ticks[0] if len(ticks) > 1 else round(scale / planned.info.fps)
    end = ticks[-1] + max(1, round(planned.info.last * scale))
    options = {} if target.suffix == ".mkv" else {"video_track_timescale": str(scale)}
    with av.open(url(target), "w", format=MUXERS[target.suffix], options=options) as out:
        stream: Any = None
        position = 0
        for part in parts:
            with av.open(url(part)) as file:
                source = file.streams.video[0]
                if stream is None:
                    stream = out.add_stream_from_template(
                        source, opaque=True
                    )  # copies packets, without an encoder
                    stream.time_base = Fraction(1, scale)
                    stream.metadata.clear()
                for packet in file.demux(source):
                    if not packet.size:
                        continue
                    rank, before = ranks[position], position - delay
                    packet.stream = stream
                    packet.time_base = Fraction(1, scale)
                    packet.pts = ticks[rank]
                    packet.dts = ticks[before] if before >= 0 else before * step
                    packet.duration = (ticks[rank + 1] if rank + 1 < len(ticks) else end) - ticks[
                        rank
                    ]
                    out.mux(packet)
                    position += 1


# ---------------------------------------------------------------- everything else


def _rehearse(part: Path, partial: Path, planned: Plan, target: Path) -> None:
    """Make the new video with a single black frame, so that what its codec or container does not hold shows before the work."""
    info, how = planned.info, planned.coding
    frame = np.zeros((*planned.size, 4 if how.alpha else 3), np.uint16 if how.deep else np.uint8)
    trial = part.with_name(f"trial{part.suffix}")
    start_encoding([frame], trial, info.fps, how, target.name)[1].finish()
    _assemble(
        [trial],
        partial,
        replace(planned, info=replace(info, frames=1, ticks=info.ticks[:1])),
        target,
    )
    partial.unlink()


def _assemble(
    parts: Sequence[Path], partial: Path, planned: Plan, target: Path
) -> dict[str, object]:
    """Make the new video of its parts and of all that the source holds besides frames, and compare it with the source."""
    stream = parts[0].with_name(f"picture{target.suffix.lower()}")
    _join(parts, stream, planned)
    _add_tracks(stream, partial, planned)
    return compare(planned, partial, target)


def _add_tracks(stream: Path, target: Path, planned: Plan) -> None:
    """Write the video stream with the sound, subtitles, chapters, attachments and tags of the source."""
    info, suffix = planned.info, target.suffix.lower()
    late = info.start and (planned.sound_codecs or planned.subtitle_codecs)
    start = {"itsoffset": f"{float(info.start):.6f}"} if late else {}
    inputs = [ffmpeg.input(url(stream), **start)["v:0"]]
    source = ffmpeg.input(url(planned.source), protocol_whitelist="file,pipe")
    options: dict[str, object] = {
        "f": MUXERS[suffix],
        "c": "copy",
        "map_metadata": 1,
        "map_chapters": -1 if info.span else 1,
    }
    options |= {"fflags": "+bitexact", "flags:a": "+bitexact"}
    options["disposition:v:0"] = "default"  # else ffmpeg marks a track of every kind as default
    how = planned.coding
    if how.aspect != 1 and how.codec not in (
        "h264",
        "hevc",
    ):  # these have it in their stream, more exactly
        height, width = planned.size
        shape = how.aspect * width / height
        options["aspect:v:0"] = f"{shape.numerator}:{shape.denominator}"
    if created := dict(info.extras.tags).get("creation_time"):
        options["metadata"] = f"creation_time={created}"
    options["metadata:g"] = f"timecode={info.extras.timecode or ''}"  # an empty one is removed
    options |= {f"metadata:s:{track}": f"title={title}" for track, title in planned.titles.items()}
    for old, new, track in planned.kept:
        inputs.append(source[old])
        options[f"c:{new}"] = track.becomes
        if track.becomes == "aac":
            options[f"b:{new}"] = "256k"
    if info.span and planned.sound_codecs:
        begins, ends = (f"{float(time):.6f}" for time in info.span)
        options |= {
            "copyts": None,
            "filter:a": f"atrim=start={begins}:end={ends},asetpts=PTS-({begins})/TB",
        }
    if info.extras.attachments and suffix == ".mkv":
        inputs.append(source["t?"])
    if suffix in MP4:
        inputs += [source[f"v:{index}"] for index in info.extras.covers]
    if suffix in MOV:
        options |= {"movflags": "+faststart", "video_track_timescale": timescale(info)}
        if planned.coding.codec == "hevc":
            options["tag:v:0"] = "hvc1"
    arguments = ["-hide_banner", "-v", "error", "-y"]
    if (
        len(inputs) == 1
    ):  # ffmpeg-python omits an input without streams, but its chapters and tags are needed
        arguments += ["-i", url(stream), "-i", url(planned.source), "-map", "0:v:0"]
        for key, value in options.items():
            arguments += [f"-{key}", str(value)]
        arguments.append(url(target))
    else:
        arguments += ffmpeg.output(*inputs, url(target), **options).get_args()
    done = capture([find_binary(), "-nostdin", *arguments])
    check_log(done.returncode, done.stderr.decode(errors="replace"), str(target))
