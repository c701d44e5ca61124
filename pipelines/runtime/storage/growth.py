"""Estimates what a stage adds to DVC's cache when its corpus has gained or lost some footage.

The stage reuses all other clips. But it writes anew each shard whose clips differ, and the cache
keeps the earlier shard too.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import pyarrow.parquet as pq

from pipelines import params
from pipelines.clips.storage import sharding, writer
from pipelines.clips.storage.store_format import Clip, from_row
from pipelines.clips.store import MANIFEST, Store
from pipelines.graph.registry import kind_writing
from pipelines.graph.run import Run
from pipelines.runtime.dvc import lockfile
from pipelines.runtime.repository import repository
from pipelines.runtime.storage import corpus_sizes
from pipelines.runtime.storage.cache import Cache
from pipelines.support import layout
from pipelines.support.errors import VSRError
from pipelines.support.excerpt_names import clip_name


class HrClip(NamedTuple):
    """The split of an HR clip, and the pixels of all its frames."""

    split: str
    pixels: int


class CachedStore(NamedTuple):
    """The clips of a store in DVC's cache, and the bytes of each shard by its file name."""

    clips: list[Clip]
    shards: dict[str, int]


class Growth:
    """Estimates for the `stages` that are about to run in the workspace `root`."""

    def __init__(self, root: Path, loaded: params.Params, stages: Collection[str]) -> None:
        self._root, self._loaded, self._stages = root, loaded, stages
        self._locked = lockfile.read(root)
        self._coming: dict[str, dict[str, HrClip]] = {}

    def added_by(self, stage: str, corpus: str) -> float | None:
        """The bytes that a stage adds; None unless only some clips of its corpus come or go."""
        if corpus not in self._coming:
            self._coming[corpus] = {}
            with suppress(VSRError):  # the stages report what is wrong with the footage
                self._coming[corpus] = self._coming_clips(corpus)
        if not (coming := self._coming[corpus]):
            return None
        stores = [store for store in self._stores(stage).values() if store.clips]
        sizes = [_rewritten_bytes(store, coming) for store in stores]
        known = [size for size in sizes if size is not None]
        return sum(known) if known else None

    def _stores(self, stage: str) -> dict[str, CachedStore]:
        outputs = Run.from_entry(self._locked.get(stage, {})).outs
        return _cached_stores(Cache(repository(self._root), pull=False), outputs)

    def _coming_clips(self, name: str) -> dict[str, HrClip]:
        """The HR clips that a corpus will have; empty if they cannot be told from the last ones."""
        corpus, ingest = self._loaded.corpora[name], kind_writing(layout.HR).stage(name)
        if not isinstance(corpus, params.Footage):
            return {}
        if ingest not in self._stages:
            return _hr_clips(Store(self._root / layout.HR / name).clips.values())
        last = self._stores(ingest).get(f"{layout.HR}/{name}")
        if last is None:
            return {}
        written = Run.from_entry(self._locked[ingest]).params.get("params.yaml", {})
        excerpts = written.get(f"corpora.{name}", {}).get("excerpts")
        if corpus.excerpts != (excerpts and params.Excerpts.model_validate(excerpts)):
            return {}
        ingested = _hr_clips(last.clips)
        coming = _with_new_footage(self._root, name, corpus, ingested)
        return coming if coming.keys() != ingested.keys() else {}


def _cached_stores(cache: Cache, outputs: Mapping[str, str]) -> dict[str, CachedStore]:
    """Those of a stage's `outputs`, given as MD5 by path, that are stores of clips in the cache."""
    stores = {}
    for path, md5 in outputs.items():
        files = {str(name): cache.path(of) for name, of in (cache.files(Path(), md5) or {}).items()}
        with suppress(KeyError, OSError, ValueError):  # it is no store, or the cache lacks a part
            rows = pq.ParquetFile(files[MANIFEST]).read(use_threads=False).to_pylist()
            clips = list(map(from_row, rows))
            names = {clip.file for clip in clips}
            stores[path] = CachedStore(clips, {name: files[name].stat().st_size for name in names})
    return stores


def _hr_clips(clips: Iterable[Clip]) -> dict[str, HrClip]:
    """Describe the clips of an HR store, by their names."""
    return {clip.name: HrClip(clip.attributes.split, _pixels(clip)) for clip in clips}


def _with_new_footage(
    root: Path, name: str, corpus: params.Footage, ingested: Mapping[str, HrClip]
) -> dict[str, HrClip]:
    """The HR clips that the corpus `name` will have, given those that were last `ingested`.

    A video whose excerpts are not chosen yet counts as giving its most.

    Raises:
        VSRError: see `corpus_sizes.of_footage`.
    """
    chosen = _chosen_frames(root, name)
    coming: dict[str, HrClip] = {}
    for whole in corpus_sizes.list_footage(root, corpus):
        names = [whole.name]
        if corpus.excerpts and whole.name in chosen:
            names = [clip_name(whole.name, frame) for frame in chosen[whole.name]]
        if all(clip in ingested for clip in names):
            coming |= {clip: ingested[clip] for clip in names}
            continue
        count, shape = corpus_sizes.clips_of(whole, corpus.excerpts)
        if corpus.excerpts and whole.name not in chosen:
            names = [clip_name(whole.name, number) for number in range(count)]
        new = HrClip(corpus.splits.get(whole.name, corpus.split), shape.pixels)
        coming |= {clip: ingested.get(clip, new) for clip in names}
    return coming


def _chosen_frames(root: Path, name: str) -> dict[str, list[int]]:
    """The first frame of each recorded excerpt, by its video; empty without a valid record."""
    chosen = {}
    with suppress(OSError, ValueError, LookupError, TypeError):  # the stage `split` reports that
        for video in json.loads((root / layout.SPLITS / f"{name}.json").read_bytes())["videos"]:
            chosen[video["name"]] = [excerpt["frame"] for excerpt in video["excerpts"]]
    return chosen


def _rewritten_bytes(store: CachedStore, coming: Mapping[str, HrClip]) -> float | None:
    """The bytes of the shards that are new when a store is made for the `coming` clips.

    The store keeps to the splits that it has. The result is None if none of its clips remains.
    """
    members: dict[str, list[str]] = {file: [] for file in store.shards}
    pixels: Counter[str] = Counter()
    for clip in store.clips:
        members[clip.file].append(clip.name)
        pixels[clip.file] += _pixels(clip)
    kept = {}
    for clip in store.clips:
        if clip.name in coming:
            kept[clip.name] = store.shards[clip.file] * _pixels(clip) / max(1, pixels[clip.file])
    if not kept:
        return None
    per_pixel = sum(kept.values()) / sum(coming[name].pixels for name in kept)
    splits = {clip.attributes.split for clip in store.clips}
    names = sorted(name for name, clip in coming.items() if clip.split in splits)
    sizes = [kept.get(name, per_pixel * coming[name].pixels) for name in names]
    existing = {frozenset(of_shard) for of_shard in members.values()}
    rewritten = 0.0
    for shard in sharding.divide(names, sizes, writer.SHARD_BYTES):
        if frozenset(names[shard.start : shard.stop]) not in existing:
            rewritten += sum(sizes[shard.start : shard.stop])
    return rewritten


def _pixels(clip: Clip) -> int:
    return clip.frames * clip.attributes.height * clip.attributes.width
