"""Opens the frames behind a suite's results, for figures and viewer studies."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import product
from pathlib import Path

from pipelines.clips.store import Store
from pipelines.evaluation.results import DEFERRED, Cell
from pipelines.params import Params, entry
from pipelines.report.analysis import tables
from pipelines.support.errors import VSRError


def by_pair(params: Params, suite: str, cells: Sequence[Cell]) -> dict[str, list[Cell]]:
    """Group a suite's results by `corpus/degradation`, each group in the order of its methods.

    Results that are not applicable, or that do not compete, are left out.

    Raises:
        VSRError: there is no such suite, or none of its results is left.
    """
    definition = entry("suite", params.suites, suite)
    index = tables.find(cell for cell in cells if cell.applicable and cell.competes)
    found: dict[str, list[Cell]] = {}
    for corpus, degradation in product(definition.corpora, definition.degradations):
        for method in definition.methods:
            cell = index.get((method, corpus, degradation))
            if cell:
                found.setdefault(f"{corpus}/{degradation}", []).append(cell)
    if not found:
        raise VSRError(
            f"the suite {suite} has no current results: run `vsr repro --suite {suite}`."
        )
    return found


def frames(root: Path, cell: Cell) -> Store:
    """Open the store with a result's restored clips, in the workspace `root`.

    Raises:
        VSRError: the clips are missing, were not kept, or are not those that were scored.
    """
    store = Store(root / cell.store)
    if DEFERRED in store.about:
        raise VSRError(
            f"tests.corpora.{cell.corpus} has `keep_frames: false`: remove that, and run `vsr repro`."
        )
    if not store.about.get("inputs", {}).items() <= cell.inputs.items():
        raise VSRError(f"{cell.store} has other frames than were scored: run `dvc checkout`.")
    return store
