"""Curves of quality against a setting of the degradation, such as CRF, as SVG and as PDF."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from markupsafe import Markup
from matplotlib import style
from matplotlib.figure import Figure
from matplotlib.ticker import FixedLocator, FuncFormatter

from pipelines.evaluation.results import Cell
from pipelines.params import Params
from pipelines.report.analysis import families, tables
from pipelines.report.analysis.families import Family
from pipelines.report.analysis.lineup import Lineup
from pipelines.report.analysis.tables import Heading
from pipelines.report.render import charts
from pipelines.report.render.charts import Line, Series


@dataclass(frozen=True)
class Curves:
    """The scores of methods on a corpus, against the setting in which some degradations differ.

    `lines` holds the settings, the scores and the style of each method. With `is_gain`, the scores
    are those above bicubic's. The setting changes the scores far more than the method does, so the
    lines of the plain scores cover each other.
    """

    corpus: str
    family: Family
    metric: Heading
    is_gain: bool
    lines: list[Line]

    @property
    def shows(self) -> str:
        """The axes in words, such as `Gain in PSNR against CRF`."""
        return f"{'Gain in ' * self.is_gain}{self.metric.label} against {self.family.label}"

    def svg(self, name: str) -> Markup:
        """The chart for the page. `name` is a prefix that makes its ids unique."""
        with style.context(["default", charts.THEME]):
            return charts.svg(self._figure(), name, f"{self.shows} on {self.corpus}")

    def pdf(self) -> bytes:
        """The chart for a paper."""
        return charts.pdf(self._figure, self.lines)

    def _figure(self) -> Figure:
        figure, axes = charts.labelled_lines(self.lines)
        axes.xaxis.set_major_locator(FixedLocator(_apart([x for x, _ in self.family.of])))
        axes.xaxis.set_major_formatter(FuncFormatter(lambda value, _: f"{value:g}"))
        label = self.metric.label + " over bicubic" * self.is_gain
        charts.label_axes(axes, self.family.label, replace(self.metric, label=label))
        return figure


def of_workspace(params: Params, cells: Sequence[Cell], styles: Sequence[Series]) -> list[Curves]:
    """The curves of all tested corpora and families, for each metric that a suite shows.

    `cells` have one result for all the seeds of a method.
    """
    found: list[Curves] = []
    for corpus, test in params.tests.corpora.items():
        protocol = test.protocols[0]
        for family in families.families(params.recipes, params.tests.degradations):
            metrics: set[str] = set()
            for _, degradation in family.of:
                pair = tables.Pair(corpus, degradation, protocol)
                metrics.update(tables.shown_metrics(params, pair))
            for metric in tables.headings(metrics):
                found += curves(corpus, protocol, family, metric, cells, styles)
    return found


def of_suite(params: Params, key: str, cells: Sequence[Cell]) -> list[Curves]:
    """The curves of one suite's methods, corpora, degradations and metrics.

    Gains are over the workspace's bicubic, which the suite need not list.
    """
    suite = params.suites[key]
    own = [cell for cell in cells if cell.applicable and cell.method in suite.methods]
    styles = charts.series_of(params, own)
    merged = Lineup(params).merged(own)
    listed = {cell.method for cell in merged}
    merged += [cell for cell in cells if cell.network == "bicubic" and cell.method not in listed]
    found: list[Curves] = []
    for corpus in suite.corpora:
        protocol = params.tests.corpora[corpus].protocols[0]
        for family in families.families(params.recipes, suite.degradations):
            for metric in tables.headings(suite.metrics):
                found += curves(corpus, protocol, family, metric, merged, styles)
    return found


def curves(
    corpus: str,
    protocol: str,
    family: Family,
    metric: Heading,
    cells: Sequence[Cell],
    styles: Sequence[Series],
) -> Iterator[Curves]:
    """The curves of a metric, and for PSNR also those of the gain over bicubic.

    A method needs scores under two of the degradations for a line. Curves without any line are
    left out.
    """
    scores: dict[tuple[str, str], float] = {}
    of_bicubic: dict[str, float] = {}
    for cell in cells:
        score = charts.mean_score(cell, protocol, metric)
        if cell.corpus == corpus and score is not None:
            scores[cell.method, cell.degradation] = score
            if cell.network == "bicubic":
                of_bicubic[cell.degradation] = score
    gains = {
        (method, degradation): score - of_bicubic[degradation]
        for (method, degradation), score in scores.items()
        if metric.name == "psnr" and degradation in of_bicubic
    }
    pairs = [(corpus, name) for _, name in family.of]
    for is_gain, values in (False, scores), (True, gains):
        lines: list[Line] = []
        for series in styles:
            of_method = {x: values.get((series.method, name)) for x, name in family.of}
            points = {x: y for x, y in of_method.items() if y is not None}
            if len(points) > 1:
                lines.append((list(points), list(points.values()), series.on(pairs)))
        if lines:
            yield Curves(corpus, family, metric, is_gain, lines)


def _apart(values: Sequence[float]) -> list[float]:
    """Thin out ascending tick values so that their labels do not overlap."""
    kept = [values[0]]
    for value in values[1:]:
        if value - kept[-1] >= (values[-1] - values[0]) / 12:
            kept.append(value)
    return kept
