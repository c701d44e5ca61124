"""Lists the outdated results, which the report's tables, rankings and verdicts leave out."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable

from pipelines.evaluation.results import Cell
from pipelines.params import Params
from pipelines.report.analysis import tables
from pipelines.support.spreadsheets import to_csv

COLUMNS = ("method", "test pair", "outdated scores", "reason", "to renew it")

Row = tuple[str, str, str, str, str]


def rows(params: Params, cells: Iterable[Cell]) -> list[Row]:
    """Return a table row under `COLUMNS` for each outdated result.

    Results are skipped if params.yaml does not test their method, corpus or degradation.
    """
    return [
        (
            cell.method,
            f"{cell.corpus}/{cell.degradation}",
            _scores(cell),
            cell.outdated,
            _command(params, cell),
        )
        for cell in cells
        if cell.outdated
        and cell.method in params.tested
        and cell.corpus in params.tests.corpora
        and cell.degradation in params.tests.degradations
    ]


def count(listed: list[Row]) -> str:
    """The sentence that says how many results are left out; empty if none is."""
    subject = "1 result is" if len(listed) == 1 else f"{len(listed)} results are"
    return f"{subject} outdated, and left out of all rankings and verdicts." if listed else ""


def lines(params: Params, cells: Iterable[Cell]) -> list[str]:
    """Describe the outdated results for a terminal, in one line per method and reason."""
    groups = defaultdict(list)
    for method, pair, scores, reason, command in rows(params, cells):
        groups[method, reason, command].append(f"{pair} ({scores})")
    return [
        f"Outdated, and left out: {method} on {', '.join(pairs)}, as {reason}. Run `{command}`."
        for (method, reason, command), pairs in groups.items()
    ]


def as_csv(listed: list[Row]) -> str:
    """The rows as a CSV file."""
    return to_csv([COLUMNS, *listed])


def _scores(cell: Cell) -> str:
    """A result's means as text: `PSNR 27.24, SSIM 0.8251`."""
    if not cell.applicable:
        return "not applicable"
    headings = ((tables.heading(name), value) for name, value in cell.lead.metrics.items())
    return ", ".join(f"{metric.label} {metric.write(value)}" for metric, value in headings)


def _command(params: Params, cell: Cell) -> str:
    """The shortest command that renews a result."""
    suites = [suite for suite in params.suites.values() if cell.method in suite.methods]
    # A method's name stands only for the pairs of its suites.
    if not suites or any(
        cell.corpus in suite.corpora and cell.degradation in suite.degradations for suite in suites
    ):
        return f"vsr repro {cell.method}"
    return f"vsr repro score@{cell.method}-{cell.corpus}-{cell.degradation}"
