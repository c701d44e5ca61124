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
        part: the entry of `Table.parts` that its first stage starts from.
        weights: the shipped weights of its last stage. They have the `part` in them.
    """

    stages: list[Stage]
    prior: list[str] = []
    part: str | None = None
    weights: str | None = None


class Method(Strict):
    """A paper's method. `note` says how it differs on ordinary video."""

    title: str
    note: str | None = None
    small: Needs
    published: Needs


class Table(Strict):
    """The content of the file, whose comments explain each key."""

    budgets: dict[Size, dict[str, Any]]
    default_recipe: dict[str, Any]
    searches: dict[Size, dict[str, list[Any]]]
    priors: dict[Size, dict[str, str]]
    parts: dict[str, dict[str, Any]]
    methods: dict[str, Method]
    references: dict[str, dict[str, Any]]


@cache
def table() -> Table:
    """The table that comes with the package."""
    text = Path(__file__).with_name("methods.yaml").read_text(encoding="utf-8")
    return Table.model_validate(yaml.load(text, yaml.CSafeLoader))
