"""Chooses keys of a recipe by the records of short trainings, the points of a search."""

from __future__ import annotations

import json
import math
from collections.abc import Mapping, Sequence
from typing import Any

from pipelines.training.saved_network import Record, Search, SearchPoint

DIVERGED = "it diverged, so it has lost its search and these are its initial weights"
"""The item of `failures` in the record of a point whose loss or gradient was not finite."""


def has_diverged(record: Record) -> bool:
    """Whether a record is that of a point that diverged, or of a join with such a point."""
    return any(DIVERGED in part.get("failures", ()) for part in record.get("parts", [record]))


def point_of(values: Mapping[str, Any], record: Record) -> SearchPoint:
    """The outcome of the training that tried these `values`, given its record."""
    psnr = record.get("validation_psnr", math.nan)
    return {"values": dict(values), "psnr": None if math.isnan(psnr) else psnr}


def winner(points: Sequence[SearchPoint]) -> SearchPoint | None:
    """The first point with the best PSNR; None if all have diverged."""
    finished = [point for point in points if point["psnr"] is not None]
    return max(finished, key=lambda point: point["psnr"] or 0.0, default=None)


def conclude(points: Sequence[SearchPoint], steps: int) -> Search | None:
    """Describe a search whose `points` were trained for `steps`; None if all have diverged."""
    best = winner(points)
    if best is None:
        return None
    at_edge = []
    for key, value in best["values"].items():
        tried = [point["values"].get(key) for point in points]
        numbers = [each for each in tried if each is not None and type(each) in (int, float)]
        if value in numbers and value in (min(numbers), max(numbers)):
            at_edge.append(key)
    return {"steps": steps, "points": list(points), "chosen": best["values"], "at_edge": at_edge}


def describe(search: Search) -> str:
    """Say in a sentence what a search chose, and whether a wider one might choose better."""
    chosen = ", ".join(f"{key}: {json.dumps(value)}" for key, value in search["chosen"].items())
    text = f"the best of {len(search['points'])} points of its search has {chosen}"
    if search["at_edge"]:
        text += f", at the edge: add values of {' and '.join(search['at_edge'])} to `tune`"
    return text
