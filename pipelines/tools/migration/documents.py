"""Restructures YAML documents with ruamel.yaml, preserving their comments and anchors.

`yaml_editor` cannot do this: it sets values and appends entries, but cannot rename or move a key
together with its comments, or edit a shared mapping once for all of its aliases.
"""

from __future__ import annotations

import io
import re
from collections.abc import Iterator
from typing import Any

import yaml
from ruamel.yaml import YAML
from ruamel.yaml.comments import CommentedMap, CommentedSeq
from ruamel.yaml.representer import RoundTripRepresenter

from pipelines.workspace import yaml_editor


def load(text: str) -> CommentedMap:
    """Parse a valid YAML text into a mapping that remembers its comments and anchors."""
    document = _yaml().load(text)
    for part in parts(document):
        if isinstance(part, CommentedMap):
            # Otherwise ruamel.yaml 0.19 cannot delete a key of a mapping that another one merges.
            part._ref.clear()
    return document


def dump(document: CommentedMap) -> str:
    """Serialise a document from `load` as YAML, with its comments and anchors."""
    stream = io.StringIO()
    _yaml().dump(document, stream)
    return stream.getvalue()


def inline(value: object) -> Any:
    """Convert a plain list or dict to a document node that is written on one line."""
    return _yaml().load(yaml_editor.flow(value))


def parts(node: Any) -> Iterator[Any]:
    """Yield every mapping and list in a document, including those merged with `<<`.

    A node with aliases is yielded once per occurrence.
    """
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
    """Whether a mapping has a key, directly or through `<<`.

    Unlike `in`, this sees keys that were added to a merged mapping after loading.
    """
    return key in mapping or any(has(merged, key) for merged in mapping.merge)


def replace(mapping: CommentedMap, old: str, new: str, value: object) -> None:
    """Replace the key `old` with `new: value`, keeping the entry's position and comments."""
    items = list(mapping.non_merged_items())
    comments = dict(mapping.ca.items)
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
    """Add to a recipe file's text the degradations, methods and profiles that only `shipped` has.

    Existing entries keep their values.
    """
    if _has_all(text, shipped):
        return text
    ours, theirs = load(text), load(shipped)
    anchors = {part.anchor.value for part in parts(ours)} - {None}
    for part in parts(theirs):
        while part.anchor.value in anchors:
            part.yaml_set_anchor(f"shipped_{part.anchor.value}", always_dump=True)
    # Methods can share a mapping of profiles; adding a profile to one must not affect the others.
    own_profiles = {
        name: set(entry) for name, entry in ours.items() if isinstance(entry, CommentedMap)
    }
    changed = False
    for name, entry in theirs.items():
        if name not in ours:
            _adopt(ours, theirs, name)
            changed = True
        elif name in own_profiles and (
            lacking := [profile for profile in entry if profile not in own_profiles[name]]
        ):
            # ruamel.yaml forgets anchors such as `&id001`, which programs write.
            if ours[name].anchor.value or sum(other is ours[name] for other in ours.values()) > 1:
                ours[name] = _extension(ours[name])
            for profile in lacking:
                _adopt(ours[name], entry, profile)
            changed = True
    return dump(ours) if changed else text


def _has_all(text: str, shipped: str) -> bool:
    """Whether `text` surely has all names and profiles of `shipped`. This is quick, unlike `load`."""
    try:
        ours, theirs = (yaml.load(each, yaml.CSafeLoader) for each in (text, shipped))
        return theirs.keys() <= ours.keys() and all(
            entry.keys() <= ours[name].keys()
            for name, entry in theirs.items()
            if isinstance(entry, dict)
        )
    except (yaml.YAMLError, AttributeError):  # ruamel.yaml accepts more, or names the fault
        return False


def comments(text: str) -> list[str]:
    """List the `#` comments in a YAML text."""
    return re.findall(r"(?:^|(?<=\s))#.*\S", text, re.MULTILINE)


def _extension(mapping: CommentedMap) -> CommentedMap:
    """A shallow copy of a mapping with its comments, which can be extended without its aliases."""
    copy = CommentedMap()
    for key in mapping:
        _adopt(copy, mapping, key)
    return copy


def _adopt(mapping: CommentedMap, source: CommentedMap, key: str) -> None:
    mapping[key] = source[key]
    if key in source.ca.items:
        mapping.ca.items[key] = source.ca.items[key]


class _Representer(RoundTripRepresenter):
    """Writes None as `null`. It is a subclass so that DVC, which uses the base, is unaffected."""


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
