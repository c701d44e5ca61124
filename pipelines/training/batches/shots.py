"""Finds the scene cuts in the training clips of the user's own footage.

Published and generated corpora are taken as they are.
"""

from __future__ import annotations

from pathlib import Path

from pipelines.clips.cuts import cuts, thinned
from pipelines.clips.store import Store
from pipelines.params import Footage, OwnCorpus, Pairs, Params, Training
from pipelines.support.console.notes import Note, listed
from pipelines.training.batches.clip_sets import Cuts


def cuts_to_avoid(
    loaded: Params, corpus: str, training: Training, stores: Path
) -> tuple[Cuts, list[Note]]:
    """Find the scene cuts in a corpus's training clips; return those to avoid, and notes on them.

    Nothing is searched with `within_shots: false`, with samples of one frame, or if the corpus is
    not the user's own footage.

    Args:
        stores: the folder with the HR store of each corpus.
    """
    is_own = isinstance(loaded.corpora[corpus], Footage | Pairs | OwnCorpus)
    if training.clip_length == 1 or training.within_shots is False or not is_own:
        return {}, []
    store = Store(stores / corpus)
    found = {}
    for clip in store.split("train"):
        if starts := cuts(map(thinned, store.frames(clip.name))):
            found[clip.name] = starts
    if not found:
        return {}, []
    counts = listed({name: f"has {len(starts)}" for name, starts in found.items()})
    return found, [Note(f"its samples avoid the scene cuts ({counts})")]
