"""Says beside the table of gains why a metric cannot be chosen there, such as LPIPS."""

from __future__ import annotations

from collections.abc import Sequence

from pipelines.evaluation.results import Cell
from pipelines.params import Params
from pipelines.report.analysis import tables


def sentences(params: Params, cells: Sequence[Cell]) -> list[str]:
    """One sentence for each metric that a suite asks for, but that the scoring skipped.

    It gives the reason of the first result that lacks the metric, and counts these results unless
    all lack it. `cells` come from `same_frames.current`.
    """
    asked: dict[str, list[Cell]] = {}
    for pair in tables.tested_pairs(params):
        results = [cell for cell in tables.on_pair(cells, pair) if cell.applicable]
        for metric in tables.shown_metrics(params, pair):
            asked.setdefault(metric, []).extend(results)
    said = []
    for metric, results in asked.items():
        reasons = [cell.lead.skipped[metric] for cell in results if metric in cell.lead.skipped]
        if not reasons:
            continue
        share = ""
        if len(reasons) < len(results):
            share = f" for {len(reasons)} of {len(results)} results"
        said.append(f"Not scored{share}: {tables.heading(metric).label} {reasons[0]}.")
    return said
