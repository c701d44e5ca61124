"""Detects scene cuts and restores each scene as a separate clip, so no state crosses a cut.

A cut is a change between two frames that is much larger than the changes around it and that lasts,
unlike a flash. Frames are compared by the means of a grid of cells, which motion hardly changes.
Dissolves, fades and the steps between held frames are no cuts. Accuracy: docs/footage.md.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import chain, count, cycle, islice, repeat
from statistics import median
from typing import Any

import cv2
import numpy as np

from models import Network
from pipelines.restoring.restore import Item, restore

CELLS = 16
"""Grid cells per side."""
MIN_CHANGE = 12.0
"""Minimum mean difference between the cells of two scenes, in 8-bit levels."""
MIN_RATIO = 3.0
"""Minimum ratio of a cut's difference to the median difference between the frames around it."""
CONTEXT = 3
"""Number of differences that are compared on each side of a cut."""
MAX_HOLD = 8
"""The most frames for which animation or a raised frame rate holds an image."""
MAX_REPEAT_CHANGE = 1.5
"""Maximum mean difference between the cells of a held image, from noise, in 8-bit levels."""
MIN_CORRELATION = 0.5
"""Minimum correlation between the cells of successive held images of one scene."""
_REACH = CONTEXT * MAX_HOLD


def signature(frame: np.ndarray) -> np.ndarray:
    """Return the mean colours of a grid of cells over a frame, in 8-bit levels.

    The frame is (H, W, 3) uint8 or uint16, and the result (CELLS, CELLS, 3).
    """
    cells = cv2.resize(frame, (CELLS, CELLS), interpolation=cv2.INTER_AREA).astype(np.float32)
    return cells / 257 if frame.dtype == np.uint16 else cells


def cuts(frames: Iterable[np.ndarray]) -> list[int]:
    """Return the index of the first frame after each scene cut, for frames (H, W, 3) RGB."""
    finder = Cuts()
    deque(finder.watch(frames), maxlen=0)
    return finder.found


def cuts_of(signatures: Sequence[np.ndarray]) -> list[int]:
    """Return the index of the first frame after each scene cut, given each frame's `signature`."""
    return [index for index in range(1, len(signatures)) if _begins_scene(signatures, index)]


class Cuts:
    """Finds the scene cuts of a clip while it is being read.

    `found` lists the cuts up to the furthest frame that `watch` has yielded.
    """

    def __init__(self) -> None:
        self.found: list[int] = []

    def watch(self, frames: Iterable[np.ndarray]) -> Iterator[np.ndarray]:
        """Yield the frames unchanged and add cuts to `found`, reading `_REACH` frames ahead."""
        waiting: deque[np.ndarray] = deque()
        near: deque[np.ndarray] = deque(maxlen=2 * _REACH + 2)
        frames = iter(frames)
        for index in count():
            for frame in islice(frames, _REACH + 1 - len(waiting)):
                waiting.append(frame)
                near.append(signature(frame))
            if not waiting:
                return
            if index > (self.found[-1] if self.found else 0) and _begins_scene(
                list(near), len(near) - len(waiting)
            ):
                self.found.append(index)
            yield waiting.popleft()

    def find_before(self, frames: Callable[[], Iterable[np.ndarray]], end: int) -> None:
        """Add the cuts up to frame `end` to `found`; `frames()` reads the clip from its start."""
        if end:
            deque(islice(self.watch(frames()), end + 1), maxlen=0)


def _begins_scene(cells: Sequence[np.ndarray], index: int) -> bool:
    """Return whether there is a scene cut just before the frame `index`.

    `cells` holds the signatures of `_REACH` + 1 frames on each side, or as many as the clip has.
    """

    def change(one: int, other: int) -> float:
        return float(np.abs(cells[min(other, len(cells) - 1)] - cells[max(one, 0)]).mean())

    def usual(hold: int) -> float:
        """The median change around the frame, taking the largest of every `hold` frames."""
        sides = range(index - 1, 0, -1), range(index + 1, len(cells))
        runs = [side[n * hold : (n + 1) * hold] for side in sides for n in range(CONTEXT)]
        return median([max(change(t - 1, t) for t in run) for run in runs if run] or [0])

    difference = change(index - 1, index)
    if difference <= MIN_CHANGE:
        return False
    held = usual(1) < MAX_REPEAT_CHANGE and _alike(cells[index - 1], cells[index])
    lasting = min(change(index - 1, index + 1), change(index - 2, index))
    return lasting > difference / 2 and difference > MIN_RATIO * usual(MAX_HOLD if held else 1)


