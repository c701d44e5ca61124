"""Recovers the user's entries of params.yaml and the recipe files from dvc.lock.

They are lost when `git pull` replaces these files with the shipped ones.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from functools import reduce
from itertools import product
from pathlib import Path
from typing import Any

import yaml

from pipelines import params
from pipelines.graph.stage_name import StageName
from pipelines.runtime.dvc import lockfile
from pipelines.runtime.dvc.lockfile import Entries
from pipelines.tools.migration import params1, params2
from pipelines.tools.migration.params1 import PARAMS
from pipelines.workspace import studies, yaml_editor

Tree = dict[str, Any]
"""Parsed params.yaml plus the parsed recipe files, laid out like `params.Params`."""

_NETWORKS = ("starts", "joins", "experiments", "baselines")
_TESTS = ("evaluate", "restore", "score")


def tree_of(texts: Mapping[Path, str]) -> Tree:
    """Parse the texts of params.yaml and the recipe files, keyed by path, into one `Tree`.

    The sections that params.yaml leaves out are empty.
    """
    sections = ("corpora", "priors", "masks", "flows", "suites", *_NETWORKS)
    tree: Tree = {section: {} for section in sections} | {"degradations": [], "tests": {}}
    tree |= yaml.load(texts[PARAMS], yaml.CSafeLoader)
    tree["tests"] = {"corpora": {}, "degradations": []} | tree["tests"]
    for key, file in params.FILES.items():
        tree[key] = yaml.load(texts[file], yaml.CSafeLoader)
    return tree


def made(entries: Entries) -> Tree:
    """Rebuild the params that these dvc.lock entries ran with, in the format of their version."""
    tree: Tree = {name: {} for name in params1.MAPS}
    tree |= {
        "degradations": [],
        "tests": {"corpora": {}, "degradations": [], "guided": [], "any_scale": []},
    }
    sections = {str(file): [key] for key, file in params.FILES.items()}
    for name, entry in entries.items():
        # These stages record whole sections, including entries that never ran.
        if name == "report" or name.startswith("guide"):
            continue
        for file, keys, value in lockfile.values(entry):
            *above, last = *sections.get(file, []), *keys
            reduce(lambda part, key: part.setdefault(key, {}), above, tree)[last] = value
    for test in tree["tests"]["corpora"].values():
        if "protocols" not in test:  # restored or measured, but never scored
            test |= {"protocols": ["y"], "metrics": ["psnr", "ssim"]}
    tree["degradations"] = list(tree["recipes"])
    tree["tests"]["degradations"] = list(
        dict.fromkeys(degradation for _, _, degradation in _cells(entries))
    )
    tree["suites"] = (
        entries.get("report", {}).get("params", {}).get(str(PARAMS), {}).get("suites", {})
    )
    return tree


def of_version_1(entries: Entries, today: Tree) -> Tree:
    """Rebuild the params of version 1 dvc.lock entries, converted to the current format.

    A profile whose values differ from those in `today`, the workspace's current params, gets the
    suffix `_v1`, because other experiments use the current values.
    """
    tree = tree_of(
        params1.convert(
            yaml.safe_dump(made(entries), sort_keys=False), taken=today.get("priors", ())
        )
    )
    for entry in (*tree["experiments"].values(), *tree["baselines"].values()):
        profiles, name = tree["methods"][entry["method"]], entry["profile"]
        if today["methods"].get(entry["method"], {}).get(name, profiles[name]) != profiles[name]:
            entry["profile"] = f"{name}_v1"
            profiles[entry["profile"]] = profiles[name]
    return tree


def add_back(
    texts: Mapping[Path, str], old: Tree, entries: Entries, *, override: bool
) -> tuple[dict[Path, str], list[str]]:
    """Add the entries of `old` that the params files lack.

    Returns the new texts, and one line for the user per kind of change.

    Args:
        texts: the texts of params.yaml and the recipe files, keyed by path.
        old: the params recovered from dvc.lock, see `made`.
        entries: the dvc.lock entries that `old` was recovered from.
        override: whether `old` also replaces entries of the same name. Version 1 shipped different
            definitions under names that are still in use.

    Raises:
        VSRError: `yaml_editor` cannot extend one of the texts.
    """
    texts = dict(texts)
    current = tree_of(texts)
    old = params2.convert_values(old)
    added, replaced = [], []
    networks = {name: section for section in _NETWORKS for name in current[section]}
    for keys, value in [*_entries(old, current), *_suites(old, current, _cells(entries))]:
        existing = reduce(lambda part, key: part[key], keys[:-1], current).get(keys[-1])
        file, place = (
            (params.FILES[keys[0]], keys[1:]) if keys[0] in params.FILES else (PARAMS, keys)
        )
        if existing is None and (keys[0] not in _NETWORKS or keys[1] not in networks):
            texts[file] = _with_entry(texts[file], place, value)
            added.append(".".join(keys))
        elif override and existing not in (None, value) and keys[0] not in ("methods", "suites"):
            texts[file] = _with_value(texts[file], place, value)
            replaced.append(".".join(keys))
    for keys, names in (
        (["degradations"], old["degradations"]),
        (["tests", "degradations"], old["tests"]["degradations"]),
    ):
        added += [
            ".".join([*keys, name])
            for name in names
            if name not in reduce(lambda part, key: part[key], keys, current)
        ]
        if names:
            texts[PARAMS] = yaml_editor.with_items(texts[PARAMS], keys, names)
    texts[PARAMS], removed = _without_rendered(texts[PARAMS])
    changes = {
        "added back from dvc.lock": added,
        "set to the values in dvc.lock": replaced,
        "removed for lack of rendered clips": removed,
    }
    return texts, [f"{change}: {', '.join(names)}" for change, names in changes.items() if names]


def _entries(old: Tree, today: Tree) -> Iterator[tuple[list[str], object]]:
    for section in ("corpora", "recipes", "priors", "masks", "flows", *_NETWORKS):
        yield from (([section, name], value) for name, value in old.get(section, {}).items())
    yield from (
        (["tests", "corpora", name], test) for name, test in old["tests"]["corpora"].items()
    )
    for method, profiles in old["methods"].items():
        if method in today["methods"]:
            yield from ((["methods", method, name], profile) for name, profile in profiles.items())
        else:
            yield ["methods", method], profiles


def _suites(
    old: Tree, today: Tree, cells: list[tuple[str, ...]]
) -> Iterator[tuple[list[str], Any]]:
    """Yield the keys and definition of each old suite with a result that no current suite shows.

    The old suites are those of the last report. Each is cut down to the methods, corpora and
    degradations that were tested.
    """
    axes = ("methods", "corpora", "degradations")
    shown = {
        cell
        for suite in today["suites"].values()
        for cell in product(*(suite[axis] for axis in axes))
    }
    everything = {axis: [cell[index] for cell in cells] for index, axis in enumerate(axes)}
    taken = {
        *today["suites"],
        *(name for study in studies.shipped().values() for name in study.suites),
    }
    suites = old["suites"] or {
        "earlier": {"title": "Tested before the upgrade", **everything, "metrics": ["psnr"]}
    }
    for name, suite in suites.items():
        tested = [
            cell
            for cell in product(*(dict.fromkeys(suite[axis]) for axis in axes))
            if cell in cells
        ]
        if not shown.issuperset(tested):
            cut = {
                axis: list(dict.fromkeys(cell[index] for cell in tested))
                for index, axis in enumerate(axes)
            }
            yield ["suites", f"{name}_earlier" if name in taken else name], suite | cut


def _cells(stages: Iterable[str]) -> list[tuple[str, ...]]:
    """The (method, corpus, degradation) of every evaluate, restore or score stage in `stages`."""
    return [tuple(StageName(name).keys) for name in stages if name.startswith(_TESTS)]


def _with_entry(text: str, keys: list[str], value: object) -> str:
    if len(keys) == 2 and keys[0] not in params1.MAPS + ("priors",):
        # A profile. Its method may share its mapping of profiles with other methods.
        return yaml_editor.with_shipped(
            text, f"{keys[0]}:\n  {keys[1]}: {yaml_editor.flow(value)}\n"
        )
    line = f"{keys[-1]}: {yaml_editor.flow(value)}"
    return (
        yaml_editor.with_entry(text, keys[:-1], line) if keys[:-1] else f"{text.rstrip()}\n{line}\n"
    )


def _with_value(text: str, keys: list[str], value: object) -> str:
    document = yaml_editor.load(text)
    reduce(lambda part, key: part[key], keys[:-1], document)[keys[-1]] = yaml_editor.inline(value)
    return yaml_editor.dump(document)


def _without_rendered(text: str) -> tuple[str, list[str]]:
    """Remove the experiments that train on rendered LR clips of a corpus that renders none.

    A corpus that was reset to its version 1 values is such a corpus. Returns the new text of
    params.yaml and the keys of the removed experiments.
    """
    document = yaml_editor.load(text)
    unrendered = [
        name
        for name, corpus in document["corpora"].items()
        if corpus["kind"] == "parallax" and not corpus.get("rendered")
    ]
    removed = [
        name
        for name, each in document.get("experiments", {}).items()
        if each["corpus"] in unrendered and each["degradation"] == params.RENDERED
    ]
    for name in removed:
        del document["experiments"][name]
        for suite in document.get("suites", {}).values():
            if name in suite["methods"]:
                suite["methods"].remove(name)
    return yaml_editor.dump(document) if removed else text, [
        f"experiments.{name}" for name in removed
    ]
