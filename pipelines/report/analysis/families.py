"""Families of degradations that differ in a single setting, the x axis of a robustness curve."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from pydantic import BaseModel

NAMES = {
    "crf": "CRF",
    "sigma": "blur, standard deviation in pixels",
    "scale": "scale",
    "quality": "JPEG quality",
}
"""Axis labels for settings whose name is not clear enough."""


@dataclass(frozen=True)
class Family:
    """Degradations that differ only in `setting`.

    `of` holds (value of the setting, degradation name) pairs in ascending order.
    """

    setting: str
    of: tuple[tuple[float, str], ...]

    @property
    def label(self) -> str:
        name = self.setting.rpartition(".")[2]
        return NAMES.get(name, name.replace("_", " "))


def families(recipes: Mapping[str, Sequence[BaseModel]], names: Sequence[str]) -> list[Family]:
    """Group the degradations `names` into families whose recipes differ in a single number.

    The families are ordered by their first members.

    Args:
        recipes: steps by the name of the degradation.
        names: the candidates. Those without a recipe, which come with their corpus, are ignored.
    """
    # Two degradations meet in a group if they agree in everything but one number.
    groups: dict[tuple[str, frozenset[tuple[str, object]]], dict[float, str]] = defaultdict(dict)
    for name in filter(recipes.__contains__, names):
        settings = dict(_settings([step.model_dump() for step in recipes[name]]))
        for key, value in settings.items():
            if isinstance(value, int | float) and not isinstance(value, bool):
                rest = frozenset(item for item in settings.items() if item[0] != key)
                groups[key, rest].setdefault(float(value), name)
    return [
        Family(key, tuple(sorted(members.items())))
        for (key, _), members in groups.items()
        if len(members) > 1
    ]


def _settings(value: object, place: str = "") -> Iterator[tuple[str, object]]:
    """Yield (dotted path, scalar) for every scalar in nested dicts, lists and tuples."""
    if isinstance(value, dict):
        for key, child in value.items():
            yield from _settings(child, f"{place}.{key}")
    elif isinstance(value, list | tuple):
        for index, child in enumerate(value):
            yield from _settings(child, f"{place}.{index}")
    else:
        yield place, value
