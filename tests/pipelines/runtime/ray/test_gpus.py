"""Placement on real Ray nodes that declare GPUs: who takes one, who waits for one, and who says
that there is none.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any

import pytest
import ray
import torch
from ray.cluster_utils import Cluster
from ray.util.placement_group import placement_group_table

import models
from pipelines import params
from pipelines.evaluation import metrics
from pipelines.graph.registry import schedules
from pipelines.restoring import devices
from pipelines.runtime import doctor, placement
from pipelines.runtime.ray import cluster, devices_used, gpus, pool, priority, sizing, trainer
from pipelines.runtime.ray.saved_results import SavedResults
from pipelines.runtime.resources import device_here
from pipelines.runtime.scheduler import repro, running
from pipelines.runtime.shortcuts.local_ray import local_ray
from pipelines.support.console.progress import Progress
from pipelines.support.errors import VSRError
from pipelines.support.machine import cuda
from pipelines.training import saved_network
from pipelines.workspace import creation
from stages.evaluation.score_clips import runs_network
from tests.support import choices
from tests.support.moving import schedule

without_gpu = pytest.mark.skipif(torch.cuda.is_available(), reason="needs a machine without a GPU")


@pytest.fixture(autouse=True)
def no_settings(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in (
        "VSR_GPUS",
        "VSR_GPU_WAIT",
        "VSR_GPU_SHARE",
        "VSR_TRAIN_WORKERS",
        "VSR_TRAIN_CPUS",
        "VSR_PARALLEL_STAGES",
    ):
        monkeypatch.delenv(name, raising=False)


@pytest.fixture
def head(monkeypatch: pytest.MonkeyPatch) -> Iterator[Cluster]:
    """A cluster whose only node has one core."""
    monkeypatch.delenv("CUDA_VISIBLE_DEVICES", raising=False)
    monkeypatch.setenv("RAY_enable_worker_prestart", "0")  # one process per declared core
    with local_ray():  # a raylet aborts if its metrics agent starts slowly
        nodes = Cluster(
            head_node_args={"num_cpus": 1, "num_gpus": 0, "include_dashboard": False},
            initialize_head=True,
        )
        try:
            ray.init(address=nodes.address, log_to_driver=False)
            yield nodes
        finally:
            ray.shutdown()
            nodes.shutdown()


def listed(
    monkeypatch: pytest.MonkeyPatch, *nodes: dict[str, float], labels: dict[str, str] | None = None
) -> None:
    """Let Ray list such nodes."""
    monkeypatch.setattr(
        ray,
        "nodes",
        lambda: [
            {"Alive": True, "NodeID": str(index), "Resources": node, "Labels": labels or {}}
            for index, node in enumerate(nodes)
        ],
    )


def groups(state: str) -> list[Any]:
    return [
        list(group["bundles"].values())
        for group in placement_group_table().values()
        if group["state"] == state
    ]


def check_that_a_pool_leaves_its_cores(monkeypatch, folder):
    """A training asks for all 64 cores of the GPU's node while a pool has 33 of them."""
    monkeypatch.setattr(priority, "_POLL_SECONDS", 0)

    def echo(word):
        yield word

    jobs = {"a": "a"}
    results = SavedResults(folder / "letters", len)
    with Progress("letters", 1) as progress:
        busy = pool.Pool(jobs, lambda: echo, results, progress, 1, 0, 33, {}, None)
        busy.expects_more = True
        while not busy.idle:
            busy.step(0.1)
        with gpus.reserve_gpus(1, cpus=64) as reserved:
            assert not reserved()
            while not reserved():
                busy.step(0.1)
            jobs["b"] = "b"
            busy.waiting.append("b")
        while busy.waiting or busy.running:
            busy.step(0.1)
        busy.close()
    assert list(results.results(["a", "b"])) == ["a", "b"]


