"""Lets a stage depend on params that no file of the user has, such as those of a comparison.

DVC reads a stage's params from files. So cells.json gets a copy of the params of each such stage,
and the stage's entry names the file: `params` is params.yaml or cells.json, and `recipes` is the
file of its `recipe`. In cells.json, the recipe files are the sections `recipes` and `methods`.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pipelines.graph.kind import Entry, StageKind
from pipelines.params import FILES, Params
from pipelines.support.checkout import CELLS

_SECTIONS = {file.as_posix(): section for section, file in FILES.items()}


def locate(kind: StageKind, entry: Entry, loaded: Params) -> tuple[dict[str, str], dict[str, Any]]:
    """Find the files of a stage's params.

    Returns:
        The values of its entry that name the files, and the params that cells.json must have for
        it, by dotted key.
    """
    item = kind.item(entry)
    places: dict[str, str] = {}
    copied: dict[str, Any] = {}
    keys = [
        item[param.slot] if param.slot else param.at(entry.key, **item)
        for param in kind.params
        if param.file == "params.yaml"
    ]
    if keys:
        are_written = all(map(loaded.expanded.is_written, keys))
        places["params"] = "params.yaml" if are_written else CELLS.name
        copied |= {} if are_written else {key: loaded.expanded.value(key) for key in keys}
    for param in kind.params:
        if param.file in _SECTIONS:
            recipe = param.at(entry.key, **item)
            key = f"{_SECTIONS[param.file]}.{recipe}"
            if "@" in recipe:  # see `Params.profile_name`
                profile = loaded.profile_of(recipe.partition("@")[2])
                copied[key] = profile.model_dump(mode="json", exclude_defaults=True)
            elif not loaded.expanded.is_written(key):
                copied[key] = loaded.expanded.value(key)
            places["recipes"], places["recipe"] = (
                (CELLS.name, key) if key in copied else (param.file, recipe)
            )
    return places, copied


def nested(values: Mapping[str, Any]) -> dict[str, Any]:
    """Turn values by dotted key into nested mappings. A value stands for all keys inside it."""
    tree: dict[str, Any] = {}
    for key in sorted(values):
        *outer, last = key.split(".")
        if not any(".".join(outer[: depth + 1]) in values for depth in range(len(outer))):
            section = tree
            for part in outer:
                section = section.setdefault(part, {})
            section[last] = values[key]
    return tree
