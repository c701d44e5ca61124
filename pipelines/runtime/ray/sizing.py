"""Chooses the number and size of workers, and how many stages share a cluster."""

from __future__ import annotations

import logging
import math
from collections.abc import Collection
from dataclasses import dataclass, replace

import ray

from pipelines.params import BaseTraining
from pipelines.runtime.ray import gpus, sharing
from pipelines.runtime.ray.priority import count_fitting, nodes_without_trainings
from pipelines.runtime.resources import parallel_stages
from pipelines.support import settings
from pipelines.support.errors import VSRError
from pipelines.workspace.costs import MOST_PIXELS_ON_CPU

log = logging.getLogger(__name__)

_MOST_STAGES = 16
"""The most stages that run at a time unasked. Each has a process on the driver's node."""

_CORES_WHEN_SHARING = 2
"""The cores of a training that shares its GPU: one launches kernels, and one prepares samples."""


@dataclass(frozen=True)
class Workers:
    """The processes of a training.

    Args:
        count: the number of processes.
        cpus: the cores of each.
        gpu: whether each has a GPU.
        sharded: whether the optimiser state is sharded across them.
        share: the fraction of its GPU that the only worker reserves; see `sharing.py`.
    """

    count: int
    cpus: int
    gpu: bool
    sharded: bool = False
    share: float = 1.0

    @property
    def resources(self) -> dict[str, float]:
        """What each worker reserves in Ray.

        One that shares its GPU reserves no core, so that it never waits for the other stages.
        """
        if self.share < 1:
            return {"CPU": 0.0, "GPU": self.share}
        return {"CPU": float(self.cpus)} | ({"GPU": 1.0} if self.gpu else {})

    @staticmethod
    def from_environment(batch: int) -> Workers:
        """Choose a training's workers from the environment variables and the cluster's resources.

        `VSR_TRAIN_WORKERS` sets their number. The default is one per GPU, as long as more workers
        shorten a step of `batch` samples; without GPUs it is one. `VSR_TRAIN_CPUS` sets the cores
        of each. By default they divide a node's cores, leaving an equal share to each parallel
        stage, but a GPU keeps its share. `VSR_TRAIN_SHARDED=1` shards the optimiser state.

        If `VSR_GPUS` is set, the call waits for the requested GPUs; if only some arrive, not all
        workers fit yet. Otherwise it uses the GPUs that the cluster has.

        Raises:
            VSRError: a variable is not a positive whole number, the cluster is too small, or see
                `gpus.available`.
        """
        wanted = gpus.wanted()
        count = _count(batch)
        if (asked := settings.TRAIN_WORKERS.get() or 0) > count:
            log.warning(
                "VSR_TRAIN_WORKERS is %d, but the batch size is %d: using %d", asked, batch, count
            )
        gpu = gpus.available(count)
        stages = parallel_stages()
        if gpu:
            share = min(
                int(node.get("CPU", 0)) // min(count * stages, int(node["GPU"]))
                for node in _alive()
                if node.get("GPU")
            )
        else:
            share = max(int(node.get("CPU", 0)) for node in _alive()) // count // stages
        cpus = settings.TRAIN_CPUS.get() or max(1, share)
        workers = Workers(count, cpus, gpu, bool(settings.TRAIN_SHARDED.get()))
        room = workers.room()
        needed = 1 if wanted else count
        if room < needed:  # Ray would wait for more nodes
            raise VSRError(
                f"the training needs {count} workers with {'a GPU and ' if gpu else ''}{cpus} CPU "
                f"each, but the cluster has room for {room}: lower VSR_TRAIN_WORKERS or "
                "VSR_TRAIN_CPUS, or add nodes."
            )
        return workers

    def room(self) -> int:
        """Count how many workers of this size fit on the cluster's live nodes, busy or not."""
        return count_fitting(_alive(), self.cpus, self.gpu)

    def remaining(self, batch: int) -> Workers:
        """Return a copy with `count` reduced to what fits on the live nodes, but at least one.

        Workers that would not shorten a step of `batch` samples are left out too.
        """
        return replace(self, count=_useful_workers(batch, min(self.count, self.room())))

    def obtainable(self, batch: int, running: int = 0, reserved: int = 0) -> int:
        """How many workers a training could use now, including its `running` ones.

        A worker is added only if both its cores and its GPU are free, so the training would not
        have to wait. The result is at least 1 and at most `count`.

        Args:
            batch: the batch size. Workers that would not shorten a step are left out.
            running: the number of workers that the training has at present.
            reserved: the number of further workers whose GPU and cores it has reserved.
        """
        in_total = count_fitting([ray.available_resources()], self.cpus, self.gpu)
        node_by_node = count_fitting(nodes_without_trainings(), self.cpus, self.gpu)
        more = reserved + min(in_total, node_by_node)
        return _useful_workers(batch, min(self.count, self.room(), running + more))


