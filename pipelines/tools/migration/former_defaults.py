"""Writes the former defaults of comparisons into params.yaml, so that their trainings stay current.

If a release changes a default that reaches the key of a training, add a line to `_DEFAULTS`.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from functools import cache, partial
from pathlib import Path

from pipelines.graph.stage_name import StageName
from pipelines.params import Params
from pipelines.runtime.dvc import releases
from pipelines.tools.migration.params1 import PARAMS
from pipelines.workspace import yaml_editor


@dataclass(frozen=True)
class _Default:
    """What a key of a comparison meant before the release `changed_in`.

    `matters` takes the params and the name of a comparison, and says whether today's value would
    change any of its trainings. With `only_if_begun`, today's value is so much better that a
    comparison keeps the former one only if it would lose work.
    """

    changed_in: str
    key: str
    former: object
    matters: Callable[[Params, str], bool] = lambda loaded, comparison: True
    only_if_begun: bool = False


def _is_searched_unasked(loaded: Params, comparison: str) -> bool:
    rows = [name for name, place in loaded.compared.items() if place.comparison == comparison]
    is_searched = any(loaded.experiments[name].search for name in rows)
    return is_searched and not loaded.comparisons[comparison].grid


def _with_default(root: Path, texts: Mapping[Path, str], default: _Default) -> Params:
    """The params as they are expanded if every comparison has a former default."""
    values = yaml_editor.values_of(texts[PARAMS])
    for comparison in values["comparisons"].values():
        comparison[default.key] = default.former
    text = yaml_editor.with_values(texts[PARAMS], values)
    return yaml_editor.check(root, {**texts, PARAMS: text})


def _loses_work(former: Params, loaded: Params, comparison: str, begun: Collection[str]) -> bool:
    """Whether a comparison has `begun` to train, and today's params train or test it otherwise."""
    rows = [place for place in former.compared.values() if place.comparison == comparison]
    names = [name for row in rows for name in row.stages]
    if {StageName(stage).key for stage in begun}.isdisjoint(names):
        return False

    def settings(params: Params) -> list[object]:
        tests = [params.tests.corpora[name] for name in params.suites[comparison].corpora]
        trained = [name for name in names if name in params.experiments]
        starts = [params.experiments[name].start for name in trained]
        return [tests, starts, list(map(params.profile_of, trained))]

    return settings(former) != settings(loaded)


_DEFAULTS = (
    _Default("0.12", "validations", 2),
    _Default("0.12", "tune", False, _is_searched_unasked),
    _Default("0.12", "conventions", False, only_if_begun=True),
    _Default("0.12", "generation", 1, only_if_begun=True),
)


def pin(
    root: Path, texts: Mapping[Path, str], release: str | None, begun: Collection[str] = ()
) -> tuple[str, list[str]]:
    """Give each comparison the defaults that it had under a `release`.

    A value that the file has already is replaced, since `git pull` may have brought it.

    Args:
        root: the workspace.
        texts: the texts of params.yaml and the recipe files, keyed by path.
        release: the one that wrote dvc.lock, see `releases.of_lock`.
        begun: the stages that have finished or were interrupted.

    Returns:
        The new text of params.yaml, and a line for the user about each key.
    """
    values = yaml_editor.values_of(texts[PARAMS])
    if not values.get("comparisons"):
        return texts[PARAMS], []
    loaded = yaml_editor.check(root, texts)
    expanded_with = cache(partial(_with_default, root, texts))

    def matters(default: _Default, comparison: str) -> bool:
        if not default.only_if_begun:
            return default.matters(loaded, comparison)
        return bool(begun) and _loses_work(expanded_with(default), loaded, comparison, begun)

    lines = []
    for name, comparison in values["comparisons"].items():
        for default in _DEFAULTS:
            has_changed = releases.precedes(release, default.changed_in)
            is_pinned = comparison.get(default.key) == default.former
            if has_changed and not is_pinned and matters(default, name):
                comparison[default.key] = default.former
                lines.append(
                    f"{PARAMS}: comparisons.{name} gets `{default.key}: "
                    f"{json.dumps(default.former)}`, with which it was trained"
                )
    return yaml_editor.with_values(texts[PARAMS], values) if lines else texts[PARAMS], lines
