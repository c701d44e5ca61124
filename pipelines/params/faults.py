"""Turns the validation errors of pydantic into sentences about params.yaml."""

from __future__ import annotations

import difflib
from collections.abc import Sequence
from typing import Any

from pydantic import ValidationError
from pydantic_core import ErrorDetails

from pipelines.support.errors import unknown

Schema = dict[str, Any]

MAX_SHOWN = 20


def most_important(error: ValidationError) -> ErrorDetails:
    """Return the pydantic validation error that should be reported first.

    An unknown key comes first, since a misspelt key is also reported as a missing one. A violated
    rule comes next, before the other types that a union would have accepted.
    """
    return min(error.errors(), key=_rank)


def of_entries(error: ValidationError) -> list[ErrorDetails]:
    """Return the most important validation error of each invalid entry, at most `MAX_SHOWN`.

    An invalid value that YAML aliases repeat is reported once.
    """
    by_entry: dict[object, ErrorDetails] = {}
    faults = sorted(error.errors(), key=_rank)
    seen = set()
    misspelt = {fault["loc"][:-1] for fault in faults if fault["type"] == "extra_forbidden"}
    for fault in faults:
        location = fault["loc"]
        identity = (fault["type"], fault["loc"][0], fault["loc"][-1], id(fault["input"]))
        entry = location[:3] if location[:2] == ("tests", "corpora") else location[:2]
        aliased = location[0] in ("methods", "recipes") and identity in seen
        seen.add(identity)
        if not (fault["type"] == "missing" and location[:-1] in misspelt):
            by_entry.setdefault(entry, next(iter(by_entry.values())) if aliased else fault)
    return list({id(fault): fault for fault in by_entry.values()}.values())[:MAX_SHOWN]


def _rank(fault: ErrorDetails) -> int:
    order = ("extra_forbidden", "value_error")
    return order.index(fault["type"]) if fault["type"] in order else len(order)


def sentence(fault: ErrorDetails, schema: Schema, others: Sequence[ErrorDetails] = ()) -> str:
    """Turn one pydantic validation error into a sentence that names the key in params.yaml.

    Args:
        fault: from `of_entries` or `most_important`.
        schema: the JSON schema of the whole file, to look up valid keys.
        others: all errors of the file, so that keys which one mapping lacks are named together.
    """
    keys, _ = _follow(schema, fault["loc"])
    where = ".".join(keys)
    if fault["type"] == "extra_forbidden":
        above, nodes = _follow(schema, fault["loc"][:-1])
        where = ".".join([*above, str(fault["loc"][-1])])
        valid = {
            key
            for node in nodes
            for option in _options(schema, node)
            for key in option.get("properties", {})
        }
        near = difflib.get_close_matches(str(fault["loc"][-1]).lower(), valid, n=1, cutoff=0.3)
        hint = (
            f"did you mean {near[0]!r}?" if near else f"valid keys are {', '.join(sorted(valid))}."
        )
        return f"unknown key {where!r}: {hint}"
    if fault["type"] == "union_tag_invalid":
        tag = str(fault["ctx"]["discriminator"]).strip("'")
        known = [tag.strip().strip("'") for tag in str(fault["ctx"]["expected_tags"]).split(",")]
        return f"{where}: {unknown(tag, fault['ctx']['tag'], known)}"
    if fault["type"] == "union_tag_not_found":
        return (
            f"the key '{where}.{str(fault['ctx']['discriminator']).strip(chr(39))}' is missing: "
            "add it."
        )
    if fault["type"] == "missing":
        missing = [
            repr(other["loc"][-1])
            for other in others
            if other["type"] == "missing" and other["loc"][:-1] == fault["loc"][:-1]
        ]
        if len(missing) > 1:
            of = f" of {'.'.join(keys[:-1])!r}" if keys[:-1] else ""
            return (
                f"the keys {', '.join(missing[:-1])} and {missing[-1]}{of} are missing: add them."
            )
        return f"the key {where!r} is missing: add it."
    message = fault["msg"].removeprefix("Value error, ")
    return f"{where!r} is {fault['input']!r}: {message[0].lower()}{message[1:]}."


def _follow(schema: Schema, location: tuple[int | str, ...]) -> tuple[list[str], list[Schema]]:
    """Resolve a pydantic error location to the keys in the file and the schemas at that place.

    For unions, pydantic adds the name of the member to the location; such parts are not keys of the
    file.
    """
    keys, nodes = [], [schema]
    for part in location:
        options = [option for node in nodes for option in _options(schema, node)]
        members = [option for option in options if _is_member(option, part)]
        if members:
            nodes = members
            continue
        children = [child for option in options for child in _children(option, part)]
        if children:
            keys.append(str(part))
            nodes = children
    return keys, nodes


def _options(schema: Schema, node: Schema) -> list[Schema]:
    """The schemas that a node stands for, with references and unions resolved."""
    if "$ref" in node:
        return _options(schema, schema["$defs"][node["$ref"].rsplit("/", 1)[1]])
    options = node.get("oneOf") or node.get("anyOf")
    return (
        [member for option in options for member in _options(schema, option)] if options else [node]
    )


def _is_member(option: Schema, part: int | str) -> bool:
    """Whether a part of a location names this member of a union, by its type or tag."""
    return part == option.get("title") or part in [
        value.get("const") for value in option.get("properties", {}).values()
    ]


def _children(option: Schema, part: int | str) -> list[Schema]:
    """The schema at a key of a mapping or an index of a list, if there is one."""
    if isinstance(part, int):
        return (
            [option["items"]]
            if "items" in option
            else option.get("prefixItems", [])[part : part + 1]
        )
    if part in option.get("properties", {}):
        return [option["properties"][part]]
    return (
        [option["additionalProperties"]]
        if isinstance(option.get("additionalProperties"), dict)
        else []
    )
