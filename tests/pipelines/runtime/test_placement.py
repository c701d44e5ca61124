"""Which work a stage does in its own process, and that it computes there as a worker on Ray does."""

import errno
import subprocess
import sys
import threading
from contextlib import nullcontext

import cv2
import pytest
import torch
from threadpoolctl import threadpool_info, threadpool_limits

from models.common.threads import limit_threads
from models.native import routine
from pipelines.runtime import placement, resources, workers
from pipelines.runtime.ray import cluster, devices_used, sharing
from pipelines.runtime.ray.saved_results import SavedResults
from pipelines.support.errors import VSRError
from pipelines.support.machine import numerics
from tests.support.moving import black_store

OWN = {"RAY_ADDRESS": "127.0.0.1:1", resources.OWN_CLUSTER: "127.0.0.1:1"}


@pytest.mark.parametrize(
    ("seconds", "variables", "network", "gpu", "here"),
    [
        (9, {}, False, False, True),
        (11, {}, False, False, False),
        (None, {}, False, False, False),
        (11, {placement.SMALL: "12"}, False, False, True),
        (0, {placement.SMALL: "0"}, False, False, False),
        (1, OWN, False, False, True),
        (1, {**OWN, "RAY_ADDRESS": "127.0.0.1:2"}, False, False, False),
        (1, {}, True, False, True),
        (1, {}, True, True, True),
        (11, {}, True, True, False),
        (1, OWN, True, True, False),
        (1, {}, False, True, True),
        (1, {"VSR_GPUS": "0"}, True, True, True),
        (1, {**OWN, "VSR_GPUS": "1"}, True, False, False),
    ],
)
def test_only_small_work_that_shares_no_gpu_stays_here(
    tmp_path, monkeypatch, seconds, variables, network, gpu, here
):
    for name in ("RAY_ADDRESS", "VSR_GPUS", placement.SMALL, resources.OWN_CLUSTER):
        monkeypatch.setenv(name, variables.get(name, ""))
    connections = []
    monkeypatch.setattr(torch.cuda, "is_available", lambda: gpu)
    monkeypatch.setattr(cluster, "connect", lambda: nullcontext(connections.append(1)))
    monkeypatch.setattr(cluster, "gpu_share", lambda: float(gpu))
    monkeypatch.setattr(sharing, "places", lambda: 1)
    monkeypatch.setattr(numerics, "configure_inference", lambda: None)
    with placement.choose_placement(seconds, tmp_path, network) as place:
        assert place.here == here == (not connections)
        assert (
            place.device
            == devices_used.of(tmp_path)
            == ("cuda" if network and gpu and variables.get("VSR_GPUS") != "0" else "cpu")
        )


@pytest.mark.parametrize("variable", [placement.SMALL, "VSR_WORKERS"])
def test_a_wrong_setting_is_named(monkeypatch, variable):
    monkeypatch.setenv(variable, "few")
    with (
        pytest.raises(VSRError, match=f"{variable} is 'few': set it to a whole number"),
        placement.choose_placement(0),
    ):
        pass


def test_pixels(tmp_path):
    store = black_store(tmp_path / "store", 4, 6, frames=3)
    assert (
        placement.pixels(store),
        placement.pixels(store, ["clip"]),
        placement.pixels(store, []),
    ) == (
        72,
        72,
        0,
    )


def threads():
    blas = max(
        library["num_threads"] for library in threadpool_info() if library["user_api"] == "blas"
    )
    return torch.get_num_threads(), cv2.getNumThreads(), blas


def test_the_own_process_has_one_thread_while_it_works(tmp_path, monkeypatch):
    monkeypatch.delenv("OMP_NUM_THREADS", raising=False)
    kept = SavedResults(tmp_path, lambda result: 1)
    with limit_threads(2), threadpool_limits(2, "blas"):
        before = threads()
        workers.run_here(
            {"clip": None}, lambda: lambda job: iter([threads()]), kept, label="threads"
        )
        assert kept.results(["clip"]) == [(1, 1, 1)] and threads() == before


@pytest.mark.parametrize(("stages", "share"), [(1, 4), (2, 2), (8, 1)])
def test_native_code_gets_the_cores_of_the_stage(tmp_path, monkeypatch, stages, share):
    monkeypatch.setenv("VSR_WORKERS", "4")
    monkeypatch.setenv("VSR_PARALLEL_STAGES", str(stages))
    kept, before = SavedResults(tmp_path, lambda result: 1), routine.threads()
    workers.run_here(
        {"clip": None},
        lambda: lambda job: iter([routine.threads()]),
        kept,
        label="threads",
        native=True,
    )
    assert kept.results(["clip"]) == [share] and routine.threads() == before


def test_clips_are_made_side_by_side_and_fail_alone(tmp_path, monkeypatch):
    monkeypatch.setenv("VSR_WORKERS", "3")
    monkeypatch.delenv("VSR_PARALLEL_STAGES", raising=False)
    together, kept = threading.Barrier(3, timeout=60), SavedResults(tmp_path, lambda result: 1)

    def halve(number):
        together.wait()
        if number % 2:
            raise VSRError("it is odd.")
        yield number // 2

    with pytest.raises(VSRError, match=r"clip 'b' failed \(2 of 3 finished\): it is odd"):
        workers.run_here({"a": 2, "b": 3, "c": 4}, lambda: halve, kept, label="halves", ahead=True)
    assert kept.results(["a", "c"]) == [1, 2]


def test_a_full_disk_ends_the_stage_and_not_only_a_clip(tmp_path):
    def full(result):
        raise OSError(errno.ENOSPC, "full")

    with pytest.raises(OSError, match="full"):
        workers.run_here(
            {"clip": None},
            lambda: lambda job: iter([1]),
            SavedResults(tmp_path, full),
            label="full",
        )


AHEAD = """
import os, sys
from pipelines.runtime.tracking import ahead
from pipelines.support.errors import VSRError

def show(words): print(words, os.getpid() != STAGE, "wave" in sys.modules)
def refuse(): raise VSRError("refused.")

STAGE, ahead._MODULE = os.getpid(), "wave"
for call in (show, "logged"), (refuse,), (os._exit, 1):
    try:
        with ahead.importing_ahead() as log:
            log(*call)
    except VSRError as error:
        print(error, flush=True)
with ahead.importing_ahead():
    os._exit(0)  # the other process has to end too, or it would keep the output open
"""


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="forks")
def test_another_process_logs_and_hands_back_its_errors():
    logged, refused, lost = subprocess.check_output(
        [sys.executable, "-c", AHEAD], text=True, timeout=60
    ).splitlines()
    assert (logged, refused) == ("logged True True", "refused.") and lost.startswith(
        "the process that logs to MLflow has ended"
    )
