"""Tests a cluster before long work: every node, then a training that is killed and resumed."""

from __future__ import annotations

import io
import os
import signal
import tempfile
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import redirect_stdout
from importlib import metadata
from pathlib import Path
from typing import Any

import numpy as np
import ray
import torch
from ray.exceptions import GetTimeoutError, RayError, RayTaskError
from ray.util.scheduling_strategies import NodeAffinitySchedulingStrategy
from torch import Tensor, distributed, nn
from torch.nn import functional as F

import models
from pipelines import params
from pipelines.params import BaseTraining, Optimiser
from pipelines.restoring.restore import restore
from pipelines.runtime.doctor import Check
from pipelines.runtime.ray import dvc_remote, gpus, trainer
from pipelines.runtime.ray.cluster import connect
from pipelines.runtime.resources import device_here
from pipelines.support import settings
from pipelines.support.errors import VSRError
from pipelines.support.machine.uploads import to_device
from pipelines.training.batches.batch import Batch
from pipelines.training.learners import Learner
from pipelines.training.loop import mean_over_ranks
from pipelines.training.monitoring import Images, Metrics

_LIBRARIES = (
    "torch",
    "torchvision",
    "numpy",
    "pyarrow",
    "opencv-python-headless",
    "av",
    "imageio-ffmpeg",
    "pydantic",
)
"""Libraries whose versions affect results. Ray checks its own and Python's when a node joins."""
_NODE_SECONDS = 180
_FRAMES, _SIDE = 2, 16

_SCHEDULE = BaseTraining(
    iterations=4,
    validate_every=2,
    batch=1,
    crop=_SIDE,
    clip_length=_FRAMES,
    optimiser=Optimiser(kind="adam", betas=(0.9, 0.99), decay=0),
    rate=1e-4,
    final_rate=0,
    clip_gradients=None,
    ema=None,
    precision="float32",
    seed=0,
)


def try_cluster() -> Iterator[Check]:
    """Test the cluster at `RAY_ADDRESS`, or a local one, yielding each check as it finishes."""
    try:
        with connect():
            on_gpus = gpus.available(gpus.wanted() or 1)
            nodes = [node for node in ray.nodes() if node["Alive"]]
            calls = [_start_on(node, on_gpus) for node in nodes]
            expected = _restore_random_clip("cpu")
            healthy = True
            for node, call in zip(nodes, calls, strict=True):
                check = _node_check(node, call, expected)
                healthy &= check.ok
                yield check
            if healthy and (address := dvc_remote.trial_address(params.find().parent)):
                yield _remote_check(nodes, address)
            yield (
                _check_training(on_gpus)
                if healthy
                else Check("training", False, "not tried: fix the nodes first")
            )
    except VSRError as error:
        yield Check("cluster", False, str(error))


def _network() -> models.Network:
    """A small BasicVSR++, which has flow, warping and deformable convolutions."""
    torch.manual_seed(0)
    return models.create(
        "basicvsr_plusplus", channels=8, blocks=1, outer_blocks=1, groups=2, upsample_channels=8
    )


def _restore_random_clip(device: str) -> np.ndarray:
    """Restore a fixed random clip on a device; returns (T, H, W, 3) in 8-bit levels."""
    frames = np.random.default_rng(0).integers(0, 256, (_FRAMES, _SIDE, _SIDE, 3), dtype=np.uint8)
    return np.stack(
        list(restore(_network(), frames, window=_FRAMES, overlap=0, device=device))
    ).astype(int)


def _versions() -> dict[str, str]:
    """The versions of `_LIBRARIES` without build suffixes: a head node's torch may lack CUDA."""
    versions = {}
    for name in _LIBRARIES:
        try:
            versions[name] = metadata.version(name).partition("+")[0]
        except metadata.PackageNotFoundError:
            versions[name] = "missing"
    return versions


def _examine_node() -> tuple[str, dict[str, str], np.ndarray]:
    """Return this node's device name, its library versions, and the test clip as restored here."""
    device = device_here() if ray.get_gpu_ids() else "cpu"
    return (
        torch.cuda.get_device_name() if device == "cuda" else "CPU",
        _versions(),
        _restore_random_clip(device),
    )


def _start_on(node: Mapping[str, Any], on_gpus: bool) -> ray.ObjectRef:
    examine = ray.remote(num_cpus=0, max_calls=1, max_retries=0)(_examine_node)
    place = NodeAffinitySchedulingStrategy(node["NodeID"], soft=False)
    return examine.options(
        num_gpus=int(on_gpus and "GPU" in node["Resources"]), scheduling_strategy=place
    ).remote()


