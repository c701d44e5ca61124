"""Describes the search that chose keys of a network's recipe, as tags and as a table."""

from __future__ import annotations

from collections.abc import Mapping

from pipelines.report.render.markdown_text import escape, grid
from pipelines.runtime.tracking.membership import Changes
from pipelines.training.saved_network import Search, SearchPoint

CHOSEN, AT_EDGE, POINTS = "Search chose", "Search at edge", "Search points"
"""The tags with the chosen values, the keys that are at the edge, and the points' scores."""


def tags(search: Search | None) -> Changes:
    """The tags of a network's runs. Without a search, they are all None."""
    if search is None:
        return dict.fromkeys((CHOSEN, AT_EDGE, POINTS))
    points = "; ".join(f"{_values(each['values'])}: {_score(each)}" for each in search["points"])
    return {
        CHOSEN: _values(search["chosen"]),
        AT_EDGE: ", ".join(search["at_edge"]) or "no",
        POINTS: f"{points} (validation PSNR after {search['steps']:,} steps)",
    }


def markdown(search: Search) -> str:
    """A table of the points with their validation PSNR, in which the chosen one is marked."""
    outcome = "chosen"
    if search["at_edge"]:
        outcome += f", at the edge of {', '.join(search['at_edge'])}"
    rows = []
    for point in search["points"]:
        remark = outcome if point["values"] == search["chosen"] else ""
        rows.append([escape(_values(point["values"])), _score(point), escape(remark)])
    return grid(["Point", f"Validation PSNR after {search['steps']:,} steps", ""], rows)


def _values(values: Mapping[str, object]) -> str:
    return ", ".join(f"{key} {value}" for key, value in values.items())


def _score(point: SearchPoint) -> str:
    return "diverged" if point["psnr"] is None else f"{point['psnr']:.2f} dB"
