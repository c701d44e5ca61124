"""Runs the stages of `dvc repro` in parallel on one Ray cluster.

Each outdated stage runs as `dvc repro --single-item`. If one fails, only the stages that depend on
it are skipped. The resulting dvc.lock is the same as after a plain `dvc repro`.
"""

from __future__ import annotations

import json
import os
import subprocess
import time
from collections.abc import Collection, Iterable, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import TYPE_CHECKING

from pipelines import params
from pipelines.clips.datasets import locations
from pipelines.graph import registry
from pipelines.graph.kind import Role, Unit
from pipelines.graph.registry import (
    creates_by_training,
    kind_of,
    kind_writing,
)
from pipelines.params import Suite
from pipelines.restoring.external import checksums
from pipelines.runtime import ledger
from pipelines.runtime.dependencies import fingerprints
from pipelines.runtime.dvc import cells_file, dvc_lock, lockfile, workspace_lock
from pipelines.runtime.hooks import report_state
from pipelines.runtime.ray import job_folder
from pipelines.runtime.scheduler import data_checks, readiness, traits, unscored
from pipelines.runtime.scheduler.display import CACHED, display
from pipelines.runtime.scheduler.plan import Times, keys, summary
from pipelines.runtime.scheduler.running import run_stage, run_stages, stage_environment
from pipelines.runtime.scheduler.selection import CHECK, REPORT, select_stages
from pipelines.runtime.scheduler.targets import downstream
from pipelines.runtime.shortcuts.fork_server import (
    STAGE_MODULES,
    TRAINING_MODULES,
    forked_python,
    forked_workers,
    preload,
)
from pipelines.runtime.storage import (
    integrity,
    remote,
    remote_config,
    unrecorded,
    uploads,
    user_files,
)
from pipelines.support import checkout, layout, settings
from pipelines.support.errors import VSRError
from pipelines.support.patching import with_items
from pipelines.workspace import costs

if TYPE_CHECKING:
    from pipelines.runtime.scheduler.price.stages import Price

TIMES = Path(".vsr/times.json")
"""File with the duration of each stage's last run."""


