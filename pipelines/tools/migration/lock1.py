"""Converts version 1 entries of dvc.lock, and finds the current paths of their outputs."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from functools import reduce
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pipelines.clips import store
from pipelines.graph.run import folder_of
from pipelines.graph.stage_name import StageName
from pipelines.params import RENDERED, Params
from pipelines.runtime.dvc import lockfile, releases
from pipelines.runtime.dvc.lockfile import Entries, Entry
from pipelines.support import layout

if TYPE_CHECKING:
    from dvc.output import Output
    from dvc.stage import PipelineStage

TRAININGS = ("start@", "join@", "train@")
"""The stages that the user is told about if they are outdated."""

_KEPT = ("ingest", "degrade", "masks", "flows", "start", "join", "adopt", "train")
"""The stage groups whose outputs stay valid. The others are cheap to rerun or now write more."""


def renamed(stage: str) -> str:
    """The current name of a version 1 stage, e.g. `train@x` for `train_guided@x`."""
    return stage.replace("train_guided@", "train@").replace("train_any_scale@", "train@")


def entries_of(entries: Entries) -> Entries:
    """The version 1 entries of dvc.lock, except stages that have since rerun under a new name."""
    old = releases.of_version(entries, 1)
    return {
        name: entry
        for name, entry in old.items()
        if renamed(name) == name or renamed(name) not in entries
    }


def unchanged(entries: Entries, tree: Mapping[str, Any]) -> list[str]:
    """The current names of the version 1 stages whose outputs can be kept.

    Such a stage is in a `_KEPT` group, ran with the values in `tree` (a parsed version 1
    params.yaml), and read the masks that dvc.lock records as outputs.
    """
    old = entries_of(entries)
    output_hashes = {
        path: out["md5"]
        for entry in old.values()
        for path, out in lockfile.by_path(entry, "outs").items()
    }

    def is_unchanged(entry: Entry) -> bool:
        # The converted entry gets the present hash of its masks, so compare it here.
        masks_read = {
            path: dep["md5"]
            for path, dep in lockfile.by_path(entry, "deps").items()
            if path.startswith("data/masks/")
        }
        return masks_read.items() <= output_hashes.items() and all(
            reduce(lambda part, key: part.get(key, {}), keys, tree) == value
            for _, keys, value in lockfile.values(entry)
        )

    return [
        renamed(name)
        for name, entry in old.items()
        if StageName(renamed(name)).kind in _KEPT and is_unchanged(entry)
    ]


def moves(loaded: Params, root: Path) -> dict[str, str]:
    """Map the version 1 paths of mask and flow stores that have yet to move to their new paths."""
    places = {
        f"data/{kind}/{entry.frames}/{name}": f"{layout.PRIORS}/{entry.prior}/{entry.frames}"
        for kind, entries in (("masks", loaded.masks), ("flows", loaded.flows))
        for name, entry in entries.items()
    }
    return {
        old: new
        for old, new in places.items()
        if (root / old).is_dir() and not (root / new).exists()
    }


def convert(
    entries: Entries, stages: Mapping[str, PipelineStage], kept: Collection[str]
) -> Entries:
    """Return the dvc.lock entries with those of version 1 converted if `kept`, else dropped.

    The fingerprints must be up to date.

    Args:
        entries: all entries of dvc.lock.
        stages: DVC's stages of the current dvc.yaml, keyed by name.
        kept: the stages whose outputs stay valid, from `unchanged`.
    """
    old = {renamed(name): entry for name, entry in entries_of(entries).items()}
    others = {name: entry for name, entry in entries.items() if releases.version(entry) != 1}
    return others | {
        name: _convert_entry(old[name], stages[name])
        for name in kept
        if name in old and name in stages
    }


def _convert_entry(entry: Entry, stage: PipelineStage) -> Entry:
    old_deps = lockfile.by_path(entry, "deps")
    old_outs = lockfile.by_path(entry, "outs")
    deps, values, outs = [], {}, []
    for dep in stage.deps:
        if hasattr(dep, "read_params"):
            values[dep.def_path] = dep.read_params()
        elif folder_of(dep.def_path) in (layout.CODE, layout.PRIORS):
            deps += [_current_item(dep)] if dep.exists else []
        elif dep.def_path in old_deps:
            deps.append(old_deps[dep.def_path])
    for out in stage.outs:
        if out.def_path in old_outs:
            outs.append(old_outs[out.def_path])
        elif StageName(stage.name).kind == "ingest" and Path(out.def_path).name == RENDERED:
            # An empty store, as for any corpus without rendered LR clips.
            if not out.exists:
                store.assemble(Path(out.fs_path), [], Path(out.fs_path))
            outs.append(_current_item(out))
        else:  # the one store of masks or flow, which has moved
            outs += [{**moved, "path": out.def_path} for moved in old_outs.values()]
    return {"cmd": stage.cmd, "deps": deps, "params": values, "outs": outs}


def _current_item(file: Output) -> dict[str, object]:
    return lockfile.item(file.def_path, file.get_hash().value)
