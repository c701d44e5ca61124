"""Remakes a video: replaces its frames and keeps everything else.

The video stream is encoded in parts of `PART` frames. Each part begins with a key frame and
survives an interruption, as do the slowly restored frames of an unfinished part. Complete parts are
joined without re-encoding, and get the time stamps of the source's frames. Audio, subtitles,
chapters, attachments and tags are copied from the source. The result gets its name only after it
was compared with the source. A trial run with one black frame goes through all these steps first.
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
from pipelines.clips.video.reader import open_file
from pipelines.clips.video.track_plan import MOV, MP4, Plan
from pipelines.support.disk import atomic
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
    """Write a copy of a video with new frames, resuming an interrupted run.

    The file appears only when it is complete and was compared with the source.

    Args:
        planned: the source, and what happens to each of its tracks; see `plan`.
        target: the new file.
        frames: called with an index, yields the new frames from that one on, in the format that
            `encode` takes.
        identity: the resume key: everything that the frames depend on (JSON values). Parts of an
            interrupted run with another key are discarded.
        notify: receives lines for the user.

    Returns:
        The properties that were compared with the source, and the intended differences (JSON
        values).

    Raises:
        VSRError: the number of frames is wrong, the disk is full, or the result differs from the
            source.
    """
    info = planned.info
    target.parent.mkdir(parents=True, exist_ok=True)
    work = target.with_name(f".{target.name}.parts")
    partial = target.with_name(f".{target.stem}.{os.getpid()}.partial{target.suffix}")
    suffix = ".mov" if planned.coding.codec == "prores" else ".mkv"
    parts = [work / f"{index:06d}{suffix}" for index in range(-(-info.frames // PART))]
    cache = KeptFrames(work / "frames")
    try:
        _open_work(work, planned, identity)
        done = _intact_parts(parts, info.frames, notify)
        if resumed := min(cache.end(done * PART), info.frames):
            notify(
                f"resumes after frame {resumed} of {info.frames}, where an interrupted run ended"
            )
        if not done:
            _rehearse(parts[0], partial, planned, target)
        if done < len(parts):
            _encode_parts(
                planned, cache.resume(frames, done * PART, info.frames), parts, done, cache, target
            )
        report = _assemble(parts, partial, planned, target)
        atomic.replace(partial, target)
    except BaseException:
        if cache or any(part.exists() for part in parts):
            for file in work.iterdir():
                if file not in (*parts, cache.folder) and file.name != _RECORD:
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
    """Create an empty work folder for the parts, unless it holds parts from the same inputs."""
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
    """Count the leading parts that an interrupted run has left complete and undamaged.

    They are decoded, because a crash of the machine may have damaged the last ones.
    """
    existing = list(itertools.takewhile(Path.exists, parts))
    for index, part in enumerate(existing):
        if index and not index % 10:
            notify(f"checked {index} of the {len(existing)} parts of an interrupted run")
        with suppress(VSRError):
            if probe(part).frames == min(PART, frames - index * PART):
                continue
        notify(f"an interrupted run left a damaged part: restores again after frame {index * PART}")
        return index
    return len(existing)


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
                expected = min(PART, info.frames - index * PART)
                partial = parts[index].with_name(f"partial_{parts[index].name}")
                is_last = index + 1 == len(parts)
                # The last part asks for one more frame, to detect a surplus.
                part_frames = itertools.islice(iterator, expected + is_last)
                count, encoder = start_encoding(
                    part_frames, partial, info.fps, planned.coding, target.name, g=PART
                )
                if count != expected:
                    encoder.finish()
                    raise VSRError(
                        f"{planned.source}: {index * PART + count} frames were restored, not "
                        f"{info.frames}: run again, and report it if it happens again."
                    )
                if encoded:
                    encoded.result()
                # The encoder finishes this part while the next one is restored.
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
    atomic.replace(partial, part)
    kept.discard(end)


def timescale(info: VideoInfo) -> int:
    """Time units per second in the new file. At a constant rate, frames lie on whole units."""
    if info.variable:
        return 90000
    scale = info.fps.numerator
    while scale < 10000:
        scale *= 2
    return scale


def _join(parts: Sequence[Path], target: Path, planned: Plan) -> None:
    """Concatenate the parts without re-encoding, with the source's frame times shifted to 0.

    An encoder that reorders frames delays their display by some frames. So the decoding time of
    packet i is set to the display time of frame i minus that delay: these times increase, and none
    is later than the packet's own display time.
    """
    scale = timescale(planned.info)
    times = planned.info.times()
    ticks = [round((time - times[0]) * scale) for time in times]
    ranks: list[int] = []  # for every packet, the index of its frame in display order
    for part in parts:
        with open_file(part) as file:
            stamps = [
                packet.pts or 0 for packet in file.demux(file.streams.video[0]) if packet.size
            ]
        order = {pts: rank for rank, pts in enumerate(sorted(stamps))}
        offset = len(ranks)
        ranks += [offset + order[pts] for pts in stamps]
    if len(ranks) != len(ticks):
        raise VSRError(
            f"{parts[0].parent} holds {len(ranks)} frames, not {len(ticks)}: remove it and run "
            "again."
        )
    delay = max(position - rank for position, rank in enumerate(ranks))
    step = ticks[1] - ticks[0] if len(ticks) > 1 else round(scale / planned.info.fps)
    end = ticks[-1] + max(1, round(planned.info.last * scale))
    options = {} if target.suffix == ".mkv" else {"video_track_timescale": str(scale)}
    with av.open(url(target), "w", format=MUXERS[target.suffix], options=options) as out:
        stream: Any = None
        position = 0
        for part in parts:
            with open_file(part) as file:
                source = file.streams.video[0]
                if stream is None:
                    # An opaque stream copies packets, without an encoder.
                    stream = out.add_stream_from_template(source, opaque=True)
                    stream.time_base = Fraction(1, scale)
                    stream.metadata.clear()
                for packet in file.demux(source):
                    if not packet.size:
                        continue
                    rank = ranks[position]
                    dts_index = position - delay
                    packet.stream = stream
                    packet.time_base = Fraction(1, scale)
                    packet.pts = ticks[rank]
                    packet.dts = ticks[dts_index] if dts_index >= 0 else dts_index * step
                    next_tick = ticks[rank + 1] if rank + 1 < len(ticks) else end
                    packet.duration = next_tick - ticks[rank]
                    out.mux(packet)
                    position += 1


# ---------------------------------------------------------------- everything else


def _rehearse(part: Path, partial: Path, planned: Plan, target: Path) -> None:
    """Run the whole remake on one black frame, and discard the result.

    Anything that the codec or container cannot hold then fails before any frame is restored.
    """
    info, coding = planned.info, planned.coding
    shape = (*planned.size, 4 if coding.alpha else 3)
    frame = np.zeros(shape, np.uint16 if coding.deep else np.uint8)
    trial = part.with_name(f"trial{part.suffix}")
    start_encoding([frame], trial, info.fps, coding, target.name)[1].finish()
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
    """Join the parts, add the source's other tracks, and return the comparison with the source."""
    stream = parts[0].with_name(f"picture{target.suffix.lower()}")
    _join(parts, stream, planned)
    _add_tracks(stream, partial, planned)
    return compare(planned, partial, target)


def _add_tracks(stream: Path, target: Path, planned: Plan) -> None:
    """Mux the video stream with the source's audio, subtitles, chapters, attachments and tags."""
    info = planned.info
    suffix = target.suffix.lower()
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
    coding = planned.coding
    # H.264 and HEVC store the pixel aspect in their own stream, more exactly.
    if coding.aspect != 1 and coding.codec not in ("h264", "hevc"):
        height, width = planned.size
        shape = coding.aspect * width / height
        options["aspect:v:0"] = f"{shape.numerator}:{shape.denominator}"
    # An empty tag is removed.
    options["metadata"] = f"creation_time={planned.created or ''}"
    options["metadata:g"] = f"timecode={info.extras.timecode or ''}"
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
    if len(inputs) == 1:
        # ffmpeg-python omits an input without streams, but its chapters and tags are needed.
        arguments += ["-i", url(stream), "-i", url(planned.source), "-map", "0:v:0"]
        for key, value in options.items():
            arguments += [f"-{key}", str(value)]
        arguments.append(url(target))
    else:
        arguments += ffmpeg.output(*inputs, url(target), **options).get_args()
    result = capture([find_binary(), "-nostdin", *arguments])
    check_log(result.returncode, result.stderr.decode(errors="replace"), str(target))
