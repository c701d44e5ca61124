"""Estimates the disk space that a run needs, and refuses a run that cannot fit.

Clips and priors are always counted, and networks if the study is for GPUs. Small networks, scores
and the report take little beside them.
"""

from __future__ import annotations

import shutil
from collections import Counter
from collections.abc import Collection, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from humanize import naturalsize

from pipelines import params
from pipelines.clips.store import SHARD_BYTES
from pipelines.graph import registry, sizes
from pipelines.graph.kind import Entry
from pipelines.graph.registry import kind_writing
from pipelines.graph.run import hashes
from pipelines.graph.sizes import CorpusSize
from pipelines.runtime import ledger
from pipelines.runtime.dvc import cells_file, lineage, lockfile
from pipelines.runtime.repository import repository
from pipelines.runtime.storage import cache_copies, corpus_sizes
from pipelines.runtime.storage.cache import Cache
from pipelines.runtime.storage.growth import Growth
from pipelines.support import layout, settings
from pipelines.support.disk.digests import files_below
from pipelines.support.errors import VSRError


@dataclass
class Estimate:
    """The bytes that a run adds to the disk.

    Attributes:
        by_content: what stays, by kind of content, such as "HR clips". It omits DVC's copies.
        by_corpus: the same, and the frames that are not kept, by the name of the corpus.
        copied_to: a folder on the disk to which DVC copies all outputs; None if it links them.
        peak: the most that the workspace's disk holds at one time, with any copies.
        in_training: the part of the peak that the checkpoints of a running training take.
        uncounted: descriptions of the corpora and priors whose size is not known.
    """

    by_content: Counter[str] = field(default_factory=Counter)
    by_corpus: Counter[str] = field(default_factory=Counter)
    copied_to: Path | None = None
    peak: int = 0
    in_training: int = 0
    uncounted: list[str] = field(default_factory=list)


@dataclass
class Networks:
    """The bytes that a run's networks add to the disk.

    Attributes:
        weights: those of all networks, with MLflow's copies.
        checkpoints: the last states of the trainings that can be made longer.
        latents: those that are stored to train a decoder.
        in_training: the most that the checkpoints of one running training take.
    """

    weights: int = 0
    checkpoints: int = 0
    latents: int = 0
    in_training: int = 0


def announce(
    root: Path,
    loaded: params.Params,
    stages: Collection[str],
    retested: Collection[str] = (),
    networks: Networks | None = None,
    refuses: bool = True,
) -> None:
    """Print the disk space that `stages` need, and check that it is free; see `estimate`.

    Nothing is printed if they add no clips, or in a trial, which reads only a few.

    Args:
        refuses: false if the run may be meant for another machine. A lack of space is then printed.

    Raises:
        VSRError: a disk has too little free space, unless `VSR_CHECK_DISK` is 0.
    """
    if ledger.is_trial():
        return
    needed = estimate(root, loaded, stages, retested, networks)
    if needed.peak or needed.uncounted:
        print(_describe(root, needed), flush=True)
    lack = _lack_of_space(root, loaded, needed) if settings.CHECK_DISK.get() else None
    if lack and refuses:
        raise VSRError(lack)
    if lack:
        print(f"It cannot run here: {lack}", flush=True)


def announce_in_stage(root: Path, loaded: params.Params, ingesting: str | None = None) -> None:
    """Like `announce`, within plain `dvc repro`, which has no plan and names no targets to a stage.

    It covers all stages whose outputs are missing, or all those of the corpus that the calling
    stage is `ingesting`. Under `vsr repro` it does nothing, because the plan has done it.
    """
    if settings.REFRESHED.get() == str(root):
        return
    locked = lockfile.read(root)
    unavailable = cells_file.study(root, loaded).unavailable
    stages = []
    for stage, corpus, _ in _writers(root, loaded):
        is_due = corpus == ingesting or (ingesting is None and stage not in locked)
        if is_due and corpus not in unavailable:
            stages.append(stage)
    announce(root, loaded, stages)


def estimate(
    root: Path,
    loaded: params.Params,
    stages: Collection[str],
    retested: Collection[str] = (),
    networks: Networks | None = None,
) -> Estimate:
    """Estimate the bytes that the `stages` will add to a workspace, with those of their `networks`.

    A stage whose earlier outputs are in DVC's cache reuses their clips. It counts only with the
    shards that change, or else as far as its corpus has grown. That does not hold for the `retested`
    stages, which test a retrained network. The clips that an interrupted stage has saved
    are subtracted.
    """
    writers = [writer for writer in _writers(root, loaded) if writer[0] in stages]
    needed = Estimate()
    if not writers and not networks:
        return needed
    stored = _stored_outputs(root)
    measured_sizes: dict[str, CorpusSize] = {}
    ingest = kind_writing(layout.HR)
    for name in dict.fromkeys(corpus for _, corpus, _ in writers):
        if measured := corpus_sizes.measure(root, loaded, name, ingest.stage(name) not in stages):
            measured_sizes[name] = measured
        else:
            needed.uncounted.append(f"the corpus {name}")
    needed.copied_to = cache_copies.copied_to(root)
    copies = 2 if needed.copied_to == root else 1
    saved = _saved_work(root)
    growth = Growth(root, loaded, stages)
    for stage, name, entry in writers:
        stores = registry.kind_of(stage).stores
        if name not in measured_sizes or stores is None:
            continue
        outputs = list(stores(loaded, entry, measured_sizes[name]))
        if stage not in stored or stage in retested:
            new_share = 1.0
        elif (added := growth.added_by(stage, name)) is not None:
            new_share = added / max(1, sum(output.size or 0 for output in outputs))
        else:
            ingested = stored.get(ingest.stage(name), {}).get(f"{layout.HR}/{name}", 0)
            new_share = max(0.0, 1 - ingested / max(1, sizes.RGB * measured_sizes[name].hr.of()))
        for output in outputs:
            if output.size is None:
                needed.uncounted.append(output.content)
                continue
            size = round(new_share * output.size)
            # While small clips are joined into shards, the disk holds them twice.
            is_joined = output.largest_clip <= SHARD_BYTES / 2
            done = min(size, saved[stage])
            saved[stage] -= done
            at_most = size * max(2 if is_joined else 1, copies if output.is_kept else 1) - done
            needed.peak = max(needed.peak, copies * needed.by_content.total() + at_most)
            needed.by_corpus[name] += size - done
            if output.is_kept:
                needed.by_content[output.content] += size - done
    if networks:
        needed.by_content.update(
            latents=networks.latents, weights=networks.weights, checkpoints=networks.checkpoints
        )
        needed.in_training = networks.in_training
        needed.peak = max(needed.peak, copies * needed.by_content.total() + needed.in_training)
    return needed