def _alive() -> list[dict[str, float]]:
    """The resources of every node that is alive."""
    return [node["Resources"] for node in ray.nodes() if node["Alive"]]


def _useful_workers(batch: int, most: int) -> int:
    """The fewest workers, at least one, that compute a batch as fast as `most` workers would.

    A step lasts as long as the largest share of the batch.
    """
    return math.ceil(batch / math.ceil(batch / max(1, most)))


def workers_for(schedule: BaseTraining, parameters: int | None = None) -> Workers:
    """Call `Workers.from_environment`, but refuse a long CPU training unless `VSR_GPUS` is 0.

    A small training among parallel stages gets one worker that shares its GPU. For that, pass the
    number of `parameters` of all its networks.

    Raises:
        VSRError: see `Workers.from_environment`, or the training is too long for a CPU.
    """
    workers = Workers.from_environment(schedule.batch)
    pixels = schedule.iterations * schedule.batch * schedule.clip_length * schedule.crop**2
    if not workers.gpu and gpus.wanted() is None and pixels > MOST_PIXELS_ON_CPU:
        raise VSRError(
            f"a training of {schedule.iterations:,} steps with batches of {schedule.batch} is "
            "meant for GPUs, and the cluster has none: set VSR_GPUS to the number to wait for, "
            "choose a smaller profile, or set VSR_GPUS=0 to train on the CPU anyway."
        )
    is_small = sharing.is_small(schedule) and (parameters or math.inf) <= sharing.SMALL_PARAMETERS
    may_share = workers.gpu and is_small and (settings.TRAIN_WORKERS.get() or 1) == 1
    if may_share and (share := sharing.fraction()) < 1:
        return Workers(1, settings.TRAIN_CPUS.get() or _CORES_WHEN_SHARING, True, share=share)
    return workers


def stages_that_fit(schedules: Collection[BaseTraining]) -> int:
    """How many stages can run at a time on the cluster's GPUs; 1 without GPUs.

    `schedules` are those of the trainings to run. If all are small, stages share GPUs. Otherwise
    the training with the fewest GPUs decides, since Ray makes a larger one wait for its GPUs.
    """
    if (places := sharing.places()) > 1 and all(map(sharing.is_small, schedules)):
        return max(1, min(gpu_count() * places, _MOST_STAGES))
    each = min((_count(schedule.batch) for schedule in schedules), default=1)
    return max(1, min(gpu_count() // each, _MOST_STAGES))


def gpu_count() -> int:
    """The GPUs that `VSR_GPUS` asks for, or else those that the cluster has."""
    wanted = gpus.wanted()
    return gpus.present() if wanted is None else wanted


def _count(batch: int) -> int:
    """The number of workers of a training. Each needs at least one sample of the batch."""
    return min(batch, settings.TRAIN_WORKERS.get() or _useful_workers(batch, gpu_count()))


def pool_size(jobs: int, gpu_share: float) -> int:
    """How many workers a pool should have for `jobs` clips on the connected cluster.

    Each worker takes one core, and the fraction `gpu_share` of a GPU, which is 0 on the CPU. There
    are never more workers than clips. GPUs that `VSR_GPUS` requests count even before they join.

    Raises:
        VSRError: there is room for none.
    """
    resources = ray.cluster_resources()
    size = min(jobs, int(resources.get("CPU", 0)))
    if gpu_share and (count := gpus.wanted()):
        # Actors that wait for a GPU make the autoscaler add nodes, which bring their own cores.
        size = min(jobs, int(count / gpu_share))
    elif gpu_share:
        size = min(size, int(resources.get("GPU", 0) / gpu_share))
    if parallel_stages() > 1 and 0 < gpu_share == sharing.fraction() < 1:
        size = min(size, gpus.present())  # the other fractions are for the parallel stages
    if size < 1:
        raise VSRError(
            f"the Ray cluster has no room for a worker with 1 CPU and {gpu_share:g} GPU: add a node, or "
            "lower VSR_GPU_SHARE."
        )
    return size


def cores_per_worker(workers: int) -> int:
    """How many cores each worker of a pool gets, if the pool has `workers` workers; at least 1.

    Parallel stages divide the cluster's cores equally, and the workers divide their stage's share.
    A worker's cores must be on one node. Ray does not say which nodes the busy cores are on, so
    they are subtracted from every node; otherwise a worker might wait until a training ends.
    """
    nodes = [int(node["Resources"].get("CPU", 0)) for node in ray.nodes() if node["Alive"]]
    busy = sum(nodes) - int(ray.available_resources().get("CPU", 0))
    share = sum(nodes) // parallel_stages() // workers
    for cores in range(share, 1, -1):
        fitting = sum(max(0, node - busy) // cores for node in nodes)
        if fitting >= workers:
            return cores
    return 1
