"""Gives MLflow the workspace's current evaluations, and takes the others out of its views."""

from __future__ import annotations

import logging
from collections.abc import Sequence
from dataclasses import replace

from pipelines import results
from pipelines.params import Params
from pipelines.results import Cell
from pipelines.runtime import tracking
from pipelines.runtime.dvc import experiments, lineage, lockfile
from pipelines.runtime.dvc.history import History
from pipelines.runtime.tracking import stage_runs
from pipelines.runtime.tracking.stage_runs import EVALUATIONS, SUPERSEDED

log = logging.getLogger(__name__)


def update(report: lineage.Stage, cells: Sequence[Cell], loaded: Params) -> None:
    """Log the current results that MLflow lacks, and tag the runs of all others as superseded.

    Only runs that this workspace's history knows are tagged, so those of other projects stay.

    Args:
        report: the running stage `report`.
        cells: all results, from `freshness.load_results`.

    Raises:
        VSRError: MLflow does not answer, or rejects a run.
    """
    root = report.root
    runs = {
        tags.get(tracking.RUN_KEY): (run, tags)
        for run, tags in tracking.find_runs(EVALUATIONS).items()
    }
    entries = lockfile.read(root)
    current = set()
    for cell in (cell for cell in results.current(cells) if cell.applicable):
        name = loaded.stage("score", cell.method, cell.corpus, cell.degradation)
        if name not in entries:
            continue
        current.add(key := _run_key(name, entries[name]))
        if key not in runs:
            stage = replace(report, run_key=key, hashes=lockfile.hashes(entries[name], "deps"))
            stage_runs.scores(stage, cell, cell.folder, loaded)
        elif runs[key][1].get(SUPERSEDED) == "true":
            runs[key][0].tag({SUPERSEDED: "false"})
    if added := len(current - runs.keys()):
        log.info("MLflow lacked %d of the evaluations, and has them now", added)
    if experiments.original(root) != root:  # a queued experiment replaces no result
        return
    history = History(root, pull=False)
    shown = {(cell.method, cell.corpus, cell.degradation) for cell in cells}
    for other, (run, tags) in runs.items():
        keys = tuple(tags.get(f"vsr.{part}", "") for part in ("name", "corpus", "degradation"))
        if other in current or tags.get(SUPERSEDED) == "true" or keys not in shown:
            continue
        if any(
            _run_key(f"{group}@{'-'.join(keys)}", entry) == other
            for entry in history.entries(f"results/{'/'.join(keys)}")
            for group in ("score", "score_baseline", "score_external")
        ):
            run.tag({SUPERSEDED: "true", "vsr.suite": "none"})


def _run_key(name: str, entry: lockfile.Entry) -> str:
    return lineage.run_key(
        name, lineage.effective(entry.get("params", {})), lockfile.hashes(entry, "deps")
    )
