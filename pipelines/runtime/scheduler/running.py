"""Runs stages side by side, each as `dvc repro --single-item`, and passes interruptions on."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from graphlib import TopologicalSorter
from pathlib import Path
from queue import Empty, SimpleQueue

from pipelines.graph.registry import (
    creates_by_training,
    kind_of,
)
from pipelines.runtime import shortcuts
from pipelines.runtime.dvc.stage_graph import Graph
from pipelines.runtime.resources import OWN_CLUSTER
from pipelines.runtime.scheduler.display import LineDisplay
from pipelines.runtime.scheduler.selection import CHECK
from pipelines.runtime.scheduler.targets import upstream
from pipelines.runtime.shortcuts.fork_server import (
    forked_python,
)
from pipelines.support import checkout

DVC = "pipelines.runtime.shortcuts.dvc_command"
"""The module that is run instead of `dvc` when shortcuts are enabled."""

REFRESH_SECONDS = 1.0
"""Interval at which the display is refreshed."""
STOP_SECONDS = 60.0
"""Time that an interrupted stage gets to clean up before it is killed."""

_DVC_CHATTER = (
    "Running stage",
    "> python",
    "Generating lock",
    "Updating lock",
    "To track",
    "\tgit add",
    "To enable",
    "\tdvc",
    "Use `dvc",
)
_running: set[subprocess.Popen[str]] = set()
"""Processes of the running stages."""
_interrupted = threading.Event()
"""Set after an interruption, so that stages which are just starting are stopped too."""


def run_stages(
    graph: Graph, todo: set[str], jobs: int, reproduce: Callable[[str], int], shown: LineDisplay
) -> tuple[set[str], set[str]]:
    """Run the `todo` stages in dependency order, `jobs` at a time; return (failed, skipped).

    `reproduce` runs one stage and returns its exit status. A stage is skipped if one of its
    dependencies failed.
    """
    waiting, unfinished = set(todo), set(todo)
    running: dict[str, threading.Thread] = {}
    failed: set[str] = set()
    order = [stage for stage in _order(graph) if stage in todo]
    # Unlike a future, this queue has no lock that an interruption could leave held.
    ended: SimpleQueue[tuple[str, int | Exception]] = SimpleQueue()

    def work(stage: str) -> None:
        try:
            ended.put((stage, reproduce(stage)))
        except Exception as error:
            ended.put((stage, error))

    with _forwarded_interrupt(running.values()):
        while True:
            ready = [stage for stage in order if stage in waiting and not graph[stage] & unfinished]
            for stage in _startable(ready, list(running), jobs):
                waiting.discard(stage)
                shown.start(stage)
                running[stage] = threading.Thread(target=work, args=(stage,), daemon=True)
                running[stage].start()
            if not running:
                return failed, waiting
            with suppress(Empty):
                stage, status = ended.get(timeout=REFRESH_SECONDS)
                del running[stage]
                if isinstance(status, Exception):
                    raise status
                if status:
                    failed.add(stage)
                else:
                    unfinished.discard(stage)
                shown.end(stage, succeeded=stage not in failed)
            shown.tick()


def _startable(ready: Sequence[str], running: Sequence[str], jobs: int) -> list[str]:
    """The ready stages that can start beside the running ones. Measurements run alone."""
    others = [stage for stage in ready if not kind_of(stage).runs_alone]
    if running and kind_of(running[0]).runs_alone:
        return []
    return others[: jobs - len(running)] if others or running else list(ready[:1])


def _order(graph: Graph) -> list[str]:
    """Sort all stages by priority: `check`, the trainings with all that they read, then the others.

    So no training waits for the LR clips and priors of a test. Within each group, the stage with
    the longest chain of dependents comes first.
    """
    for_training = upstream(graph, {}, filter(creates_by_training, graph))
    chain = dict.fromkeys(graph, 1)
    for stage in reversed([*TopologicalSorter(graph).static_order()]):
        for need in graph[stage]:
            chain[need] = max(chain[need], 1 + chain[stage])

    def priority(stage: str) -> tuple[bool, bool, int, str]:
        return stage != CHECK, stage not in for_training, -chain[stage], stage

    return sorted(graph, key=priority)


@contextmanager
def _forwarded_interrupt(threads: Collection[threading.Thread]) -> Iterator[None]:
    """If the block is interrupted, interrupt the running stages and wait for their `threads`.

    Stages that remain after `STOP_SECONDS`, or after a second interruption, are killed.
    """
    _interrupted.clear()
    try:
        yield
    except BaseException:
        _interrupted.set()
        try:
            for process in list(_running):
                _signal(process, signal.SIGINT)
            deadline = time.monotonic() + STOP_SECONDS
            while time.monotonic() < deadline and any(thread.is_alive() for thread in threads):
                time.sleep(0.02)
        finally:
            for process in list(_running):
                _signal(process, signal.SIGKILL)
        raise


def _signal(process: subprocess.Popen[str], number: int) -> None:
    with suppress(ProcessLookupError):
        os.killpg(process.pid, number)


def run_stage(
    root: Path,
    environment: Mapping[str, str],
    pull: bool,
    lock: int,
    shown: LineDisplay,
    stage: str,
) -> int:
    """Run one stage and return its exit status."""
    # By default, DVC gives up if another command holds its lock on the repository.
    dvc = DVC if shortcuts.enabled("dvc") else "dvc"
    command = [
        *checkout.python(root).split(),
        dvc,
        "--wait-for-lock",
        "repro",
        "--single-item",
        *(["--pull"] if pull else []),
        stage,
    ]
    process = subprocess.Popen(
        command,
        cwd=root,
        env=dict(environment),
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        errors="replace",
        start_new_session=True,  # so that only this process interrupts it, with all of its children
        pass_fds=[lock],  # if this process is killed, the next command waits for its stages
    )
    _running.add(process)
    if _interrupted.is_set():  # while the process started
        _signal(process, signal.SIGINT)
    assert process.stdout
    for line in process.stdout:
        if line.strip() and not line.startswith(_DVC_CHATTER):
            shown.line(stage, line.rstrip())
    status = process.wait()
    _running.discard(process)
    return status


def stage_environment(jobs: int) -> dict[str, str]:
    """Build the environment variables for the stages' processes.

    They put this interpreter first on PATH (through the fork server if there is one), and pass the
    address of the running Ray cluster and the number of parallel stages that share the cores.
    """
    import ray

    environment = {**os.environ, "VSR_PARALLEL_STAGES": str(jobs)}
    pythons = [python.parent for python in (forked_python(), Path(sys.executable)) if python]
    environment["PATH"] = os.pathsep.join([*map(str, pythons), environment.get("PATH", "")])
    if ray.is_initialized():
        environment["RAY_ADDRESS"] = environment[OWN_CLUSTER] = (
            ray.get_runtime_context().gcs_address
        )
    return environment
