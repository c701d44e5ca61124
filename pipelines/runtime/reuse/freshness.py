"""Loads a workspace's results, and marks those that an edit has outdated.

This needs no frames and no weights, so it also works in a clone that has only dvc.lock and the
results.
"""

from __future__ import annotations

import logging
from pathlib import Path

from pipelines import params
from pipelines.evaluation import leaks, results, same_frames
from pipelines.evaluation.results import Cell
from pipelines.params.cells import timed_by
from pipelines.runtime import failed_seeds
from pipelines.runtime.dvc import cells_file, releases
from pipelines.runtime.reuse import workspace
from pipelines.runtime.reuse.today import Today
from pipelines.support import layout

log = logging.getLogger(__name__)


def load_results(root: Path) -> list[Cell]:
    """Load all results of a workspace. An outdated one has the reason in its field `outdated`.

    All code that shows or uses results loads them here. If only a result's measured cost and timing
    are outdated, these are removed, and a note says why. `leaks.marked` and `failed_seeds.marked`
    are applied too. If `root` is not a workspace, there are no settings to compare with, so nothing
    is marked.

    Raises:
        VSRError: a result, params.yaml or dvc.lock is damaged.
    """
    cells = results.load(root / layout.RESULTS)
    if not cells or not cells_file.is_used(root) or not (root / ".dvc").is_dir():
        return cells
    if releases.has_old_graph(root):
        reason = "an earlier release made it, and `vsr migrate` has not run"
        return [cell.model_copy(update={"outdated": reason}) for cell in cells]
    root = root.resolve()
    loaded = params.load(root / "params.yaml")
    cells = leaks.marked(cells, loaded, root)
    today = workspace.today(root, workspace.FinishedWork(root))
    writers: dict[str, list[str]] = {}
    for stage, run in today.files.locked.items():
        for path in run.outs:
            writers.setdefault(path, []).append(stage)

    def why(path: str) -> str | None:
        return _why_outdated(today, path, workspace.dvc_hash(root, path), writers.get(path, []))

    timed = timed_by(loaded)
    marked = []
    for cell in cells:
        folder = f"{layout.RESULTS}/{cell.method}/{cell.corpus}"
        if of_scores := why(f"{folder}/{cell.degradation}"):
            cell = cell.model_copy(update={"outdated": of_scores})
        elif (cell.cost or cell.timing) and (of_cost := why(f"{folder}/{results.MEASURED}")):
            note = f"its cost is outdated ({of_cost}): run `vsr repro {cell.method}`"
            is_timed = timed.get(cell.method, cell.method) == cell.method
            notes = (*cell.notes, note) if is_timed else cell.notes
            cell = cell.model_copy(update={"cost": None, "timing": None, "notes": notes})
        marked.append(cell)
    from pipelines.report.analysis import progress

    marked = failed_seeds.marked(_with_cost_of_row(marked, timed), loaded, root)
    return progress.marked(marked, loaded)


def _with_cost_of_row(cells: list[Cell], timed: dict[str, str]) -> list[Cell]:
    """Give all results of a comparison's row the cost of the one network that is `timed`."""
    measured = {(cell.method, cell.corpus, cell.lr): cell for cell in cells if cell.timing}
    completed = []
    for cell in cells:
        source = measured.get((timed.get(cell.method, ""), cell.corpus, cell.lr))
        if source and cell.applicable:
            cell = cell.model_copy(update={"cost": source.cost, "timing": source.timing})
        completed.append(cell)
    return completed


def current_results(root: Path, loaded: params.Params) -> list[Cell]:
    """Load the results that are not outdated, and log a warning about those that are."""
    return without_outdated(load_results(root), loaded)


def without_outdated(cells: list[Cell], loaded: params.Params) -> list[Cell]:
    """Return the `cells` that are not outdated, and log a warning about those that are."""
    from pipelines.report.analysis import outdated

    for line in outdated.lines(loaded, cells):
        log.warning(line)
    return same_frames.current(cells)


def _why_outdated(today: Today, path: str, md5: str | None, writers: list[str]) -> str | None:
    """Why the result at `path`, which has the hash `md5`, is outdated; None if it is current.

    `writers` are the stages of dvc.lock with that output.
    """
    reason: str | None = "dvc.lock does not record it"
    for stage in writers:
        if today.files.locked[stage].outs[path] == md5:
            reason = today.reason(stage)
            if reason is None:
                break
    return reason
