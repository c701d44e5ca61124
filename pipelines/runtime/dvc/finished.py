"""Takes finished work from DVC's cache, when DVC reruns a stage for something that it never reads.

A training is reused under another name, and beside other test clips. Clip stores and scores are
reused clip by clip. `history.py` compares the inputs.
"""

from __future__ import annotations

import json
import logging
import re
import tempfile
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from pipelines.clips.storage.spans import Span
from pipelines.clips.store import Store
from pipelines.runtime.dependencies import fingerprints
from pipelines.runtime.dvc import lineage, lockfile
from pipelines.runtime.dvc.history import History, Rows
from pipelines.runtime.dvc.lineage import Stage
from pipelines.runtime.dvc.lockfile import Entry
from pipelines.runtime.ray import devices_used
from pipelines.support import settings
from pipelines.training.saved_network import RECORD, WEIGHTS, Record

log = logging.getLogger(__name__)

_NAMES = ("corpus", "degradation", "prior", "profile", "start")
"""The keys of an experiment or start that only name what its other dependencies contain."""


@dataclass(frozen=True)
class Training:
    """A finished training: the file of its weights in DVC's cache, and its record."""

    weights: Path
    record: Record


def find_training(stage: Stage, history: History | None = None) -> Training | None:
    """Find a finished training with a stage's recipe, seed, initial weights, code and clips.

    Test clips do not count: a training without validation clips shows its curves on them, but
    never selects weights by them.

    Raises:
        VSRError: the remote may have such a training, and fails.
    """
    history = history or History(stage.root, pull=True)
    for entry in candidates(stage, history):
        if _recipe(entry.get("params", {})) != _recipe(stage.params):
            continue
        stores = history.changed_stores(lockfile.hashes(entry, "deps"), stage.hashes)
        if stores is None or any(_trained_on(old) != _trained_on(new) for old, new in stores):
            continue
        record, weights = (history.file(_output(entry), name) for name in (RECORD, WEIGHTS))
        if record and weights:
            return Training(weights, json.loads(record.read_bytes()))
    return None


def reuse_clips(stage: Stage, clips: Collection[str]) -> dict[str, Span]:
    """Find those of the clips that an earlier run made from the same inputs.

    This suits a stage with one store as its output, whose clips depend only on the clips of the same
    name in its inputs.
    """
    history = History(stage.root, pull=False)
    reused: dict[str, Span] = {}
    for entry in candidates(stage, history):
        if _settings(entry.get("params", {})) != _settings(stage.params):
            continue
        stores = history.changed_stores(lockfile.hashes(entry, "deps"), stage.hashes)
        if stores is None:
            continue
        same = [
            clip
            for clip in clips
            if all(old.get(clip) == new.get(clip) for old, new in stores)
            and clip not in reused
            and clip in (history.rows(_output(entry)) or ())
        ]
        reused |= locate(stage, history, _output(entry), same)
        if len(reused) == len(clips):
            break
    announce(len(reused), len(clips))
    return reused


def announce(reused: int, clips: int) -> None:
    """Say how many clips were reused, if any."""
    if reused:
        log.info("reused %d of %d clips from earlier runs", reused, clips)


def earlier_scores(
    stage: Stage, clips: Collection[str]
) -> Iterator[tuple[Path, list[str], set[str]]]:
    """Yield the results that scored some of these clips on the same frames, with the same code.

    Each comes as its folder, those clips, and the workspace's metrics that were edited since.
    """
    history = History(stage.root, pull=False)

    def divide(deps: Mapping[str, str]) -> tuple[str, dict[str, str]]:
        """A stage's own fingerprint, and its other dependencies."""
        own = next((path for path in deps if Path(path).parent == fingerprints.STAGES), "")
        return own, {path: md5 for path, md5 in deps.items() if path != own}

    own, inputs = divide(stage.hashes)
    code = json.loads((stage.root / own).read_bytes())
    for entry in candidates(replace(stage, hashes=inputs), history, "stages.score"):
        old_own, old_inputs = divide(deps := lockfile.hashes(entry, "deps"))
        stores = history.changed_stores(old_inputs, inputs)
        if stores is None:
            continue
        # A store without frames has no rows, and says nothing about them.
        same = [
            clip
            for clip in clips
            if all(clip in new and old.get(clip) == new[clip] for old, new in stores)
        ]
        if not same or not history.cache.check(deps[old_own]):
            continue
        old_code = json.loads(history.cache.path(deps[old_own]).read_bytes())
        edited = {key for key, _ in old_code.items() ^ code.items()}
        if all(
            key.startswith(fingerprints.METRIC) for key in edited
        ) and history.cache.fetch_output(_output(entry)):
            with _link_output(history, _output(entry)) as folder:
                yield folder, same, {key.removeprefix(fingerprints.METRIC) for key in edited}


def locate(stage: Stage, history: History, output: str, clips: Collection[str]) -> dict[str, Span]:
    """Find clips of a store in the cache, except in damaged shards, and note their device."""
    if not (wanted := set(clips)):
        return {}
    with _link_output(history, output) as links:
        store = Store(links)
    rows = [clip for clip in store.clips.values() if clip.name in wanted]
    md5s = history.files(output)
    shards = {
        file: history.cache.path(md5s[file])
        for file in {clip.file for clip in rows}
        if history.cache.check(md5s[file])
    }
    if shards and (devices := store.about.get("device")):
        for device in devices.split("+"):
            devices_used.note(stage.work, device)
    return {clip.name: Span(clip, shards[clip.file]) for clip in rows if clip.file in shards}


@contextmanager
def _link_output(history: History, output: str) -> Iterator[Path]:
    """Yield a temporary folder with links to the files of an output in the cache."""
    with tempfile.TemporaryDirectory() as links:
        for name, md5 in history.files(output).items():
            Path(links, name).parent.mkdir(parents=True, exist_ok=True)
            Path(links, name).symlink_to(history.cache.path(md5))
        yield Path(links)


def candidates(stage: Stage, history: History, *words: str) -> Iterator[Entry]:
    """The finished runs with a stage's code; none if it is forced, or timed by a trial."""
    if not (settings.FORCED.get() or settings.TRIAL.get()):
        code = (
            md5 for path, md5 in stage.hashes.items() if fingerprints.is_fingerprint(Path(path))
        )
        yield from history.entries(*code, *words)


def _output(entry: Entry) -> str:
    return next(iter(lockfile.hashes(entry, "outs").values()), "")


def _settings(params: Mapping[str, Mapping[str, Any]]) -> dict[str, object]:
    """Params without the name of the tested corpus. That of a degradation seeds its draws."""
    return {
        re.sub(r"^tests\.corpora\.\w+", "", key): value
        for values in params.values()
        for key, value in values.items()
    }


def _recipe(params: Mapping[str, Mapping[str, Any]]) -> list[object]:
    """The values of a training's params that can change its weights."""
    return [
        lineage.effective({key: each for key, each in value.items() if key not in _NAMES})
        if isinstance(value, Mapping)
        else value
        for file in sorted(params)
        for value in params[file].values()
    ]


def _trained_on(rows: Rows) -> list[dict[str, Any]]:
    return [row for row in rows.values() if row["split"] != "test"]
