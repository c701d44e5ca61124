"""Adds entries to the texts of a workspace's params.yaml and recipes, keeping all that is there."""

from __future__ import annotations

import itertools
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from pipelines import params
from pipelines.support.errors import VSRError
from pipelines.workspace import yaml_editor

PARAMS = Path("params.yaml")
METHODS = params.FILES["methods"]

_WIDTH = 130
"""A value whose line would be longer is written on several lines."""


def name_from(text: str) -> str:
    """Turn any text into a name that params.yaml accepts; it is empty if nothing of it can stay."""
    return "_".join(re.findall("[a-z0-9]+", text.lower()))


class Draft:
    """The files of a workspace with new entries. Nothing is written before `save`.

    Attributes:
        added: the text of each new entry, by its file and then by the keys above it.
        before: the workspace's params without the new entries.

    Raises:
        VSRError: the workspace's files are invalid as they are.
    """

    def __init__(self, root: Path) -> None:
        self.before = params.load(root / PARAMS)
        self._root = root
        self._texts = {file: (root / file).read_text("utf-8") for file in (METHODS, PARAMS)}
        self._values = {file: yaml_editor.values_of(text) for file, text in self._texts.items()}
        self.added: dict[Path, dict[tuple[str, ...], list[str]]] = {}

    def add_profile(self, method: str, name: str, profile: dict[str, Any], origin: str) -> str:
        """Add a profile, and return its method: `method`, numbered if that has another class.

        Raises:
            VSRError: the method has another profile of this name.
        """
        for candidate in _numbered(method):
            profiles = self._at(METHODS, (candidate,)).values()
            classes = {each["network"]["class"] for each in profiles if "network" in each}
            if not profiles or classes == {profile["network"]["class"]}:
                break
        lines = [f"{_key(name)}:    # imported from {' '.join(origin.split())}"]
        for key, value in profile.items():
            lines += _indented(_lines(key, value, is_block=key == "training"))
        self._add(METHODS, (candidate,), name, profile, "\n".join(lines))
        return candidate

    def add_corpus(self, wanted: str, corpus: dict[str, Any], test: dict[str, Any] | None) -> str:
        """Add a corpus with its test, unless the workspace has both, and return its name.

        If `wanted` is the name of another corpus, or of one that is tested otherwise, a number is
        appended to it.
        """
        corpora, tests = self._at(PARAMS, ("corpora",)), self._at(PARAMS, ("tests", "corpora"))
        for name, existing in corpora.items():
            if existing == corpus and (test is None or _covers(tests.get(name), test)):
                return str(name)
        name = next(candidate for candidate in _numbered(wanted) if candidate not in corpora)
        self.add("corpora", name, corpus)
        if test is not None:
            self._add(PARAMS, ("tests", "corpora"), name, test, _one_line(name, test))
        return name

    def add(self, section: str, name: str, entry: dict[str, Any]) -> None:
        """Add an entry to a section of params.yaml, unless it is there already.

        Raises:
            VSRError: the section has another entry of this name.
        """
        self._add(PARAMS, (section,), name, entry, _one_line(name, entry))

    def test_given_clips(self) -> None:
        """Add the LR clips that come with a corpus to the tested degradations."""
        keys = ("tests", "degradations")
        if params.GIVEN not in self._at(PARAMS, keys):
            self._texts[PARAMS] = yaml_editor.with_items(self._texts[PARAMS], keys, [params.GIVEN])
            self._values[PARAMS] = yaml_editor.values_of(self._texts[PARAMS])
            self.added.setdefault(PARAMS, {})[keys] = [f"- {params.GIVEN}"]

    def check(self) -> params.Params:
        """Return the params that the workspace would have, or raise like `params.load`."""
        return yaml_editor.check(self._root, self._texts)

    def save(self) -> None:
        """Write the changed files. The recipes come first, since params.yaml refers to them."""
        changed = {file: text for file, text in self._texts.items() if file in self.added}
        yaml_editor.write(self._root, changed)

    def _at(self, file: Path, keys: tuple[str, ...]) -> Any:
        return yaml_editor.value_at(self._values[file], keys)

    def _add(self, file: Path, keys: tuple[str, ...], name: str, entry: Any, text: str) -> None:
        existing = self._at(file, keys).get(name)
        if existing == entry:
            return
        if existing is not None:
            raise VSRError(
                f"{file} already has {'.'.join((*keys, name))}, with another "
                f"`{_first_difference(existing, entry)}`: import the file under another name with "
                "--name, or remove that entry."
            )
        self._texts[file] = yaml_editor.with_entry(self._texts[file], keys, text)
        self._values[file] = yaml_editor.values_of(self._texts[file])
        self.added.setdefault(file, {}).setdefault(keys, []).append(text)


def _numbered(name: str) -> Iterator[str]:
    yield name
    for number in itertools.count(2):
        yield f"{name}_{number}"


def _covers(existing: dict[str, Any] | None, test: dict[str, Any]) -> bool:
    """Whether an existing test gives all the scores that `test` would."""
    if existing is None or any(existing[key] != test[key] for key in ("split", "passes")):
        return False
    # Some metrics are computed only under the first protocol.
    has_protocols = existing["protocols"][: len(test["protocols"])] == test["protocols"]
    return has_protocols and set(test["metrics"]) <= set(existing["metrics"])


def _first_difference(old: dict[str, Any], new: dict[str, Any]) -> str:
    """The dotted path of the first key in which two unequal mappings differ."""
    for key in {**new, **old}:
        before, after = old.get(key, ...), new.get(key, ...)
        if before == after:
            continue
        if isinstance(before, dict) and isinstance(after, dict):
            return f"{key}.{_first_difference(before, after)}"
        return str(key)
    return ""


def _key(name: str) -> str:
    """A key as YAML, in quotes if it would be read as a number."""
    return yaml_editor.flow([name])[1:-1]


def _one_line(key: str, value: object) -> str:
    return f"{_key(key)}: {yaml_editor.flow([value])[1:-1]}"


def _lines(key: str, value: Any, is_block: bool = False) -> list[str]:
    """Format a key on one line if that is short, else with a line for each of its parts."""
    line = _one_line(key, value)
    if isinstance(value, dict) and (is_block or len(line) > _WIDTH):
        return [f"{_key(key)}:", *_indented(_block(value))]
    if not isinstance(value, list) or len(line) <= _WIDTH:
        return [line]
    lines = []
    for item in value:
        first, *rest = [yaml_editor.flow([item])[1:-1]]
        if isinstance(item, dict) and len(first) > _WIDTH:
            first, *rest = _block(item)
        lines += [f"- {first}", *_indented(rest)]
    return [f"{_key(key)}:", *_indented(lines)]


def _block(mapping: dict[str, Any]) -> list[str]:
    lines = []
    for key, value in mapping.items():
        lines += _lines(key, value)
    return lines


def _indented(lines: list[str]) -> list[str]:
    return [f"  {line}" for line in lines]
