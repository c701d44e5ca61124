"""Converts the entries of dvc.lock that version 1 wrote, and finds today's places of their outputs."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from functools import reduce
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pipelines.clips import store
from pipelines.params import RENDERED, Params
from pipelines.runtime.dependencies import fingerprints
from pipelines.runtime.migration import lockfile
from pipelines.runtime.migration.lockfile import Entries, Entry

if TYPE_CHECKING:
    from dvc.output import Output
    from dvc.stage import PipelineStage

_KEPT = ("ingest", "degrade", "masks", "flows", "start", "join", "adopt", "train")
"""The stages whose outputs count as today's. The others are cheap, or write more today."""

_PLACEHOLDERS = ("data/guides/*/*/*.json", "data/lr/*/in_step", "data/trained/scratch")
"""Dependencies of trainings that version 1 lacked or that are written anew."""


def renamed(stage: str) -> str:
    """Today's name of a stage."""
    return stage.replace("train_guided@", "train@").replace("train_any_scale@", "train@")


def entries_of(entries: Entries) -> Entries:
    """The entries of version 1, except those of stages that ran again under another name."""
    old = lockfile.of_version(entries, 1)
    return {
        name: entry
        for name, entry in old.items()
        if renamed(name) == name or renamed(name) not in entries
    }


def unchanged(entries: Entries, tree: Mapping[str, Any]) -> list[str]:
    """Today's names of the stages that ran with the params in `tree`, the content of a params.yaml of version 1."""
    old = entries_of(entries)
    masks = {
        path: out["md5"]
        for entry in old.values()
        for path, out in lockfile.by_path(entry, "outs").items()
    }

    def same(entry: Entry) -> bool:
        # Today a training depends on its masks through its guide, so that their recorded hash has no place.
        seen = {
            path: dep["md5"]
            for path, dep in lockfile.by_path(entry, "deps").items()
            if path.startswith("data/masks/")
        }
        return seen.items() <= masks.items() and all(
            reduce(lambda part, key: part.get(key, {}), keys, tree) == value
            for _, keys, value in lockfile.values(entry)
        )

    return [
        renamed(name)
        for name, entry in old.items()
        if renamed(name).partition("@")[0] in _KEPT and same(entry)
    ]


def moves(loaded: Params, root: Path) -> dict[str, str]:
    """Today's places of the stores of masks and flows, by their places in version 1."""
    places = {
        f"data/{kind}/{entry.frames}/{name}": f"data/priors/{entry.prior}/{entry.frames}"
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
    """All entries, with those of version 1 converted or left out. The fingerprints must be up to date.

    Args:
        entries: of dvc.lock.
        stages: DVC's stages of today's dvc.yaml, by name.
        kept: see `unchanged`.
    """
    old = {renamed(name): entry for name, entry in entries_of(entries).items()}
    others = {name: entry for name, entry in entries.items() if lockfile.version(entry) != 1}
    return others | {
        name: _converted(old[name], stages[name]) for name in kept if name in old and name in stages
    }


def complete(entries: Entries, stages: Mapping[str, PipelineStage], kept: Collection[str]) -> None:
    """Add the placeholders, which exist by now, to the dependencies in converted entries."""
    for name in (name for name in kept if name in entries and name in stages):
        recorded = lockfile.by_path(entries[name], "deps")
        new = [
            dep
            for dep in stages[name].deps
            if _is_placeholder(dep.def_path) and dep.def_path not in recorded and dep.exists
        ]
        entries[name]["deps"] += map(_as_it_is, new)


def _converted(entry: Entry, stage: PipelineStage) -> Entry:
    recorded, made = lockfile.by_path(entry, "deps"), lockfile.by_path(entry, "outs")
    deps, values, outs = [], {}, []
    for dep in stage.deps:
        if hasattr(dep, "read_params"):
            values[dep.def_path] = dep.read_params()
        elif fingerprints.is_fingerprint(Path(dep.def_path)):
            deps += [_as_it_is(dep)] if dep.exists else []
        elif dep.def_path in recorded and not _is_placeholder(dep.def_path):
            deps.append(recorded[dep.def_path])
    for out in stage.outs:
        if out.def_path in made:
            outs.append(made[out.def_path])
        elif (
            stage.name.startswith("ingest@") and Path(out.def_path).name == RENDERED
        ):  # empty, as for any corpus without LR clips
            if not out.exists:
                store.assemble(Path(out.fs_path), [], Path(out.fs_path))
            outs.append(_as_it_is(out))
        else:  # the one store of masks or flow, which has moved
            outs += [{**moved, "path": out.def_path} for moved in made.values()]
    return {"cmd": stage.cmd, "deps": deps, "params": values, "outs": outs}


def _is_placeholder(path: str) -> bool:
    return any(Path(path).match(pattern) for pattern in _PLACEHOLDERS)


def _as_it_is(file: Output) -> dict[str, object]:
    return lockfile.item(file.def_path, file.get_hash().value)
