"""Restores each scene as a separate clip, so that no state crosses a cut."""

from __future__ import annotations

from bisect import bisect_right
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import chain, count, cycle, islice, repeat
from typing import Any

import numpy as np
import torch

from models import Network
from models.common.padded_priors import relate_frames, repeated
from pipelines.restoring.passes import Input
from pipelines.restoring.restore import checked, restore


def restore_scenes(
    network: Network,
    frames: Iterable[np.ndarray],
    starts: Sequence[int],
    *,
    priors: Mapping[str, Iterable[np.ndarray]],
    begin: int = 0,
    restorer: Callable[..., Iterator[np.ndarray]] | None = None,
    **how: Any,
) -> Iterator[np.ndarray]:
    """Restore a clip scene by scene.

    A scene with fewer frames than the network needs is extended, see `extend`. For networks that
    interpolate frames, the last frame of a scene is repeated up to the next scene.

    Args:
        network, frames, priors, begin, how: see `restore`.
        starts: the first frame of every scene but the first. It may grow while the frames are read,
            as `Cuts.found` does.
        restorer: restores a scene instead of `restore`, with the same arguments.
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
            inputs = extend(list(checked(head, heads, network)), min_frames)
            scene = [frame for frame, _ in inputs]
            scene_priors = {name: [planes[name] for _, planes in inputs] for name in heads}
        else:
            scene = chain(head, scene)
            scene_priors = {name: chain(heads[name], prior) for name, prior in scene_priors.items()}
        offset = max(0, begin - time_scale * starts[number - 1]) if number else begin
        # The last frame of a scene may have to be repeated, so it is not skipped.
        skipped = offset if time_scale == 1 else max(0, offset - time_scale)
        restored = (restorer or restore)(network, scene, priors=scene_priors, begin=skipped, **how)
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


def extend(scene: Sequence[Input], length: int) -> list[Input]:
    """Extend a scene to `length` frames by playing it forwards and backwards.

    If a prior relates frames, the last frame is repeated instead. An empty scene stays empty.
    """
    if not scene or not relate_frames(scene[0][1]):
        return list(islice(cycle([*scene, *scene[-2:0:-1]]), length))
    order = [min(t, len(scene) - 1) for t in range(length)]
    priors = {}
    for name in scene[0][1]:
        prior = torch.from_numpy(np.stack([planes[name] for _, planes in scene]))
        priors[name] = repeated(name, prior[None], order)[0].numpy()
    return [
        (scene[t][0], {name: prior[place] for name, prior in priors.items()})
        for place, t in enumerate(order)
    ]
