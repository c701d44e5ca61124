"""Runs the stages of `dvc repro` in parallel on one Ray cluster.

Each outdated stage runs as `dvc repro --single-item`. If one fails, only the stages that depend on
it are skipped. The resulting dvc.lock is the same as after a plain `dvc repro`.
"""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, nullcontext, suppress
from functools import partial
from graphlib import TopologicalSorter
from itertools import product
from pathlib import Path
from queue import Empty, SimpleQueue
from typing import NamedTuple

from pipelines import params
from pipelines.datasets import locations
from pipelines.external import inputs
from pipelines.params import Suite
from pipelines.runtime import shortcuts
from pipelines.runtime.dependencies import fingerprints
from pipelines.runtime.dvc import readiness, workspace_lock
from pipelines.runtime.dvc.display import LineDisplay, display
from pipelines.runtime.dvc.plan import MEASURE, Graph, Times, keys, kind, summary
from pipelines.runtime.dvc.stage_graph import StageGraph
from pipelines.runtime.dvc.stage_name import StageName
from pipelines.runtime.resources import OWN_CLUSTER
from pipelines.runtime.shortcuts.fork_server import (
    STAGE_MODULES,
    TRAINING_MODULES,
    forked_python,
    forked_workers,
    preload,
)
from pipelines.support import checkout
from pipelines.support.errors import VSRError, unknown
from pipelines.workspace import costs

DVC = "pipelines.runtime.shortcuts.dvc_command"
"""The module that is run instead of `dvc` when shortcuts are enabled."""

CHECK = "check"
"""The stage that checks up front whether the other stages can run."""

TRAIN = "train@"
"""Prefix of the stages that train an experiment."""

REPORT = "report"
"""The stage that reports all results."""

TIMES = Path(".vsr/times.json")
"""File with the duration of each stage's last run."""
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


def repro(
    root: Path,
    jobs: int,
    targets: Iterable[str] = (),
    suites: Sequence[Suite] = (),
    *,
    dry: bool = False,
    pull: bool = False,
    skip_missing: bool = False,
) -> bool:
    """Run the outdated stages, `jobs` at a time, and return whether all of them succeeded.

    Holds the workspace lock unless `dry` is set. See `_repro` for the arguments.
    """
    if dry:
        return _repro(root, jobs, targets, suites, dry, pull, skip_missing, -1)
    # The fork server starts up while DVC reads the stages.
    server = nullcontext() if os.environ.get("RAY_ADDRESS") else forked_workers()
    with workspace_lock.hold(root, " ".join(["vsr repro", *targets])) as lock, server:
        preload(STAGE_MODULES)
        return _repro(root, jobs, targets, suites, dry, pull, skip_missing, lock)


