"""The ranks and gains as one page among the report's artifacts.

MLflow applies a saved view only when its address is first opened. This page also survives a reload.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from pipelines.runtime import branches, tracking
from pipelines.runtime.tracking import membership, views
from pipelines.runtime.tracking.connection import connect, translate_errors

REPORTS = "vsr/reports"

NAME = "lasting-ranks"
"""Its name among the addresses of the views."""

_FILE = "ranks.html"
_TAG = "vsr.ranks"
"""The tag of a report that has the page."""


@dataclass(frozen=True)
class Row:
    """One result: its `run`'s name, what the table says, and the gain as a number for the bar."""

    run: str
    rank: str
    method: str
    gain: str
    value: float
    colour: str
    budget: str = ""
    """How it was not trained like the other ranked methods, if it was not."""


@dataclass(frozen=True)
class Ranking:
    """The rows of the view `name`, by their test pair in words. `heading` is that of the gains."""

    name: str
    title: str
    heading: str
    rows: Mapping[str, Sequence[Row]]

    def bar(self, row: Row) -> tuple[int, int]:
        """The left edge and the width of a row's bar, in percent. All bars share one axis."""
        values = [0.0]
        for rows in self.rows.values():
            values += [each.value for each in rows if math.isfinite(each.value)]
        low, span = min(values), max(values) - min(values)
        if not span or not math.isfinite(row.value):
            return 0, 0
        return round(100 * (min(row.value, 0) - low) / span), round(100 * abs(row.value) / span)


def log(report: tracking.Run, rankings: Sequence[Ranking], unranked: Sequence[str]) -> None:
    """Give a report's run the page, which begins with the sentences `unranked`.

    Raises `VSRError` if MLflow fails.
    """
    from jinja2 import Template

    source = Path(__file__).with_suffix(".html.j2").read_text(encoding="utf-8")
    template = Template(source, autoescape=True, trim_blocks=True)
    page = template.render(rankings=rankings, unranked=unranked)
    with TemporaryDirectory() as folder:
        Path(folder, _FILE).write_text(page, encoding="utf-8")
        report.artifact(Path(folder, _FILE))
    report.tag({_TAG: _FILE})


def address() -> str | None:
    """The URL fragment of this git branch's page, if it has one. Raises `VSRError` if MLflow fails."""
    on_branch = views.having(membership.tag_of(branches.current().name))
    for run in tracking.find_runs(REPORTS, f"{views.having(_TAG)} AND {on_branch}"):
        with translate_errors(run.uri):
            experiment = connect(run.uri).get_run(run.id).info.experiment_id
        return f"#/experiments/{experiment}/runs/{run.id}/artifacts/{_FILE}?{views.MODEL_TRAINING}"
    return None
