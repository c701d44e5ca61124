"""Recognises the masks, tests and timings that an earlier release got wrong.

Each fault is recognised by the result itself where possible, so only outputs on the disk are judged.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import cache
from pathlib import Path

from pipelines import networks, weights
from pipelines.clips.store import MANIFEST, Store
from pipelines.evaluation import results
from pipelines.graph.stage_name import StageName
from pipelines.params import Params, prior_presets
from pipelines.params.base import is_path
from pipelines.runtime.dependencies import fingerprints, of_own_code, used_files
from pipelines.runtime.dvc import lockfile
from pipelines.support import layout
from pipelines.support.detail import is_flat
from pipelines.support.disk import digests
from pipelines.tools.migration.stored import Stored
from pipelines.training import attributes, saved_network
from pipelines.training.preflight import rehearsal

_TRIED_CLIP = (4, 64, 64)
"""The frames, height and width of the clips on which a network is tried."""

_SETS_UP = re.compile(r"__init__|__post_init__|_?(init|reset|load|make|build|set)(_.*)?|train|eval")
"""The methods that prepare an object, and are not called for each clip."""


def leaked_state(stored: Stored) -> bool:
    """Whether a user's network or metric carried a state from one tested clip into the next."""
    stage = stored.stage
    if stage.kind not in ("restore", "score"):
        return False
    if not _keeps_state(_sources_run_by(stage, stored.root, stored.loaded)):
        return False
    return stage.kind == "score" or not _is_independent(stage.keys[0], stored.root)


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


def has_other_weights(stored: Stored) -> bool:
    """Whether SAM's folder of weights has changed since these masks were made.

    Up to 0.10, that outdated nothing. But each clip records the checksum of its weights.
    """
    if stored.stage.kind != "masks" or not (stored.output / MANIFEST).is_file():
        return False
    for _, keys, recorded in lockfile.values(stored.entry):
        # dvc.lock has the entry as it was typed, which may be the name of a preset.
        prior = prior_presets.expand(recorded) if keys[0] == "priors" else None
        if not isinstance(prior, dict) or not is_path(prior.get("weights", "")):
            continue
        path = stored.root / Path(prior["weights"]).expanduser()
        if (path / "model.safetensors").is_file():
            clips = Store(stored.output).clips.values()
            used = {clip.attributes.parameters["sha256"] for clip in clips}
            return bool(used - {weights.digest(path)})
    return False


def was_mistimed(stored: Stored) -> bool:
    """Whether a timing may be that of native kernels (up to 0.7), or lacks its priors (up to 0.5)."""
    stage, loaded = stored.stage, stored.loaded
    if stage.kind != "measure" or stage.keys[0] not in loaded.networks_tested:
        return False
    _, timing = results.read_measured(stored.output)
    if timing is None or timing.engine is not None:
        return False
    lacks_priors = timing.prior_seconds is None and not timing.without_priors
    return timing.device == "cpu" or (lacks_priors and bool(loaded.priors_for(stage.keys[0])))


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
