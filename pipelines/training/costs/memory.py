"""Estimates the GPU memory of a training step, without data, weights or a GPU.

The training's losses run forwards and backwards on one sample on the meta device, see
`counter.py`. That counts every tensor, in float32. It does not count CUDA itself, the workspaces
of kernels, the gaps between tensors or prefetched batches; `RESERVE` allows for these.

The estimate is the sum of all weights with their gradients, Adam's moments and moving averages, and
the peak of one sample at the recipe's largest scale. Validation is not counted. A user's loss
counts like an L1 loss, and a user's optimiser like Adam.

Each GPU holds the whole network. A trained parameter takes 16 bytes, and 4 more with a moving
average. `VSR_TRAIN_SHARDED=1` divides only Adam's moments among the GPUs (stage 1 of ZeRO,
arXiv:1910.02054). For a training in half precision, the estimate is too high.
"""

from __future__ import annotations

import gc
import math
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Any, cast

import torch
from torch import Tensor
from torch.nn import functional as F

from models import Network
from pipelines import networks, params
from pipelines.degradations.draw import scale_of
from pipelines.params import Training
from pipelines.params.optimisation import OwnLoss
from pipelines.priors import kinds
from pipelines.training.batches.batch import Batch
from pipelines.training.batches.dropped_frames import fed_frames
from pipelines.training.batches.latents import LATENTS, TwoStages
from pipelines.training.batches.samplers import SHARPENED, View
from pipelines.training.costs.counter import Counter, counting
from pipelines.training.learners import Learner
from pipelines.training.meta import MetaTransfer
from pipelines.training.objectives import losses, objective
from pipelines.training.restoration import Restoration

RESERVE = 3e9
"""Bytes of GPU memory set aside for overhead that is not counted; an allowance, not measured."""

META = torch.device("meta")


@dataclass(frozen=True)
class Memory:
    """The memory of a step, in bytes.

    Attributes:
        networks: all weights, also frozen ones and those of losses, with their gradients, moving
            averages and Adam's moments.
        sample: the peak of everything else, for one sample.
    """

    networks: int
    sample: int

    def samples(self, gigabytes: float) -> int:
        """Return how many samples fit at a time into a GPU with this much memory."""
        return max(0, math.floor((gigabytes * 1e9 - RESERVE - self.networks) / self.sample))


def estimate(method: str, options: Mapping[str, object], training: Training) -> Memory:
    """Estimate a training step's memory, with all groups unfrozen, at the recipe's largest scale.

    Args:
        method, options: for `models.create`.
        training: the recipe. Its `precision` and `compile` are ignored; they can only save memory.

    Raises:
        VSRError: the network does not exist, or the recipe does not fit it.
    """
    with counting() as counter:
        task = task_without_data(method, options, training)
        return count_step(task, counter)


def network_without_weights(method: str, options: Mapping[str, object]) -> Network:
    """Create a network on the meta device. Raises like `networks.create`."""
    with META:
        return networks.create(method, **options).to(META)  # foreign ones are created on the CPU


def task_without_data(
    method: str, options: Mapping[str, object], training: Training
) -> Restoration:
    """Create a training task on the meta device, whose batches have one sample."""
    network = networks.restorer(network_without_weights(method, options))
    with META:
        _keep_frozen_parts(network)
        return (_MetaTransfer if training.meta else _Restoration)(network, training)


def count_step(task: Restoration, counter: Counter, samples_latents: bool = False) -> Memory:
    """Run the forward and backward passes of the last step of `loop.fit`, and return its memory.

    The task must have been created under the `counter`, which then also has the step's work. The
    gradients stay allocated, as they do from one micro-batch to the next.

    Args:
        samples_latents: a decoder gets no stored latents, and so samples them in the step.
    """
    gc.collect()
    counter.reset_peak()
    _step(task, samples_latents)
    gc.collect()
    return Memory(counter.kept + sum(map(optimiser_and_average, task.learners)), counter.peak)


def _step(task: Restoration, samples_latents: bool) -> None:
    batch = task.batch(0, range(1), META)
    if samples_latents:
        batch.pop(LATENTS, None)
    task.begin_step(task.training.iterations - 1)
    for learner in task.learners:
        for other in task.learners:
            other.disable_gradients()
        learner.enable_gradients(task.training.iterations - 1)
        torch.stack(list(task.loss(learner.name, batch).values())).sum().backward()


