"""Small stages and trainings share a GPU, and the workers of a large training each have their own."""

from __future__ import annotations

import os
import subprocess
import sys
from contextlib import nullcontext
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import psutil
import pytest
import ray
import torch
from ray.train.torch import config

from pipelines.runtime import placement
from pipelines.runtime.ray import cluster, sharing, sizing
from pipelines.runtime.shortcuts import rendezvous
from tests.pipelines.runtime.ray import test_gpus
from tests.support.moving import schedule

no_settings = test_gpus.no_settings

H200 = "143000 MiB, Default"
SMALL = schedule().model_copy(update={"batch": 2, "clip_length": 5, "crop": 24})
PUBLISHED = SMALL.model_copy(update={"batch": 8, "clip_length": 15, "crop": 64})


def install_driver(monkeypatch: pytest.MonkeyPatch, folder: Path, *gpus: str) -> None:
    """Put a `nvidia-smi` on the path that answers with these lines."""
    (folder / "nvidia-smi").write_text("#!/bin/sh\n" + "".join(f"echo '{gpu}'\n" for gpu in gpus))
    (folder / "nvidia-smi").chmod(0o755)
    monkeypatch.setenv("PATH", f"{folder}{os.pathsep}{os.environ['PATH']}")


@pytest.mark.parametrize(
    ("gpus", "cores", "gigabytes", "places"),
    [
        ([H200], 16, 128, 16),
        ([H200], 12, 128, 8),
        ([H200], 16, 16, 4),
        ([H200, H200], 16, 128, 8),
        ([H200, "24000 MiB, Default"], 64, 512, 2),
        (["6000 MiB, Default"], 16, 128, 1),
        (["143000 MiB, Exclusive_Process"], 16, 128, 1),
        (["[N/A], Default"], 16, 128, 1),
        ([], 16, 128, 1),
    ],
)
def test_memory_and_cores_limit_the_stages_on_a_gpu(
    gpus, cores, gigabytes, places, monkeypatch, tmp_path
):
    install_driver(monkeypatch, tmp_path, *gpus)
    monkeypatch.setattr(
        psutil, "virtual_memory", lambda: SimpleNamespace(available=gigabytes * 10**9)
    )
    assert sharing.count_places(cores) == places


@pytest.fixture
def shared(monkeypatch: pytest.MonkeyPatch) -> None:
    """A cluster with one GPU, on which eight stages run."""
    resources = {"CPU": 16.0, "GPU": 1.0}
    test_gpus.listed(monkeypatch, resources, labels={sharing.LABEL: "8"})
    monkeypatch.setattr(ray, "cluster_resources", lambda: resources)
    monkeypatch.setattr(cluster, "connect", nullcontext)
    monkeypatch.setenv("VSR_PARALLEL_STAGES", "8")


@pytest.mark.usefixtures("shared")
def test_only_small_trainings_share(monkeypatch):
    assert sizing.stages_that_fit([SMALL]) == 8 and sizing.stages_that_fit([SMALL, PUBLISHED]) == 1
    assert sizing.workers_for(SMALL, 100_000).resources == {"CPU": 0, "GPU": 1 / 8}
    for recipe, parameters in (SMALL, 10**9), (SMALL, None), (PUBLISHED, 100_000):
        assert sizing.workers_for(recipe, parameters).resources == {"CPU": 16, "GPU": 1}
    monkeypatch.setenv("VSR_PARALLEL_STAGES", "1")
    assert sizing.workers_for(SMALL, 100_000).share == 1


@pytest.mark.usefixtures("shared")
def test_only_light_stages_share(monkeypatch):
    def workers(seconds: float | None, light: bool = False) -> tuple[int, float]:
        with placement.choose_placement(seconds, network=True, light=light) as place:
            return sizing.pool_size(100, place.gpus), place.gpus

    assert workers(30) == workers(None, light=True) == (1, 1 / 8)
    assert workers(3000) == workers(None) == (1, 1)
    monkeypatch.setenv("VSR_GPU_SHARE", "0.5")
    assert workers(30) == workers(None) == (2, 0.5) and sizing.stages_that_fit([SMALL]) == 1


@pytest.mark.parametrize(
    ("arguments", "variables", "gpus", "is_parallel"),
    [
        (["repro"], {}, [H200], True),
        (["repro"], {}, [], False),
        (["repro"], {"VSR_GPUS": "0"}, [H200], False),
        (["repro", "--dry"], {}, [H200], False),
    ],
)
@pytest.mark.slow
def test_a_plain_dvc_repro_on_a_gpu_becomes_vsr_repro(
    arguments, variables, gpus, is_parallel, monkeypatch, tmp_path
):
    install_driver(monkeypatch, tmp_path, *gpus)
    (tmp_path / "recipes").mkdir()
    for name in "dvc.yaml", "recipes/degradations.yaml":
        (tmp_path / name).touch()
    (tmp_path / "params.yaml").write_text("no_such_key: 1\n")
    (tmp_path / "dvc").write_text("print('DVC itself')")
    command = [sys.executable, str(tmp_path / "dvc"), *arguments]
    ran = subprocess.run(
        command, cwd=tmp_path, env=os.environ | variables, capture_output=True, text=True
    )
    assert ("DVC itself" not in ran.stdout) == is_parallel == bool(ran.returncode), ran.stderr
    assert ran.stderr.startswith("error: ") == is_parallel


@pytest.mark.parametrize(("count", "gpus"), [(2, 1), (1, 1), (2, 0)])
def test_each_rank_binds_its_process_group_to_its_own_gpu(count, gpus, monkeypatch):
    """Ray has given rank 0 the second of the visible GPUs, as it does with the GPUs 9 and 10."""
    bound = {}

    class Group:
        """Ray's group of workers, whose calls run in this process."""

        def __len__(self) -> int:
            return count

        def get_resources_per_worker(self) -> dict[str, int]:
            return {"GPU": gpus}

        def execute(self, function: Any, **options: Any) -> list[str]:
            return ["127.0.0.1"] * count

        def execute_single(self, rank: int, function: Any) -> tuple[str, int]:
            return "127.0.0.1", 1

        def execute_single_async(self, rank: int, function: Any, **options: Any) -> None:
            monkeypatch.setattr(rendezvous, "get_device", lambda: torch.device("cuda", 1 - rank))
            function(**options)

    def initialise(rank: int, device_id: torch.device | None = None, **options: Any) -> None:
        bound[rank] = device_id and device_id.index

    monkeypatch.setenv("TORCH_NCCL_ASYNC_ERROR_HANDLING", "1")  # Ray would set it for good
    monkeypatch.setattr(torch.distributed, "init_process_group", initialise)
    monkeypatch.setattr(config.ray, "get", list)
    settings = rendezvous.LoopbackConfig()
    settings.backend_cls().on_start(Group(), settings)
    assert bound == ({0: 1, 1: 0} if count > 1 and gpus else dict.fromkeys(range(count)))
