"""Marks the results of networks that may have been trained on their test clips."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

from pipelines.clips.repeats import repeats
from pipelines.clips.store import Store
from pipelines.evaluation.results import LEAKED, Cell
from pipelines.params import Params, overlaps
from pipelines.support.console.notes import Note, listed


def marked(cells: Iterable[Cell], loaded: Params) -> list[Cell]:
    """Return the results, with the caveat `LEAKED` where `overlaps.may_have_seen` holds."""
    results = []
    for cell in cells:
        if LEAKED not in cell.caveats and overlaps.may_have_seen(loaded, cell.method, cell.corpus):
            cell = cell.model_copy(update={"caveats": (*cell.caveats, LEAKED)})
        results.append(cell)
    return results


class Leaks:
    """Names the training clips that repeat test clips, among the HR stores in the folder `stores`."""

    def __init__(self, loaded: Params, stores: Path) -> None:
        self._loaded = loaded
        self._stores = stores

    def between(self, trained: str, tested: str) -> list[Note]:
        """Return a warning if training clips of the corpus `trained` repeat clips of `tested`."""
        if overlaps._can_repeat(self._loaded, trained, tested):
            training, test = Store(self._stores / trained), Store(self._stores / tested)
            if found := repeats(training, training.names("train"), test, test.names("test")):
                pairs = listed({name: f"repeats {twin!r}" for name, twin in found.items()})
                return [Note(f"training clips repeat test clips ({pairs})", "warning")]
        return []
