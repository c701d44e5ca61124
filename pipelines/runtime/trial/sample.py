"""Chooses the few clips of each corpus that a trial ingests."""

from __future__ import annotations

import json
import os
from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from pipelines.clips.captions import stored
from pipelines.clips.corpora.source_clips import SourceClip
from pipelines.clips.ingest import lengths
from pipelines.clips.storage.store_format import write_manifest
from pipelines.clips.store import Store
from pipelines.params import Params
from pipelines.runtime import experiments, ledger
from pipelines.runtime.dvc.lineage import Stage
from pipelines.support import layout
from pipelines.support.disk.atomic import atomic_folder
from pipelines.support.layout import MANIFEST

CLIPS = 2
"""The clips of each split, and of each kind of motion that protocols tell apart; a longer one is added."""

INGESTED = "ingested"
"""The `source` in a trial of a corpus whose footage is elsewhere, but whose clips are here."""

_FOLDER = Path(".vsr", "samples")


class _Row(NamedTuple):
    split: str
    motion: object
    frames: int


def names(root: Path, loaded: Params, corpus: str, clips: Sequence[SourceClip]) -> set[str]:
    """The names of the clips to ingest: all of them, except in a trial."""
    if not ledger.is_trial() or not clips:
        return {clip.name for clip in clips}
    frames = lengths(clips) or {}
    rows = {
        clip.name: _Row(clip.split, clip.parameters.get("motion"), frames.get(clip.name, 1))
        for clip in clips
    }
    return _choose_clips(root, loaded, corpus, rows)


def link_ingested(stage: Stage, loaded: Params, corpus: str) -> bool:
    """In a trial, fill a stage's stores with a sample of the real workspace's ingested clips.

    This serves a corpus whose footage is not on this machine, and whose source is therefore set to
    `INGESTED`. Returns False, and does nothing, in all other cases.
    """
    if not ledger.is_trial() or loaded.corpora[corpus].source != INGESTED:
        return False
    real = experiments.original(stage.root)
    rows = {
        name: _Row(clip.attributes.split, clip.attributes.parameters.get("motion"), clip.frames)
        for name, clip in Store(real / layout.HR / corpus).clips.items()
    }
    chosen = _choose_clips(stage.root, loaded, corpus, rows)
    for out in stage.outs:
        store = Store(real / out.relative_to(stage.root))
        clips = [store.clip(name) for name in store.clips if name in chosen]
        with atomic_folder(out) as building:
            write_manifest(clips, store.about, building / MANIFEST)
            captions = stored.read(store.path)
            stored.write(building, {name: captions[name] for name in chosen & captions.keys()})
            for file in {clip.file for clip in clips}:
                os.link(store.path / file, building / file)
    return True


def factor(root: Path, corpus: str, split: str | None = None) -> float:
    """Return how many times larger a corpus, or one split of it, is than the trial's sample.

    The factor is 1 if there are no such clips. It counts frames, or clips for videos, whose length
    is unknown before they are read. Each split is weighted by the pixels of its sample, since
    splits may differ in their frame size.
    """
    whole, taken = json.loads((root / _FOLDER / corpus).read_text())
    pixels: Counter[str] = Counter()
    for clip in Store(root / layout.HR / corpus).clips.values():
        if split in (None, (own := clip.attributes).split):
            pixels[own.split] += clip.frames * own.height * own.width
    scaled = sum(count * whole[name] / taken[name] for name, count in pixels.items())
    return scaled / pixels.total() if pixels else 1.0


def _choose_clips(root: Path, loaded: Params, corpus: str, rows: Mapping[str, _Row]) -> set[str]:
    """Choose a few clips of each split and class of motion, among them the longest.

    Also writes down how many frames each split has in all and in the sample, for the forecast.
    """
    from pipelines.runtime.scheduler.data_checks import motions
    from pipelines.training.batches.clip_sets import evenly_spaced

    has_motions = any(row.motion for row in rows.values())
    listed = {} if has_motions else motions(root, loaded, corpus)
    groups = defaultdict(list)
    for name, row in rows.items():
        groups[row.split, row.motion or listed.get(name)].append(name)
    chosen: set[str] = set()
    for group in groups.values():
        chosen.update(evenly_spaced(group, CLIPS))
        # The longest clip needs the most memory. In a tie, one that is already chosen wins.
        chosen.add(max(group, key=lambda name: (rows[name].frames, name in chosen)))
    whole: Counter[str] = Counter()
    taken: Counter[str] = Counter()
    for name, row in rows.items():
        whole[row.split] += row.frames
        taken[row.split] += row.frames * (name in chosen)
    (root / _FOLDER).mkdir(exist_ok=True)
    (root / _FOLDER / corpus).write_text(json.dumps([whole, taken]))
    return chosen