def _node_check(node: Mapping[str, Any], call: ray.ObjectRef, expected: np.ndarray) -> Check:
    name = f"node {node['NodeManagerHostname']}"
    try:
        device, versions, restored = ray.get(call, timeout=_NODE_SECONDS)
    except GetTimeoutError:
        return Check(
            name,
            False,
            f"no answer within {_NODE_SECONDS} s: if other work has its GPUs, try again when it "
            "has ended",
        )
    except RayError as error:
        cause = error.cause if isinstance(error, RayTaskError) else error
        return Check(name, False, str(cause).strip().rpartition("\n")[2] or type(cause).__name__)
    mismatches = [
        f"{library} is {versions[library]} instead of {own}"
        for library, own in _versions().items()
        if versions[library] != own
    ]
    if mismatches:
        return Check(
            name, False, f"{', '.join(mismatches)}: install the same versions on all nodes"
        )
    levels = int(np.abs(restored - expected).max())
    resources = (
        f"{node['Resources'].get('CPU', 0):g} cores, {node['Resources'].get('GPU', 0):g} GPUs"
    )
    return Check(
        name,
        levels <= 1,
        f"{resources}, the same versions; frames of its {device} differ by at most {levels} of 255 "
        "levels",
    )


def _remote_check(nodes: Sequence[Mapping[str, Any]], address: str) -> Check:
    """Check that every node reaches the DVC remote; otherwise it reads slowly from the driver."""
    ask = ray.remote(num_cpus=0)(dvc_remote.fault)
    places = (NodeAffinitySchedulingStrategy(node["NodeID"], soft=False) for node in nodes)
    try:
        faults = ray.get(
            [ask.options(scheduling_strategy=place).remote(address) for place in places],
            timeout=_NODE_SECONDS,
        )
    except RayError as error:
        return Check(
            "DVC remote",
            False,
            f"a node did not answer ({type(error).__name__}): try again",
            needed=False,
        )
    failed = [
        f"{node['NodeManagerHostname']} ({fault})"
        for node, fault in zip(nodes, faults, strict=True)
        if fault
    ]
    if failed:
        message = (
            f"not reached from {', '.join(failed)}, where all files would come from this node: "
            "check the network and the keys"
        )
        return Check("DVC remote", False, message, needed=False)
    return Check("DVC remote", True, "every node reaches it", needed=False)


def _check_training(on_gpus: bool) -> Check:
    capacity = gpus.present() if on_gpus else min(2, int(ray.cluster_resources().get("CPU", 0)))
    count = max(1, min(capacity, gpus.wanted() or capacity))
    workers = trainer.Workers(count, 1, on_gpus, bool(settings.TRAIN_SHARDED.get()))
    if workers.room() < count:  # Ray would wait for more nodes
        return Check(
            "training",
            False,
            f"the cluster has cores for {workers.room()} of {count} workers: give each one",
        )
    messages: list[str] = []
    schedule = _SCHEDULE.model_copy(update={"batch": count})
    # Ray would print a long warning about the worker that is killed on purpose.
    with tempfile.TemporaryDirectory(prefix="vsr-doctor") as folder, redirect_stdout(io.StringIO()):
        try:
            trainer.run(
                _Trial,
                schedule,
                name="trial",
                storage=Path(folder),
                workers=workers,
                say=messages.append,
                copies=False,
            )
        except VSRError as error:
            return Check("training", False, str(error))
    failures = [line for line in messages if line.startswith("a training worker failed")]
    if len(failures) != 1:
        return Check(
            "training",
            False,
            f"one worker was killed, but the training said: {'; '.join(failures) or 'nothing'}",
        )
    processes = f"{count} worker{'s' * (count > 1)} on {'GPUs' if on_gpus else 'CPUs'}"
    return Check(
        "training", True, f"{processes} exchanged a sum, trained, and resumed after a kill"
    )


class _Trial:
    """A training task on random noise; see `task_protocol.Task`.

    Unless the training was resumed, rank 0 kills itself before the last checkpoint.
    """

    def __init__(self) -> None:
        self._network = _network()
        self.learners = [Learner("trial", self._network, _SCHEDULE)]
        self.frozen: dict[str, str] = {}
        self.views: list[None] = []
        self._resumed = True

    def batch(self, step: int, indices: Iterable[int], device: torch.device) -> Batch:
        side = round(self._network.scale * _SIDE)
        hr = np.stack(
            [
                np.random.default_rng([step, index]).random((_FRAMES, 3, side, side), np.float32)
                for index in indices
            ]
        )
        stride = side // _SIDE
        return to_device(
            {
                "hr": torch.from_numpy(hr),
                "lr": torch.from_numpy(hr[..., ::stride, ::stride].copy()),
            },
            device,
        )

    def loss(self, learner: str, batch: Batch) -> dict[str, Tensor]:
        rank, world = distributed.get_rank(), distributed.get_world_size()
        mean = mean_over_ranks(batch["lr"].new_tensor(rank)).item()
        if abs(mean - (world - 1) / 2) > 1e-3:
            raise VSRError(
                f"the mean of the ranks 0 to {world - 1} came out as {mean:g}: run again with "
                "NCCL_DEBUG=INFO on all nodes."
            )
        return {"l1": F.l1_loss(self._network(batch["lr"]), batch["hr"])}

    def validate(self, network: nn.Module, view: None, device: torch.device) -> None:
        """Do nothing: this task has no validation data."""

    def summary(self, found: list[None], step: int) -> tuple[Metrics, Images]:
        self._resumed &= step > 0
        if step == _SCHEDULE.iterations and not self._resumed:
            os.kill(os.getpid(), signal.SIGKILL)
        return {}, {}
