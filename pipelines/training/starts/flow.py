"""Pretrains a flow network on exact flow.

Flow networks inside VSR methods start from weights trained on rendered scenes (SPyNet: Ranjan and
Black, CVPR 2017, on Flying Chairs and Sintel). Here the scenes are those of a corpus with exact
flow.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from functools import lru_cache
from pathlib import Path

import numpy as np
import torch
from torch import Tensor, nn

from models.spynet import SPyNet
from pipelines import networks
from pipelines.clips.levels import to_tensor
from pipelines.clips.store import Clip, Store
from pipelines.params import BaseTraining
from pipelines.support.errors import VSRError
from pipelines.support.machine.uploads import to_device
from pipelines.training.batches.batch import CPU, Batch
from pipelines.training.batches.flow_crops import (
    FLOW_SCALE,
    FlowCrops,
    flow_clips,
    flow_pair,
    reduce,
)
from pipelines.training.learners import Learner
from pipelines.training.loop import mean_over_ranks
from pipelines.training.monitoring import Images, Metrics
from pipelines.training.objectives.losses import endpoint_error
from pipelines.training.starts.initial import initialise_flow_network

HIDDEN_WEIGHT = 0.1
"""The loss weight of pixels that are occluded in the other frame.

They cannot be matched, but the network should learn to continue the motion around them.
"""

_VALIDATION_PAIRS = 3
"""The number of frame pairs that are validated per clip."""


class FlowTask:
    """Trains a flow network on the exact flow of a corpus, see `task_protocol.Task`.

    Args:
        network: maps ref and supp, (N, 3, H, W) each, to flow (N, 2, H, W) in pixels.
        schedule: `crop` is the side of the network's input; `clip_length` must be 2.
        hr, truth: as `FlowCrops`.

    Raises:
        VSRError: the corpus has no exact flow, or its clips do not fit the schedule.
    """

    def __init__(self, network: nn.Module, schedule: BaseTraining, hr: Store, truth: Store) -> None:
        if schedule.clip_length != 2:
            raise VSRError(
                "flow is between 2 frames: set `clip_length` to 2 instead of "
                f"{schedule.clip_length}."
            )
        self.network = network
        self.learners = [Learner("flow", network, schedule)]
        self.frozen: dict[str, str] = {}
        self._crops = FlowCrops(hr, truth, split="train", crop=schedule.crop, seed=schedule.seed)
        self._hr, self._truth, self._samples = hr, truth, schedule.batch
        # Cached, because it is the same for all micro-batches of a step.
        self._mean_weight = lru_cache(maxsize=8)(self._mean_weight_of)
        self.notes = self._crops.clip_set.notes
        self.views = flow_clips(hr, truth, "validation")

    def batch(self, step: int, indices: Iterable[int], device: torch.device = CPU) -> Batch:
        """Return the samples `indices` of a step, from `FlowCrops`.

        If they are only a part of the global batch, `mean_weight` is added: the mean loss weight of
        all pixels in the global batch.
        """
        indices = list(indices)
        batch = self._crops.batch(step, indices)
        if len(indices) < self._samples:
            batch["mean_weight"] = self._mean_weight(step)
        return to_device(batch, device)

    def _mean_weight_of(self, step: int) -> Tensor:
        return _weights(self._crops.batch(step, range(self._samples))["visible"]).mean()

    def loss(self, learner: str, batch: Batch) -> dict[str, Tensor]:
        ref, supp, flow, visible = (batch[name] for name in ("ref", "supp", "flow", "visible"))
        weight = _weights(visible)
        # The parts of a batch differ in weight. This factor makes the mean over them the weighted
        # mean over the global batch.
        part_weight = weight.mean()
        factor = part_weight / (
            batch["mean_weight"] if "mean_weight" in batch else mean_over_ranks(part_weight)
        )
        return {"epe": endpoint_error(self.network(ref, supp).float(), flow, weight) * factor}

    def validate(self, network: nn.Module, view: Clip, device: torch.device) -> Metrics:
        """Return a clip's endpoint error, `epe`, and that of zero flow, `epe_zero`.

        Both are means over the visible pixels of a few frame pairs, in pixels of frames downscaled
        by `FLOW_SCALE`.
        """
        firsts = np.linspace(0, view.frames - 2, min(_VALIDATION_PAIRS, view.frames - 1)).astype(
            int
        )
        pairs = []
        for first in firsts:
            for forward in True, False:
                pairs.append(self._reduced_pair(view.name, int(first), forward))
        ref, supp, flow, visible = (
            torch.stack(parts).to(device) for parts in zip(*pairs, strict=True)
        )
        return {
            "epe": endpoint_error(network(ref, supp), flow, visible).item(),
            "epe_zero": endpoint_error(torch.zeros_like(flow), flow, visible).item(),
        }

    def summary(self, found: list[Metrics], step: int) -> tuple[Metrics, Images]:
        """Return the mean of each metric over the clips, and no images."""
        means = {}
        for name in found[0]:
            means[name] = float(np.mean([metrics[name] for metrics in found]))
        return means, {}

    def _reduced_pair(self, clip: str, first: int, forward: bool) -> list[Tensor]:
        pair = flow_pair(self._hr, self._truth, clip, first, forward)
        ref, supp, flow, visible = (reduce(to_tensor(part), FLOW_SCALE) for part in pair)
        return [ref, supp, flow / FLOW_SCALE, visible]


def _weights(visible: Tensor) -> Tensor:
    """Return each pixel's loss weight: 1 if it is visible, `HIDDEN_WEIGHT` if it is occluded."""
    return HIDDEN_WEIGHT + (1 - HIDDEN_WEIGHT) * visible


def flow_task(
    network: str,
    options: Mapping[str, object],
    schedule: BaseTraining,
    hr: Path,
    truth: Path,
    left_out: Collection[str] = (),
) -> FlowTask:
    """Build a flow network's training task; the schedule's seed sets the initial weights.

    It is not trained on the clips named in `left_out`.

    Raises:
        VSRError: as `FlowTask`, or `network` is not a flow network.
    """
    torch.manual_seed(schedule.seed)
    created = networks.create(network, **options)
    if not isinstance(created, SPyNet):
        raise VSRError(f"{network} is not a flow network: start from spynet.")
    initialise_flow_network(created)
    return FlowTask(created, schedule, Store(hr, left_out), Store(truth))
