"""Turns the validation errors of pydantic into sentences about params.yaml."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from humanize import natural_list
from pydantic import ValidationError
from pydantic_core import ErrorDetails

from pipelines.params import prior_presets
from pipelines.support.console.spelling import likely_meant
from pipelines.support.errors import unknown

Schema = dict[str, Any]
Location = tuple[int | str, ...]
"""The path to a value, as pydantic gives it: keys, indices, and names of a union's members."""

MAX_SHOWN = 20
_LONGEST_VALUE = 100
"""The most characters of a list or a mapping that a message repeats."""

_MISSING = ("missing", "union_tag_not_found")
"""pydantic's types of error for a missing key; the second is for a key such as `op` or `kind`."""

_OWN_CODE = {
    "op": 'A step of your own is {op: own, code: "networks/FILE.py:FUNCTION", takes: frame}; see '
    "docs/own-code.md.",
    "backend": 'A prior of your own is {backend: own, code: "networks/FILE.py:FUNCTION", takes: '
    "frame}; see docs/own-code.md.",
    "kind": 'A loss of your own is {kind: own, code: "networks/FILE.py:FUNCTION", takes: frame, '
    "weight: 1}; see docs/own-code.md.",
}
"""Advice on how to use your own code, for the error about an unknown `op`, `backend` or `kind`."""


def most_important(error: ValidationError) -> ErrorDetails:
    """Return the pydantic validation error that should be reported first.

    An unknown key comes first, since a misspelt key is also reported as a missing one. An error
    from one of our validators comes next. For a union of types, it says more than pydantic's
    complaints that the value is none of the other types.
    """
    return min(error.errors(), key=_rank)


def of_entries(error: ValidationError) -> list[ErrorDetails]:
    """Choose the validation errors to report, at most `MAX_SHOWN`.

    Each invalid entry, such as one experiment, gets its most important error. If that is an unknown
    key, the first error about a key that is missing beside or below it follows. One is enough,
    because `sentence` names missing keys together. A key does not count as missing if an unknown
    key is a typo of it.

    An invalid value that YAML aliases repeat in a recipe file is reported once.
    """
    errors = error.errors()
    most_important_by_entry: dict[Location, ErrorDetails] = {}
    repeats: set[Location] = set()
    seen = set()
    for fault in sorted(errors, key=_rank):
        location = fault["loc"]
        entry = _entry(location)
        # All aliases of a value are the same Python object.
        identity = (fault["type"], location[0], location[-1], id(fault["input"]))
        is_repeat = location[0] in ("methods", "recipes") and identity in seen
        seen.add(identity)
        if entry in most_important_by_entry or _is_misspelt(fault, errors):
            continue
        most_important_by_entry[entry] = fault
        if is_repeat:
            repeats.add(entry)
    chosen = []
    for entry, fault in most_important_by_entry.items():
        if entry in repeats:
            continue
        chosen.append(fault)
        if fault["type"] == "extra_forbidden" and len(fault["loc"]) > len(entry):
            chosen += _missing_below(fault["loc"][:-1], errors)[:1]
    return chosen[:MAX_SHOWN]


def _entry(location: Location) -> Location:
    """The beginning of an error's location that names its entry, such as `experiments.mine`."""
    return location[:3] if location[:2] == ("tests", "corpora") else location[:2]


def _is_misspelt(fault: ErrorDetails, errors: Sequence[ErrorDetails]) -> bool:
    """Whether this error is about a missing key, and an unknown key beside it is a typo of it."""
    if fault["type"] != "missing":
        return False
    *mapping, key = fault["loc"]
    for other in errors:
        is_beside = other["type"] == "extra_forbidden" and list(other["loc"][:-1]) == mapping
        if is_beside and likely_meant(str(other["loc"][-1]), [str(key)]):
            return True
    return False


def _missing_below(place: Location, errors: Sequence[ErrorDetails]) -> list[ErrorDetails]:
    """The errors about keys that are missing at any depth below a place, except misspelt keys."""
    missing = []
    for fault in errors:
        is_below = fault["loc"][: len(place)] == place
        if is_below and fault["type"] in _MISSING and not _is_misspelt(fault, errors):
            missing.append(fault)
    return missing


def _rank(fault: ErrorDetails) -> int:
    """The sort key of an error: the lower, the more important. See `most_important`."""
    order = ("extra_forbidden", "value_error")
    return order.index(fault["type"]) if fault["type"] in order else len(order)


def sentence(fault: ErrorDetails, schema: Schema, others: Sequence[ErrorDetails] = ()) -> str:
    """Turn one pydantic validation error into a sentence that names the key in params.yaml.

    Args:
        fault: from `of_entries` or `most_important`.
        schema: the JSON schema of the whole file, to look up valid keys.
        others: all errors of the file, so that missing keys are named together.
    """
    if fault["type"] == "extra_forbidden":
        return _unknown_key(fault, schema)
    if fault["type"] in _MISSING:
        return _missing_keys(fault, schema, others)
    keys, _ = _follow(schema, fault["loc"])
    where = ".".join(keys)
    if fault["type"] == "union_tag_invalid":
        known = [tag.strip().strip("'") for tag in str(fault["ctx"]["expected_tags"]).split(",")]
        key = _tag_key(fault)
        advice = _OWN_CODE.get(key, "") if "own" in known else ""
        return f"{where}: {unknown(key, fault['ctx']['tag'], known)} {advice}".rstrip()
    message = fault["msg"].removeprefix("Value error, ")
    # An error about a whole entry has all of it as its input, which would bury the message.
    is_long = isinstance(fault["input"], dict | list) and len(repr(fault["input"])) > _LONGEST_VALUE
    value = "" if is_long else f" is {fault['input']!r}"
    return f"{where!r}{value}: {message[0].lower()}{message[1:]}."


