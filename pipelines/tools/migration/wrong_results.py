"""Recognises the clips, masks, tests and timings that an earlier release got wrong.

Each fault is recognised by the result itself where possible, so only outputs on the disk are judged.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import cache
from pathlib import Path

import numpy as np

from pipelines import params, weights
from pipelines.clips.store import MANIFEST, Store
from pipelines.evaluation import misalignment, results
from pipelines.graph.kinds.ingest import HR
from pipelines.graph.stage_name import StageName
from pipelines.params import Params, prior_presets
from pipelines.params.base import is_path
from pipelines.runtime.dependencies import fingerprints, of_own_code, used_files
from pipelines.runtime.dvc import lockfile
from pipelines.runtime.dvc.lockfile import Entry
from pipelines.support import layout
from pipelines.support.detail import is_flat
from pipelines.support.disk import digests
from pipelines.support.errors import VSRError
from pipelines.tools.migration.stored import Stored

_TRIED_CLIP = (4, 64, 64)
"""The frames, height and width of the clips on which a network is tried."""

_SETS_UP = re.compile(r"__init__|__post_init__|_?(init|reset|load|make|build|set)(_.*)?|train|eval")
"""The methods that prepare an object, and are not called for each clip."""


def leaked_state(stored: Stored) -> bool:
    """Whether a user's network or metric carried a state from one tested clip into the next."""
    stage = stored.stage
    if stage.kind not in ("restore", "score"):
        return False
    with suppress(VSRError):  # its code cannot be read here
        if _keeps_state(_sources_run_by(stage, stored.root, stored.loaded)):
            return stage.kind == "score" or not _is_independent(stage.keys[0], stored.root)
    return False


def counted_flat_frames(stored: Stored) -> bool:
    """Whether a score covers a frame without detail; false if the clips are not here."""
    if stored.stage.kind != "score":
        return False
    corpus = stored.stage.keys[-2]
    test, folder = stored.loaded.tests.corpora.get(corpus), stored.root / layout.HR / corpus
    if test is None or not (folder / MANIFEST).is_file():
        return False
    return _has_flat_frames(folder, test.split, digests.sha256(folder / MANIFEST))


@cache
def _has_flat_frames(folder: Path, split: str, _manifest: str) -> bool:
    """The hash of the store's manifest only keys the cache, which the scores of a corpus share."""
    store = Store(folder)
    tested = [name for name, clip in store.clips.items() if clip.attributes.split == split]
    return any(is_flat(frame) for name in tested for frame in store.frames(name))


def was_wrong_up_to_0_10(stored: Stored) -> bool:
    """Whether clips were misread or are refused today, or masks or a timing are wrong."""
    with suppress(VSRError):  # the footage or the output cannot be read here
        return _is_wrong(stored)
    return False


def _is_wrong(stored: Stored) -> bool:
    root, loaded, stage, output = stored.root, stored.loaded, stored.stage, stored.output
    if stage.kind in ("split", "ingest", "given") and stage.key in loaded.corpora:
        from pipelines.tools.migration import misread_videos  # it imports OpenCV

        corpus = loaded.corpora[stage.key]
        # This comes first, because it needs no footage, which may be unreadable here.
        if stage.kind == "given" and _is_misaligned(output, corpus):
            return True
        if misread_videos.has_other_videos(corpus, stage.kind, root):
            return True
        if stage.kind == "split":
            return False
        folder = root / HR.at(stage.key) if stage.kind == "ingest" else output
        if misread_videos.has_other_colours(folder, corpus, stage.kind, root):
            return True
        if stage.kind == "ingest" and _is_refused_today(folder, corpus, root):
            return True
        return _was_misread(folder, corpus, stage.kind, root)
    if stage.kind == "masks":
        return _has_other_weights(output, stored.entry, root)
    if stage.kind == "measure" and stage.keys[0] in loaded.networks_tested:
        return _was_mistimed(output, has_priors=bool(loaded.priors_for(stage.keys[0])))
    return False


def _is_misaligned(folder: Path, corpus: params.Corpus) -> bool:
    """Whether a store has supplied LR clips that are refused today; up to 0.10 they got a warning."""
    if not isinstance(corpus, params.Pairs) or not (folder / MANIFEST).is_file():
        return False
    clips = list(Store(folder).clips.values())
    return not corpus.trust_alignment and bool(misalignment.notes(clips, "LR frames"))


def _is_refused_today(folder: Path, corpus: params.Corpus, root: Path) -> bool:
    """Whether a store has interlaced videos, or motion vectors that do not fit their frames.

    Up to 0.10, these got at most a warning.
    """
    from pipelines.clips import combing, readers  # these import OpenCV
    from pipelines.priors import motion_vectors

    if not isinstance(corpus, params.Footage | params.Pairs | params.Unpaired | params.Rdg):
        return False
    if corpus.kind == "frames" or "://" in corpus.source or not (folder / MANIFEST).is_file():
        return False
    if isinstance(corpus, params.Footage) and corpus.excerpts:
        return False
    clips = readers.list_clips(corpus, root)
    if motion_vectors.refusal_of(corpus, clips, readers.list_rendered(corpus, root)):
        return True
    stored = Store(folder).clips
    return any(combing.is_combed(corpus, clip) for clip in clips if clip.name in stored)


