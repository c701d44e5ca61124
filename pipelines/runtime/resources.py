"""The cores and GPUs that the environment gives a stage.

Every function raises `VSRError` if its environment variable has an invalid value.
"""

from __future__ import annotations

import socket
import sys

from pipelines.support import settings
from pipelines.support.errors import VSRError
from pipelines.support.machine import cuda
from pipelines.support.machine.cpu import importing_torch, usable_cores

JOINABLE = "RAY_ENABLE_WINDOWS_OR_OSX_CLUSTER"
"""Ray's variable that lets other machines join a cluster; despite its name, also on Linux."""

OWN_CLUSTER = settings.OWN_CLUSTER.name


def cores() -> int:
    """The number of cores of a local cluster: `VSR_WORKERS`, else all that this process may use."""
    return settings.WORKERS.get() or usable_cores()


def parallel_stages() -> int:
    """The number of stages that share the cluster: 1 unless `vsr repro` runs them in parallel."""
    return settings.PARALLEL_STAGES.get()


def wanted_gpus() -> int | None:
    """The number of GPUs that `VSR_GPUS` requests.

    0 means that networks run on the CPU. None means that the variable is unset, so that they use
    whatever GPUs there are.
    """
    return settings.GPUS.get()


def may_use_gpu() -> bool:
    """Whether `VSR_GPUS` asks for a GPU or, without it, this machine has a usable one."""
    if (wanted := wanted_gpus()) is not None:
        return wanted > 0
    with importing_torch():
        return cuda.usable()


def device_here() -> str:
    """Return the device on which this process runs networks: `cuda` or `cpu`.

    Raises:
        VSRError: Ray assigned a GPU to this process or `VSR_GPUS` requests one, but PyTorch cannot
            use any.
    """
    ray = sys.modules.get("ray")  # a process that has not imported it is none of its workers
    assigned = ray is not None and ray.is_initialized() and bool(ray.get_gpu_ids())
    if not assigned and wanted_gpus() == 0:
        return "cpu"
    if assigned and (fault := cuda.fault()):
        raise VSRError(
            f"the GPU of the node {socket.gethostname()} cannot be used, because {fault}; or set "
            "VSR_GPUS=0 to use the CPU."
        )
    if cuda.usable():
        return "cuda"
    if assigned:
        raise VSRError(
            f"the node {socket.gethostname()} declares a GPU to Ray, but PyTorch finds none there: "
            "run `vsr doctor` on it and check that its container is started with the GPUs, or set "
            "VSR_GPUS=0 to use the CPU."
        )
    if wanted_gpus():
        raise no_gpu_here()
    return "cpu"


def no_gpu_here() -> VSRError:
    """The error for a machine without a usable GPU, on which `VSR_GPUS` asks for one."""
    if fault := cuda.fault():
        return VSRError(
            f"VSR_GPUS is {wanted_gpus()}, but the GPU cannot be used, because {fault}."
        )
    return VSRError(
        f"VSR_GPUS is {wanted_gpus()}, but this machine has no GPU: set RAY_ADDRESS to a cluster that "
        "has one, or VSR_GPUS=0 to use the CPU."
    )