def _tag_key(fault: ErrorDetails) -> str:
    """The key that selects a member of a union, such as `op` or `kind`, from an error about it."""
    return str(fault["ctx"]["discriminator"]).strip("'")


def _unknown_key(fault: ErrorDetails, schema: Schema) -> str:
    """Name an unknown key, with the key that was probably meant, or else with all valid ones."""
    key = str(fault["loc"][-1])
    above, nodes = _follow(schema, fault["loc"][:-1])
    valid: set[str] = set()
    for option in _all_options(schema, nodes):
        valid.update(option.get("properties", {}))
    meant = likely_meant(key, valid)
    hint = f"did you mean {meant!r}?" if meant else f"valid keys are {', '.join(sorted(valid))}."
    return f"unknown key {'.'.join([*above, key])!r}: {hint}"


def _missing_keys(fault: ErrorDetails, schema: Schema, others: Sequence[ErrorDetails]) -> str:
    """Name a missing key together with all others that its mapping, or its whole recipe, lacks."""
    location = fault["loc"]
    in_recipe = location[0] == "methods" and location[3:4] == ("training",)
    if in_recipe:
        place = location[:4]
    elif fault["type"] == "missing":
        place = location[:-1]
    else:  # pydantic locates a missing `op` or `kind` at its mapping
        place = location
    missing = _missing_below(place, others) or [fault]
    if not place:  # keys of the whole file: each entry below them has a sentence of its own
        missing = [other for other in missing if len(other["loc"]) == 1]

    if len(missing) == 1:
        text = f"the key {_describe_key(fault, schema, 0)} is missing: add it"
    else:
        above, _ = _follow(schema, place)
        names = [_describe_key(other, schema, len(above)) for other in missing]
        owner = f" of {'.'.join(above)!r}" if above else ""
        text = f"the keys {natural_list(names)}{owner} are missing: add them"
    # An inherited key is replaced as a whole, so `inherits` cannot supply the keys inside one.
    if in_recipe and any(len(other["loc"]) == len(place) + 1 for other in missing):
        text += ", or start from a complete recipe with a line such as `inherits: basicvsr.small`"
    if location[0] == "priors":
        text += prior_presets.advice(fault["input"])
    return f"{text}."


def _describe_key(fault: ErrorDetails, schema: Schema, depth: int) -> str:
    """Quote the name of a missing key, followed by the keys that its value must have.

    An example is `'optimiser' (with kind, betas, decay)`. The user thus learns all that is needed
    from one message. The first `depth` keys of the path are left out of the name.
    """
    keys, nodes = _follow(schema, fault["loc"])
    if fault["type"] == "union_tag_not_found":
        return repr(".".join([*keys[depth:], _tag_key(fault)]))
    quoted = repr(".".join(keys[depth:]))
    value = _all_options(schema, nodes)[0]
    is_list = isinstance(value.get("items"), dict)
    kinds = _options(schema, value["items"]) if is_list else _all_options(schema, nodes)
    needed = []
    for key in kinds[0].get("required", []):
        tag = kinds[0]["properties"][key].get("const")
        needed.append(f"{key}: {tag}" if tag else key)
    if not needed:
        return quoted
    example = "e.g. " if len(kinds) > 1 else ""
    container = "a list, each item " if is_list else ""
    return f"{quoted} ({container}{example}with {', '.join(needed)})"


def _follow(schema: Schema, location: Location) -> tuple[list[str], list[Schema]]:
    """Resolve a pydantic error location to the keys in the file and the schemas at that place.

    For unions, pydantic adds the name of the member to the location; such parts are not keys of the
    file.
    """
    keys, nodes = [], [schema]
    for part in location:
        options = _all_options(schema, nodes)
        members = [option for option in options if _is_member(option, part)]
        if members:
            nodes = members
            continue
        children = []
        for option in options:
            children += _children(option, part)
        if children:
            keys.append(str(part))
            nodes = children
    return keys, nodes


def _options(schema: Schema, node: Schema) -> list[Schema]:
    """The schemas that a node stands for, with references and unions resolved."""
    if "$ref" in node:
        return _options(schema, schema["$defs"][node["$ref"].rsplit("/", 1)[1]])
    members = node.get("oneOf") or node.get("anyOf")
    return _all_options(schema, members) if members else [node]


def _all_options(schema: Schema, nodes: Sequence[Schema]) -> list[Schema]:
    """The `_options` of several nodes in one list."""
    options = []
    for node in nodes:
        options += _options(schema, node)
    return options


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
