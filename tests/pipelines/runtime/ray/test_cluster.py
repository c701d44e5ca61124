"""Connections to Ray."""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
from pathlib import Path

import psutil
import pytest
import ray

from pipelines.runtime.processes import descendants
from pipelines.runtime.ray.cluster import connect
from pipelines.support.errors import VSRError

pytestmark = pytest.mark.slow

SCRIPT = """
import ray
from pipelines.runtime.ray.cluster import connect
with connect():
    print(ray.cluster_resources()["CPU"], len(ray.nodes()), ray.get(ray.remote(lambda: 1).remote()))
"""

SLOW = """
import sys, time
if any(word.endswith("agent.py") for word in sys.orig_argv):
    time.sleep(1000)
"""
"""A `sitecustomize.py` with which Ray's agent for metrics never gets ready."""


def test_a_local_cluster_is_always_new_and_waits_for_no_agent() -> None:
    """Ray stores the address of the last cluster in a file and would connect to it. It fails if its
    agent for metrics is not ready after 15 seconds, as on a busy machine.
    """
    with tempfile.TemporaryDirectory(prefix="ray") as folder:  # a socket's path has to be short
        (Path(folder) / "ray").mkdir()
        (Path(folder) / "ray" / "ray_current_cluster").write_text("127.0.0.1:1")
        (Path(folder) / "sitecustomize.py").write_text(SLOW)
        environment = {
            key: value for key, value in os.environ.items() if not key.startswith("RAY_")
        }
        environment |= {
            "RAY_TMPDIR": folder,
            "VSR_WORKERS": "1",
            "PYTHONPATH": f"{folder}{os.pathsep}{os.environ['PYTHONPATH']}",
        }
        done = subprocess.run(
            [sys.executable, "-c", SCRIPT],
            env=environment,
            capture_output=True,
            text=True,
            timeout=300,
        )
    assert done.returncode == 0 and done.stdout == "1.0 1 1\n", done


def test_a_local_cluster_listens_on_loopback_only(cluster: None) -> None:
    worker = psutil.Process(ray.get(ray.remote(lambda: os.getpid()).remote()))
    names = descendants(psutil.Process.name)
    services = [child for child, name in names.items() if name in ("raylet", "gcs_server")]
    assert len(services) == 2
    for process in (worker, *services):
        addresses = {
            port.laddr.ip
            for port in process.net_connections("tcp")
            if port.status == psutil.CONN_LISTEN
        }
        assert {address.removeprefix("::ffff:") for address in addresses} == {"127.0.0.1"}, process


ON_GPU = """
import os, subprocess, sys
from functools import partial
import ray
from pipelines.runtime.placement import on_worker
from pipelines.runtime.shortcuts.local_ray import local_ray
if len(sys.argv) == 1:  # a stage
    print(on_worker(partial(os.getenv, "CUDA_VISIBLE_DEVICES"), True), on_worker(os.getpid, True) == os.getpid())
else:
    with local_ray():
        ray.init(address="local", num_cpus=1, num_gpus=int(sys.argv[1]), include_dashboard=False, log_to_driver=False)
    stage = [sys.executable, "-c", sys.orig_argv[2]]
    subprocess.run(stage, env={**os.environ, "RAY_ADDRESS": ray.get_runtime_context().gcs_address}, check=True)
"""


@pytest.mark.sampled(2)
@pytest.mark.parametrize(("gpus", "says"), [("1", "0 False\n"), ("0", "None True\n")])
def test_a_function_runs_on_a_gpu_of_the_cluster_or_else_here(gpus: str, says: str) -> None:
    environment = {
        key: value for key, value in os.environ.items() if not key.startswith(("RAY_", "CUDA_"))
    }
    done = subprocess.run(
        [sys.executable, "-c", ON_GPU, gpus],
        env=environment,
        capture_output=True,
        text=True,
        timeout=300,
    )
    assert done.returncode == 0 and done.stdout == says, done


WAITING = """
import sys, time
import psutil, ray
from pipelines.support.console.exits import translate_errors
from pipelines.runtime.processes import descendants
from pipelines.runtime.ray.cluster import connect
with translate_errors(), connect():
    actor = ray.remote(lambda: time.sleep(1000)).remote()
    names = descendants(psutil.Process.name)
    (victim,) = [child for child, name in names.items() if name == sys.argv[1]]
    print(*(child.pid for child in names), flush=True)
    victim.kill()
    ray.get(actor)
"""


@pytest.mark.parametrize("name", ["raylet", pytest.param("gcs_server", marks=pytest.mark.long)])
def test_a_killed_service_is_reported_and_no_process_stays(name: str) -> None:
    environment = {
        key: value for key, value in os.environ.items() if not key.startswith("RAY_")
    } | {"VSR_WORKERS": "1"}
    done = subprocess.run(
        [sys.executable, "-c", WAITING, name],
        env=environment,
        capture_output=True,
        text=True,
        timeout=100,
    )
    said = done.stderr.splitlines()  # Ray shows the end of its own log before
    assert done.returncode == 1 and said[-1].startswith(
        f"error: Ray's process {name} died on this machine"
    ), done
    assert not [
        pid for pid in map(int, done.stdout.splitlines()[0].split()) if psutil.pid_exists(pid)
    ]


def test_a_cluster_of_another_version_is_told(monkeypatch: pytest.MonkeyPatch) -> None:
    def init(**options: object) -> None:
        raise RuntimeError(
            "Version mismatch: The cluster was started with:\n    Ray: 2.59.0\nThis process was started with:\n    Ray: 2.60.0"
        )

    monkeypatch.setattr(ray, "init", init)
    monkeypatch.setenv("RAY_ADDRESS", "auto")
    said = r"RAY_ADDRESS=auto \(Version mismatch: .* Ray: 2.59.0 This process was started with: Ray: 2.60.0\): check that it runs with"
    with pytest.raises(VSRError, match=said), connect():
        pass


@pytest.mark.slow
def test_a_local_cluster_needs_no_home_folder() -> None:
    program = """
import ray
from pipelines.runtime.ray.cluster import connect
with connect():
    print(ray.get(ray.remote(lambda: 6 * 7).remote()))
"""
    environment = {name: value for name, value in os.environ.items() if "RAY_A" not in name}
    printed = subprocess.check_output(
        [sys.executable, "-c", program], env=environment | {"HOME": "/proc/none"}, text=True
    )
    assert printed.split()[-1] == "42"
