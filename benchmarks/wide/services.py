"""Times the commands that start or ask a server, in the finished workspace of `study`."""

from __future__ import annotations

import os
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import ray

from benchmarks.pipeline import workspace
from benchmarks.wide import floors
from benchmarks.wide.floors import Timed
from benchmarks.wide.interfaces import command_seconds
from pipelines.runtime.shortcuts.loopback import on_loopback
from pipelines.support.patching import with_items
from tests.support.servers import free_port

_IDENTITY = ("-c", "user.name=benchmark", "-c", "user.email=benchmark@example.org")
_NO_PROXY = {"http_proxy": "http://127.0.0.1:9", "no_proxy": "127.0.0.1,localhost,::1"}
"""Ray's dashboard asks the metadata services of clouds. A closed port as the proxy stops that."""


def commands(root: Path) -> dict[str, Timed]:
    """Time `vsr ui` until it prints its address, and a job after the results were pushed."""
    times = {"`vsr ui`": Timed(floors.seconds(lambda: _open_ui(root)))}
    for words in (
        ["remote", "add", "--default", "store", str(root.parent / "remote")],
        ["push", "--run-cache"],
    ):
        workspace.finish(root, workspace.start(root, ["dvc", *words]))
    for words in (["add", "--all", "--", ".", ":!another"], ["commit", "--message", "Compare"]):
        subprocess.run(["git", *_IDENTITY, *words], cwd=root, check=True, capture_output=True)
    with _head(root.parent / "jobs") as address:
        submitting = command_seconds(root, ["submit", "--address", address, "degrade@own-bi_x4"])
        listing = command_seconds(root, ["jobs", "--address", address])
    copying = floors.disk(root / "data" / "hr", root / "data" / "lr")
    return times | {"`vsr submit`": Timed(submitting, copying), "`vsr jobs`": Timed(listing)}


def _open_ui(root: Path) -> None:
    words = ["pipelines.cli", "ui", "--no-browser", "--port", str(free_port())]
    with workspace.start(root, words, PYTHONUNBUFFERED="1") as command:
        while "http://127.0.0.1" not in (printed := (root / "output.log").read_text()):
            assert command.poll() is None, printed
            time.sleep(0.05)
        command.terminate()


@contextmanager
def _head(jobs: Path) -> Iterator[str]:
    """Run a Ray head with a dashboard during the block, and yield the dashboard's address."""
    with with_items(os.environ, {**_NO_PROXY, "VSR_JOBS": str(jobs)}), on_loopback():
        port = free_port()
        with ray.init("local", num_cpus=1, include_dashboard=True, dashboard_port=port):
            yield f"http://127.0.0.1:{port}"