def repro(
    root: Path,
    jobs: int | None,
    targets: Iterable[str] = (),
    suites: Sequence[Suite] = (),
    *,
    dry: bool = False,
    pull: bool = False,
    push: bool = False,
    skip_missing: bool = False,
) -> bool:
    """Print the stale stages and their estimated time, then run them.

    Holds the workspace lock unless `dry` is set.

    Args:
        root: the workspace.
        jobs: how many stages may run at a time; None for as many as the GPUs have room for.
        targets: stages or methods to reproduce with all their dependencies; empty for the whole
            pipeline. A method stands for the stages
            that create it and test it on the pairs of its `suites`; the report follows last.
        suites: the report's tables. A method that is in none of them is tested on every pair.
        dry: print the plan and run nothing. Missing footage is then only named.
        pull: download results that the DVC remote already has.
        push: upload the results that the targets need and that it lacks: those of earlier runs at
            once, and the others when their stage ends.
        skip_missing: leave out the stages whose footage or weights are unavailable, and their
            dependents.

    Returns:
        Whether all stages succeeded; failed and skipped ones are printed.

    Raises:
        VSRError: the pipeline cannot be read or has no such target, a source file is not valid
            Python, or the disk is too small.
    """
    targets = list(targets)
    with ExitStack() as stack:
        lock = -1
        if not dry:
            lock = stack.enter_context(workspace_lock.hold(root, " ".join(["vsr repro", *targets])))
            stack.enter_context(job_folder.outlasting(root, push))
            if os.environ.get("RAY_ADDRESS") and not forked_python():
                stack.enter_context(with_items(os.environ, {settings.SEND_CODE.name: "1"}))
            if not (root / lockfile.LOCK).exists():  # it can start up while DVC reads the stages
                _start_fork_server(stack)
            unrecorded.settle(root)
            integrity.discard_edited_links(root)
        loaded = _refresh(root, targets)
        if not dry:
            report_state.refresh(root, pulled_too=loaded is not None)
        graph, todo, finished, reported, has_remote, missing, outputs = select_stages(
            root, loaded, targets, suites, pull, skip_missing, dry
        )
        if not dry and (todo or reported):  # its imports take longer than a run with nothing to do
            _start_fork_server(stack, todo)
        # With an unknown version of DVC, each stage is only pulled when its turn comes. It is then
        # unknown which stages will run, and so need their weights.
        todo_is_final = not pull or remote.usable()
        if skip_missing and todo_is_final and not dry:
            missing |= _missing_weights(root, todo - downstream(graph, set(missing)))
        for reason in dict.fromkeys(missing.values()):
            print(f"missing: {reason}.")
        if skip_missing and todo_is_final:
            reported |= bool(missing) and REPORT in todo
            todo -= downstream(graph, set(missing)) | ({CHECK} if missing else set())
        if not todo and not reported:
            if push and not dry:
                uploads.upload(root, finished)
            print("Everything is up to date.")
            return True
        everything = todo | ({REPORT} if reported else set())
        for stage in sorted(everything):
            user_files.check(root, outputs[stage])
        times = Times(root / TIMES, costs.pixels(loaded) if loaded else {})
        reasons: list[str] = []
        if loaded:
            from pipelines.runtime.reuse import training_plan, unsound

            trainings = training_plan.make(root, loaded, todo)
            reasons = [*unsound.describe(root, todo), *trainings.lines]
            times.reused = trainings.reused
            if dry or CHECK not in todo:  # that stage runs first, and prints the same
                reasons += _unscored_cells(root, loaded, todo, finished)
            if dry:  # a run itself stops at the first of them
                reasons += costs.absent_files(root, loaded)
            # Side by side, both of two identical experiments would train.
            waiting = {twin: graph[twin] | {first} for twin, first in trainings.twins.items()}
            graph = {**graph, **waiting}
        price = _price(root, loaded, todo - times.reused) if loaded else None
        experiments = loaded.experiments if loaded else {}
        points = {name for name, experiment in experiments.items() if experiment.point}
        priced = price.duration() if price else None
        plan = summary(graph, everything, times, jobs or 1, priced, points)
        print(*plan, *reasons, sep="\n", flush=True)
        if price:
            from pipelines.runtime.scheduler.price import text

            print(*text.lines(price), sep="\n", flush=True)
        if loaded and todo_is_final and not (pull and dry):  # else the remote may have the clips
            from pipelines.runtime.storage import space

            retrained = set(filter(creates_by_training, todo - times.reused))
            retested, networks = downstream(graph, retrained), price.networks if price else None
            space.announce(root, loaded, todo, retested, networks, refuses=not (dry and price))
        if dry:
            return True
        from pipelines.runtime import tracking
        from pipelines.runtime.ray import cluster

        cluster.preflight()
        tracking.check_server_version()
        if loaded and todo_is_final:
            data_checks.check(root, loaded, todo)
        if todo_is_final and not skip_missing and not _are_ready(root, todo):
            return False
        if not todo_is_final:
            remote_config.require_verification(root)
        if not pull and has_remote:
            print(
                "A DVC remote is configured: "
                "`vsr repro --pull` downloads the results that it already has."
            )
        upload = stack.enter_context(uploads.uploading(root, finished)) if push else None
        if settings.IN_PROCESS.get():
            jobs = jobs or 1
        elif not os.environ.get("RAY_ADDRESS"):
            stack.enter_context(cluster.connect())  # which all stages share
        jobs = jobs or _room(loaded, todo)
        environment = stage_environment(jobs) | {
            settings.REFRESHED.name: str(root),
            settings.STATUS.name: "1",
        }

        def reproduce(stage: str) -> int:
            # A stage before it may have run again, and given the bytes that the remote knows.
            try:
                user_files.check(root, outputs[stage])  # again, since hours may have passed
                if pull and todo_is_final and remote.pull(root, graph, [stage]):
                    shown.line(stage, f"Stage '{stage}'{CACHED}")
                    if upload:  # the outputs may have come from the local cache
                        upload(stage, ran=False)
                    return 0
            except VSRError as error:
                shown.error(stage, str(error))
                return 1
            status = run_stage(root, environment, not todo_is_final, lock, shown, stage)
            unrecorded.settle(root, stage)
            if upload and not status:
                upload(stage)
            return status

        began = time.time()
        with dvc_lock.announcing_others(root), display(graph, everything, times, jobs) as shown:
            failed, skipped = run_stages(graph, todo, jobs, reproduce, shown)
            if reported:
                report_state.invalidate(root)  # the other methods' results may be outdated now
                failed |= run_stages(graph, {REPORT}, 1, reproduce, shown)[0]
        for stage in sorted(skipped):
            print(f"skipped, as it depends on a failed stage: {stage}")
        # Last, and with the reason: other stages' lines have scrolled the error away.
        for stage in sorted(failed):
            print(f"failed: {stage}\n  {shown.failures[stage]}", flush=True)
        if failed:
            unrecorded.announce(root, began)
    return not failed


