"""Writes cells.json, the list of stages that dvc.yaml iterates over.

DVC cannot leave out cells of a matrix, and it collects all stages before it runs one. The file is
therefore refreshed before DVC reads it: by our commands, and by `hook.py` for `dvc`.

It follows from params.yaml, except for its `targets`: stages that a command has asked for by name.
They stay in the graph, so that their results are kept up to date and pushed like all others.
A training's dependencies also leave out any corpus that is not available.
"""

from __future__ import annotations

import json
import logging
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

import filelock

from pipelines.clips.datasets import locations
from pipelines.graph import dvc_yaml, generated_params
from pipelines.graph.kind import Entry, StageKind, Unit
from pipelines.graph.registry import kind_of, kind_writing
from pipelines.graph.study import Study
from pipelines.params import Params
from pipelines.params.cells import Selection, select
from pipelines.params.comparisons.expanded import Expanded
from pipelines.runtime.dvc import lockfile, merging, releases, sources
from pipelines.support import layout
from pipelines.support.checkout import CELLS
from pipelines.support.disk import atomic
from pipelines.support.errors import VSRError
from pipelines.workspace.templates import NO_CELLS

log = logging.getLogger(__name__)


def is_used(root: Path) -> bool:
    """Whether the workspace's dvc.yaml reads cells.json. A dvc.yaml of an early release does not."""
    graph = root / "dvc.yaml"
    return graph.is_file() and CELLS.name.encode() in graph.read_bytes()


def refresh(root: Path, loaded: Params, words: Iterable[str] = ()) -> bool:
    """Bring cells.json up to date with params.yaml, and return whether its stages changed.

    `words` are those of a command line. A word that names a stage which is not yet in the
    graph adds that stage.

    Raises:
        VSRError: the file is damaged.
    """
    # An earlier release's files stay as they are, so that DVC reaches the stage that refuses them.
    if not is_used(root) or releases.has_old_graph(root):
        return False
    merging.resolve(root)
    present = selected(root, loaded).stages()
    names = {target.rpartition(":")[2] for target in words}  # DVC accepts `dvc.yaml:STAGE`
    new = select(loaded, names).stages() & names - present
    for name in sorted(new):
        log.warning(
            f"{name} is now a part of the pipeline: to undo that, remove it from `targets` in "
            f"{CELLS}."
        )
    # Without the key, a store that is asked for by name has all clips.
    stores = [name for name in names if kind_of(name).unit is Unit.CLIP and not kind_of(name).role]
    whole = stores if loaded.cells != "named" else []
    return keep(root, loaded, [*new, *whole])


def keep(root: Path, loaded: Params, stages: Iterable[str]) -> bool:
    """Add `stages` to the `targets` of cells.json, and return whether its stages changed.

    A target covers all splits of its corpus. Stages that params.yaml already asks for with all
    splits are not added.
    """
    (root / ".vsr").mkdir(exist_ok=True)
    with filelock.FileLock(root / ".vsr" / "cells.lock"):
        old = _read(root)
        plain = select(loaded)
        complete = {name for name in plain.stages() if not plain.stores.get(name)}
        named = {*old.get("targets", ()), *(name for name in stages if name not in complete)}
        asked = _study(root, loaded, named)
        new = NO_CELLS | {
            "cells": loaded.cells or "all",
            "targets": sorted(named & asked.selection.stages()),
            **dvc_yaml.cells(asked),
        }
        if new != old:
            atomic.write(root / CELLS, f"{_text(new)}\n".encode())
    return new["graph"] != old.get("graph")


def refresh_params(root: Path, kind: StageKind, entry: Entry, loaded: Params) -> None:
    """Refresh cells.json if its copy of a stage's params is older than params.yaml.

    That happens after an edit during `dvc repro`, which would record the stage with the old values.
    """
    copied = generated_params.locate(kind, entry, loaded)[1] if kind.may_be_generated else {}
    found = Expanded(_read(root) if copied else {})
    with suppress(KeyError):
        if all(found.value(key) == value for key, value in copied.items()):
            return
    keep(root, loaded, ())


def targets(root: Path) -> list[str]:
    """The `targets` of cells.json. Raises `VSRError` if the file is damaged."""
    return list(_read(root).get("targets", ()))


def selected(root: Path, loaded: Params) -> Selection:
    """Return the stages that params.yaml and the `targets` of cells.json ask for.

    Raises `VSRError` if cells.json is damaged.
    """
    return select(loaded, targets(root))


def study(root: Path, loaded: Params, stages: Iterable[str] = ()) -> Study:
    """Return the study of a workspace, with the `targets` of cells.json and these further `stages`.

    Raises `VSRError` if cells.json is damaged.
    """
    return _study(root, loaded, {*targets(root), *stages})


def content(root: Path, loaded: Params, stages: Iterable[str]) -> Mapping[str, object]:
    """Return what dvc.yaml would read of cells.json with these further stages, without writing it.

    Raises `VSRError` if cells.json is damaged.
    """
    return dvc_yaml.cells(study(root, loaded, stages))


def _study(root: Path, loaded: Params, targets: Collection[str]) -> Study:
    folders = sources.local(root, loaded)
    from_dvc = loaded.corpora.keys() - folders
    return Study(loaded, targets, from_dvc, _unavailable(root, loaded, folders))


def _unavailable(root: Path, loaded: Params, folders: Mapping[str, str]) -> set[str]:
    """The corpora whose folder of footage is missing, and that dvc.lock has never seen.

    No training waits for them. One that was ingested elsewhere counts as available, so that a clone
    has the same graph.
    """
    if all((root / folder).exists() for folder in folders.values()):
        return set()
    locations.link_all(root, loaded)
    recorded = lockfile.read(root)
    unavailable = set()
    for name, folder in folders.items():
        if not (root / folder).exists() and kind_writing(layout.HR).stage(name) not in recorded:
            unavailable.add(name)
    return unavailable


def _read(root: Path) -> dict[str, Any]:
    try:
        content = json.loads((root / CELLS).read_bytes())
        return {**content, "targets": [*map(str, content.get("targets", ()))]}
    except FileNotFoundError:
        return {}
    except (ValueError, TypeError) as error:
        raise VSRError(
            f"{root / CELLS} is damaged ({error}): correct it, or delete it to have it written anew."
        ) from error


def _text(value: object, depth: int = 0) -> str:
    """JSON with one line per stage, which keeps diffs short."""
    if not isinstance(value, dict) or not value or depth == 3:
        return json.dumps(value, indent=2 if isinstance(value, list) else None)
    indent = " " * depth
    lines = (f"{indent} {json.dumps(key)}: {_text(each, depth + 1)}" for key, each in value.items())
    return "{\n" + ",\n".join(lines) + f"\n{indent}}}"
