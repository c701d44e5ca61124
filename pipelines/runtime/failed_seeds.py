"""Makes a training that diverged a result, and keeps its surviving seeds out of all rankings.

A stage that fails has no output, so `recording` notes a divergence in the workspace. A clone lacks
that note. It still ranks no row of a comparison that lacks a seed, whatever the reason.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from pipelines.evaluation.results import DIVERGED, SEED_DIVERGED, SEED_MISSING, Cell
from pipelines.params import Params, controls
from pipelines.params.cells import select
from pipelines.support import layout
from pipelines.support.disk import atomic, digests
from pipelines.support.errors import Diverged

_NOTES = Path(".vsr", "diverged")
"""Has a file for each experiment whose last training diverged, with a digest of its settings."""


@contextmanager
def recording(root: Path, loaded: Params, experiment: str) -> Iterator[None]:
    """Note in the workspace `root` whether the training in the block raises `Diverged`."""
    note = root / _NOTES / experiment
    note.unlink(missing_ok=True)
    try:
        yield
    except Diverged:
        note.parent.mkdir(parents=True, exist_ok=True)
        atomic.write(note, _digest(loaded, experiment))
        raise


def marked(cells: Sequence[Cell], loaded: Params, root: Path) -> list[Cell]:
    """Return the results of a workspace, together with those of the trainings that diverged.

    Such a result is not applicable, and has the reason `DIVERGED`. The results of its other seeds
    get `SEED_DIVERGED`. In a comparison, they get `SEED_MISSING` if a seed has no current result
    for another reason. A note names that seed.
    """
    diverged = _diverged(root, loaded)
    if not diverged and all(len(each.seeds) == 1 for each in loaded.comparisons.values()):
        return list(cells)
    scored = {(cell.method, cell.corpus, cell.degradation) for cell in cells if not cell.outdated}
    lacking = [key for key in select(loaded).cells if key not in scored]
    # The seeds of written experiments need not all be run, unlike those of a comparison.
    lost = [key for key in lacking if key[0] in diverged or key[0] in loaded.compared]
    rows = {name: _row_of(loaded, name) for name in loaded.experiments}
    results = []
    for cell in cells:
        for method, *pair in lost if cell.applicable else ():
            is_other_seed = method != cell.method and rows[method] == rows.get(cell.method)
            if is_other_seed and pair == [cell.corpus, cell.degradation]:
                cell = _without_seed(cell, method, method in diverged)
        results.append(cell)
    return results + [_failure(root, loaded, *key) for key in lost if key[0] in diverged]


def _digest(loaded: Params, experiment: str) -> bytes:
    return digests.of_text("".join(controls.recipe_and_seeds(loaded, experiment))).encode()


def _diverged(root: Path, loaded: Params) -> set[str]:
    """The experiments that have diverged with today's settings, and those that start from them."""
    failed = set()
    for note in (root / _NOTES).glob("*"):
        if note.name in loaded.experiments and note.read_bytes() == _digest(loaded, note.name):
            failed.add(note.name)
    return {name for name in loaded.experiments if failed.intersection(_lineage(loaded, name))}


def _lineage(loaded: Params, network: str) -> Iterator[str]:
    """Yield the name of a network, then those of its initial checkpoint, and so on."""
    yield network
    if entry := loaded.experiments.get(network) or loaded.latents.get(network):
        yield from _lineage(loaded, entry.start)
    elif join := loaded.joins.get(network):
        yield from _lineage(loaded, join.first)
        yield from _lineage(loaded, join.second)


def _row_of(loaded: Params, experiment: str) -> tuple[str, str]:
    """A value that the seeds of one method share."""
    if place := loaded.compared.get(experiment):
        return place.row
    return loaded.experiments[experiment].profile, controls.recipe_and_seeds(loaded, experiment)[0]


def _without_seed(cell: Cell, seed: str, has_diverged: bool) -> Cell:
    """Mark a result because the experiment `seed`, another seed of its method, has none."""
    caveat = SEED_DIVERGED if has_diverged else SEED_MISSING
    note = f"its seed {seed} {'diverged' if has_diverged else 'has no result'}"
    caveats = tuple(dict.fromkeys([*cell.caveats, caveat]))
    return cell.model_copy(update={"caveats": caveats, "notes": (*cell.notes, note)})


def _failure(root: Path, loaded: Params, method: str, corpus: str, degradation: str) -> Cell:
    experiment = loaded.experiments[method]
    return Cell(
        method=method,
        network=experiment.method,
        profile=experiment.profile,
        corpus=corpus,
        degradation=degradation,
        split=loaded.tests.corpora[corpus].split,
        applicable=False,
        reason=DIVERGED,
        folder=root / layout.RESULTS / method / corpus / degradation,
    )
