"""Feeds only every n-th LR frame of a sample, to train a network that multiplies the frame rate.

Such a network then gets the same samples as a network that keeps the rate. The recipe's key is
`drop_frames`.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Protocol, cast

import torch

from models import Network
from pipelines.params import Training
from pipelines.support.errors import VSRError
from pipelines.support.machine.uploads import to_device
from pipelines.training.batches.batch import CPU, Batch
from pipelines.training.batches.inner_tasks import degraded_again
from pipelines.training.batches.pair_checks import check_order
from pipelines.training.batches.samplers import (
    SHARPENED,
    Source,
    Stored,
    View,
    check_meta_crop,
    task_batch,
)


class _Mix(Protocol):
    def part_of(self, step: int, index: int) -> Stored: ...


def fed_frames(network: Network, training: Training) -> int:
    """Return the number of LR frames that a network is fed of each training sample."""
    interval = network.time_scale if training.drop_frames else 1
    return len(range(0, training.clip_length, interval))


def frames_to_feed(network: Network, training: Training, fed: int) -> int:
    """Return the number of LR frames that a sample needs, so that a network is fed `fed` of them."""
    return network.output_frames(fed) if training.drop_frames else fed


def as_fed(source: Source, network: Network, training: Training) -> Source:
    """Return a source with its frames dropped if the recipe has `drop_frames`, or else as it is.

    Raises:
        VSRError: as `DroppedFrames` and `DroppedMetaTasks`.
    """
    if not training.drop_frames:
        return source
    return (DroppedMetaTasks if training.meta else DroppedFrames)(source, network, training)


class DroppedFrames:
    """The samples of another source, of whose LR frames and priors only every n-th is left.

    n is the network's `time_scale`. All LR frames become the target `between`. Frames after the
    last one that is fed are left out, as the network does not restore them. `whole` is the other
    source.

    Raises:
        VSRError: the source already drops frames, or a prior relates neighbouring frames.
    """

    def __init__(self, source: Source, network: Network, training: Training) -> None:
        if source.time_scale != 1:
            raise VSRError(
                f"the LR clips already keep only one of {source.time_scale} frames: remove "
                "`drop_frames` from the recipe, or train on a degradation that keeps all frames."
            )
        check_order(network, training)
        self.whole = source
        self.scale = source.scale
        self.time_scale = network.time_scale
        self.views = source.views
        self.notes = getattr(source, "notes", ())
        self.processes = getattr(source, "processes", None)
        self.clip_of = getattr(source, "clip_of", None)

    def batch(self, step: int, indices: Iterable[int], device: torch.device = CPU) -> Batch:
        return self._dropped(self.whole.batch(step, indices, device))

    def middle(self, view: View, device: torch.device = CPU) -> Batch:
        clip = self.whole.middle(view, device)
        batch = self._dropped({name: frames[None] for name, frames in clip.items()})
        return {name: frames[0] for name, frames in batch.items()}

    def _dropped(self, batch: Batch) -> Batch:
        """Drop the frames of a batch of clips (N, T, ...)."""
        last_fed = (batch["lr"].shape[1] - 1) // self.time_scale * self.time_scale
        dropped = {"between": batch["lr"][:, : last_fed + 1]}
        for name, clips in batch.items():
            interval = 1 if name in ("hr", SHARPENED) else self.time_scale
            dropped[name] = clips[:, : last_fed + 1 : interval].contiguous()
        return dropped


class DroppedMetaTasks(DroppedFrames):
    """Tasks for meta-learning, as those of `samplers.MetaTasks`, from stored LR clips.

    The inner task of a sample is its fed LR crop, degraded once more by `degraded_again`, and with
    its frames dropped once more. The source must be `Stored`, or have `part_of(step, index)`, which
    returns the `Stored` source of a sample.

    Raises:
        VSRError: as `DroppedFrames` and `check_meta_crop`, or the recipe has a `degradation`.
    """

    def __init__(self, source: Source, network: Network, training: Training) -> None:
        if training.degradation is not None:
            raise VSRError(
                "`meta` with a `degradation` drops frames by that degradation: replace "
                "`drop_frames` with a temporal step in it."
            )
        super().__init__(source, network, training)
        self._scale = check_meta_crop(training, source.scale)

    def batch(self, step: int, indices: Iterable[int], device: torch.device = CPU) -> Batch:
        numbers = list(indices)
        batch = super().batch(step, numbers, CPU)
        tasks = []
        for place, index in enumerate(numbers):
            sample = {name: clips[place] for name, clips in batch.items()}
            origin = self._stored(step, index).origin_of(step, index)
            fed = origin.frames[:: self.time_scale]
            inner = degraded_again(sample["lr"], origin, fed, self._scale)
            sample |= {"inner": inner, "inner_lr": inner[:: self.time_scale].contiguous()}
            tasks.append((to_device(sample, device), 0))
        return task_batch(tasks)

    def _stored(self, step: int, index: int) -> Stored:
        if isinstance(self.whole, Stored):
            return self.whole
        return cast(_Mix, self.whole).part_of(step, index)
