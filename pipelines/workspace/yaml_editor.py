"""Edits YAML texts and keeps their comments and anchors.

Values are changed by ruamel.yaml's round trip. Only `with_entry` inserts text as it is given,
because the round trip joins an entry that is wrapped over several lines: those of the shipped
studies would become lines of up to 663 characters.
"""

from __future__ import annotations

import difflib
import io
import math
import re
import tempfile
import textwrap
from collections.abc import Iterator, Mapping, Sequence
from functools import lru_cache
from itertools import takewhile
from pathlib import Path
from typing import Any

import yaml
from ruamel.yaml import YAML
from ruamel.yaml.comments import CommentedMap, CommentedSeq
from ruamel.yaml.constructor import RoundTripConstructor
from ruamel.yaml.mergevalue import MergeValue
from ruamel.yaml.representer import RoundTripRepresenter
from ruamel.yaml.scalarfloat import ScalarFloat

from pipelines import params
from pipelines.params.inheritance import DEFAULTS
from pipelines.support import checkout
from pipelines.support.disk import atomic
from pipelines.support.disk.atomic import temporary_path
from pipelines.support.errors import VSRError

Keys = Sequence[str]
"""The path of keys to a value; empty for the whole file."""

_NUMBER = re.compile(r"[-+]?(\d+\.?\d*|\.\d+)([eE][-+]?\d+)?")
"""Numbers as DVC reads them (YAML 1.2). PyYAML reads 1e-3 as a string."""
_FLOAT = "tag:yaml.org,2002:float"
_COMMENT = re.compile(r"(?:^|(?<=\s))#.*\S", re.MULTILINE)


def values_of(text: str) -> Any:
    """Parse a YAML text as DVC does, with a copy for each alias, so that no list or dict is shared."""
    return _unshared(YAML(typ="safe").load(text))


def value_at(tree: Any, keys: Keys) -> Any:
    """The value at a path of keys in nested dicts, or {} if it is missing."""
    for key in keys:
        tree = tree.get(key) or {}
    return tree


def with_values(text: str, values: Mapping[str, Any]) -> str:
    """Edit a YAML text as little as possible so that it parses (`values_of`) to `values`.

    A changed alias of a mapping becomes `{<<: *anchor, key: value}`. If an anchor's value changes,
    its aliases keep the old one. Blocks are indented by two spaces, as in the shipped files.

    Raises:
        VSRError: the text is written in a way that cannot be edited.
    """
    text = text.removeprefix("\ufeff")
    # ruamel.yaml misplaces the comment after an anchor; `_in_layout_of` puts it back.
    document = load(re.sub(r"(: &\S+) +#.*", r"\1", text))
    document = _revised(document, values_of(text), values, anchored={})
    edited = _in_layout_of(text, dump(document))
    if not _same(values_of(edited), values):
        raise VSRError("the value cannot be set as the file is written: edit the file instead.")
    return edited


def with_items(text: str, keys: Keys, items: Sequence[str]) -> str:
    """Append `items` to the list at `keys`, except those already in it.

    A missing list is added, with the mappings above it. Raises like `with_values`.
    """
    values = values_of(text)
    if items and keys[0] not in values:
        return _with_section(text, keys[:-1], f"{keys[-1]}: {flow(list(items))}")
    parent = _value(values, keys[:-1])
    existing = parent.get(keys[-1], [])
    new = [item for item in items if item not in existing]
    parent[keys[-1]] = [*existing, *new]
    return with_values(text, values) if new else text


def with_entry(text: str, keys: Keys, entry: str) -> str:
    """Append `entry`, unindented `key: value` text of one or more lines, to the mapping at `keys`.

    A missing mapping is added, since params.yaml may leave out its empty sections.
    Raises like `with_values`.
    """
    key, node = _entry_nodes(text, keys)
    if key is None and len(keys) == 1:
        return _with_section(text, keys, entry)
    if key is None and keys[-1] not in value_at(values_of(text), keys[:-1]):
        return with_entry(text, keys[:-1], f"{keys[-1]}:\n{textwrap.indent(entry, '  ')}")
    lines = text.splitlines()
    if isinstance(node, yaml.MappingNode) and node.start_mark.index > key.start_mark.index:
        row, start, end = node.start_mark.line, node.start_mark.column, node.end_mark.column
        is_empty = lines[row][start:end] == "{}"
        if is_empty:  # its comment stays in its column
            lines[row] = f"{lines[row][:start]}  {lines[row][end:]}".rstrip()
        if is_empty or not node.flow_style:
            column = key.start_mark.column + 2 if is_empty else node.value[0][0].start_mark.column
            lines.insert(_end_line(lines, key, node), textwrap.indent(entry, " " * column))
            return _valid("\n".join([*lines, ""]), keys)
    values = values_of(text)  # lines cannot be added to `{a: 1}` or to an alias
    parent = _value(values, keys[:-1])
    parent[keys[-1]] = (parent.get(keys[-1]) or {}) | values_of(entry)
    return with_values(text, values)


