"""Gives the corpora that an earlier release ingested the inputs and notes that they have today."""

from __future__ import annotations

import json
from collections.abc import Collection, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from pipelines.clips import places, readers
from pipelines.clips.video.fields import Fields
from pipelines.graph.kind import Unit
from pipelines.graph.registry import kind_of
from pipelines.graph.run import hashes
from pipelines.params import Footage, Params
from pipelines.runtime.dvc import lockfile
from pipelines.runtime.reuse import clip_sources, held_out, last_split, renames, workspace
from pipelines.runtime.storage.cache import md5_of
from pipelines.support import layout
from pipelines.support.errors import VSRError

_NO_SPLITS = f"{layout.CODE}/recipes/rendered.json"
"""What `ingest` depended on in 0.9 and 0.10, if its corpus had no file in `splits/`."""


def convert_excerpts(root: Path) -> None:
    """Give each excerpt in `splits/` its own interlacing; release 0.10 had one for a whole video.

    It must precede all else that rewrites these files, which would drop the former keys.
    """
    for file in (root / layout.SPLITS).glob("*.json"):
        if b'"telecine"' not in file.read_bytes():
            continue
        name = file.stem
        held_out.read_record(root, name)  # refuses a damaged one
        record = json.loads(file.read_bytes())
        if videos := [video for video in record.get("videos", ()) if "telecine" in video]:
            for video in videos:
                order, excerpts = video.get("field_order"), video.get("excerpts", [])
                for excerpt in excerpts:
                    excerpt["interlacing"] = Fields(order, video["telecine"]) if order else None
                video["inherited"] = [excerpt["frame"] for excerpt in excerpts] or None
            with following_record(root, name, [f"split@{name}", f"ingest@{name}"]):
                held_out.write_record(root, name, held_out.Record.model_validate(record))


def record_splits(root: Path, loaded: Params) -> list[str]:
    """Write `splits/` as the ingested stores have it; that file could differ from them until 0.8.

    Returns:
        The `split` stages that have to run, and can.
    """
    stages = []
    for name in _lacking_splits(lockfile.read(root), loaded):
        corpus = loaded.corpora[name]
        if not isinstance(corpus, Footage) or not corpus.hold_out:
            continue
        for choice in last_split.of_last_ingest(root, name, pull=False):
            held_out.write(root, name, choice)
        is_recorded = held_out.recorded(corpus, held_out.read(root, name)) is not None
        if is_recorded or places.find(corpus.source, root).exists():
            stages.append(f"split@{name}")
    return stages


def depend_on_splits(root: Path, loaded: Params) -> None:
    """Add the dependency on `splits/` to each `ingest` in dvc.lock that lacks it."""
    entries = lockfile.read(root)
    for name in _lacking_splits(entries, loaded):
        path = held_out.file_of(name).as_posix()
        if getattr(loaded.corpora[name], "hold_out", None) and (root / path).is_file():
            entries[f"ingest@{name}"]["deps"].append(lockfile.item(path, md5_of(root / path)))
    lockfile.write(root, entries)


def note_contents(root: Path, loaded: Params) -> None:
    """Add the digests of held-out clips to the files in `splits/`, which lacked them up to 0.10.

    A clip is then recognised even if renaming it is the next edit. dvc.lock follows each file.
    """
    for name, corpus in loaded.corpora.items():
        if not isinstance(corpus, Footage) or not (root / held_out.file_of(name)).is_file():
            continue
        stages = [f"split@{name}", f"ingest@{name}"]
        with suppress(VSRError), following_record(root, name, stages):  # the footage is not here
            clips = readers.list_clips(corpus, root)
            renames.note(root, name, renames.Contents(root, corpus, clips))


@contextmanager
def following_record(root: Path, name: str, stages: Collection[str]) -> Iterator[None]:
    """Keep the `stages` current although the block rewrites the file `splits/<name>.json`."""
    path = held_out.file_of(name).as_posix()
    before = md5_of(root / path)
    yield
    entries = lockfile.read(root)
    for stage in entries.keys() & stages:
        for item in *entries[stage].get("deps", ()), *entries[stage].get("outs", ()):
            if (item["path"], item.get("md5")) == (path, before):
                item.update(md5=md5_of(root / path), size=(root / path).stat().st_size)
    lockfile.write(root, entries)


def note_sources(root: Path) -> None:
    """Note which files each current clip came from, so that a new clip does not read all again."""
    today = workspace.today(root, workspace.FinishedWork(root))
    for stage in today.files.locked:
        is_current = kind_of(stage).unit is Unit.FOOTAGE and today.reason(stage) is None
        if is_current and (listing := today.files.list_sources(stage)):
            clip_sources.note(root, today.key(stage), listing)


def _lacking_splits(entries: lockfile.Entries, loaded: Params) -> list[str]:
    """The corpora whose `ingest` in dvc.lock depends neither on `splits/` nor on its stand-in."""
    names = []
    for name in loaded.corpora:
        deps = hashes(entries.get(f"ingest@{name}", {}), "deps")
        if deps and deps.keys().isdisjoint([held_out.file_of(name).as_posix(), _NO_SPLITS]):
            names.append(name)
    return names