def optimiser_and_average(learner: Learner) -> int:
    """Return the bytes of a learner's two Adam moments and of its moving average."""
    parameters = list(learner.network.parameters())
    averaged = [] if learner.learning.ema is None else [*parameters, *learner.network.buffers()]
    trained = [tensor for tensor in parameters if tensor.grad is not None]
    moments = 2 * sum(tensor.nbytes for tensor in trained)
    return moments + sum(tensor.nbytes for tensor in averaged)


def _keep_frozen_parts(network: Network) -> None:
    """Build each frozen part only once and keep it in memory, as happens on a GPU.

    On the meta device it would otherwise be rebuilt for every use.
    """

    def once(build: Callable[[Tensor], object]) -> Callable[[Tensor], object]:
        built: list[object] = []

        def module(like: Tensor) -> Any:
            if not built:
                built.append(build(like))
            return built[0]

        return module

    for part in network.frozen.values():
        part.module = once(part.module)  # type: ignore[assignment,method-assign]
        # Training the decoder does not need the denoiser, but validation loads it.
        if isinstance(network, TwoStages):
            part.module(torch.empty(0, device=META))


class Shapes:
    """A `samplers.Source` of uninitialised tensors, in the largest shapes that a recipe draws.

    It lets a training step run without any clips, to estimate its memory or to try a user's code.
    """

    def __init__(self, network: Network, training: Training) -> None:
        self.views: list[View] = []
        self.time_scale = network.time_scale
        self.scale: float | None = network.scale
        crop = training.crop
        frames = fed_frames(network, training) * (1 + training.mirror)
        if training.scales:
            # An any-scale head computes less if the LR and HR sides have a common divisor. Few
            # drawn scales give one, so subtract a pixel to get the usual, costlier case.
            self.scale, side = None, round(crop * training.scales.high) - 1
        else:
            self.scale = (
                scale_of(training.degradation)[0] if training.degradation else network.scale
            )
            side = math.ceil(crop * self.scale - 1e-9)
        hr_frames = network.time_scale * (frames - 1) + 1
        self._shapes = {"lr": (frames, 3, crop, crop), "hr": (hr_frames, 3, side, side)}
        self._shapes |= {
            name: (frames, *kind.shape(crop, crop))
            for name, kind in kinds.of_network(network).items()
        }
        if training.sharpened:
            self._shapes[SHARPENED] = self._shapes["hr"]
        if training.drop_frames or (training.degradation and self.time_scale > 1):
            self._shapes["between"] = hr_frames, 3, crop, crop
        if isinstance(network, TwoStages) and network.stage == "decoder":
            cells = -(-side // network.reduction)
            self._shapes[LATENTS] = frames, cast(int, network.latents), cells, cells
        self._meta = training.meta is not None
        if self._meta:
            inner = crop * crop // side
            self._shapes |= {
                "inner": (frames, 3, inner, inner),
                "inner_lr": (-(-frames // self.time_scale), 3, inner, inner),
            }

    def batch(self, step: int, indices: Iterable[int], device: torch.device) -> Batch:
        """Return a batch of one empty sample, whatever the step and indices."""
        sample = {name: torch.empty(shape, device=device) for name, shape in self._shapes.items()}
        if self._meta:
            return {f"0.{name}": value for name, value in sample.items()} | {
                "0.inner_first": torch.tensor([0])
            }
        return {name: value[None] for name, value in sample.items()}

    def middle(self, view: View, device: torch.device) -> Batch:
        return {name: torch.empty(shape, device=device) for name, shape in self._shapes.items()}


class _Restoration(Restoration):
    """A `Restoration` task on empty tensors, whose perceptual losses need no weights file."""

    def __init__(self, network: Network, training: Training) -> None:
        without_data = params.Perceptual | OwnLoss
        others = [loss for loss in training.losses if not isinstance(loss, without_data)]
        super().__init__(
            network,
            training.model_copy(update={"losses": others, "compile": False}),
            Shapes(network, training),
        )
        for place, loss in enumerate(training.losses):
            compare: Callable[[Tensor, Tensor], Tensor]
            if isinstance(loss, params.Perceptual):
                compare = losses.Perceptual(loss.weights, None, loss.layers)
            elif isinstance(loss, OwnLoss):
                compare = F.l1_loss  # a user's code may read values, which the meta device lacks
            else:
                continue
            of = loss.of or objective.RESTORED
            reference = getattr(loss, "takes_truth", True)
            self._terms.append(objective.Term(f"term{place}", 1, of, compare, False, reference))


class _MetaTransfer(_Restoration, MetaTransfer):
    """`_Restoration` with the inner loop of meta-learning."""
