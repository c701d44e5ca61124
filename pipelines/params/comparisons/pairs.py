"""Decides which corpora and degradations the methods of a comparison are trained and tested on."""

from __future__ import annotations

from pydantic_core import to_jsonable_python

from pipelines.params.base import Split
from pipelines.params.comparisons import data_sets
from pipelines.params.comparisons.generated import Generated
from pipelines.params.comparisons.schema import Comparison
from pipelines.params.corpora import GIVEN, RENDERED
from pipelines.params.splits import splits
from pipelines.support.errors import VSRError, unknown


def corpora_with(split: Split, comparison: Comparison, generated: Generated) -> list[str]:
    """Those of a comparison's corpora that have clips in a split.

    A corpus under `tests` is tested on the split that is named there, and a published data set
    on that of its papers.

    Raises:
        VSRError: a corpus is not defined, or none has such clips.
    """
    written = generated.written
    found = []
    for name in comparison.corpora:
        if name not in written.corpora:
            raise unknown("corpus", name, written.corpora)
        data_set = data_sets.of(name, comparison, generated)
        available = set() if data_set.only_tested else splits(written.corpora[name])
        if name in written.tests.corpora or data_set.test:
            available.add("test")
        if split in available:
            found.append(name)
    if not found:
        remedy = "set its `split` to train"
        if split == "test":
            remedy = "add `hold_out: {validation: 1, test: 4}` to it"
        raise VSRError(
            f"{' and '.join(comparison.corpora)} has no {split} clips: {remedy}, or list another "
            "corpus too."
        )
    return found


def check_known(degradation: str, generated: Generated) -> None:
    """Raise `VSRError` unless a degradation is a recipe, or comes with a corpus."""
    if degradation not in (GIVEN, RENDERED, *generated.written.recipes):
        raise unknown("degradation", degradation, generated.written.recipes)


def with_all_frames(degradation: str, generated: Generated) -> str:
    """The name of a degradation without its temporal steps, such as `bi_x4` for `bi_x4_t2`.

    If no recipe has the remaining steps, one is added.

    Raises:
        VSRError: there is no such degradation.
    """
    recipes = generated.written.recipes
    check_known(degradation, generated)
    if degradation not in recipes:
        return degradation
    spatial = [step for step in recipes[degradation] if step.op != "temporal"]
    for name in degradation, *recipes:
        if recipes[name] == spatial:
            return name
    steps = to_jsonable_python(spatial, exclude_none=True)
    return generated.add("recipes", f"{degradation}_all_frames", steps)


def networks_to_train(
    comparison: Comparison, generated: Generated
) -> list[tuple[list[str], list[str]]]:
    """For each network of one method and seed: the degradations it learns, and is tested under."""
    tested_by_learnt: dict[str, list[str]] = {}
    for name in comparison.degradations:
        tested_by_learnt.setdefault(with_all_frames(name, generated), []).append(name)
    if comparison.train == "each":
        return [([learnt], tested) for learnt, tested in tested_by_learnt.items()]
    return [(sorted(tested_by_learnt), [*comparison.degradations, *comparison.curves])]