def _with_section(text: str, keys: Keys, entry: str) -> str:
    """Append `entry` to a text, inside new mappings at `keys`."""
    for key in reversed(keys):
        entry = f"{key}:\n{textwrap.indent(entry, '  ')}"
    return f"{text.rstrip()}\n\n{entry}\n"


def entry_of(text: str, keys: Keys) -> str:
    """Extract the block-mapping entry at `keys` from a YAML text, dedented, with its comments."""
    key, node = _entry_nodes(text, keys)
    lines = text.splitlines()
    return textwrap.dedent("\n".join(lines[key.start_mark.line : _end_line(lines, key, node)]))


def flow(value: object) -> str:
    """Format a list or mapping as one line of flow-style YAML."""
    return yaml.dump(
        value,
        Dumper=_Dumper,
        default_flow_style=True,
        sort_keys=False,
        width=math.inf,
        allow_unicode=True,
    ).strip()


def load(text: str) -> CommentedMap:
    """Parse a valid YAML text into a mapping that remembers its comments and anchors."""
    document = _round_trip().load(text)
    for part in parts(document):
        part.anchor.always_dump = part.anchor.value is not None  # also one that has no alias
        if isinstance(part, CommentedMap):
            # Otherwise ruamel.yaml 0.19 cannot delete a key of a mapping that another one merges.
            part._ref.clear()
    return document


def dump(document: CommentedMap) -> str:
    """Serialise a document from `load` as YAML, with its comments and anchors."""
    stream = io.StringIO()
    _round_trip().dump(document, stream)
    return stream.getvalue()


def inline(value: object) -> Any:
    """Convert a plain value to a document node that is written on one line."""
    return _round_trip().load(flow([value]))[0]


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


def comments(text: str) -> list[str]:
    """List the `#` comments in a YAML text."""
    return _COMMENT.findall(text)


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
    except yaml.YAMLError, AttributeError:  # ruamel.yaml accepts more, or names the fault
        return False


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


def check(root: Path, texts: Mapping[Path, str]) -> params.Params:
    """Validate and return the params that the workspace `root` would have with edited files.

    `texts` has the new text of params.yaml or of recipe files, keyed by relative path. The
    workspace is not changed. Raises like `params.load`.
    """
    with tempfile.TemporaryDirectory(prefix="vsr-params-") as folder:
        for file in (Path("params.yaml"), *params.FILES.values()):
            Path(folder, file).parent.mkdir(exist_ok=True)
            Path(folder, file).write_text(
                texts.get(file) or (root / file).read_text(encoding="utf-8"), encoding="utf-8"
            )
        # A comparison may list a file of this folder.
        Path(folder, checkout.NETWORKS).symlink_to(root.resolve() / checkout.NETWORKS)
        if DEFAULTS in texts:
            Path(folder, DEFAULTS).write_text(texts[DEFAULTS], encoding="utf-8")
        elif (root / DEFAULTS).is_file():
            Path(folder, DEFAULTS).write_bytes((root / DEFAULTS).read_bytes())
        return params.load(Path(folder, "params.yaml"))


def save(root: Path, texts: Mapping[Path, str]) -> None:
    """Validate new texts of params.yaml or the recipe files (`params.FILES`), then write them.

    `texts` is keyed by path relative to the workspace `root`. The files are replaced in that order
    and keep their line endings.

    Raises:
        VSRError: the params would be invalid; no file has changed.
    """
    check(root, texts)
    write(root, texts)


def write(root: Path, texts: Mapping[Path, str]) -> None:
    """Replace files under `root` with `texts`, keeping their line endings, without validation."""
    building = {file: temporary_path(root / file, ".new") for file in texts}
    try:
        for file, text in texts.items():
            building[file].write_text(
                text,
                encoding="utf-8",
                newline="\r\n" if b"\r\n" in (root / file).read_bytes() else "\n",
            )
        for file, temporary in building.items():
            atomic.replace(temporary, root / file)
    finally:
        for temporary in building.values():
            temporary.unlink(missing_ok=True)


