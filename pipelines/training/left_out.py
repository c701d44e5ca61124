"""Finds the clips that a training leaves out, because they repeat test or validation clips."""

from __future__ import annotations

import json
import logging
from collections.abc import Sequence
from contextlib import suppress
from itertools import product
from pathlib import Path

from pipelines.clips import repeats
from pipelines.clips.store import MANIFEST, Store
from pipelines.params import Params, overlaps
from pipelines.support import layout
from pipelines.support.console.notes import Note, listed, show
from pipelines.support.disk import atomic, digests
from pipelines.support.errors import VSRError
from pipelines.training.saved_network import Record, Repeat

log = logging.getLogger(__name__)

_SEARCHES = Path(".vsr/repeats")
"""Has the result of each search, so that all trainings on a corpus share one."""

_SLOW = 1000
"""The number of training clips from which a search is announced."""


def _are_ingested(root: Path, *corpora: str) -> bool:
    """Whether the workspace `root` has the HR clips of these corpora."""
    return all((root / layout.HR / corpus / MANIFEST).is_file() for corpus in corpora)


def find(root: Path, loaded: Params, network: str) -> list[Repeat]:
    """Find the training clips of an experiment or start that repeat a test or validation clip.

    Only ingested corpora are searched. The stage of a training depends on each of its
    `overlaps.held_out_corpora` whose footage is available, so these are ingested when it runs.
    """
    training = overlaps.training_of(loaded, network)
    if training is None:
        return []
    found: list[Repeat] = []
    for own, other in product(training.corpora, overlaps.held_out_corpora(loaded, network)):
        if overlaps.can_repeat(loaded, own, other) and _are_ingested(root, own, other):
            for clip, twin in _search(root, own, other).items():
                name = overlaps.qualified(own, clip, training.corpora)
                found.append({"clip": name, "repeats": twin, "of": other})
    return found


def _search(root: Path, trained: str, held_out: str) -> dict[str, str]:
    """Map each training clip of `trained` that repeats a held-out clip of `held_out` to that clip."""
    folders = [root / layout.HR / corpus for corpus in (trained, held_out)]
    # A manifest has the split and the checksum of each clip.
    inputs = [*(folder / MANIFEST for folder in folders), Path(repeats.__file__)]
    file = root / _SEARCHES / f"{digests.of_text(' '.join(map(digests.sha256, inputs)))}.json"
    with suppress(FileNotFoundError):
        return dict(json.loads(file.read_bytes()))
    training, test = map(Store, folders)
    trained_on = training.names("train")
    if len(trained_on) >= _SLOW:
        log.info("searching the training clips of %s for held-out clips of %s", trained, held_out)
    held = [*test.names("test"), *test.names("validation")]
    found = repeats.repeats(training, trained_on, test, held)
    file.parent.mkdir(parents=True, exist_ok=True)
    atomic.write(file, json.dumps(found).encode())
    return found


def clips(found: Sequence[Repeat]) -> frozenset[str]:
    """The names of the training clips among these repeats."""
    return frozenset(repeat["clip"] for repeat in found)


def announce(root: Path, loaded: Params, network: str) -> list[Repeat]:
    """`find` the repeats of a training that is about to start, and print them.

    Raises:
        VSRError: no training clip remains.
    """
    training = overlaps.training_of(loaded, network)
    found = find(root, loaded, network)
    if training is None or not found:
        return found
    for corpus in training.corpora:
        names = Store(root / layout.HR / corpus).names("train")
        if clips(found) >= {overlaps.qualified(corpus, name, training.corpora) for name in names}:
            raise VSRError(
                f"every training clip of {corpus} repeats a test or validation clip "
                f"({_listed(found)}): train on other footage, or name that corpus under the "
                "experiment's `overlaps`, which leaves its scores there unranked."
            )
    show([_note(found)])
    return found


def recorded(record: Record, found: list[Repeat]) -> Record:
    """Return a network's record with the repeats that its training leaves out."""
    if not found:
        return record
    return {**record, "left_out": found, "notes": [*record["notes"], _note(found)]}


def _note(found: Sequence[Repeat]) -> Note:
    return Note(f"left out of the training: {_listed(found)}")


def _listed(found: Sequence[Repeat]) -> str:
    faults = {}
    for repeat in found:
        faults[repeat["clip"]] = (
            f"repeats the held-out clip {repeat['repeats']!r} of {repeat['of']}"
        )
    return listed(faults)