def _repro(
    root: Path,
    jobs: int,
    targets: Iterable[str],
    suites: Sequence[Suite],
    dry: bool,
    pull: bool,
    skip_missing: bool,
    lock: int,
) -> bool:
    """Print the outdated stages and their estimated time, then run them.

    Args:
        root: the workspace.
        jobs: how many stages may run at a time.
        targets: stages or methods to reproduce with all their dependencies; empty for the whole
            pipeline. A method stands for the stages
            that create it and test it on the pairs of its `suites`; the report follows last.
        suites: the report's tables. A method that is in none of them is tested on every pair.
        dry: print the plan and run nothing.
        pull: download results that the DVC remote already has.
        skip_missing: leave out the stages whose footage or weights are unavailable, and their
            dependents.
        lock: file descriptor of the workspace's lock.

    Returns:
        Whether all stages succeeded; failed and skipped ones are printed.

    Raises:
        VSRError: the pipeline cannot be read or has no such target, or a source file is not valid
            Python.
    """
    fingerprints.write(root)
    # Other DVC pipelines, which have no recipes, can be run too.
    has_recipes = (root / params.FILES["methods"]).is_file()
    loaded = params.load(root / "params.yaml") if has_recipes else None
    if loaded:
        _refresh_inputs(root, loaded)
    graph, todo, reported, has_remote, missing = _selected(
        root, targets, suites, pull, skip_missing
    )
    if skip_missing and not pull:
        missing |= (
            {} if dry else _missing_weights(root, jobs, todo - _outdated(graph, set(missing)))
        )
        for reason in dict.fromkeys(missing.values()):
            print(f"missing: {reason}.")
        reported |= bool(missing) and REPORT in todo
        todo -= _outdated(graph, set(missing)) | ({CHECK} if missing else set())
    if not todo and not reported:
        print("Everything is up to date.")
        return True
    everything = todo | ({REPORT} if reported else set())
    times = Times(root / TIMES, costs.pixels(loaded) if loaded else {})
    print(*summary(graph, everything, times, jobs), sep="\n", flush=True)
    if retrained := sorted(
        keys(stage)[0]
        for stage in todo
        if stage.startswith(TRAIN) and (root / "data/trained" / keys(stage)[0]).is_dir()
    ):
        print(
            "Trained anew from the first step, if what they depend on has changed: "
            f"{', '.join(retrained)}.",
            flush=True,
        )
    if dry:
        return True
    from pipelines.runtime.ray.cluster import preflight

    preflight()
    # Results from the remote need no weights.
    if not pull and not skip_missing and not _are_ready(root, jobs, todo):
        return False
    if not pull and has_remote:
        print(
            "A DVC remote is configured: "
            "`vsr repro --pull` downloads the results that it already has."
        )
    with (
        nullcontext() if os.environ.get("RAY_ADDRESS") else _cluster(todo),
        display(graph, everything, times, jobs) as shown,
    ):
        reproduce = partial(_reproduce, root, _environment(jobs), pull, lock, shown)
        failed, skipped = _run(graph, todo, jobs, reproduce, shown)
        if reported:
            failed |= _run(graph, {REPORT}, 1, reproduce, shown)[0]
    for stage in sorted(failed):
        print(f"failed: {stage}")
    for stage in sorted(skipped):
        print(f"skipped, as it depends on a failed stage: {stage}")
    return not failed


def _refresh_inputs(root: Path, loaded: params.Params) -> None:
    """Link this machine's data sets and record the inputs of external methods, for DVC to hash."""
    locations.link_all(root, loaded)
    for name in loaded.externals:
        inputs.record(loaded, name, root)


def _missing_weights(root: Path, jobs: int, stages: Iterable[str]) -> dict[str, str]:
    """Run the readiness check, and return the stages with unavailable weights, with the reason.

    Raises:
        VSRError: the check found any other problem.
    """
    command = _readiness(root, stages, readiness.MISSING)
    if not command:
        return {}
    process = subprocess.run(
        command, cwd=root, env=_environment(jobs), stdout=subprocess.PIPE, text=True
    )
    if process.returncode:
        raise VSRError("nothing was run: correct the errors above.")
    return dict(json.loads(process.stdout.splitlines()[-1]))


def _are_ready(root: Path, jobs: int, stages: Iterable[str]) -> bool:
    """Return whether the stages have their networks and weights; problems are printed."""
    command = _readiness(root, stages)
    return not command or not subprocess.run(command, cwd=root, env=_environment(jobs)).returncode


def _readiness(root: Path, stages: Iterable[str], *options: str) -> list[str]:
    """Build the `readiness` command line for these stages; empty if none has anything to check."""
    checked = sorted(stage for stage in stages if kind(stage) in readiness.KINDS)
    return (
        [*checkout.python(root).split(), readiness.__name__, *options, *checked] if checked else []
    )


@contextmanager
def _cluster(stages: Iterable[str]) -> Iterator[None]:
    """Run one local Ray cluster, which all stages share, for the duration of the block."""
    from pipelines.runtime.ray.cluster import connect

    if any(stage.startswith(("start@", TRAIN, MEASURE)) for stage in stages):
        preload(TRAINING_MODULES)
    with connect():
        yield


class _Selection(NamedTuple):
    """The stages that a `vsr repro` call has to run.

    `graph` has the dependencies of every stage, `todo` the stages to run, `reported` whether the
    report runs after them, `has_remote` whether a DVC remote is configured, and `missing` the
    reason for each stage whose footage is missing.
    """

    graph: Graph
    todo: set[str]
    reported: bool
    has_remote: bool
    missing: dict[str, str]


