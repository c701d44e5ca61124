"""Requests a stage's GPUs from the autoscaler, waits for them, and checks that they are usable."""

from __future__ import annotations

import logging
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import ray
from ray.util.placement_group import placement_group, placement_group_table, remove_placement_group

from pipelines.runtime.resources import no_gpu_here
from pipelines.runtime.resources import wanted_gpus as wanted
from pipelines.support import settings
from pipelines.support.errors import VSRError
from pipelines.support.machine import cuda

log = logging.getLogger(__name__)

LOCAL = "vsr/local"
"""The node label that marks a command's own single-node cluster, which no other node will join."""

_POLL_SECONDS = 0.5
_REMINDER_SECONDS = 60.0


def present() -> int:
    """Count the GPUs on all live nodes, busy or not.

    A local cluster's GPUs count only if PyTorch can use them: Ray also counts Apple's GPU, and
    NVIDIA GPUs whose driver is too old.
    """
    nodes = [node for node in ray.nodes() if node["Alive"] and node["Resources"].get("GPU")]
    return sum(
        int(node["Resources"]["GPU"])
        for node in nodes
        if LOCAL not in node.get("Labels", {}) or cuda.usable()
    )


def available(count: int = 1) -> bool:
    """Whether networks are to run on GPUs. Requires a connection to Ray.

    If `VSR_GPUS` is unset, they are if the cluster has a GPU. If it is 0, they are not. Otherwise
    the call first waits for `count` GPUs, and then returns True.

    Raises:
        VSRError: `VSR_GPUS` is invalid, or see `wait_for`.
    """
    if wanted() is None:
        return present() > 0
    if wanted():
        wait_for(count)
    return bool(wanted())


def wait_for(count: int) -> None:
    """Ask the autoscaler for `count` GPUs, and wait up to `VSR_GPU_WAIT` seconds for them.

    If the cluster has fewer by then, a warning says so and the call returns.

    Raises:
        VSRError: the cluster has no GPU, or `VSR_GPU_WAIT` is not a whole number.
    """
    if present() >= count:
        return
    if any(LOCAL in node.get("Labels", {}) for node in ray.nodes()):
        if not present():
            raise no_gpu_here()
    else:
        _wait(count, settings.GPU_WAIT.get())
    if (joined := present()) < count:
        log.warning(
            f"the cluster has {joined} of the {count} GPUs that are wanted: continuing with "
            f"{joined}"
        )


def _wait(count: int, seconds: int) -> None:
    began, reminder = time.monotonic(), 0.0
    with reserve_gpus(count):
        while (joined := present()) < count:
            waited = time.monotonic() - began
            if waited >= seconds:
                break
            if waited >= reminder:
                log.warning(
                    f"waiting for nodes with GPUs: the cluster has {joined} of {count}, "
                    f"{seconds - waited:.0f} s left"
                )
                reminder += _REMINDER_SECONDS
            time.sleep(_POLL_SECONDS)
    if not joined:
        raise VSRError(
            f"no node with a GPU joined the Ray cluster within {seconds} s: see `ray status` for "
            "the reason, then run the command again, with a longer VSR_GPU_WAIT if nodes start "
            "slowly, or with VSR_GPUS=0 to use the CPU."
        )


@contextmanager
def reserve_gpus(count: int, cpus: int = 0) -> Iterator[Callable[[], int]]:
    """Reserve `count` GPUs during the block, which makes an autoscaler add the missing nodes.

    Yields a function that counts the GPUs reserved so far. Each GPU has its own reservation, since
    a cluster may be unable to provide all. It includes `cpus` cores on the GPU's node.

    Reservations end with their process. A request by `ray.autoscaler.sdk.request_resources` would
    keep paid nodes running after a kill, and would replace the request of a parallel stage.
    """
    bundle = {"GPU": 1.0, "CPU": float(cpus)} if cpus else {"GPU": 1.0}
    groups = [placement_group([bundle]) for _ in range(count)]

    def count_reserved() -> int:
        return sum(placement_group_table(group)["state"] == "CREATED" for group in groups)

    try:
        yield count_reserved
    finally:
        for group in groups:
            remove_placement_group(group)


def cores_beside_gpu() -> int:
    """How many cores this GPU worker may use; 0 if it has no GPU.

    A node's cores are divided like its GPUs: with one of 4 GPUs and 32 cores, a worker gets 8. It
    reserves none of them in Ray, so that it never waits for cores while a GPU is idle.
    """
    context = ray.get_runtime_context()
    if not (share := context.get_assigned_resources().get("GPU")):
        return 0
    (node,) = (node for node in ray.nodes() if node["NodeID"] == context.get_node_id())
    return int(node["Resources"]["CPU"] * share / node["Resources"]["GPU"])
