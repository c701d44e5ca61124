"""A verdict on every published figure that has a measured value beside it: reproduced, differs, or not comparable."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Literal, get_args

from pipelines import metrics
from pipelines.evaluation import protocols
from pipelines.params import Params
from pipelines.report.papers import figures
from pipelines.report.papers.comparable import comparable, other_setting
from pipelines.report.papers.figures import Figure
from pipelines.results import Cell

Kind = Literal["reproduced", "differs", "not comparable"]

TOLERANCES = {"psnr": 0.02, "ssim": 0.0005}
"""How far a value may be from the published one. A figure with fewer digits gets half a unit of its last digit, as do other metrics."""

TOLERANCE = (
    "A figure is reproduced within 0.02 dB or 0.0005 SSIM, or within half a unit of its last digit."
)

COLUMNS = ("Method", "Test pair", "Metric", "Measured", "Published", "Verdict", "Source")
"""The headings of `Verdict.cells`."""


@dataclass(frozen=True)
class Verdict:
    """A measured value against its published figure. `why` says why they are not comparable, or on what grounds they are; `others` are
    further figures for the same value."""

    cell: Cell
    metric: str
    measured: float
    figure: Figure
    kind: Kind
    why: str
    others: tuple[Figure, ...] = ()

    @property
    def difference(self) -> float:
        """Measured minus published."""
        return self.measured - self.figure.value

    def __str__(self) -> str:
        if self.kind == "differs":
            metric = metrics.get(self.metric)
            return (
                f"differs by {self.difference:+.{metric.decimals}f} {metric.unit}".rstrip().replace(
                    "-", "−"
                )
            )
        return self.kind if self.kind == "reproduced" else f"{self.kind}: {self.why}"

    def cells(self) -> tuple[str, ...]:
        """As a row of a table, under `COLUMNS`."""
        metric, cell = metrics.get(self.metric), self.cell
        measured = f"{self.measured:.{metric.decimals}f}"
        return (
            cell.method,
            f"{cell.corpus} · {cell.degradation}",
            metric.label,
            measured,
            self.figure.text,
            str(self),
            self.figure.where,
        )


def judge(params: Params, cell: Cell, protocol: str, metric: str) -> Verdict | None:
    """The verdict on a value of a result; None if it lacks the value or nothing is published for it."""
    value = cell.protocols[protocol].metrics.get(metric)
    found = _figures(cell, protocol, metric)
    if value is None or not found:
        return None
    figure, *others = found
    if figure.of_file:
        reasons = other_setting(cell, protocol)
        like, why = not reasons, "; ".join(reasons) or f"reported for the weights {cell.weights}"
    else:
        like, why = comparable(cell, params.methods, protocol)
    if like and figure.misprint:
        like, why = False, "the figure is a misprint"
    within = max(TOLERANCES.get(metric, 0), 0.5 * 10 ** -len(figure.text.partition(".")[2]))
    kind: Kind = (
        "not comparable"
        if not like
        else "reproduced"
        if abs(value - figure.value) <= within + 1e-12
        else "differs"
    )
    return Verdict(cell, metric, value, figure, kind, why, tuple(others))


def of_results(params: Params, cells: Iterable[Cell]) -> list[Verdict]:
    """The verdicts on the results that params.yaml names, in the order of its methods."""
    named = [
        cell
        for cell in cells
        if cell.corpus in params.tests.corpora and cell.degradation in params.tests.degradations
    ]
    return [
        one
        for method in params.tested
        for cell in named
        if cell.method == method
        for one in of_result(params, cell)
    ]


def of_result(params: Params, cell: Cell) -> list[Verdict]:
    """One verdict per published figure, by the protocol that is comparable with it if there is one."""
    found: dict[tuple[str, Figure], Verdict] = {}
    for protocol in sorted(cell.protocols, key=lambda name: name != cell.lead_protocol):
        for metric in sorted(cell.protocols[protocol].metrics.keys() & metrics.METRICS):
            one = judge(params, cell, protocol, metric)
            if one and (
                (metric, one.figure) not in found
                or found[metric, one.figure].kind == "not comparable" != one.kind
            ):
                found[metric, one.figure] = one
    return list(found.values()) or _on_the_other_channel(cell)


def count(found: Sequence[Verdict]) -> str:
    """How many verdicts there are of each kind, as a sentence."""
    counts = Counter(one.kind for one in found)
    parts = [
        f"{counts[kind]} {'differ' if kind == 'differs' and counts[kind] != 1 else kind}"
        for kind in get_args(Kind)
    ]
    return f"Published figures: {', '.join(parts)}."


def _figures(cell: Cell, protocol: str, metric: str) -> list[Figure]:
    known = metrics.METRICS.get(metric)
    return [
        figure
        for figure in figures.of_result(cell, protocol, metric)
        if known and figure.unit == known.unit
    ]


def _on_the_other_channel(cell: Cell) -> list[Verdict]:
    """The verdicts on a result that is scored only on another channel than its published figures."""
    if not cell.applicable or cell.lead_protocol is None:
        return []
    ours = protocols.get(cell.lead_protocol).channel
    theirs = "y" if ours == "rgb" else "rgb"
    why = f"protocol {cell.lead_protocol} scores {ours.upper()}, the figure is of {theirs.upper()}"
    return [
        Verdict(cell, metric, value, figure, "not comparable", why)
        for metric, value in cell.lead.metrics.items()
        for figure in _figures(cell, theirs, metric)[:1]
    ]
