"""Lets small trainings and light stages share a GPU of a command's own cluster.

Such work leaves a GPU idle most of the time, and its stages spend longer on their start than on
computing. Each reserves a fraction of a GPU in Ray. All other work, and so every measurement of
time, reserves a whole one, and has it to itself.

A user's cluster shares only by `VSR_GPU_SHARE`, because Ray does not know the memory of its GPUs.
"""

from __future__ import annotations

import os

import psutil
import ray

from pipelines.params import BaseTraining
from pipelines.runtime.resources import parallel_stages
from pipelines.support import settings
from pipelines.support.machine import cuda

LABEL = "vsr/stages-per-gpu"
"""The node label with the result of `count_places`."""

GPU_BYTES, HOST_BYTES = 8 * 10**9, 4 * 10**9
"""The memory that a light stage is assumed to need at most."""

_MOST_PLACES = 16

_SMALL_STEP, _SMALL_TRAINING = 2**16, 10**9
"""The most LR pixels of a small training, in a step and in all."""

SMALL_PARAMETERS = 5 * 10**6
"""The most parameters of all networks of a small training."""


def count_places(cores: int) -> int:
    """How many light stages fit on each GPU of this machine, of which they use `cores` cores.

    It is a power of two, so that Ray's fractions add up exactly.
    """
    free = cuda.shareable_memory()
    if not free:
        return 1
    on_host = min(cores, psutil.virtual_memory().available // HOST_BYTES) // len(free)
    places = max(1, min(_MOST_PLACES, min(free) // GPU_BYTES, on_host))
    return 1 << (places.bit_length() - 1)


def places() -> int:
    """How many light stages may share a GPU of the connected cluster; 1 if `VSR_GPU_SHARE` is set."""
    if os.environ.get(settings.GPU_SHARE.name):
        return 1
    labels = [node.get("Labels", {}) for node in ray.nodes() if node["Alive"]]
    return min((int(each.get(LABEL, 1)) for each in labels), default=1)


def fraction() -> float:
    """The fraction of a GPU for a worker of this light stage. It is 1 if each stage has a GPU."""
    count = places()
    is_crowded = count > 1 and parallel_stages() > ray.cluster_resources().get("GPU", 0)
    return 1 / count if is_crowded else 1.0


def is_small(schedule: BaseTraining) -> bool:
    """Whether a training has so few pixels that it may share a GPU, if its networks are small too."""
    step = schedule.batch * schedule.clip_length * schedule.crop**2
    return step <= _SMALL_STEP and step * schedule.iterations <= _SMALL_TRAINING
