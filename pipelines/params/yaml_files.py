"""Reads params.yaml and recipe files as YAML."""

from __future__ import annotations

import copy
import re
from collections.abc import Sequence
from functools import lru_cache
from itertools import chain
from pathlib import Path

import yaml

from pipelines.support import settings
from pipelines.support.errors import VSRError
from pipelines.support.importing import snapshot

LIMIT = settings.MAX_YAML_VALUES.variable

_BYTES_PER_VALUE = 4
"""A file's size limit in bytes is this multiple of its limit on the number of values."""

WITH_EXPONENT = re.compile(r"[-+]?(\d+\.?\d*|\.\d+)[eE][-+]?\d+")
"""A number such as `1e-3`, which PyYAML reads as text."""


class _TooManyValues(Exception):
    """A text exceeds the limit on values once its aliases are expanded."""


class _Loader(yaml.CSafeLoader):
    """A YAML loader that reads 023 as 23, as DVC does.

    It uses libyaml, which is ten times as fast as PyYAML's default parser.
    """

    def construct_integer(self, node: yaml.ScalarNode) -> int:
        return (
            int(node.value)
            if re.fullmatch(r"[-+]?\d+", node.value)
            else self.construct_yaml_int(node)
        )


_Loader.add_constructor("tag:yaml.org,2002:int", _Loader.construct_integer)


def read(path: Path) -> dict[str, object]:
    """Read a YAML file whose top level is a mapping.

    Raises:
        VSRError: the file is missing, too large, not UTF-8, not valid YAML or not a mapping.
    """
    max_values = settings.MAX_YAML_VALUES.most
    try:
        copied = snapshot.copy_of(path)  # a running stage keeps the params that it began with
        if copied is None and path.stat().st_size > _BYTES_PER_VALUE * max_values:
            raise VSRError(
                f"{path} has more than {_BYTES_PER_VALUE * max_values:,} bytes: if that is "
                f"intended, raise {LIMIT}."
            )
        text = path.read_text(encoding="utf-8") if copied is None else copied.decode()
        tree = copy.deepcopy(_parse(text, max_values))
    except _TooManyValues:
        raise VSRError(
            f"{path} has more than {max_values:,} values with its aliases written out: if that is "
            f"intended, raise {LIMIT}."
        ) from None
    except FileNotFoundError as error:
        raise VSRError(
            f"{path} does not exist: restore it, e.g. from a new workspace that `vsr init DIR` "
            "makes."
        ) from error
    except UnicodeDecodeError as error:
        line = error.object[: error.start].count(b"\n") + 1
        # DVC reads these files too, and in no other encoding.
        raise VSRError(f"{path} is not UTF-8 at line {line}: save it as UTF-8.") from error
    except RecursionError as error:
        raise VSRError(
            f"{path} is nested too deeply, or an alias contains itself: write it out."
        ) from error
    except yaml.YAMLError as error:
        mark = getattr(error, "problem_mark", None)
        where = f" at line {mark.line + 1}, column {mark.column + 1}" if mark else ""
        problem = getattr(error, "problem", None) or error
        raise VSRError(
            f"{path} is not valid YAML{where} ({problem}): {_remedy(path) or 'correct that line'}."
        ) from error
    if not isinstance(tree, dict):
        raise VSRError(
            f"{path} is not a mapping: it needs the same top-level keys as the one that `vsr init` "
            "writes."
        )
    return tree


@lru_cache(maxsize=8)  # a stage reads each file three times, and edits are checked on copies
def _parse(text: str, most: int) -> object:
    """Parse a YAML text. Raises `_TooManyValues` if it has more than `most` values.

    The result is cached, so the caller must copy it before changing it.
    """
    loader = _Loader(text)
    node = loader.get_single_node()
    if node is None:
        return None
    if _values(node, {}, most) > most:
        raise _TooManyValues
    _tag_numbers(node, in_options=False)
    return loader.construct_document(node)


def _tag_numbers(node: yaml.Node, in_options: bool) -> None:
    """Mark each unquoted value such as `1e-3` below a key `options` as a number, as DVC reads it.

    PyYAML follows YAML 1.1, where that is text. The schemas convert all other keys by their types,
    and need such text to stay as it is: the checksum `1234e567` is no number.
    """
    if isinstance(node, yaml.MappingNode):
        for key, value in node.value:
            _tag_numbers(value, in_options or key.value == "options")
    elif isinstance(node, yaml.SequenceNode):
        for item in node.value:
            _tag_numbers(item, in_options)
    elif in_options and isinstance(node, yaml.ScalarNode):
        is_quoted = bool(node.style)
        if not is_quoted and WITH_EXPONENT.fullmatch(node.value):
            node.tag = "tag:yaml.org,2002:float"


def typed(path: Path, location: Sequence[int | str]) -> tuple[str, int] | None:
    """Return a value as the user typed it in a YAML file, with its line number from 1.

    `location` is the path to the value, from a pydantic error. The result is None if the file has
    no scalar there. An error message can thus quote `no`, where YAML has read False.
    """
    loader = _Loader(path.read_text(encoding="utf-8"))
    key, node = None, loader.get_single_node()
    for part in location:
        if part == "[key]":
            node = key
        elif isinstance(node, yaml.SequenceNode) and isinstance(part, int):
            node = node.value[part]
        elif isinstance(node, yaml.MappingNode):  # other parts name the member of a union
            pairs = (
                pair
                for pair in node.value
                if pair[0].value != "<<" and loader.construct_object(pair[0]) == part
            )
            key, node = next(pairs, (key, node))
    return (
        (node.value, node.start_mark.line + 1)
        if isinstance(node, yaml.ScalarNode) and node.value
        else None
    )


def _remedy(path: Path) -> str | None:
    """Suggest a fix for the first tab indent, no-break space or Markdown fence in a file, if any.

    Editors and web pages introduce these, and they are hard to see.
    """
    causes = {
        r"^ *\t": "indent line {} with spaces, not tabs",
        "^ *\xa0|:\xa0": "replace the no-break space in line {} by a space",
        "^```": "remove the Markdown fence in line {}",
    }
    for number, line in enumerate(path.read_text(encoding="utf-8").splitlines(), 1):
        for pattern, remedy in causes.items():
            if re.search(pattern, line):
                return remedy.format(number)
    return None


def _values(node: yaml.Node, counted: dict[int, int], most: int) -> int:
    """Count the values in a node as if its aliases were written out, up to `most + 1`.

    `counted` caches the counts by node id, so that nested aliases do not take exponential time.

    Raises:
        yaml.YAMLError: a key appears twice; PyYAML would silently keep the last.
    """
    if isinstance(node, yaml.ScalarNode):
        return 1
    if id(node) not in counted:
        children = node.value
        if isinstance(node, yaml.MappingNode):
            _check_keys(node)
            children = chain.from_iterable(node.value)  # its keys and its values
        counted[id(node)] = min(
            most + 1, 1 + sum(_values(child, counted, most) for child in children)
        )
    return counted[id(node)]


def _check_keys(node: yaml.MappingNode) -> None:
    seen = set()
    for key in (key for key, _ in node.value if isinstance(key, yaml.ScalarNode)):
        if key.value in seen:
            raise yaml.constructor.ConstructorError(
                None, None, f"the key {key.value!r} appears twice", key.start_mark
            )
        seen.add(key.value)
