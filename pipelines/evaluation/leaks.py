"""Names the test clips that a method was trained on, where the user's own footage is involved."""

from __future__ import annotations

import functools
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import TYPE_CHECKING

from pipelines.clips.repeats import repeats
from pipelines.clips.store import MANIFEST, Clip, Store
from pipelines.params import Footage, OwnCorpus, Pairs, Params
from pipelines.support.console.notes import Note, listed, show

if TYPE_CHECKING:
    from pipelines.evaluation.results import Cell

CAVEAT = "tested on clips that it was trained on"


def marked(cells: list[Cell], loaded: Params, root: Path) -> list[Cell]:
    """Return copies of the results `cells`, with notes on test clips that were also trained on.

    A result with such clips also gets the caveat `CAVEAT`. Each note is printed once. `root` is the
    workspace, whose HR clips are compared.
    """
    leaks = Leaks(loaded, root / "data" / "hr")
    results = []
    all_notes: list[Note] = []
    for cell in cells:
        notes = leaks.of(cell.method, cell.corpus)
        all_notes += notes
        caveats = {CAVEAT for note in notes if note.level == "warning"}
        changes = {"notes": (*cell.notes, *notes), "caveats": (*cell.caveats, *caveats)}
        results.append(cell.model_copy(update=changes))
    show(dict.fromkeys(all_notes))
    return results


def sentences(cells: Iterable[Cell]) -> list[str]:
    """The warnings that `marked` has added to results, each once, for the top of the report."""
    warnings = []
    for cell in cells:
        for note in cell.notes:
            # Notes that were read from a file are plain text, not a `Note`.
            if isinstance(note, Note) and note.level == "warning":
                warnings.append(f"Warning: {note}.")
    return list(dict.fromkeys(warnings))


class Leaks:
    """Finds the test clips that repeat training clips. It compares two corpora only once.

    Args:
        stores: the folder with the HR store of each corpus.
    """

    def __init__(self, loaded: Params, stores: Path) -> None:
        self._loaded = loaded
        self._stores = stores
        self.between = functools.cache(self._between)

    def of(self, method: str, tested: str) -> list[Note]:
        """Return notes on the test clips of the corpus `tested` that `method` has seen in training.

        The trainings of its initial checkpoints count too. The list is empty if there is nothing to
        report; see `_between` for the notes.
        """
        notes = []
        for corpus in dict.fromkeys(self._trained_on(method)):
            notes += self.between(corpus, tested)
        return notes

    def _between(self, trained: str, tested: str) -> list[Note]:
        """Return a warning that names the test clips of `tested` that repeat clips of `trained`.

        Both are names of corpora. If the HR store of either is missing, a plain note says that they
        were not compared. Corpora are compared only if one is the user's own footage.
        """
        test = self._loaded.tests.corpora.get(tested)
        if test is None or not (_is_own(self._loaded, trained) or _is_own(self._loaded, tested)):
            return []
        paths = self._stores / trained, self._stores / tested
        if not all((path / MANIFEST).is_file() for path in paths):
            return [
                Note(
                    f"{tested} was not searched for training clips of {trained}, as data/hr lacks one"
                )
            ]
        train_store, test_store = map(Store, paths)
        # Footage without ground truth has no HR frames.
        clips = [
            clip
            for clip in _clips(test_store, test.split)
            if "rgb" in test_store.columns(clip.name)
        ]
        found = repeats(train_store, _clips(train_store, "train"), test_store, clips)
        pairs = listed({name: f"repeats {twin!r}" for name, twin in found.items()})
        text = (
            f"test clips of {tested} repeat training clips of {trained} ({pairs}), so scores may "
            "be too high: remove one clip of each pair"
        )
        return [Note(text, "warning")] if found else []

    def _trained_on(self, name: str) -> Iterator[str]:
        """Yield the corpora that the network `name` was trained on.

        This includes those of its initial checkpoint, of that one's initial checkpoint, and so on.
        """
        if experiment := self._loaded.experiments.get(name):
            if self._loaded.methods[experiment.method][experiment.profile].training:
                yield experiment.corpus
            yield from self._trained_on(experiment.start)
        elif join := self._loaded.joins.get(name):
            yield from (*self._trained_on(join.first), *self._trained_on(join.second))
        elif latents := self._loaded.latents.get(name):
            yield from self._trained_on(latents.start)


def _is_own(loaded: Params, corpus: str) -> bool:
    return isinstance(loaded.corpora[corpus], Footage | Pairs | OwnCorpus)


def _clips(store: Store, split: str) -> list[Clip]:
    return [clip for clip in store.clips.values() if clip.attributes.split == split]