def _writers(root: Path, loaded: params.Params) -> Iterator[tuple[str, str, Entry]]:
    """Yield (stage, corpus, entry) for each stage that may write clips, in the order of a run."""
    for stage, entry in registry.stages(cells_file.study(root, loaded)).items():
        if entry.corpus and registry.kind_of(stage).stores:
            yield stage, entry.corpus, entry


def _stored_outputs(root: Path) -> dict[str, dict[str, int]]:
    """The bytes of each output by its path, for the stages whose last outputs DVC's cache has."""
    locked = lockfile.read(root)
    if not locked:
        return {}
    cache = Cache(repository(root), pull=False)
    stored = {}
    for stage, entry in locked.items():
        if all(cache.path(md5).is_file() for md5 in hashes(entry, "outs").values()):
            stored[stage] = {out["path"]: out.get("size", 0) for out in entry.get("outs", ())}
    return stored


def _saved_work(root: Path) -> Counter[str]:
    """The bytes in the work folders of each unfinished stage."""
    saved: Counter[str] = Counter()
    for work in (root / lineage.WORK).glob("*/"):
        with suppress(OSError):  # its stage has just ended
            if stage := lineage.stage_of(work):
                saved[stage] += sum(file.stat().st_size for file in files_below(work))
    return saved


def _describe(root: Path, needed: Estimate) -> str:
    """The line of the plan."""
    parts = {content: size for content, size in needed.by_content.items() if size}
    if parts and needed.copied_to:
        parts["DVC's copies"] = sum(parts.values())
    amount = "unknown"
    if needed.peak:
        amount = f"about {naturalsize(sum(parts.values()))}"
        if parts:
            listed = ", ".join(f"{content} {naturalsize(size)}" for content, size in parts.items())
            amount += f" ({listed})"
        if needed.peak > 1.05 * sum(parts.values()):
            amount += f", and up to {naturalsize(needed.peak)} during the run"
            if needed.in_training:
                amount += f", with {naturalsize(needed.in_training)} of a training's checkpoints"
    line = f"Disk space: {amount}; {naturalsize(shutil.disk_usage(root).free)} are free."
    if needed.uncounted:
        line += f" Not counted: {', '.join(dict.fromkeys(needed.uncounted))}."
    return line


def _lack_of_space(root: Path, loaded: params.Params, needed: Estimate) -> str | None:
    """The message if the workspace's disk, or that of DVC's cache, has too little room."""
    by_folder = {root: needed.peak}
    if needed.copied_to and needed.copied_to != root:
        by_folder[needed.copied_to] = needed.by_content.total()
    for folder, size in by_folder.items():
        free = shutil.disk_usage(folder).free
        if size > free:
            return (
                f"the run needs about {naturalsize(size)}, but the disk of {folder} has "
                f"{naturalsize(free)} free: {_advice(root, loaded, needed)}, or free some "
                "space (see docs/disk.md)."
            )
    return None


def _advice(root: Path, loaded: params.Params, needed: Estimate) -> str:
    """How to make a run smaller, by the corpus that takes the most space."""
    if 2 * needed.by_corpus.total() < needed.by_content.total() or not needed.by_corpus:
        return "train fewer or smaller networks, move the workspace to a larger disk"
    [(name, _)] = needed.by_corpus.most_common(1)
    corpus = loaded.corpora[name]
    if isinstance(corpus, params.Footage) and corpus.kind == "videos" and not corpus.excerpts:
        example = "excerpts: {frames: 15, per_video: 8, height: 360}"
        return f"take excerpts of the videos, e.g. with `{example}` in corpora.{name}"
    if needed.copied_to == root:
        return "halve that with `dvc config cache.type hardlink,copy`"
    if 2 * needed.by_content[sizes.RESTORED] > needed.by_content.total():
        return f"set `keep_frames: false` in tests.corpora.{name}"
    if isinstance(corpus, params.Footage) and corpus.excerpts:
        return f"take fewer or smaller `excerpts` in corpora.{name}"
    return f"use fewer clips in corpora.{name}, move the workspace to a larger disk"
