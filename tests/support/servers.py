"""Ports, Ray nodes and MLflow servers for tests."""

from __future__ import annotations

import os
import random
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import requests

_EPHEMERAL = Path("/proc/sys/net/ipv4/ip_local_port_range")
_GIVEN = set()
"""Ports that `free_port` returned, and that their servers may not have bound yet."""


def free_port() -> int:
    """A port of 127.0.0.1 that nothing listens at.

    None of those that the system gives away itself, nor of the 10002 to 19999 that Ray's workers
    take: what else runs on this machine would now and then have it before the server that it is
    for.
    """
    first = int(_EPHEMERAL.read_text().split()[0]) if _EPHEMERAL.is_file() else 32768
    while True:
        port = random.SystemRandom().randrange(20000, max(first, 21000))
        with socket.socket() as probe:
            if port not in _GIVEN and probe.connect_ex(("127.0.0.1", port)):
                _GIVEN.add(port)
                return port


def ray_start(python: str = sys.executable) -> list[str]:
    """The command `ray start`, for a node that survives a slow start on a busy machine.

    A raylet aborts if an agent takes more than 15 s to report a port that the raylet was not given:
    https://github.com/ray-project/ray/issues/65983. Ray passes on only three of the four.
    """
    listen = free_port()
    program = f"""
from ray._private import services
from ray.scripts.scripts import main

def start(command, *values, plain=services.start_ray_process, **named):
    if command[0] == services.RAYLET_EXECUTABLE:
        command = [*command, "--dashboard_agent_listen_port={listen}"]
    return plain(command, *values, **named)

services.start_ray_process = start
main()
"""
    others = "dashboard-agent-grpc", "metrics-export", "runtime-env-agent"
    ports = [f"--{name}-port={free_port()}" for name in others]
    return [python, "-P", "-c", program, "start", f"--dashboard-agent-listen-port={listen}", *ports]


def wait_for_mlflow(process: subprocess.Popen, address: str, log: Path) -> None:
    """Wait until the server answers; what it logged if it ends before, or takes minutes."""
    end = time.monotonic() + 150
    while time.monotonic() < end and process.poll() is None:
        try:
            if requests.get(f"{address}/health", timeout=10).text == "OK":
                return
        except requests.RequestException:
            time.sleep(0.1)
    raise AssertionError(log.read_text())


@contextmanager
def mlflow_server(
    folder: Path, port: int, artifacts: str | None = None
) -> Iterator[tuple[str, subprocess.Popen]]:
    """A server that keeps its runs in a folder, where another one finds them: its address and
    process. `artifacts` is another place for those.
    """
    backend = f"sqlite:///{folder / 'server.db'}"
    command = [
        sys.executable,
        "-m",
        "mlflow",
        "server",
        "--host",
        "127.0.0.1",
        "--port",
        str(port),
        "--workers",
        "1",
    ]
    environment = {key: value for key, value in os.environ.items() if key != "MLFLOW_TRACKING_URI"}
    with (folder / "server.log").open("a") as log:
        process = subprocess.Popen(
            [
                *command,
                "--backend-store-uri",
                backend,
                "--artifacts-destination",
                artifacts or str(folder / "artifacts"),
            ],
            cwd=folder,
            env={
                **environment,
                "MLFLOW_DISABLE_TELEMETRY": "true",
                "MLFLOW_SERVER_ENABLE_JOB_EXECUTION": "false",
            },
            stdout=log,
            stderr=log,
            start_new_session=True,
        )
        try:
            address = f"http://127.0.0.1:{port}"
            wait_for_mlflow(process, address, folder / "server.log")
            yield address, process
        finally:
            stop(process)


def stop(process: subprocess.Popen) -> None:
    """End the server with the workers that it started, which are its session."""
    if process.poll() is None:
        os.killpg(process.pid, 9)
        process.wait()