def _alike(one: np.ndarray, other: np.ndarray) -> bool:
    """Whether two signatures correlate, as those of a moving scene do and two slides do not."""
    one, other = (cells - cells.mean((0, 1)) for cells in (one, other))
    return bool(np.vdot(one, other) > MIN_CORRELATION * np.linalg.norm(one) * np.linalg.norm(other))


def restore_scenes(
    network: Network,
    frames: Iterable[np.ndarray],
    starts: Sequence[int],
    *,
    priors: Mapping[str, Iterable[np.ndarray]],
    begin: int = 0,
    **how: Any,
) -> Iterator[np.ndarray]:
    """Restore a clip scene by scene.

    A scene with fewer frames than the network needs is extended by playing it backwards and
    forwards. For networks that interpolate frames, the last frame of a scene is repeated up to the
    next scene.

    Args:
        network, frames, priors, begin, how: see `restore`.
        starts: the first frame of every scene but the first. It may grow while the frames are read,
            as `Cuts.found` does.
    """
    time_scale = network.time_scale
    min_frames = network.min_frames
    clip = _Scenes(frames, starts)
    clip_priors = {name: _Scenes(prior, starts) for name, prior in priors.items()}
    for number in count():
        scene: Iterable[np.ndarray] = clip.scene(number)
        scene_priors: dict[str, Iterable[np.ndarray]] = {
            name: prior.scene(number) for name, prior in clip_priors.items()
        }
        if number < len(starts) and time_scale * starts[number] <= begin:
            for part in (scene, *scene_priors.values()):
                deque(part, maxlen=0)  # skip it
            continue
        head = list(islice(scene, min_frames))
        heads = {name: list(islice(prior, min_frames)) for name, prior in scene_priors.items()}
        extended = len(head) < min_frames and bool(
            starts
        )  # a whole clip that is too short is an error
        if extended:
            scene = extend(head, min_frames)
            scene_priors = {name: extend(prior, min_frames) for name, prior in heads.items()}
        else:
            scene = chain(head, scene)
            scene_priors = {name: chain(heads[name], prior) for name, prior in scene_priors.items()}
        offset = max(0, begin - time_scale * starts[number - 1]) if number else begin
        # The last frame of a scene may have to be repeated, so it is not skipped.
        skipped = offset if time_scale == 1 else max(0, offset - time_scale)
        restored = restore(network, scene, priors=scene_priors, begin=skipped, **how)
        if extended:
            restored = islice(restored, max(0, network.output_frames(len(head)) - skipped))
        yield from islice(_hold_last(restored, time_scale - 1, clip), offset - skipped, None)
        if clip.ended:
            return


class _Scenes:
    """The frames or priors of a clip, handed out scene by scene."""

    def __init__(self, frames: Iterable[np.ndarray], starts: Sequence[int]) -> None:
        self._frames, self._starts = enumerate(frames), starts
        self._next: tuple[int, np.ndarray] | None = None
        self.ended = False

    def scene(self, number: int) -> Iterator[np.ndarray]:
        """Yield the frames of scene `number`. All earlier scenes must have been read."""
        while current := self._next or next(self._frames, None):
            index, frame = self._next = current
            if bisect_right(self._starts, index) > number:
                return
            self._next = None
            yield frame
        self.ended = True


def _hold_last(frames: Iterable[np.ndarray], times: int, clip: _Scenes) -> Iterator[np.ndarray]:
    """Yield a scene's frames, then repeat the last one `times` times unless the clip has ended."""
    last: np.ndarray | None = None
    for last in frames:
        yield last
    if last is not None and not clip.ended:
        yield from repeat(last, times)


def extend(frames: list[Item], length: int) -> list[Item]:
    """Extend a scene to `length` frames by playing it forwards and backwards.

    An empty scene stays empty.
    """
    return list(islice(cycle([*frames, *frames[-2:0:-1]]), length))
