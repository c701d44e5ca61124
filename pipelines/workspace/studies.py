"""Studies: shipped fragments of params.yaml, each defining one complete comparison.

The first line of a study's file is a comment with its title. Files of the same name in
`studies/recipes` and `studies/degradations` have the methods and recipes that only this study uses.
A folder of that name in `studies/networks` has its own code, which a workspace gets a copy of.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, field
from functools import cache
from itertools import product
from pathlib import Path
from typing import Any

import yaml

from pipelines import params
from pipelines.params import prior_presets, yaml_files
from pipelines.params.methods import SCRATCH
from pipelines.params.priors import NO_PRIOR
from pipelines.support import checkout
from pipelines.support.disk import atomic
from pipelines.support.errors import VSRError
from pipelines.workspace import yaml_editor
from pipelines.workspace.yaml_editor import value_at

STARTER = "starter"
"""The study that a new workspace gets by default."""

OF_PAPER_SIZE = {"ada_vsr", "dap", "dcgu", "published", "rdg", "rivals", "sdatc", "seem", "star"}
"""The studies that are meant for a GPU cluster."""


_MAPS = (
    *(
        (name,)
        for name in (
            "corpora",
            "priors",
            "masks",
            "flows",
            "comparisons",
            "starts",
            "joins",
            "latents",
            "experiments",
            "baselines",
            "metrics",
        )
    ),
    ("tests", "corpora"),
    ("suites",),
    ("claims",),
)
_LISTS: tuple[tuple[str, ...], ...] = (("degradations",), ("tests", "degradations"))
_RECIPE_FOLDERS = {"methods": "recipes", "recipes": "degradations"}
"""The folder of `studies` with the additions to each of `params.FILES`."""
_OF_SUITES = ("methods", "corpora", "degradations")


@dataclass(frozen=True)
class Study:
    """A shipped study: its name, the text of its YAML file, and the parsed content (`tree`)."""

    name: str
    text: str
    tree: dict[str, Any]

    @property
    def title(self) -> str:
        return self.text.partition("\n")[0].removeprefix("# ")

    @property
    def embedded(self) -> bool:
        """Whether all its corpora are synthetic, so that the user need not supply footage."""
        return all(
            corpus["kind"] in ("parallax", "collage") for corpus in self.tree["corpora"].values()
        )

    @property
    def suites(self) -> list[str]:
        """The names of its suites, of which each comparison makes one."""
        return [*self.tree.get("suites", ()), *self.tree.get("comparisons", ())]

    @property
    def names(self) -> set[str]:
        """The names of all entries that the study defines: corpora, methods, suites and so on.

        They include the experiment that a comparison generates for each of its methods.
        """
        names = {name for keys in (*_MAPS, *_LISTS) for name in value_at(self.tree, keys)}
        for key, entry in self.tree.get("comparisons", {}).items():
            comparison = params.Comparison.model_validate(entry)
            names.update(f"{key}_{each.method}" for each in comparison.methods)
        return names


@dataclass
class Merged:
    """The result of merging studies into a params.yaml.

    `text` is the new file. `added` lists the new entries, and `kept` the existing entries that were
    left unchanged although a study defines them differently, both as `section.name`. `copied` lists
    the new files of code by their paths, and `kept` also those that exist with other content.
    """

    text: str
    added: list[str] = field(default_factory=list)
    kept: list[str] = field(default_factory=list)
    copied: list[str] = field(default_factory=list)


@cache
def shipped() -> dict[str, Study]:
    """All shipped studies, keyed by name."""
    files = {file.stem: file for file in (checkout.SHIPPED / "studies").glob("*.yaml")}
    texts = {name: file.read_text(encoding="utf-8") for name, file in sorted(files.items())}
    return {
        name: Study(name, text, yaml.load(text, yaml.CSafeLoader)) for name, text in texts.items()
    }


def named(name: str) -> Study:
    """Return a shipped study by its name.

    Raises:
        VSRError: there is no such study; the message suggests a similar name.
    """
    return params.entry("study", shipped(), name)


def providing(names: Iterable[str], suites: Iterable[str] = ()) -> list[str]:
    """Choose studies that together define the given entries and suites, and return their names.

    `names` are methods, degradations or other entries of params.yaml. Only studies that need no
    footage are considered, the smallest first. Names that none of them defines are ignored.
    """
    embedded = [study for study in shipped().values() if study.embedded]
    smallest_first = sorted(embedded, key=lambda study: len(study.names))
    selected = []
    for suite in suites:
        with_suite = [study for study in smallest_first if suite in study.suites]
        selected += with_suite[:1]
    for name in names:
        if not any(name in study.names for study in selected):
            selected += [study for study in smallest_first if name in study.names][:1]
    return list(dict.fromkeys(study.name for study in selected))


def merge(text: str, names: Iterable[str]) -> Merged:
    """Add the entries of the named studies to the text of a params.yaml.

    Existing entries stay unchanged, except that a suite gains the study's methods, corpora and
    degradations.

    Raises:
        VSRError: there is no such study, or `yaml_editor` cannot extend the text.
    """
    merged = Merged(text)
    for study in [named(name) for name in names]:
        tree = yaml.load(merged.text, yaml.CSafeLoader)
        for keys in _LISTS:
            _extend(merged, keys, value_at(tree, keys), value_at(study.tree, keys))
        for keys, name, entry in _entries(study):
            existing = value_at(tree, keys).get(name)
            if existing is None:
                merged.text = yaml_editor.with_entry(
                    merged.text, keys, yaml_editor.entry_of(study.text, (*keys, name))
                )
                merged.added.append(".".join((*keys, name)))
            elif keys == ("suites",):
                for key in _OF_SUITES:
                    _extend(merged, (*keys, name, key), existing[key], entry[key])
            elif _written_out(keys, existing) != _written_out(keys, entry):
                merged.kept.append(".".join((*keys, name)))
    return merged


def recipes(root: Path, names: Iterable[str]) -> dict[Path, str]:
    """Add the methods and recipes that only these studies have to the texts of a workspace's files.

    Returns:
        The new text of each file that gains an entry, by its path in the workspace.
    """
    texts: dict[Path, str] = {}
    for name, (section, folder) in product(dict.fromkeys(names), _RECIPE_FOLDERS.items()):
        source = checkout.SHIPPED / "studies" / folder / f"{name}.yaml"
        if not source.is_file():
            continue
        file = params.FILES[section]
        existing = yaml_files.read(root / file)
        added = source.read_text(encoding="utf-8")
        for entry in yaml.load(added, yaml.CSafeLoader):
            if entry not in existing:
                text = texts.get(file) or (root / file).read_text(encoding="utf-8")
                texts[file] = f"{text.rstrip()}\n\n{yaml_editor.entry_of(added, [entry])}\n"
    return texts


def code(names: Iterable[str]) -> dict[Path, str]:
    """The text of the Python files of these studies, by their path in a workspace."""
    folder = checkout.SHIPPED / "studies"
    texts = {}
    for name in names:
        for file in sorted((folder / checkout.NETWORKS / name).glob("*.py")):
            texts[file.relative_to(folder)] = file.read_text(encoding="utf-8")
    return texts


def add(root: Path, names: Collection[str]) -> Merged:
    """Merge studies into the params.yaml of a workspace, and copy their code into it.

    A file of that code which the workspace already has stays as it is.

    Raises:
        VSRError: params.yaml is or would become invalid, a comparison would get other priors, or
            `merge` fails. The file is unchanged.
    """
    path = root / "params.yaml"
    before = params.load(path)
    merged = merge(path.read_text(encoding="utf-8"), names)
    if merged.added:
        try:
            texts = recipes(root, names) | {Path(path.name): merged.text}
            _check_same_priors(before, yaml_editor.check(root, texts))
        except VSRError as error:
            raise VSRError(
                f"{' and '.join(names)} cannot be added to this workspace "
                f"({str(error).rstrip('.')}): correct that, or make a workspace "
                f"of its own with `vsr init DIR --study {' --study '.join(names)}`."
            ) from error
        yaml_editor.write(root, texts)
    for file, text in code(names).items():
        if not (root / file).exists():
            (root / file).parent.mkdir(parents=True, exist_ok=True)
            atomic.write(root / file, text.encode())
            merged.copied.append(file.as_posix())
        elif (root / file).read_bytes() != text.encode():
            merged.kept.append(file.as_posix())
    return merged


def _check_same_priors(before: params.Params, after: params.Params) -> None:
    """Raise `VSRError` if a new entry `sam` or `raft` replaces the default of a comparison."""
    for name, place in before.compared.items():
        old_names, new_names = (each.experiments[name].prior_names for each in (before, after))
        for old, new in zip(old_names, new_names, strict=True):
            if before.priors.get(old) != after.priors.get(new):
                raise VSRError(
                    f"its prior {new} would replace {old} in the comparison {place.comparison}, "
                    f"unless `priors` has the entry `{new}: {old}`."
                )


def _written_out(keys: tuple[str, ...], entry: Any) -> Any:
    """A valid entry of the section `keys`, with its preset and its omitted keys written out."""
    if keys == ("priors",):
        return prior_presets.expand(entry)
    if keys in (("experiments",), ("baselines",)):
        return {"prior": NO_PRIOR, "start": SCRATCH} | entry
    return entry


def _entries(study: Study) -> Iterator[tuple[tuple[str, ...], str, Any]]:
    return (
        (keys, name, entry) for keys in _MAPS for name, entry in value_at(study.tree, keys).items()
    )


def _extend(
    merged: Merged, keys: tuple[str, ...], existing: Collection[str], wanted: Iterable[str]
) -> None:
    if new := [name for name in wanted if name not in existing]:
        merged.text = yaml_editor.with_items(merged.text, keys, new)
        merged.added += [".".join((*keys, name)) for name in new]