@pytest.mark.slow
@pytest.mark.long
@without_gpu
def test_a_cluster_whose_gpu_comes_late(
    caplog, head: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """One test, because starting nodes takes most of its time."""
    monkeypatch.setenv("VSR_GPUS", "2")
    monkeypatch.setenv("VSR_GPU_WAIT", "1")
    with pytest.raises(
        VSRError, match="^no node with a GPU joined the Ray cluster within 1 s: see `ray status`"
    ):
        trainer.run(dict, schedule(), name="early", storage=tmp_path)  # type: ignore[arg-type]
    assert "0 of 2" in caplog.messages[-1]
    assert not groups("PENDING")

    def autoscale(line: str) -> None:
        """Add the node once its demand is known to Ray."""
        assert groups("PENDING") == [[{"GPU": 1.0}]]
        head.add_node(num_cpus=64, num_gpus=1)

    monkeypatch.setenv("VSR_GPU_WAIT", "600")
    with monkeypatch.context() as patch:
        patch.setattr(gpus.log, "warning", autoscale)
        # One sample needs one GPU.
        assert trainer.Workers.from_environment(1) == trainer.Workers(1, 64, True)
    assert not groups("PENDING") and not groups("CREATED")

    monkeypatch.setenv("VSR_GPU_WAIT", "0")
    workers = trainer.Workers.from_environment(4)
    assert "1 of the 2 GPUs" in caplog.messages[-1]
    assert (workers.count, workers.remaining(4).count) == (2, 1)
    with gpus.reserve_gpus(2) as reserved:
        while not reserved():
            time.sleep(0.1)
        assert reserved() == 1 and len(groups("PENDING")) == 1

    with monkeypatch.context() as patch:
        check_that_a_pool_leaves_its_cores(patch, tmp_path)

    monkeypatch.delenv("VSR_GPUS")
    monkeypatch.setattr(cluster, "connect", contextlib.nullcontext)
    for metric, wanted in ("ssim", ("cpu", 0)), ("lpips_alex", ("cuda", 1)):
        with placement.choose_placement(None, tmp_path, runs_network(["psnr", metric])) as place:
            assert (place.device, place.gpus) == wanted
    assert [sizing.pool_size(1000, share) for share in (0, 1)] == [65, 1]
    assert devices_used.of(tmp_path) == "cpu+cuda"

    unusable = "declares a GPU to Ray, but PyTorch finds none there"
    with pytest.raises(VSRError, match=unusable):
        trainer.run(dict, schedule(), name="late", storage=tmp_path)  # type: ignore[arg-type]
    with pytest.raises(VSRError, match=unusable):
        pool.run(
            {"a": "a"},
            partial(partial, iter),
            SavedResults(tmp_path / "saved", len),
            label="letters",
            gpus=1,
        )


def test_a_local_cluster_waits_for_no_node(caplog, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("VSR_GPUS", "2")
    listed(monkeypatch, {"CPU": 4}, labels={gpus.LOCAL: "1"})
    with pytest.raises(VSRError, match="^VSR_GPUS is 2, but this machine has no GPU"):
        cluster.gpu_share()
    listed(monkeypatch, {"CPU": 4, "GPU": 1}, labels={gpus.LOCAL: "1"})
    monkeypatch.setattr(cuda, "usable", lambda: True)
    assert trainer.Workers.from_environment(8).remaining(8) == trainer.Workers(1, 4, True)
    assert len(caplog.messages) == 1


def test_a_training_grows_into_the_gpus_that_it_has_reserved(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    listed(monkeypatch, {"CPU": 4}, *[{"CPU": 8, "GPU": 1}] * 2)
    occupied(monkeypatch, {"CPU": 4})
    workers = trainer.Workers(8, 8, True)
    assert (workers.obtainable(8, 1, reserved=1), workers.obtainable(8, 1)) == (2, 1)


def occupied(monkeypatch, free, held=(), pending=()):
    """Let Ray report `free` resources, the bundles `held` by node, and a `pending` group."""
    table = {"waiting": {"state": "PENDING", "bundles": dict(enumerate(pending))}}
    for node, bundle in dict(held).items():
        table[node] = {"state": "CREATED", "bundles": {0: bundle}, "bundles_to_node_id": {0: node}}
    monkeypatch.setattr(ray, "available_resources", lambda: free)
    monkeypatch.setattr(priority, "placement_group_table", lambda: table)


WORKER = {"CPU": 8, "GPU": 1}


@pytest.mark.parametrize(
    ("free", "held", "count"),
    [
        ({"CPU": 16, "GPU": 1}, {"1": WORKER}, 2),
        ({"CPU": 3, "GPU": 1}, {"1": WORKER}, 1),  # a pool has the cores
        ({"CPU": 8, "GPU": 1}, {"1": WORKER, "2": {"CPU": 8}}, 1),  # the head's cores are free
    ],
)
def test_a_training_grows_only_to_gpus_whose_cores_are_free(monkeypatch, free, held, count):
    listed(monkeypatch, {"CPU": 8}, WORKER, WORKER)
    occupied(monkeypatch, free, held)
    assert trainer.Workers(2, 8, True).obtainable(8, running=1) == count


@pytest.mark.parametrize(
    ("free_gpus", "held", "pending", "gives_way"),
    [
        (2, {}, [WORKER] * 2, True),
        (2, {}, [], False),
        (2, {}, [{"CPU": 8}], False),  # a training on the CPU
        (2, {}, [WORKER] * 3, False),  # it waits for a node
        (1, {}, [WORKER] * 2, False),  # it waits for a GPU
        (2, {"0": {"CPU": 4}}, [WORKER] * 2, False),  # it waits for another training
    ],
)
def test_a_pool_gives_way_only_if_that_starts_a_training(
    monkeypatch, free_gpus, held, pending, gives_way
):
    listed(monkeypatch, WORKER, WORKER)
    occupied(monkeypatch, {"GPU": free_gpus}, held, pending)
    assert priority.gpus_wait_for_cores() == gives_way


def test_a_restart_with_more_workers_is_no_failure(monkeypatch, tmp_path):
    listed(monkeypatch, {"CPU": 8})
    stops = iter([*[trainer.MoreWorkersFit(2)] * 3, None])
    monkeypatch.setattr(trainer, "_attempt", lambda *_: next(stops))
    monkeypatch.setattr(trainer, "remove_reservations", lambda: None)
    config = {
        "workers": trainer.Workers(2, 1, False),
        "schedule": schedule(),
        "grows": False,
        "checkpoint": tmp_path / "last.pt",
    }
    said = []
    trainer._train_on_cluster(config, "line", tmp_path, said.append)
    assert said == ["more workers fit: resuming from the last checkpoint"] * 3


def test_a_pool_asks_for_the_gpus_that_are_wanted(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("VSR_GPUS", "8")
    monkeypatch.setattr(ray, "cluster_resources", lambda: {"CPU": 12, "GPU": 1})
    assert [sizing.pool_size(100, share) for share in (1, 0.5, 0)] == [8, 16, 12]


def test_the_cpu_can_be_asked_for(monkeypatch: pytest.MonkeyPatch) -> None:
    listed(monkeypatch, {"CPU": 8, "GPU": 2})
    monkeypatch.setenv("VSR_GPUS", "0")
    assert cluster.gpu_share() == 0 and device_here() == "cpu"
    assert trainer.Workers.from_environment(8) == trainer.Workers(1, 8, False)
    monkeypatch.setenv("VSR_GPUS", "all")
    with pytest.raises(VSRError, match="^VSR_GPUS is 'all': set it to a whole number of GPUs"):
        cluster.gpu_share()


def test_only_short_recipes_train_on_a_cpu_unasked(monkeypatch: pytest.MonkeyPatch) -> None:
    listed(monkeypatch, {"CPU": 8})
    loaded = choices.systems()
    recipes = [
        (name, each.training)
        for profiles in loaded.methods.values()
        for name, each in profiles.items()
        if each.training
    ]
    recipes += [("small", start.training) for start in loaded.starts.values() if start.training]
    for name, recipe in recipes:
        if name.startswith("small") or name in ("fine_tuned", "frozen"):
            assert not trainer.workers_for(recipe).gpu
        elif name in ("published", "vimeo"):
            with pytest.raises(
                VSRError, match="is meant for GPUs, and the cluster has none: set VSR_GPUS"
            ):
                trainer.workers_for(recipe)
    monkeypatch.setenv("VSR_GPUS", "0")
    assert not any(trainer.workers_for(recipe).gpu for _, recipe in recipes)


def test_which_metrics_and_methods_run_a_network(tmp_path: Path) -> None:
    on_gpu = {name for name in metrics.METRICS if runs_network([name])}
    assert on_gpu >= {"lpips_alex", "dists", "fid", "tof_raft_large"}
    assert not on_gpu & {
        "psnr",
        "ssim",
        "ms_ssim",
        "niqe",
        "vmaf",
        "consistency",
        "tof_farneback",
        "warping_error_dis",
    }
    for name in ("bicubic", "spynet"):
        saved_network.write(tmp_path / name, models.create(name), {})
    assert not saved_network.has_weights(tmp_path / "bicubic") and saved_network.has_weights(
        tmp_path / "spynet"
    )


@without_gpu
def test_the_doctor_names_an_old_driver_or_gpu(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "nvidia-smi").write_text("#!/bin/sh\necho 550.54.15\n")
    (tmp_path / "nvidia-smi").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}{os.pathsep}{os.environ['PATH']}")
    monkeypatch.setattr(torch.version, "cuda", "13.0")
    assert not doctor._gpu().needed  # the CPU is used instead
    monkeypatch.setenv("VSR_GPUS", "1")
    check = doctor._gpu()
    assert (
        check.needed
        and not check.ok
        and check.found.startswith("the driver is 550.54.15, but CUDA 13.0 needs 580 or newer")
    )
    answers = {
        "is_available": True,
        "device_count": 1,
        "get_device_name": "V100",
        "get_arch_list": ["sm_75", "sm_120"],
    }
    for name, answer in {**answers, "get_device_capability": (7, 0)}.items():
        monkeypatch.setattr(torch.cuda, name, lambda *_, answer=answer: answer)
    assert doctor._gpu().found.startswith(
        "V100 has compute capability 7.0, but this torch needs 7.5"
    )
    monkeypatch.setattr(torch.cuda, "get_device_capability", lambda index: (8, 6))
    assert doctor._gpu().ok


@without_gpu
@pytest.mark.parametrize(
    ("machine", "reason"),
    [("mac", ""), ("old driver", "the driver is 550.54"), ("old GPU", "compute capability 7.0")],
)
def test_a_gpu_that_pytorch_cannot_use_means_the_cpu(machine, reason, monkeypatch, capsys):
    """Ray counts it on all three machines."""
    listed(monkeypatch, {"CPU": 8, "GPU": 1}, labels={gpus.LOCAL: "1"})
    cuda._say_once.cache_clear()
    monkeypatch.setattr(torch.version, "cuda", "13.0")
    monkeypatch.setattr(
        cuda, "driver_version", lambda: {"old driver": "550.54", "old GPU": "580.65"}.get(machine)
    )
    if machine == "old GPU":
        answers = {
            "is_available": True,
            "device_count": 1,
            "get_device_name": "V100",
            "get_arch_list": ["sm_75"],
        }
        for name, answer in {**answers, "get_device_capability": (7, 0)}.items():
            monkeypatch.setattr(torch.cuda, name, lambda *_, answer=answer: answer)
    assert not trainer.Workers.from_environment(4).gpu and cluster.gpu_share() == 0
    assert device_here() == devices.choose(None) == "cpu"
    said = capsys.readouterr().err
    assert len(said.splitlines()) == bool(reason) and reason in said
    monkeypatch.setenv("VSR_GPUS", "1")
    for asked in (cluster.gpu_share, partial(devices.choose, "cuda")):
        with pytest.raises(VSRError, match=reason or "has no"):
            asked()


@pytest.mark.slow
def test_four_trainings_of_eight_workers_fill_32_gpus_without_a_flag(head, monkeypatch, tmp_path):
    for _ in range(4):
        head.add_node(num_cpus=64, num_gpus=8, object_store_memory=10**8)
    shutil.copytree(params.ROOT / "recipes", tmp_path / "recipes")
    (tmp_path / "params.yaml").write_text(creation.params_of(["dcgu"]).text)
    loaded = params.load(tmp_path / "params.yaml")
    trainings = schedules(loaded)
    jobs = repro._room(loaded, trainings)
    monkeypatch.setenv("VSR_PARALLEL_STAGES", str(jobs))
    started = running._startable(list(trainings), [], jobs)
    workers = [trainer.workers_for(trainings[stage]) for stage in started]
    assert workers == [trainer.Workers(8, 8, True)] * 4
    groups = [
        ray.util.placement_group([{"CPU": each.cpus, "GPU": 1}] * each.count) for each in workers
    ]
    assert all(group.wait(60) for group in groups)
