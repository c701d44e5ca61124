"""The local Ray cluster that the points of DVC's queue share.

Without it, each stage of each point would start a cluster of its own with all cores. The queue's
workers outlive the command that starts them, so the cluster runs in a background process: the first
point starts this module as a program, which ends soon after the last point.

Three locks in `.vsr/queue` keep order. The system releases each when its process ends.

- `turn.lock` is held briefly, by whoever starts, joins or stops the cluster.
- `running.lock` is held by the cluster's process while it accepts points.
- `points-*.lock` is shared by all running points.
"""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
import time
from pathlib import Path

import filelock
import psutil

from pipelines.runtime.shortcuts import fork_server
from pipelines.support import checkout, settings
from pipelines.support.console.exits import translate_errors
from pipelines.support.disk import atomic, shared_lock
from pipelines.support.errors import VSRError

IDLE_SECONDS = 10.0
"""How long the cluster waits for another point. DVC's workers wait just as long."""

_FOLDER = Path(".vsr", "queue")
_ENVIRONMENT = "environment.json"
"""The file with the environment variables that lead a stage to the running cluster."""
_LOG = "cluster.log"
_RUNNING = "running.lock"
_WORKER_COMMAND = "queue-worker"


def join(root: Path) -> None:
    """Set this process's environment so that its stages share a Ray cluster with other points.

    That is the cluster at `RAY_ADDRESS` if there is one. Otherwise a local one is started, unless
    it is running already. The cores are divided by the number of the queue's workers.

    Args:
        root: the original workspace, not the point's copy.

    Raises:
        VSRError: the cluster does not start.
    """
    os.environ.setdefault(settings.PARALLEL_STAGES.name, str(_count_workers()))
    if os.environ.get("RAY_ADDRESS") or settings.IN_PROCESS.get():
        return
    folder = root / _FOLDER
    folder.mkdir(parents=True, exist_ok=True)
    with filelock.FileLock(folder / "turn.lock"):
        shared_lock.acquire(folder, "points")  # until this process ends
        if not shared_lock.is_locked(folder / _RUNNING):
            _start(root)
        os.environ.update(json.loads((folder / _ENVIRONMENT).read_bytes()))
    if not checkout.runs_installed_code(root):  # a checkout's copy has its own version of the code
        os.environ[settings.SEND_CODE.name] = "1"
    python_is_ours = Path(shutil.which("python") or "").parent == Path(sys.executable).parent
    forked_python = fork_server.forked_python()
    if forked_python and python_is_ours:
        os.environ["PATH"] = f"{forked_python.parent}{os.pathsep}{os.environ['PATH']}"


def _count_workers() -> int:
    """The number of workers of the queue that runs this process; 1 outside a queue.

    DVC starts each as `dvc exp queue-worker dvc-exp-<queue>-<number>@localhost`.
    """
    workers = {}
    for process in psutil.process_iter(["cmdline"]):
        words = process.info["cmdline"] or []
        if _WORKER_COMMAND in words[:-1]:
            workers[process.pid] = words[words.index(_WORKER_COMMAND) + 1]
    for parent in psutil.Process().parents():
        if parent.pid in workers:
            queue = workers[parent.pid].rpartition("-")[0]
            return len({name for name in workers.values() if name.startswith(queue)})
    return 1


def _start(root: Path) -> None:
    """Start the cluster's process, and wait until it has written the file `_ENVIRONMENT`."""
    folder = root / _FOLDER
    (folder / _ENVIRONMENT).unlink(missing_ok=True)
    with (folder / _LOG).open("w") as log:
        process = subprocess.Popen(
            [sys.executable, "-P", "-m", "pipelines.runtime.sweeps.shared_cluster"],
            cwd=root,
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            start_new_session=True,  # so that it survives when `dvc queue kill` ends this point
        )
    while not (folder / _ENVIRONMENT).exists():
        if process.poll() is not None:
            lines = (folder / _LOG).read_text(errors="replace").splitlines() or ["it was killed"]
            reason = lines[-1].removeprefix("error: ")
            raise VSRError(f"the queue has no Ray cluster: {reason} Log: {_FOLDER / _LOG}")
        time.sleep(0.1)


def _serve(folder: Path) -> None:
    """Run a local cluster until no point has used it for `IDLE_SECONDS`."""
    inherited = dict(os.environ)
    import ray

    from pipelines.runtime.ray.cluster import connect

    running = filelock.FileLock(folder / _RUNNING)
    running.acquire()
    with connect():
        fork_server.preload([*fork_server.STAGE_MODULES, *fork_server.TRAINING_MODULES])
        added = {name: text for name, text in os.environ.items() if inherited.get(name) != text}
        address = ray.get_runtime_context().gcs_address
        added |= {"RAY_ADDRESS": address, settings.OWN_CLUSTER.name: address}
        atomic.write(folder / _ENVIRONMENT, json.dumps(added).encode())
        last_used = time.monotonic()
        while True:
            time.sleep(1)
            with filelock.FileLock(folder / "turn.lock"):
                if shared_lock.is_held(folder, "points"):
                    last_used = time.monotonic()
                elif time.monotonic() - last_used > IDLE_SECONDS:
                    running.release()  # a later point starts a new cluster
                    return


if __name__ == "__main__":
    with translate_errors():
        _serve(Path.cwd() / _FOLDER)