class _Dumper(yaml.SafeDumper):
    """A YAML dumper that writes no aliases, and quotes multi-line and number-like strings."""

    def ignore_aliases(self, data: object) -> bool:
        return True

    def represent_text(self, data: str) -> yaml.ScalarNode:
        style = "'" if _NUMBER.fullmatch(data) else None
        if "\n" in data:
            style = '"'
        return self.represent_scalar("tag:yaml.org,2002:str", data, style)


_Dumper.add_representer(str, _Dumper.represent_text)


class _Constructor(RoundTripConstructor):
    """Remembers how a number is written: a checksum such as `1234e567` would become `.inf`."""

    def construct_number(self, node: Any) -> Any:
        number = ScalarFloat(self.construct_yaml_float(node), anchor=node.anchor)
        number.written = node.value
        return number


class _Representer(RoundTripRepresenter):
    """Writes numbers as they were written, and None as `null`. DVC uses the base class."""

    def represent_number(self, number: Any) -> Any:
        return self.represent_scalar(_FLOAT, number.written, anchor=number.yaml_anchor(any=True))


_Constructor.add_constructor(_FLOAT, _Constructor.construct_number)
_Representer.add_representer(ScalarFloat, _Representer.represent_number)
_Representer.add_representer(
    type(None), lambda to, _: to.represent_scalar("tag:yaml.org,2002:null", "null")
)


def _round_trip() -> YAML:
    parser = YAML()
    parser.Constructor = _Constructor
    parser.Representer = _Representer
    parser.preserve_quotes = True
    parser.width = 1000
    # Without the braces, the anchor in `[&full {steps: 10}, *full]` would name the key.
    parser.brace_single_entry_mapping_in_flow_sequence = True
    parser.indent(mapping=2, sequence=4, offset=2)
    return parser


def _revised(node: Any, old: Any, new: Any, anchored: dict[int, tuple[Any, Any]]) -> Any:
    """Give a node of a document the value `new` instead of `old`, and return it or its replacement.

    `anchored` has each list and mapping that was revised before, with its new value, by its id.
    One that comes up again is an alias, and must not be changed a second time.
    """
    if id(node) in anchored:
        return _revised_alias(*anchored[id(node)], new)
    if isinstance(node, CommentedSeq) and isinstance(new, list) and 0 < len(old) <= len(new):
        for index, item in enumerate(list(node)):
            node[index] = _revised(item, old[index], new[index], anchored)
        node.extend(inline(item) for item in new[len(old) :])
    elif isinstance(node, CommentedMap) and isinstance(new, dict) and old and new:
        inherited = _inherited(node, anchored)
        if inherited.keys() - new.keys():
            return inline(new)
        for key in own(node):
            if key in new:
                node[key] = _revised(node[key], old[key], new[key], anchored)
            else:
                del node[key]
        for key, value in _differences(new, inherited).items():
            if key not in own(node):
                node[key] = inline(value)
    else:
        return node if _same(old, new) else inline(new)
    anchored[id(node)] = node, new
    return node


def _revised_alias(target: Any, shared: Any, new: Any) -> Any:
    """The node that gives the value `new` to an alias of `target`, whose value is `shared`."""
    if _same(shared, new):
        return target
    if not (isinstance(shared, dict) and isinstance(new, dict) and shared.keys() <= new.keys()):
        return inline(new)
    merge = MergeValue()
    merge.append(target)
    merge.merge_pos = 0
    extension = inline(_differences(new, shared))
    extension.add_yaml_merge(merge)
    return extension


def _inherited(mapping: CommentedMap, anchored: dict[int, tuple[Any, Any]]) -> dict[Any, Any]:
    """The values that a mapping gets through `<<`. If several sources have a key, the first wins."""
    inherited: dict[Any, Any] = {}
    for source in mapping.merge:
        if id(source) not in anchored:  # it is written here
            values = values_of(dump(source))
            _revised(source, values, values, anchored)
        inherited = anchored[id(source)][1] | inherited
    return inherited


