"""YAML files that are rebuilt with their comments and anchors."""

from __future__ import annotations

import io
import re
from collections.abc import Iterator
from typing import Any

from ruamel.yaml import YAML
from ruamel.yaml.comments import CommentedMap, CommentedSeq
from ruamel.yaml.representer import RoundTripRepresenter

from pipelines.workspace import yaml_editor


def load(text: str) -> CommentedMap:
    """The mapping of a valid YAML text."""
    document = _yaml().load(text)
    for part in parts(document):
        if isinstance(part, CommentedMap):
            part._ref.clear()  # or ruamel.yaml 0.19 fails to delete a key of a mapping that another one merges
    return document


def dump(document: CommentedMap) -> str:
    """The text of a mapping."""
    stream = io.StringIO()
    _yaml().dump(document, stream)
    return stream.getvalue()


def inline(value: object) -> Any:
    """A plain list or mapping as a part of a document, written on one line."""
    return _yaml().load(yaml_editor.flow(value))


def parts(node: Any) -> Iterator[Any]:
    """All mappings and lists of a document, those merged by `<<` included; aliased ones repeatedly."""
    if isinstance(node, (CommentedMap, CommentedSeq)):
        yield node
        for child in (
            [*node.merge, *node.values()] if isinstance(node, CommentedMap) else list(node)
        ):
            yield from parts(child)


def own(mapping: CommentedMap) -> list[str]:
    """The keys that are written in a mapping itself and do not come from `<<`."""
    return [key for key, _ in mapping.non_merged_items()]


def has(mapping: CommentedMap, key: str) -> bool:
    """Whether a mapping has a key. Unlike `in`, this sees keys that were added to a merged mapping after loading."""
    return key in mapping or any(has(merged, key) for merged in mapping.merge)


def replace(mapping: CommentedMap, old: str, new: str, value: object) -> None:
    """Put a key and value in the place of another key, with its comments."""
    items, comments = list(mapping.non_merged_items()), dict(mapping.ca.items)
    for key, _ in items:
        del mapping[key]
    for key, kept in items:
        name = new if key == old else key
        if name in mapping:  # a merged key of that name would decide the position
            del mapping[name]
        mapping[name] = value if key == old else kept
        if key in comments:
            mapping.ca.items[name] = comments[key]


def with_shipped(text: str, shipped: str) -> str:
    """A file of recipes with the shipped degradations, methods and profiles that it lacks. What it has stays as it is."""
    ours, theirs = load(text), load(shipped)
    anchors = {part.anchor.value for part in parts(ours)} - {None}
    for part in parts(theirs):
        while part.anchor.value in anchors:
            part.yaml_set_anchor(f"shipped_{part.anchor.value}", always_dump=True)
    # Methods can share one mapping of profiles, which then must not get the profiles of one of them.
    before = {name: set(entry) for name, entry in ours.items() if isinstance(entry, CommentedMap)}
    grown = False
    for name, entry in theirs.items():
        if name not in ours:
            _adopt(ours, theirs, name)
            grown = True
        elif name in before and (
            lacking := [profile for profile in entry if profile not in before[name]]
        ):
            # ruamel.yaml forgets anchors such as `&id001`, which programs write.
            if ours[name].anchor.value or sum(other is ours[name] for other in ours.values()) > 1:
                ours[name] = _extension(ours[name])
            for profile in lacking:
                _adopt(ours[name], entry, profile)
            grown = True
    return dump(ours) if grown else text


def comments(text: str) -> list[str]:
    """The comments of a text."""
    return re.findall(r"(?:^|(?<=\s))#.*\S", text, re.MULTILINE)


def _extension(mapping: CommentedMap) -> CommentedMap:
    """A new mapping with the same entries and comments."""
    copy = CommentedMap()
    for key in mapping:
        _adopt(copy, mapping, key)
    return copy


def _adopt(mapping: CommentedMap, source: CommentedMap, key: str) -> None:
    mapping[key] = source[key]
    if key in source.ca.items:
        mapping.ca.items[key] = source.ca.items[key]


class _Representer(RoundTripRepresenter):
    """Writes `null` out. It is a class of its own because DVC writes its files with the base class."""


_Representer.add_representer(
    type(None), lambda to, _: to.represent_scalar("tag:yaml.org,2002:null", "null")
)


def _yaml() -> YAML:
    parser = YAML()
    parser.Representer = _Representer
    parser.preserve_quotes = True
    parser.width = 1000
    parser.indent(mapping=2, sequence=4, offset=2)
    return parser
