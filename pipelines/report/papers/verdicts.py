"""Judges measured values against published figures: reproduced, differs, or not comparable."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Literal, get_args

from pipelines.evaluation import metrics, protocols
from pipelines.evaluation.results import Cell
from pipelines.params import Params
from pipelines.report.papers import figures, rivals
from pipelines.report.papers.comparable import comparable, other_setting
from pipelines.report.papers.figures import Figure

Kind = Literal["reproduced", "differs", "not comparable"]

TOLERANCES = {"psnr": 0.02, "ssim": 0.0005}
"""How far a value may be from the published one and still reproduce it.

The tolerance is at least half a unit of the figure's last digit, for other metrics too.
"""

TOLERANCE = (
    "A figure is reproduced within 0.02 dB or 0.0005 SSIM, or within half a unit of its last digit."
)

COLUMNS = ("Method", "Test pair", "Metric", "Measured", "Published", "Verdict", "Source")
"""The headings of `Verdict.cells`."""


@dataclass(frozen=True)
class Verdict:
    """The comparison of a measured value with its published figure.

    `why` gives the reasons why they are or are not comparable. `others` are further published
    figures for the same value.
    """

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
            amount = f"{self.difference:+.{metric.decimals}f} {metric.unit}".rstrip()
            return f"differs by {amount.replace('-', '−')}"
        return self.kind if self.kind == "reproduced" else f"{self.kind}: {self.why}"

    def cells(self) -> tuple[str, ...]:
        """Format the verdict as a table row under `COLUMNS`."""
        metric = metrics.get(self.metric)
        cell = self.cell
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
    """Compare a result's metric value with its published figure; None if either is missing."""
    value = cell.protocols[protocol].metrics.get(metric)
    candidates = _figures(cell, protocol, metric)
    if value is None or not candidates:
        return None
    figure, *others = candidates
    if figure.of_file:
        reasons = other_setting(cell, protocol)
        is_comparable = not reasons
        why = "; ".join(reasons) or f"reported for the weights {cell.weights}"
    elif cell.weights and cell.network in rivals.CHECKPOINTS:
        reasons = [*rivals.differences(params, cell), *other_setting(cell, protocol)]
        is_comparable = not reasons
        why = (
            "; ".join(reasons)
            or "its paper's windows and tiles, and a checkpoint with the published name"
        )
    else:
        is_comparable, why = comparable(cell, params.methods, protocol)
    experiment = params.experiments.get(cell.method)
    if is_comparable and experiment and experiment.has_own_recipe:
        is_comparable, why = False, "trained with another budget or recipe than its paper's"
    if metric in cell.sparse or metric not in cell.complete_metrics(protocol):
        is_comparable, why = False, "only some frames were scored"
    if is_comparable and figure.misprint:
        is_comparable = False
        why = "the figure is a misprint"
    printed_decimals = len(figure.text.partition(".")[2])
    tolerance = max(TOLERANCES.get(metric, 0), 0.5 * 10**-printed_decimals)
    kind: Kind
    if not is_comparable:
        kind = "not comparable"
    elif abs(value - figure.value) <= tolerance + 1e-12:  # a tie must not depend on rounding
        kind = "reproduced"
    else:
        kind = "differs"
    return Verdict(cell, metric, value, figure, kind, why, tuple(others))


def of_results(params: Params, cells: Iterable[Cell]) -> list[Verdict]:
    """Compare results with their published figures, in the order of the methods in params.yaml.

    Results are skipped if params.yaml does not test their method, corpus or degradation.
    """
    named = [
        cell
        for cell in cells
        if cell.corpus in params.tests.corpora and cell.degradation in params.tests.degradations
    ]
    judged = []
    for method in params.tested:
        for cell in named:
            if cell.method == method:
                judged += of_result(params, cell)
    return judged


def of_result(params: Params, cell: Cell) -> list[Verdict]:
    """Compare a result with its published figures, and return one verdict per figure.

    If several of its protocols match a figure, one that is comparable with the paper is preferred.
    """
    by_figure: dict[tuple[str, Figure], Verdict] = {}
    for protocol in sorted(cell.protocols, key=lambda name: name != cell.lead_protocol):
        for metric in sorted(cell.protocols[protocol].metrics):
            verdict = judge(params, cell, protocol, metric)
            if verdict is None:
                continue
            earlier = by_figure.setdefault((metric, verdict.figure), verdict)
            if earlier.kind == "not comparable" and verdict.kind != "not comparable":
                by_figure[metric, verdict.figure] = verdict
    return list(by_figure.values()) or _on_the_other_channel(cell)


def count(found: Sequence[Verdict]) -> str:
    """Return a sentence that counts the verdicts of each kind."""
    counts = Counter(verdict.kind for verdict in found)
    parts = []
    for kind in get_args(Kind):
        word = "differ" if kind == "differs" and counts[kind] != 1 else kind
        parts.append(f"{counts[kind]} {word}")
    return f"Published figures: {', '.join(parts)}."


def _figures(cell: Cell, protocol: str, metric: str) -> list[Figure]:
    """The published figures for a result's metric that are in the same unit as ours."""
    known = metrics.METRICS.get(metric) or metrics.own_metric.defined().get(metric)
    return [
        figure
        for figure in figures.of_result(cell, protocol, metric)
        if known and figure.unit == known.unit
    ]


def _on_the_other_channel(cell: Cell) -> list[Verdict]:
    """Return "not comparable" verdicts for the figures that are on another channel than a result.

    That is Y if the result's lead protocol scores RGB, and the reverse.
    """
    if not cell.applicable or cell.lead_protocol is None:
        return []
    scored_channel = protocols.get(cell.lead_protocol).channel
    other_channel = "y" if scored_channel == "rgb" else "rgb"
    why = f"protocol {cell.lead_protocol} scores {scored_channel.upper()}, the figure is of {other_channel.upper()}"
    judged = []
    for metric, value in cell.lead.metrics.items():
        candidates = _figures(cell, other_channel, metric)
        if candidates:
            judged.append(Verdict(cell, metric, value, candidates[0], "not comparable", why))
    return judged
