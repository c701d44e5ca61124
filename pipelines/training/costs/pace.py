"""Times a few training steps, to fit a training into a budget of minutes."""

from __future__ import annotations

import statistics
import time
from typing import TYPE_CHECKING

import torch

from models import Network
from models.common.resize import imresize
from models.common.threads import limit_threads
from pipelines.restoring.speed import tensor_float
from pipelines.support import settings

if TYPE_CHECKING:
    from pipelines.params import Training

_WARM_UP, _TIMED = 1, 3
_OVERHEAD = 1.2
"""How many times as long a step of a real training takes as a step that is timed here.

A real step also reads its crops, and waits for the slowest worker.
"""


def steps_in(
    minutes: float, network: Network, training: Training, device: str, workers: int, threads: int
) -> int:
    """Time a few training steps, and return how many fit into `minutes`, at least one.

    The network is trained on noise, so pass a copy.

    Args:
        training: the recipe, which sets the size of a batch and of its crops.
        workers: the number of processes that will share a batch.
        threads: the number of cores of each of them.

    Raises:
        VSRError: not even one sample fits into the GPU.
    """
    from pipelines.support.machine.memory import is_out_of_gpu_memory
    from pipelines.training.batches.microbatches import BatchTooLarge

    share = -(-training.batch // workers)
    samples = min(share, settings.TRAIN_MICROBATCH.get() or share)
    while True:
        try:
            seconds = _step_seconds(network, training, device, samples, threads) * share / samples
            return max(1, round(60 * minutes / (_OVERHEAD * seconds)))
        except RuntimeError as error:
            if not is_out_of_gpu_memory(error):
                raise
            if samples == 1:
                raise BatchTooLarge(1) from error
        samples = -(-samples // 2)  # the training also halves a micro-batch that does not fit


def _step_seconds(
    network: Network, training: Training, device: str, samples: int, threads: int
) -> float:
    """The median time of a training step on a micro-batch of `samples`."""
    # Imported here, because restoring starts sooner without them.
    from pipelines.training.learners import Learner
    from pipelines.training.objectives.losses import charbonnier
    from pipelines.training.optimisation.groups import groups

    learner = Learner("restorer", network, training, groups(network, training))
    learner.begin(training, torch.device(device))
    learner.enable_gradients(0)
    shape = (samples, training.clip_length, 3, training.crop, training.crop)
    lr = torch.rand(shape, generator=torch.Generator().manual_seed(0)).to(device)
    hr, seconds = imresize(lr, network.scale), []
    with limit_threads(threads), tensor_float(training.precision, torch.device(device)):
        for _ in range(_WARM_UP + _TIMED):
            began = time.perf_counter()
            learner.update(
                {"loss": charbonnier(network(lr), hr)}, 0
            )  # reading the loss waits for the device
            seconds.append(time.perf_counter() - began)
    return statistics.median(seconds[_WARM_UP:])