def _was_misread(folder: Path, corpus: params.Corpus, kind: str, root: Path) -> bool:
    """Whether a stored clip has another frame rate or other colours than its files give today.

    Up to 0.9, the count of frames in a name such as `Kimono_1920x1080_100.yuv` was taken for the
    rate. Up to 0.5, EXR frames kept primaries other than those of Rec. 709.
    """
    from pipelines.clips import readers  # these import OpenCV
    from pipelines.clips.corpora.source_clips import Frames, Video

    if not isinstance(corpus, params.Footage | params.Pairs | params.Unpaired):
        return False
    if not (folder / MANIFEST).is_file() or "://" in corpus.source:
        return False
    suffixes = {file.suffix.lower() for file in digests.files_below(root / corpus.source)}
    if suffixes.isdisjoint([".yuv", ".exr"]):
        return False
    store = Store(folder)
    if kind == "given":
        clips = [lr for lr, _ in readers.list_given_with_truth(corpus, root)]
    else:
        clips = readers.list_clips(corpus, root)
    for clip in clips:
        files = clip.location
        is_raw = isinstance(files, Video) and files.name.lower().endswith(".yuv")
        is_exr = isinstance(files, Frames) and files.names[0].lower().endswith(".exr")
        if clip.name not in store.clips or not (is_raw or is_exr):
            continue
        with readers.open_clip(clip) as opened:
            if is_raw and not np.isclose(opened.fps, store.clip(clip.name).attributes.fps):
                return True
            first = next(iter(opened.frames))["rgb"]
        if is_exr and not np.array_equal(first, store.frame(clip.name, 0)):
            return True
    return False


def _has_other_weights(folder: Path, entry: Entry, root: Path) -> bool:
    """Whether SAM's folder of weights has changed since these masks were made.

    Up to 0.10, that outdated nothing. But each clip records the checksum of its weights.
    """
    for _, keys, recorded in lockfile.values(entry):
        # dvc.lock has the entry as it was typed, which may be the name of a preset.
        prior = prior_presets.expand(recorded) if keys[0] == "priors" else None
        if not isinstance(prior, dict) or not is_path(prior.get("weights", "")):
            continue
        path = root / Path(prior["weights"]).expanduser()
        if (folder / MANIFEST).is_file() and (path / "model.safetensors").is_file():
            used = {clip.attributes.parameters["sha256"] for clip in Store(folder).clips.values()}
            return bool(used - {weights.digest(path)})
    return False


def _was_mistimed(folder: Path, has_priors: bool) -> bool:
    """Whether a timing may be that of native kernels (up to 0.7), or lacks its priors (up to 0.5)."""
    _, timing = results.read_measured(folder)
    if timing is None or timing.engine is not None:
        return False
    lacks_priors = has_priors and timing.prior_seconds is None and not timing.without_priors
    return timing.may_be_native or lacks_priors


def _sources_run_by(stage: StageName, root: Path, loaded: Params) -> Iterator[Path]:
    """Yield the user's Python files of the network of a `restore`, or of the metrics of a `score`."""
    method, corpus, _ = stage.keys
    if stage.kind == "score" and corpus in loaded.tests.corpora:
        for metric in loaded.tests.corpora[corpus].metrics:
            if metric in loaded.metrics:
                yield from of_own_code.sources_of(loaded.metrics[metric].code, root)
    if stage.kind == "restore" and method in loaded.networks_tested:
        network = loaded.networks_tested[method].method
        with used_files.collecting() as used, suppress(FileNotFoundError):
            fingerprints.of(fingerprints.NETWORKS / f"{network}.json", root)
        yield from used.sources


def _keeps_state(sources: Iterable[Path]) -> bool:
    """Whether a method in these files changes `self` after the object was set up.

    Up to 0.8, such a state leaked from one clip into the next. No code is run, so a value that
    every call overwrites counts too.
    """
    for source in sources:
        with suppress(SyntaxError, ValueError):  # its stage reports that
            for node in ast.walk(ast.parse(source.read_bytes())):
                is_called = isinstance(node, ast.FunctionDef) and not _SETS_UP.fullmatch(node.name)
                if is_called and any(map(_changes_self, ast.walk(node))):
                    return True
    return False


def _is_independent(method: str, root: Path) -> bool:
    """Whether a method's saved network is seen to restore a clip alike after other clips."""
    from pipelines import networks  # these import torch, which takes seconds
    from pipelines.training import attributes, saved_network
    from pipelines.training.preflight import rehearsal

    try:
        network = networks.load(root / layout.TRAINED / method / saved_network.WEIGHTS)
        return not attributes.leaks_state(network, rehearsal.any_recipe(network, _TRIED_CLIP))
    except Exception:  # its weights are not here, or its code fails, which can raise anything
        return False


def _changes_self(node: ast.AST) -> bool:
    """Whether a node is the target of `self.x = …` or `self.x[i] += …`, or is `self.x.append`."""
    if not isinstance(node, ast.Attribute | ast.Subscript):
        return False
    text = ast.unparse(node)
    changes = isinstance(node.ctx, ast.Store) or text.endswith((".append", ".extend", ".update"))
    return changes and text.startswith("self.")
