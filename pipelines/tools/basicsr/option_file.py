"""Reads an option file as data: no tag in it can import or call anything."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml

from pipelines.support.errors import VSRError
from pipelines.support.text import decode, visible

MAX_BYTES = 1_000_000
MAX_VALUES = 100_000
"""Limits far above any real file. A few nested aliases can stand for billions of values."""

_HIDDEN_CAUSES = {
    r"^ *\t": "indent line {} with spaces, not tabs",
    r'"[^"]*\\[^"]*"': "write the Windows path in line {} with / or in single quotes",
    "^```": "remove the Markdown fence in line {}",
}
"""Causes of invalid YAML that are hard to see, with their remedies."""


class _Loader(yaml.CSafeLoader):
    """Reads plain data, and notes the keys that a mapping repeats."""

    def __init__(self, text: str) -> None:
        super().__init__(text)
        self.repeated: list[str] = []

    def construct_mapping(self, node: yaml.MappingNode, deep: bool = False) -> dict[Any, Any]:
        lines: dict[str, int] = {}
        for key, _ in node.value:
            if not isinstance(key, yaml.ScalarNode):
                continue
            if key.value in lines:
                self.repeated.append(
                    f"`{key.value}` in line {lines[key.value]} has no effect: as in BasicSR, line "
                    f"{key.start_mark.line + 1} replaces it."
                )
            lines[key.value] = key.start_mark.line + 1
        return super().construct_mapping(node, deep)

    def construct_list(self, node: yaml.SequenceNode) -> list[Any]:
        return self.construct_sequence(node, deep=True)

    def construct_text(self, node: yaml.ScalarNode) -> str:
        return str(node.value)


# BasicSR's own tools write tuples. YAML 1.1 reads 1e-4 as text, unless `!!float` precedes it.
_Loader.add_constructor("tag:yaml.org,2002:python/tuple", _Loader.construct_list)
_Loader.add_constructor("tag:yaml.org,2002:timestamp", _Loader.construct_text)
_Loader.add_implicit_resolver(
    "tag:yaml.org,2002:float", re.compile(r"[-+]?\d+\.?\d*[eE][-+]?\d+$"), list("-+0123456789")
)


def read(path: Path) -> tuple[dict[Any, Any], list[str]]:
    """Return the options in a file, and a note for each key that it repeats.

    Raises:
        VSRError: the file cannot be read, is not a YAML mapping, has a tag that would run code, or
            has characters that an editor has changed.
    """
    text = _text(path)
    try:
        loader = _Loader(text)
        options = loader.get_single_data()
    except (yaml.YAMLError, ValueError) as error:
        raise _invalid(path, text, error) from error
    if not isinstance(options, dict):
        raise VSRError(f"{path} has no keys such as `network_g`: give an option file of BasicSR.")
    for count, value in enumerate(_values(options)):
        if count > MAX_VALUES:
            raise VSRError(f"{path} has more than {MAX_VALUES:,} values: write out its aliases.")
        if isinstance(value, str) and re.search("[\ufffd\u2018\u2019\u201c\u201d]", value):
            raise VSRError(
                f"{path} has a typographic quote or a byte that is not UTF-8 in {value!r}: retype "
                "it, and save the file as UTF-8."
            )
    return options, loader.repeated


def _text(path: Path) -> str:
    """The file's text. Bytes that are not UTF-8 do no harm in comments, so they are not refused."""
    try:
        with path.open("rb") as file:
            data = file.read(MAX_BYTES + 1)
    except OSError as error:
        raise VSRError(f"{path} cannot be read ({error.strerror}): give an option file.") from error
    if len(data) > MAX_BYTES:
        raise VSRError(f"{path} has more than {MAX_BYTES:,} bytes: give an option file.")
    # Web pages and word processors add these. YAML would take them for part of a key or value.
    return visible(decode(data, str(path), "replace")).replace("\xa0", " ")


def _values(options: object) -> Iterator[object]:
    """Yield every key and value. It never ends if an alias contains itself."""
    waiting = [options]
    while waiting:
        value = waiting.pop()
        yield value
        if isinstance(value, dict):
            waiting += [*value, *value.values()]
        elif isinstance(value, list):
            waiting += value


def _invalid(path: Path, text: str, error: Exception) -> VSRError:
    mark = getattr(error, "problem_mark", None)
    problem = " ".join(str(getattr(error, "problem", None) or error).split())
    if mark is None:
        return VSRError(f"{path} is not valid YAML ({problem}): correct that.")
    number = mark.line + 1
    if tag := re.search(r"constructor for the tag '(.*)'", problem):
        name = tag[1].replace("tag:yaml.org,2002:", "!!")
        return VSRError(
            f"{path} has the tag {name} in line {number}, but an option file is read as data and "
            "runs no code: write the value itself."
        )
    line = "".join(text.splitlines()[mark.line : number])
    remedy = "correct that line"
    for pattern, advice in _HIDDEN_CAUSES.items():
        if re.search(pattern, line):
            remedy = advice.format(number)
    return VSRError(f"{path} is not valid YAML at line {number} ({problem}): {remedy}.")
