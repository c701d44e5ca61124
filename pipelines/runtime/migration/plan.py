"""Decides what a migration changes, without changing anything."""

from __future__ import annotations

import re
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from pipelines import params
from pipelines.runtime.migration import (
    documents,
    lock1,
    lock2,
    lockfile,
    params1,
    params2,
    recorded,
)
from pipelines.runtime.migration.lockfile import GRAPH
from pipelines.runtime.migration.params1 import PARAMS
from pipelines.support import checkout
from pipelines.support.errors import VSRError
from pipelines.workspace import templates, yaml_editor

_IGNORES = (Path(".gitignore"), Path(".dvcignore"))
_GONE = re.compile(r"train_(guided|any_scale)|evaluate(_guided|_any_scale|_baseline)?")
"""Stages of version 1 that dvc.yaml no longer has."""


@dataclass(frozen=True)
class Plan:
    """A migration, in values that JSON can hold.

    Args:
        files: the new texts, by path.
        moves: the new paths of stores, by their old ones.
        kept: see `lock1.unchanged`.
        edited: the trainings of version 1 that are not among them.
        changes: all of it in words.
    """

    files: dict[str, str]
    moves: dict[str, str]
    kept: list[str]
    edited: list[str]
    changes: list[str]


def make(root: Path) -> Plan | None:
    """The plan for a workspace; None if it is up to date.

    Raises:
        VSRError: params.yaml, a file of recipes or dvc.lock is invalid or of a newer version.
    """
    text, tree = _read(root / PARAMS)
    entries = lockfile.read(root)
    first, second = lock1.entries_of(entries), lockfile.of_version(entries, 2)
    if "version" in tree and not first and not second:
        params.load(root / PARAMS)
        return _additions(root, len(lock2.of_third_release(entries, root)))
    shipped = templates.files(root)
    changes, old_tree = [], tree
    if params1.is_version_1(tree):
        texts = params1.convert(text)
        changes.append(
            "params.yaml: `recipes` and `methods` move to recipes/, `guided` and `any_scale` to `experiments`, models to `priors`"
        )
    else:
        texts = {PARAMS: text} | {
            file: _read(root / file)[0] if (root / file).exists() else shipped[file]
            for file in params.FILES.values()
        }
    for file in params.FILES.values():
        texts[file] = documents.with_shipped(texts[file], shipped[file])
    if "version" in tree:
        yaml_editor.check(root, texts)
        texts, lines = recorded.add_back(texts, recorded.made(second), second, override=False)
        changes += lines
    else:
        texts[PARAMS] = params2.convert(texts[PARAMS])
        changes.append(
            "params.yaml: gets `version: 3`, and the embedded corpus its fingerprint as `source`"
        )
    if first and not params1.is_version_1(tree):
        old_tree = recorded.made(first)
        texts, lines = recorded.add_back(
            texts, recorded.of_version_1(first, recorded.tree_of(texts)), first, override=True
        )
        changes += lines
    moves = lock1.moves(yaml_editor.check(root, texts), root)
    texts = _other_files(root, shipped) | texts | _own_networks(root)
    files = {
        str(file): new
        for file, new in texts.items()
        if not (root / file).is_file() or _text(root / file) != new
    }
    kept = lock1.unchanged(entries, old_tree)
    changes += [f"{file}: {'rewritten' if (root / file).exists() else 'new'}" for file in files]
    changes += [f"{old}: moves to {new}" for old, new in moves.items()]
    if second or kept:
        changes.append(f"dvc.lock: {len(second) + len(kept)} stages count as made by today's code")
    if len(first) > len(kept):
        changes.append(
            f"dvc.lock: {len(first) - len(kept)} stages of version 1 are left out and will run again"
        )
    edited = [
        name
        for name in map(lock1.renamed, first)
        if name.startswith(lockfile.TRAININGS) and name not in kept
    ]
    return Plan(files, moves, kept, edited, changes)


def _additions(root: Path, released: int) -> Plan | None:
    """The plan for a workspace whose params.yaml is current: add the newer stages and recipes.

    `released` is the number of entries of release 0.3 in dvc.lock.
    """
    shipped = templates.files(root)
    texts = {
        file: documents.with_shipped(_text(root / file), shipped[file])
        for file in params.FILES.values()
    }
    new_stages = (
        yaml.load(shipped[GRAPH], yaml.CSafeLoader)["stages"].keys()
        - _read(root / GRAPH)[1].get("stages", {}).keys()
    )
    if new_stages or lockfile.has_old_graph(root):
        texts |= _other_files(root, shipped)
    files = {
        str(file): new
        for file, new in texts.items()
        if not (root / file).is_file() or _text(root / file) != new
    }
    changes = [f"{file}: gets what is new" for file in files]
    changes += [f"dvc.lock: {released} stages count as made by today's code"] * bool(released)
    return Plan(files, {}, [], [], changes) if changes else None


def _other_files(root: Path, shipped: dict[Path, str]) -> dict[Path, str]:
    """The new texts of dvc.yaml, the ignore files and missing files, with the user's additions."""
    texts = {file: text for file, text in shipped.items() if not (root / file).exists()}
    for file in (file for file in _IGNORES if file not in texts):
        lines = _text(root / file).splitlines()
        if lacking := [line for line in shipped[file].splitlines() if line not in lines]:
            texts[file] = "\n".join([*lines, *lacking, ""])
    if GRAPH not in texts:
        graph, (old, tree) = shipped[GRAPH], _read(root / GRAPH)
        known = yaml.load(graph, yaml.CSafeLoader)["stages"]
        for name in (
            name
            for name in tree.get("stages", ())
            if name not in known and not _GONE.fullmatch(name)
        ):
            graph = yaml_editor.with_entry(
                graph, ["stages"], yaml_editor.entry_of(old, ["stages", name])
            )
        texts[GRAPH] = graph
    return texts


def _own_networks(root: Path) -> dict[Path, str]:
    """The networks that the user added to `models` of a clone whose code no longer runs, at their new paths."""
    texts = {}
    for file in sorted((root / "models").glob("*.py")):
        new = checkout.NETWORKS / file.name
        if (
            not (checkout.CODE / "models" / file.name).exists()
            and not (root / new).exists()
            and "@register(" in _text(file)
        ):
            texts[new] = _text(file)
    return texts


def _read(path: Path) -> tuple[str, dict[str, Any]]:
    """The text and the content of a YAML file, read as DVC reads it."""
    from dvc.exceptions import DvcException
    from dvc.utils.serialize import parse_yaml

    text = _text(path)
    try:
        tree = parse_yaml(text, str(path))
    except DvcException as error:
        raise VSRError(
            f"{path} is not valid YAML: correct it, and run `vsr migrate` again."
        ) from error
    if not isinstance(tree, dict):
        raise VSRError(f"{path} is not a mapping: correct it, and run `vsr migrate` again.")
    return text, tree


def _text(path: Path) -> str:
    try:
        return path.read_text(encoding="utf-8")
    except UnicodeDecodeError as error:
        raise VSRError(
            f"{path} is not UTF-8: save it as UTF-8, and run `vsr migrate` again."
        ) from error
