"""Writes the former defaults of comparisons into params.yaml, so that their trainings stay current.

If a release changes a default that reaches the key of a training, add a line to `_DEFAULTS`.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path

from pipelines.params import Params
from pipelines.runtime.dvc import releases
from pipelines.tools.migration.params1 import PARAMS
from pipelines.workspace import yaml_editor


@dataclass(frozen=True)
class _Default:
    """What a key of a comparison meant before the release `changed_in`.

    `matters` takes the params and the name of a comparison, and says whether today's value would
    change any of its trainings.
    """

    changed_in: str
    key: str
    former: object
    matters: Callable[[Params, str], bool] = lambda loaded, comparison: True


def _is_searched_unasked(loaded: Params, comparison: str) -> bool:
    rows = [name for name, place in loaded.compared.items() if place.comparison == comparison]
    is_searched = any(loaded.experiments[name].search for name in rows)
    return is_searched and not loaded.comparisons[comparison].grid


_DEFAULTS = (
    _Default("0.12", "validations", 2),
    _Default("0.12", "tune", False, _is_searched_unasked),
)


def pin(root: Path, texts: Mapping[Path, str], release: str | None) -> tuple[str, list[str]]:
    """Give each comparison the defaults that it had under a `release`.

    A value that the file has already is replaced, since `git pull` may have brought it.

    Args:
        root: the workspace.
        texts: the texts of params.yaml and the recipe files, keyed by path.
        release: the one that wrote dvc.lock, see `releases.of_lock`.

    Returns:
        The new text of params.yaml, and a line for the user about each key.
    """
    values = yaml_editor.values_of(texts[PARAMS])
    if not values.get("comparisons"):
        return texts[PARAMS], []
    loaded = yaml_editor.check(root, texts)
    lines = []
    for name, comparison in values["comparisons"].items():
        for default in _DEFAULTS:
            has_changed = releases.precedes(release, default.changed_in)
            is_pinned = comparison.get(default.key) == default.former
            if has_changed and not is_pinned and default.matters(loaded, name):
                comparison[default.key] = default.former
                lines.append(
                    f"{PARAMS}: comparisons.{name} gets `{default.key}: "
                    f"{json.dumps(default.former)}`, with which it was trained"
                )
    return yaml_editor.with_values(texts[PARAMS], values) if lines else texts[PARAMS], lines