def _price(root: Path, loaded: params.Params, stages: Collection[str]) -> Price | None:
    """The price of stages that are meant for GPUs; None for others, and within a trial."""
    if ledger.is_trial() or not costs.are_for_gpus(loaded, stages):
        return None
    from pipelines.runtime.scheduler.price.stages import price

    return price(root, loaded, stages)


def _start_fork_server(stack: ExitStack, stages: Iterable[str] = ()) -> None:
    """Run the fork server until `stack` is closed, with the imports that these stages need."""
    stack.enter_context(forked_workers())
    preload(STAGE_MODULES)
    if any(kind.unit is Unit.TRAINING or kind.runs_alone for kind in map(kind_of, stages)):
        preload(TRAINING_MODULES)


def _refresh(root: Path, targets: Sequence[str]) -> params.Params | None:
    """Update the generated files that DVC reads, and link this machine's data sets.

    Returns params.yaml, or None for another DVC pipeline, which has no recipes.
    """
    fingerprints.write(root)
    if not (root / params.FILES["methods"]).is_file():
        return None
    loaded = params.load(root / "params.yaml")
    cells_file.refresh(root, loaded, targets)
    locations.link_all(root, loaded)
    for name in loaded.externals:
        checksums.record(loaded, name, root)
    return loaded


def _room(loaded: params.Params | None, todo: Collection[str]) -> int:
    """The number of stages that the cluster has room for at a time."""
    from pipelines.runtime.ray import cluster, sizing

    schedules = registry.schedules(loaded) if loaded else {}
    with cluster.ensure_connection():
        jobs = sizing.stages_that_fit([each for name, each in schedules.items() if name in todo])
    if jobs > 1:
        print(f"The GPUs have room for {jobs} stages at a time; --jobs sets another number.")
    return jobs


def _unscored_cells(
    root: Path, loaded: params.Params, todo: set[str], finished: set[str]
) -> list[str]:
    """The lines of the plan that name the cells among these stages which cannot have a score."""
    stages = todo | finished
    scoring = kind_writing(layout.RESULTS)
    cells = [cell for cell in unscored.shown_cells(loaded) if scoring.stage(*cell) in stages]
    methods = loaded.networks_tested.keys() & {method for method, _, _ in cells}
    new = methods & {keys(stage)[0] for stage in todo if kind_of(stage).role is Role.CREATES}
    known = {}
    for method in methods - new:
        if saved := traits.of_saved_network(root / layout.TRAINED / method):
            known[method] = saved
    if new:
        # A plan downloads no weights. If the process fails, the readiness check says why.
        process = subprocess.run(
            [*checkout.python(root).split(), traits.__name__, *sorted(new)],
            cwd=root,
            env=stage_environment(1) | {settings.OFFLINE.name: "1"},
            capture_output=True,
            text=True,
        )
        if process.returncode:
            return ["It is unknown which cells can have a score, as a network cannot be created."]
        for method, values in json.loads(process.stdout.splitlines()[-1]).items():
            known[method] = traits.Traits(*values)
    return unscored.lines(unscored.reasons(root, loaded, cells, known))


def _missing_weights(root: Path, stages: Iterable[str]) -> dict[str, str]:
    """Run the readiness check, and return the stages with unavailable weights, with the reason.

    Raises:
        VSRError: the check found any other problem.
    """
    command = _readiness(root, stages, readiness.MISSING)
    if not command:
        return {}
    process = subprocess.run(
        command, cwd=root, env=stage_environment(1), stdout=subprocess.PIPE, text=True
    )
    if process.returncode:
        raise VSRError("nothing was run: correct the errors above.")
    return dict(json.loads(process.stdout.splitlines()[-1]))


def _are_ready(root: Path, stages: set[str]) -> bool:
    """Return whether the stages have their networks and weights; problems are printed."""
    options = [readiness.QUICK] if CHECK in stages else []  # that stage does the rest
    command = _readiness(root, stages, *options)
    return not command or not subprocess.run(command, cwd=root, env=stage_environment(1)).returncode


def _readiness(root: Path, stages: Iterable[str], *options: str) -> list[str]:
    """Build the `readiness` command line for these stages; empty if none has anything to check."""
    checked = sorted(stage for stage in stages if kind_of(stage).needs)
    return (
        [*checkout.python(root).split(), readiness.__name__, *options, *checked] if checked else []
    )
