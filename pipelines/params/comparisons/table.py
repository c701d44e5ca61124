"""Reads `methods.yaml` of this folder: the budgets, and what each paper's method needs."""

from __future__ import annotations

from functools import cache
from pathlib import Path
from typing import Any

import yaml

from pipelines.params.base import Strict
from pipelines.params.comparisons.schema import Size


class Stage(Strict):
    """One of the trainings of a method.

    Attributes:
        share: its part of the comparison's steps.
        keeps: the keys of its profile's recipe that the budget does not replace.
        training: keys that adapt the profile's recipe to the comparison's samples.
        from_latents: whether its paper trains it on the stored latents of the stage before.
    """

    method: str
    profile: str
    share: float = 1
    keeps: list[str] = []
    training: dict[str, Any] = {}
    from_latents: bool = False


class Needs(Strict):
    """What a method needs at one size.

    Attributes:
        stages: its trainings in order. Each starts from the one before.
        prior: the priors that its last stage reads, and its other stages of the same network.
        parts: the entries of `Table.parts` that its first stage starts from; at most two.
        weights: the shipped weights of its last stage. They have the `parts` in them.
        own_budget: if it fine-tunes a large pretrained model, the keys of its recipes that replace
            those of the size's budget. It then has the steps of its recipes too.
        keeps_profiles: whether its stages train these profiles even on a data set that has others.
    """

    stages: list[Stage]
    prior: list[str] = []
    parts: list[str] = []
    weights: str | None = None
    own_budget: list[str] = []
    keeps_profiles: bool = False

    def of_generation(self, generation: int) -> Needs:
        """The same with the profiles and weights of a `generation`. The first's names lack `_v2`."""
        if generation > 1:
            return self
        stages = [
            stage.model_copy(update={"profile": stage.profile.removesuffix("_v2")})
            for stage in self.stages
        ]
        weights = self.weights and self.weights.removesuffix("_v2")
        return self.model_copy(update={"stages": stages, "weights": weights})


class Method(Strict):
    """A paper's method. `note` says how it differs on ordinary video."""

    title: str
    note: str | None = None
    small: Needs
    published: Needs


class DataSet(Strict):
    """How the papers train and test on a published data set.

    Attributes:
        test: the keys of its entry of `tests` that differ from those of other corpora.
        training: keys that replace those of the size's budget.
        largest_sample: the highest `clip_length` and `crop` that fit its clips.
        profile: the name of the papers' profiles for it, in place of `published`.
        only_tested: whether it lacks the training clips that its kind of corpus can have.
    """

    test: dict[str, Any] = {}
    training: dict[str, Any] = {}
    largest_sample: dict[str, int] = {}
    profile: str | None = None
    only_tested: bool = False


class Table(Strict):
    """The content of the file, whose comments explain each key."""

    budgets: dict[Size, dict[str, Any]]
    precisions: dict[Size, str]
    default_recipes: dict[Size, dict[str, Any]]
    data_sets: dict[str, DataSet]
    searches: dict[Size, dict[str, list[Any]]]
    priors: dict[Size, dict[str, str]]
    parts: dict[str, dict[str, Any]]
    methods: dict[str, Method]
    networks: dict[str, dict[Size, Needs]]
    references: dict[str, dict[str, Any]]

    @property
    def by_shipped_weights(self) -> dict[str, Needs]:
        """The needs of the small methods of every generation, by the name of their weights."""
        small = [method.small for method in self.methods.values()]
        every = [needs.of_generation(generation) for generation in (2, 1) for needs in small]
        return {needs.weights: needs for needs in every if needs.weights}


@cache
def table() -> Table:
    """The table that comes with the package."""
    text = Path(__file__).with_name("methods.yaml").read_text(encoding="utf-8")
    return Table.model_validate(yaml.load(text, yaml.CSafeLoader))
