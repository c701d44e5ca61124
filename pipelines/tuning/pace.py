"""Turns minutes of training into steps, by timing a few steps on this machine."""

from __future__ import annotations

import statistics
import time

import torch

from models import Network
from models.common.resize import imresize
from models.common.threads import limit_threads
from pipelines.params import Training
from pipelines.restoring.speed import tensor_float
from pipelines.training.groups import groups
from pipelines.training.learners import Learner
from pipelines.training.losses import charbonnier

_WARM_UP, _TIMED = 1, 3
_OVERHEAD = 1.2
"""A step of a real training over a timed one: it also reads its crops, and waits for the slowest worker."""


def steps_in(
    minutes: float, network: Network, training: Training, device: str, workers: int, threads: int
) -> int:
    """Time a few training steps, and return how many fit into `minutes`, at least one.

    The network is trained on noise, so pass a copy.

    Args:
        workers: the processes that share a batch.
        threads: the cores of each.
    """
    learner = Learner("restorer", network, training, groups(network, training))
    learner.begin(training, torch.device(device))
    learner.enable_gradients(0)
    shape = (-(-training.batch // workers), training.clip_length, 3, training.crop, training.crop)
    lr = torch.rand(shape, generator=torch.Generator().manual_seed(0)).to(device)
    hr, seconds = imresize(lr, network.scale), []
    with limit_threads(threads), tensor_float(training.precision, torch.device(device)):
        for _ in range(_WARM_UP + _TIMED):
            began = time.perf_counter()
            learner.update(
                {"loss": charbonnier(network(lr), hr)}, 0
            )  # reading the loss waits for the device
            seconds.append(time.perf_counter() - began)
    return max(1, round(60 * minutes / (_OVERHEAD * statistics.median(seconds[_WARM_UP:]))))
