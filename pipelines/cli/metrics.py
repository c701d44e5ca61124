"""The list of metrics, as `vsr score --list-metrics` prints it."""

from __future__ import annotations

import json
import sys
from typing import Any


def print_metrics(as_json: bool) -> None:
    """Print all metrics as a table or as JSON."""
    import math

    from pipelines.evaluation.metrics import METRICS, own_metric, unavailable

    entries: list[dict[str, Any]] = [
        {
            "name": metric.name,
            "what": metric.label + (f" in {metric.unit}" if metric.unit else ""),
            "better": "higher" if metric.higher_is_better else "lower",
            "range": [end if math.isfinite(end) else None for end in (metric.low, metric.high)],
            "reference": metric.reference,
            "weights": list(metric.weights),
            "unavailable": unavailable(metric),
            "licence": metric.licence,
            "source": metric.source,
        }
        for metric in (METRICS | own_metric.defined()).values()
    ]
    if as_json:
        print(json.dumps(entries))
        return
    from rich import box
    from rich.console import Console
    from rich.table import Table
    from rich.text import Text

    table = Table(box=box.SIMPLE_HEAD, pad_edge=False)
    for heading in ("metric", "what", "better", "range", "truth", "weights", "here", "licence"):
        table.add_column(heading, overflow="fold")
    for entry in entries:
        low, high = entry["range"]
        cells = (
            entry["name"],
            entry["what"],
            entry["better"],
            _describe_range(low, high),
            "needed" if entry["reference"] else "not needed",
            ", ".join(entry["weights"]) or "none",
            "no" if entry["unavailable"] else "yes",
            entry["licence"],
        )
        table.add_row(*(Text(cell) for cell in cells))
    # Do not wrap lines in a pipe.
    Console(width=None if sys.stdout.isatty() else 1000).print(table)
    for entry in entries:
        if entry["unavailable"]:
            print(f"{entry['name']} cannot be computed here: {entry['unavailable']}")


def _describe_range(low: float | None, high: float | None) -> str:
    """Describe a metric's range of values. An end is None if it is infinite."""
    if low is None:
        return "unknown"
    return f"from {low:g}" if high is None else f"{low:g} to {high:g}"
