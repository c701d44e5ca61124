"""Decodes a video from any of its frames, so that workers can share one long file.

A frame is found by its *stamp*: its presentation time in the ticks of its stream. A file whose
stamps are missing or ambiguous, as in many AVI files, can only be read from its start.
"""

from __future__ import annotations

from array import array
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import chain, pairwise
from pathlib import Path

import av
import numpy as np

from pipelines.clips.video.process import damaged
from pipelines.clips.video.reader import Rough, VideoReader
from pipelines.support.errors import VSRError

_WITHOUT_TIMES = ("avi", "gif")
"""Containers for which libav makes up the stamps, or whose frames all depend on the first."""

_STEPS_BACK = (0, 2, 16, 128)
"""How many seconds before a frame to seek, in successive tries. Some containers seek too far."""


@dataclass(frozen=True)
class Stretch:
    """The frames from the stamp `start` to before the stamp `end`, of which there are `frames`.

    None stands for the start or the end of the file. `frames` counts packets, so it can differ
    from the number of frames that are decoded.
    """

    start: int | None
    end: int | None
    frames: int


def stretches(path: Path, least: int) -> tuple[list[Stretch], bool]:
    """Divide a video at keyframes into stretches of at least `least` frames, without decoding it.

    Returns:
        The stretches, and whether the file's frames can be found by their stamps. If they cannot,
        the whole file is one stretch.

    Raises:
        VSRError: the file is missing, has no video, or is truncated.
    """
    stamps, keyframes = array("q"), array("q")
    packets = 0
    with VideoReader(path) as file:
        try:
            for packet in file.container.demux(file.stream):
                if not packet.size or packet.is_discard:
                    continue
                packets += 1
                if packet.pts is not None:
                    stamps.append(packet.pts)
                    if packet.is_keyframe:
                        keyframes.append(packet.pts)
        except av.FFmpegError as error:
            raise damaged(path, error.strerror or str(error)) from error
        file.check()
        has_times = file.container.format.name not in _WITHOUT_TIMES
    in_order = np.unique(stamps)
    is_ordered = all(earlier < later for earlier, later in pairwise(keyframes))
    if not (has_times and is_ordered and keyframes and len(in_order) == packets):
        return [Stretch(None, None, packets)], False
    found, start, first = [], None, 0
    for stamp, index in zip(keyframes, in_order.searchsorted(keyframes).tolist(), strict=True):
        if index - first >= least and packets - index >= least // 2:
            found.append(Stretch(start, stamp, index - first))
            start, first = stamp, index
    return [*found, Stretch(start, None, packets - first)], True


@contextmanager
def open_at(
    path: Path, stamp: int | None, *, rough: Rough | None = None
) -> Iterator[tuple[VideoReader, Iterator[av.VideoFrame]]]:
    """Open a video, and yield it with its frames from the one with `stamp` on; None is the first.

    The frames are those that decoding the file from its start would give. With `rough`, some are not
    deblocked, which saves time and hardly shows in a thumbnail.

    Raises:
        VSRError: the file is damaged there, or has no such frame.
    """
    for seconds in _STEPS_BACK if stamp is not None else ():
        with VideoReader(path, rough=rough) as file:
            assert stamp is not None and file.stream.time_base
            try:
                has_moved = file.seek(stamp - int(seconds / file.stream.time_base))
                frames = _from_stamp(file, stamp) if has_moved else None
            except VSRError:  # only decoding from the start tells whether the file is damaged
                continue
            if frames is not None:
                yield file, frames
                return
    with VideoReader(path, rough=rough) as file:
        frames = file.frames() if stamp is None else _from_stamp(file, stamp, to_the_end=True)
        if frames is None:
            raise damaged(path, "a frame cannot be found again by its time")
        yield file, frames


def _from_stamp(
    file: VideoReader, stamp: int, to_the_end: bool = False
) -> Iterator[av.VideoFrame] | None:
    """Decode up to the frame with `stamp`, and return the frames from it on; None if it is missed.

    With `to_the_end`, a later stamp does not end the search, since a single stamp can be wrong.
    """
    frames = file.frames()
    for frame in frames:
        if frame.pts == stamp:
            return chain([frame], frames)
        if not to_the_end and (frame.pts is None or frame.pts > stamp):
            break
    return None
