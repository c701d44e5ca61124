"""Adds to YAML files as a person would: every other character stays, comments and layout included.

ruamel.yaml keeps comments too, but it lays out anew every entry that spans lines, so the change would drown in the diff.
"""

from __future__ import annotations

import math
import os
import tempfile
import textwrap
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import yaml

from pipelines import params
from pipelines.support.atomic import temporary_path
from pipelines.support.errors import VSRError

Keys = Sequence[str]
"""The keys that lead to a value; none for the whole file."""


def with_entry(text: str, keys: Keys, entry: str) -> str:
    """Add an entry, `key: value` on one or more lines without indentation, to the end of the mapping at `keys`.

    Raises:
        VSRError: the mapping is written in a way that cannot be extended.
    """
    key, node = _at(text, keys)
    new = _parse(entry)
    if isinstance(node, yaml.MappingNode) and not node.flow_style:
        edited = _below(text, _end(text, node), node.value[0][0].start_mark.column, entry)
    elif isinstance(node, yaml.MappingNode) and node.value:
        end = _end(text, node.value[-1][1])
        edited = f"{text[:end]}, {flow(new)[1:-1]}{text[end:]}"
    elif node.value:  # an alias
        edited = _replaced(text, node, flow(_value(_parse(text), keys) | new))
    else:  # `{}`, whose comment stays in its column
        start, end = node.start_mark.index, node.end_mark.index
        rest = text[end : _line_end(text, end)]
        head = text[:start] + " " * (end - start) + rest if rest.strip() else text[:start].rstrip(" ")
        edited = _below(head + text[end + len(rest) :], len(head), key.start_mark.column + 2, entry)
    return _checked(text, edited, keys, new)


def with_items(text: str, keys: Keys, items: Sequence[str]) -> str:
    """Add names to the end of the list at `keys`, except those that it has.

    Raises:
        VSRError: the list is written in a way that cannot be extended.
    """
    _, node = _at(text, keys)
    there = _value(_parse(text), keys)
    new = [item for item in items if item not in there]
    if not new:
        return text
    if not isinstance(node, yaml.SequenceNode) or not node.value:
        edited = _replaced(text, node, flow([*there, *new]))
    elif node.flow_style:
        end = _end(text, node.value[-1])
        edited = f"{text[:end]}, {flow(new)[1:-1]}{text[end:]}"
    else:
        column = text.rindex("-", 0, node.value[0].start_mark.index)
        edited = _below(text, _end(text, node), column - text.rfind("\n", 0, column) - 1, yaml.safe_dump(new).rstrip())
    return _checked(text, edited, keys, new)


def entry_of(text: str, keys: Keys) -> str:
    """The lines of an entry of a block mapping, with its comments and without indentation."""
    key, node = _at(text, keys)
    return textwrap.dedent(text[key.start_mark.index - key.start_mark.column : _line_end(text, _end(text, node))])


def flow(value: object) -> str:
    """A list or mapping as YAML on one line."""
    return yaml.safe_dump(value, default_flow_style=True, sort_keys=False, width=math.inf, allow_unicode=True).strip()


def check(root: Path, texts: Mapping[Path, str]) -> params.Params:
    """The params of a workspace if these files, by their paths within it, had these texts. Raises as `params.load`."""
    with tempfile.TemporaryDirectory(prefix="vsr-params-") as folder:
        for file in (Path("params.yaml"), *params.FILES.values()):
            Path(folder, file).parent.mkdir(exist_ok=True)
            Path(folder, file).write_text(texts.get(file) or (root / file).read_text(encoding="utf-8"), encoding="utf-8")
        return params.load(Path(folder, "params.yaml"))


def save(root: Path, texts: Mapping[Path, str]) -> None:
    """Replace params.yaml or files beside it (`params.FILES`), by their paths within the workspace, in this order. They keep their line ends.

    Raises:
        VSRError: they would be invalid; nothing has changed.
    """
    check(root, texts)
    building = {file: temporary_path(root / file, ".new") for file in texts}
    try:
        for file, text in texts.items():
            building[file].write_text(text, encoding="utf-8", newline="\r\n" if b"\r\n" in (root / file).read_bytes() else "\n")
        for file, temporary in building.items():
            os.replace(temporary, root / file)
    finally:
        for temporary in building.values():
            temporary.unlink(missing_ok=True)


class _Composer(yaml.SafeLoader):
    """Gives an alias a node at its own place in the text, and not that of its anchor."""

    def compose_node(self, parent: Any, index: Any) -> Any:
        event: Any = self.peek_event()
        node = super().compose_node(parent, index)
        marks = event.start_mark, event.end_mark
        if isinstance(event, yaml.AliasEvent):
            return yaml.ScalarNode("alias", f"*{event.anchor}", *marks)
        return node


def _at(text: str, keys: Keys) -> tuple[Any, Any]:
    """The nodes of the last key and of its value."""
    key, node = None, yaml.compose(text, _Composer)
    for name in keys:
        found = [pair for pair in node.value if pair[0].value == name] if isinstance(node, yaml.MappingNode) else []
        if not found:
            raise _not_editable(keys)
        key, node = found[0]
    return key, node


def _value(tree: Any, keys: Keys) -> Any:
    for key in keys:
        tree = tree[key]
    return tree


def _end(text: str, node: Any) -> int:
    """The end of a node's text. For blocks, PyYAML's own end mark is the start of the next node."""
    if isinstance(node, yaml.ScalarNode) or node.flow_style:
        return len(text[: node.end_mark.index].rstrip())
    last = node.value[-1]
    return _end(text, last[1] if isinstance(node, yaml.MappingNode) else last)


def _line_end(text: str, index: int) -> int:
    return (text + "\n").index("\n", index)


def _below(text: str, index: int, column: int, lines: str) -> str:
    """Insert lines below the one with this index."""
    end = _line_end(text, index)
    return f"{text[:end]}\n{textwrap.indent(lines, ' ' * column)}{text[end:] or chr(10)}"


def _replaced(text: str, node: Any, new: str) -> str:
    return text[: node.start_mark.index] + new + text[node.end_mark.index :]


def _checked(text: str, edited: str, keys: Keys, new: Any) -> str:
    """The edited text, if the value at `keys` is the old one with `new` added."""
    wanted = _value(_parse(text), keys)
    try:
        if _value(_parse(edited), keys) == ({**(wanted or {}), **new} if isinstance(new, dict) else [*wanted, *new]):
            return edited
    except yaml.YAMLError:
        pass
    raise _not_editable(keys)


def _not_editable(keys: Keys) -> VSRError:
    return VSRError(
        f"params.yaml: {'.'.join(keys)!r} cannot be extended as it is written: write it out without anchors and aliases."
    )


def _parse(text: str) -> Any:
    return yaml.load(text, yaml.CSafeLoader)