def _in_layout_of(original: str, dumped: str) -> str:
    """Give the round trip of a text the comment lines and the wrapped entries of the `original`.

    ruamel.yaml attaches a comment line to the value above it. The heading of a section would
    vanish with the last entry of the section before, or stand above a new last entry.
    """
    old = original.splitlines()
    new = [line for line in dumped.splitlines() if not _is_spacing(line)]
    old_words, new_words = list(map(_words, old)), list(map(_words, new))
    matcher = difflib.SequenceMatcher(None, old_words, new_words, autojunk=False)
    lines: list[str] = []
    for kind, old_start, old_end, new_start, new_end in matcher.get_opcodes():
        before, after = old[old_start:old_end], new[new_start:new_end]
        if kind == "equal":
            lines += map(_as_written, before, after, strict=False)
            continue
        content = [line for line in before if not _is_spacing(line)]
        is_rewrapped = sum(old_words[old_start:old_end], ()) == sum(
            new_words[new_start:new_end], ()
        )
        if is_rewrapped and _indent(content) == _indent(after):
            lines += before
            continue
        above = list(takewhile(_is_spacing, before)) if content else []
        below = [line for line in before[len(above) :] if _is_spacing(line)]
        lines += [*above, *after, *below]
        if after:  # a comment outlives the value that it stood beside
            kept = comments("\n".join([*above, *after, *below]))
            lines += [each for each in comments("\n".join(content)) if each not in kept]
    return "\n".join([*lines, ""])


def _as_written(original: str, dumped: str) -> str:
    """An unchanged line as it was written, with the indentation of the round trip."""
    return " " * _indent([dumped]) + original.lstrip()


def _words(line: str) -> tuple[str, ...]:
    """The words of a line without its comment. The round trip spells an empty value `null`."""
    quoted_or_comment = r"""("[^"]*"|'[^']*')|(?:^|\s)#.*"""
    return tuple(re.sub(quoted_or_comment, r"\1", line).rstrip().removesuffix(" null").split())


def _is_spacing(line: str) -> bool:
    """Whether a line is empty or holds only a comment."""
    return line.lstrip()[:1] in ("", "#")


def _indent(lines: list[str]) -> int:
    return len(lines[0]) - len(lines[0].lstrip()) if lines else 0


def _unshared(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _unshared(item) for key, item in value.items()}
    return [_unshared(item) for item in value] if isinstance(value, list) else value


def _same(first: Any, second: Any) -> bool:
    """Whether two values are equal, with 1, 1.0 and true counting as different."""
    if isinstance(first, dict) and isinstance(second, dict):
        return first.keys() == second.keys() and not _differences(first, second)
    if isinstance(first, list) and isinstance(second, list):
        return len(first) == len(second) and all(map(_same, first, second, strict=True))
    return repr(first) == repr(second)


def _differences(new: dict[Any, Any], old: dict[Any, Any]) -> dict[Any, Any]:
    return {
        key: value for key, value in new.items() if key not in old or not _same(value, old[key])
    }


@lru_cache(maxsize=4)  # merging a study looks up each of its entries
def _nodes(text: str) -> Any:
    """The root node of a YAML text. It is shared, so callers must not change it."""
    return yaml.compose(text, yaml.CSafeLoader)


def _valid(text: str, keys: Keys) -> str:
    """Return a text with a new entry, unless that has an alias whose anchor was left behind."""
    try:
        _nodes(text)
    except yaml.YAMLError as error:
        raise VSRError(
            f"an entry cannot be added to {'.'.join(keys)!r} as it is written: write it out "
            "without anchors and aliases."
        ) from error
    return text


def _entry_nodes(text: str, keys: Keys) -> tuple[Any, Any]:
    """The nodes of the key and the value at `keys`, or two Nones if the text does not spell it out.

    The value of an alias is the node of its anchor, which stands before the key.
    """
    key, node = None, _nodes(text)
    for name in keys:
        is_alias = key is not None and node.start_mark.index < key.start_mark.index
        pairs = node.value if isinstance(node, yaml.MappingNode) and not is_alias else []
        key, node = next((pair for pair in pairs if pair[0].value == name), (None, None))
    return key, node


def _end_line(lines: list[str], key: Any, node: Any) -> int:
    """The index of the line after an entry. The parser lets a block end where the next begins."""
    mark = node.end_mark
    ends_within_line = mark.line < len(lines) and lines[mark.line][: mark.column].strip()
    end = max(mark.line + bool(ends_within_line), key.start_mark.line + 1)
    while _is_spacing(lines[end - 1]):
        end -= 1
    return int(end)


def _value(tree: Any, keys: Keys) -> Any:
    for key in keys:
        tree = tree[key]
    return tree
