"""Curves of the PSNR during training, against the steps and against the time, as SVG and as PDF."""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from statistics import fmean

from markupsafe import Markup
from matplotlib import style
from matplotlib.figure import Figure
from matplotlib.ticker import FuncFormatter, MaxNLocator

from pipelines.evaluation.results import Cell
from pipelines.params import Params
from pipelines.report.analysis import records
from pipelines.report.analysis.lineup import Lineup
from pipelines.report.analysis.tables import heading
from pipelines.report.render import charts
from pipelines.report.render.charts import Line, Series
from pipelines.support import layout
from pipelines.training.monitoring import Points, curves

FILE = "curves.json"
"""The file of the report that has `psnr_curves`."""

_SECONDS = "seconds"


@dataclass(frozen=True)
class LearningCurves:
    """The PSNR of the rows that were `trained_on` the same clips, on the clips of a `split`."""

    trained_on: str
    split: str
    against_time: bool
    lines: list[Line]

    @property
    def shows(self) -> str:
        """The axes in words."""
        return f"{self.split} PSNR" + " against training time" * self.against_time

    def svg(self, name: str) -> Markup:
        """The chart for the page. `name` is a prefix that makes its ids unique."""
        with style.context(["default", charts.THEME]):
            return charts.svg(self._figure(), name, f"{self.shows} on {self.trained_on}")

    def pdf(self) -> bytes:
        """The chart for a paper."""
        return charts.pdf(self._figure, self.lines)

    def _figure(self) -> Figure:
        lines, label = self.lines, "step"
        if self.against_time:
            unit, seconds = _unit_of_time(max(x[-1] for x, _, _ in lines))
            lines = [([each / seconds for each in x], y, series) for x, y, series in lines]
            label = f"training time ({unit})"
        figure, axes = charts.labelled_lines(lines)
        ticks = MaxNLocator(4, steps=[1, 2, 5, 10], integer=not self.against_time)
        axes.xaxis.set_major_locator(ticks)
        axes.xaxis.set_major_formatter(FuncFormatter(lambda value, _: charts.short(value)))
        charts.label_axes(axes, label, heading("psnr"))
        axes.set_ylabel(f"{self.split} {axes.get_ylabel()}")
        return figure


def _unit_of_time(longest: float) -> tuple[str, int]:
    """The unit for an axis of so many seconds, and the seconds of that unit."""
    if longest < 300:
        return "s", 1
    return ("min", 60) if longest < 300 * 60 else ("h", 3600)


def psnr_curves(root: Path, run_keys: set[str]) -> dict[str, Points]:
    """The PSNR curves of trainings by run key, without the trainings that have none.

    Only the workspace that ran a training has all of its curves. A clone gets these ones from the
    report that `dvc pull` has fetched, so that writing the report again keeps its charts.
    """
    reported = {}
    with suppress(OSError, ValueError):
        reported = json.loads((root / layout.REPORT / FILE).read_bytes())
    by_run: dict[str, Points] = {}
    for run_key in run_keys:
        points = curves.read(root, run_key) or reported.get(run_key, {})
        for step, values in points.items():
            if psnr := {name: values[name] for name in values if name.endswith("/psnr")}:
                by_run.setdefault(run_key, {})[int(step)] = psnr
    return by_run


def read(params: Params, cells: Sequence[Cell]) -> tuple[dict[str, Points], dict[str, Points]]:
    """Read the curves behind these results.

    Returns:
        Each method's curve over all of its stages, and the content of `FILE`. A stage on other clips
        than the last adds only its steps. A point also has its `seconds`, if those are known.
    """
    by_method: dict[str, Points] = {}
    by_run: dict[str, Points] = {}
    networks = {cell.method: cell for cell in cells if cell.method in params.tested}
    for method, cell in networks.items():
        runs = records.of_result(params, cell)
        times = records.seconds_of_stages(cell, runs)
        joined: Points = {}
        for index, run in enumerate(runs):
            key = str(cell.run_key if run is runs[-1] else run.record.get("run_key"))
            if run.stage.experiment.pairs != runs[-1].stage.experiment.pairs:
                continue
            by_run |= psnr_curves(records.workspace_of(cell), {key})
            for step, values in (by_run.get(key) or _recorded(run)).items():
                point = dict(values)
                if times:
                    point[_SECONDS] = sum(times[:index]) + times[index] * step / run.steps
                joined.setdefault(run.before + step, point)
        by_method[method] = joined
    return by_method, by_run


def _recorded(run: records.StageRun) -> Points:
    """The curve in a stage's record, for a training that ran elsewhere."""
    if "history" not in run.record:
        return {}
    history = run.record["history"]
    points = zip(history["steps"], history["psnr"], strict=True)
    return {step: {"validation/psnr": psnr} for step, psnr in points}


def of_results(
    entrants: Lineup,
    cells: Sequence[Cell],
    trainings: Mapping[str, Points],
    styles: Sequence[Series],
) -> list[LearningCurves]:
    """The charts of the curves `trainings`, by method. A line is the mean over a row's seeds.

    A training without validation clips is watched on test or training clips, and its chart says so.
    """
    groups: dict[str, dict[str, dict[str, Points]]] = defaultdict(lambda: defaultdict(dict))
    for cell in cells:
        if points := trainings.get(cell.method):
            groups[str(cell.trained_on)][entrants[cell.method].name][cell.method] = points
    found = []
    for trained_on, rows in groups.items():
        for split in "validation", "test", "train":
            for against_time in False, True:
                lines: list[Line] = []
                for series in styles:
                    seeds = list(rows.get(series.method, {}).values())
                    if mean := _mean(seeds, f"{split}/psnr", against_time):
                        lines.append((*mean, series))
                if lines:
                    found.append(LearningCurves(trained_on, split, against_time, lines))
    return found


def _mean(
    seeds: Sequence[Points], metric: str, against_time: bool
) -> tuple[list[float], list[float]] | None:
    """The places and the mean values of the points that all seeds have; None if there are none."""
    needed = {metric, _SECONDS} if against_time else {metric}
    places, values = [], []
    for step in sorted(seeds[0]) if seeds else ():
        points = [seed.get(step, {}) for seed in seeds]
        if all(needed <= point.keys() for point in points):
            places.append(fmean(point[_SECONDS] for point in points) if against_time else step)
            values.append(fmean(point[metric] for point in points))
    return (places, values) if places else None