def _selected(
    root: Path,
    targets: Iterable[str],
    suites: Sequence[Suite],
    pull: bool,
    skip_missing: bool = False,
) -> _Selection:
    """Find the outdated stages that the targets need.

    DVC's objects, which use a lot of memory, are released before returning.
    """
    with closing(StageGraph(root)) as stages:
        graph = stages.needs
        methods = _methods(graph, suites)
        wanted = _upstream(graph, methods, targets) if targets else set(graph)
        changed = stages.changed(wanted | ({REPORT} & graph.keys()))
        # The fingerprints are already refreshed, so a stage that a code edit affects shows as
        # changed itself. The other dependents of the stage `code` need not run.
        todo = wanted & (changed | _outdated(graph, changed - {fingerprints.STAGE}))
        if pull:
            todo.discard(CHECK)
        # Results from the remote do not need their source footage.
        if not pull and not skip_missing:
            stages.check_inputs(todo)
        # The report depends on all results, so no method depends on it.
        reported = (
            bool(todo or REPORT in changed)
            and REPORT not in todo
            and any(target in methods for target in targets)
        )
        return _Selection(
            graph,
            todo,
            reported,
            stages.has_remote,
            stages.missing_inputs(todo) if skip_missing else {},
        )


def _outdated(graph: Graph, changed: set[str]) -> set[str]:
    """The changed stages and all that depend on them."""
    outdated = set(changed)
    while dependents := {stage for stage, needs in graph.items() if needs & outdated} - outdated:
        outdated |= dependents
    return outdated


def _methods(graph: Graph, suites: Sequence[Suite]) -> dict[str, list[str]]:
    """Map each method to the stages that train or adopt it and that test it.

    A method that appears in `suites` gets only the test stages of those suites.
    """
    listed = {method for suite in suites for method in suite.methods}
    cells = {
        cell
        for suite in suites
        for cell in product(suite.methods, suite.corpora, suite.degradations)
    }
    # Measure stages are named by method and corpus only.
    wanted = cells | {cell[:2] for cell in cells}
    methods: dict[str, list[str]] = {}
    for stage in graph:
        group, (method, *pair) = kind(stage), keys(stage)
        tests = group.startswith(("restore", "score", "measure"))
        if group.startswith(("train", "adopt")) or (
            tests and (method not in listed or (method, *pair) in wanted)
        ):
            methods.setdefault(method, []).append(stage)
    return methods


def _upstream(graph: Graph, methods: Mapping[str, list[str]], targets: Iterable[str]) -> set[str]:
    """The stages of the targets with all their dependencies."""
    needed: set[str] = set()
    queue = [stage for target in targets for stage in _stages_of(graph, methods, target)]
    while queue:
        stage = queue.pop()
        if stage not in needed:
            needed.add(stage)
            queue.extend(graph[stage])
    return needed


def _stages_of(graph: Graph, methods: Mapping[str, list[str]], target: str) -> list[str]:
    """The stages of a target: a method, a stage, or a group such as `train`."""
    if target in methods:
        return methods[target]
    stages = [stage for stage in graph if target in (stage, StageName(stage).group)]
    if not stages:
        raise unknown("stage or method", target, [*graph, *methods])
    return stages


def _run(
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
    others = [stage for stage in ready if not stage.startswith(MEASURE)]
    if running and running[0].startswith(MEASURE):
        return []
    return others[: jobs - len(running)] if others or running else list(ready[:1])


def _order(graph: Graph) -> list[str]:
    """Sort all stages by priority: the one with the longest chain of dependents comes first."""
    chain = dict.fromkeys(graph, 1)
    for stage in reversed([*TopologicalSorter(graph).static_order()]):
        for need in graph[stage]:
            chain[need] = max(chain[need], 1 + chain[stage])
    return sorted(graph, key=lambda stage: (-chain[stage], stage))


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


def _reproduce(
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


def _environment(jobs: int) -> dict[str, str]:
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
