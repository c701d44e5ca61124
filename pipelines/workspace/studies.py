"""Studies: shipped fragments of params.yaml, each with all that one comparison needs. The first line of a study is a comment, its title."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from typing import Any

import yaml

from pipelines import params
from pipelines.support import checkout
from pipelines.support.errors import VSRError
from pipelines.workspace import yaml_editor

STARTER = "starter"
"""The study of a new workspace for which none is named."""

SYSTEMS = "systems"
"""The study that is the shipped params.yaml."""

_MAPS = (
    *(
        (name,)
        for name in (
            "corpora",
            "priors",
            "masks",
            "flows",
            "starts",
            "joins",
            "latents",
            "experiments",
            "baselines",
        )
    ),
    ("tests", "corpora"),
    ("suites",),
)
_LISTS: tuple[tuple[str, ...], ...] = (("degradations",), ("tests", "degradations"))
_OF_SUITES = ("methods", "corpora", "degradations")


@dataclass(frozen=True)
class Study:
    """A study with the text of its file, and what that says."""

    name: str
    text: str
    tree: dict[str, Any]

    @property
    def title(self) -> str:
        return self.text.partition("\n")[0].removeprefix("# ")

    @property
    def embedded(self) -> bool:
        """Whether it needs no footage."""
        return all(
            corpus["kind"] in ("parallax", "collage") for corpus in self.tree["corpora"].values()
        )

    @property
    def names(self) -> set[str]:
        """All that it defines."""
        return {name for keys in (*_MAPS, *_LISTS) for name in _at(self.tree, keys)}


@dataclass
class Merged:
    """The text of params.yaml with studies: what was `added`, and what was `kept` although a study has it otherwise, as `map.name`."""

    text: str
    added: list[str] = field(default_factory=list)
    kept: list[str] = field(default_factory=list)


@cache
def shipped() -> dict[str, Study]:
    """All studies by name."""
    files = {file.stem: file for file in (checkout.SHIPPED / "studies").glob("*.yaml")} | {
        SYSTEMS: checkout.SHIPPED / "params.yaml"
    }
    texts = {name: file.read_text(encoding="utf-8") for name, file in sorted(files.items())}
    return {
        name: Study(name, text, yaml.load(text, yaml.CSafeLoader)) for name, text in texts.items()
    }


def providing(names: Iterable[str], suites: Iterable[str] = ()) -> list[str]:
    """Few and small studies on the embedded corpus that together define these methods, degradations or other entries, and these suites.
    Names that none of them defines are left out."""
    small = sorted(
        (study for study in shipped().values() if study.embedded),
        key=lambda study: len(study.names),
    )
    chosen = [
        study
        for suite in suites
        for study in [each for each in small if suite in each.tree["suites"]][:1]
    ]
    for name in names:
        if not any(name in study.names for study in chosen):
            chosen += [study for study in small if name in study.names][:1]
    return list(dict.fromkeys(study.name for study in chosen))


def merge(text: str, names: Iterable[str]) -> Merged:
    """Add the entries of studies to the text of a params.yaml. An entry that is there stays as it is, except that lists of a suite grow.

    Raises:
        VSRError: there is no such study, or see `editing`.
    """
    merged = Merged(text)
    for study in [params.entry("study", shipped(), name) for name in names]:
        tree = yaml.load(merged.text, yaml.CSafeLoader)
        for keys in _LISTS:
            _extend(merged, keys, _at(tree, keys), _at(study.tree, keys))
        for keys, name, entry in _entries(study):
            there = _at(tree, keys).get(name)
            if there is None:
                merged.text = _with_key(merged.text, keys[0])
                merged.text = yaml_editor.with_entry(
                    merged.text, keys, yaml_editor.entry_of(study.text, (*keys, name))
                )
                merged.added.append(".".join((*keys, name)))
            elif keys == ("suites",):
                for key in _OF_SUITES:
                    _extend(merged, (*keys, name, key), there[key], entry[key])
            elif there != entry:
                merged.kept.append(".".join((*keys, name)))
    return merged


def add(root: Path, names: Collection[str]) -> Merged:
    """Merge studies into the params.yaml of a workspace.

    Raises:
        VSRError: params.yaml is invalid or would become so, or as `merge`. Nothing has changed.
    """
    path = root / "params.yaml"
    params.load(path)
    merged = merge(path.read_text(encoding="utf-8"), names)
    if merged.added:
        try:
            yaml_editor.save(root, {Path(path.name): merged.text})
        except VSRError as error:
            raise VSRError(
                f"{' and '.join(names)} cannot be added to this workspace ({str(error).rstrip('.')}): correct that, or make a workspace "
                f"of its own with `vsr init DIR --study {' --study '.join(names)}`."
            ) from error
    return merged


def _with_key(text: str, key: str) -> str:
    """The text with a map that params.yaml need not have."""
    return text if key in yaml.load(text, yaml.CSafeLoader) else f"{text.rstrip()}\n\n{key}: {{}}\n"


def _entries(study: Study) -> Iterator[tuple[tuple[str, ...], str, Any]]:
    return ((keys, name, entry) for keys in _MAPS for name, entry in _at(study.tree, keys).items())


def _extend(
    merged: Merged, keys: tuple[str, ...], there: Collection[str], wanted: Iterable[str]
) -> None:
    if new := [name for name in wanted if name not in there]:
        merged.text = yaml_editor.with_items(merged.text, keys, new)
        merged.added += [".".join((*keys, name)) for name in new]


def _at(tree: Any, keys: tuple[str, ...]) -> Any:
    """The value at these keys; empty if there is none."""
    for key in keys:
        tree = tree.get(key) or {}
    return tree
