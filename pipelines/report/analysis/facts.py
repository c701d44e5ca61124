"""Background of the results as text and table rows: cost, priors, starts, recipes and inputs."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from pipelines import weights
from pipelines.params import (
    Choice,
    Dis,
    Experiment,
    External,
    Felzenszwalb,
    FramesPrior,
    Params,
    Raft,
    Sam,
    Schedule,
    Start,
    Step,
    Training,
)
from pipelines.params.base import HUB_NAME
from pipelines.params.methods import PIPELINE
from pipelines.params.references import IN_STEP, NO_PRIOR
from pipelines.report.analysis import tables
from pipelines.report.papers.citations import TEST_SETS, test_set
from pipelines.report.papers.comparable import comparable
from pipelines.report.papers.published import Published, headline
from pipelines.results import MEASURED, Cell, Cost, Timing, read_measured


@dataclass(frozen=True)
class CostRow:
    """The cost of a method on the frames of a corpus."""

    method: str
    corpus: str
    cost: Cost | None
    """None for another tool."""
    timing: Timing


@dataclass(frozen=True)
class Prior:
    """A prior computed on a test pair, and the experiments that it guides. `stand_in_for` names the network that a classical
    method replaces."""

    kind: str
    pair: str
    model: str
    stand_in_for: str | None
    experiments: tuple[str, ...] = ()


@dataclass(frozen=True)
class StartingNetwork:
    """The origin of a network's parameters, and the experiments that start from it."""

    name: str
    network: str
    origin: str
    experiments: tuple[str, ...]


@dataclass(frozen=True)
class Trained:
    """An experiment: the method and profile, the training data, the start and the schedule."""

    name: str
    method: str
    pair: str
    start: str
    recipe: str


@dataclass(frozen=True)
class Elsewhere:
    """Figures that a paper reports for a network on a test set that was not used here; `why` says why they are not comparable."""

    method: str
    network: str
    figures: tuple[Published, ...]
    why: str


def costs(methods: Sequence[str], cells: Sequence[Cell]) -> list[CostRow]:
    """One row per method and corpus on whose frames the method was measured."""
    folders = {
        (cell.method, cell.corpus): cell.folder.with_name(MEASURED)
        for cell in cells
        if cell.applicable
    }
    measured = [
        (method, corpus, *read_measured(folder)) for (method, corpus), folder in folders.items()
    ]
    rows = [
        CostRow(method, corpus, cost, timing) for method, corpus, cost, timing in measured if timing
    ]
    # Results of version 1 have no such folder, but each its own measurement.
    own = {
        (cell.method, cell.corpus, cell.lr): cell
        for cell in cells
        if cell.timing and cell.timing.frames is None
    }
    rows += [
        CostRow(cell.method, cell.corpus, cell.cost, cell.timing)
        for cell in own.values()
        if cell.cost and cell.timing
    ]
    return sorted(rows, key=lambda row: (methods.index(row.method), row.timing.lr))


RATES = (60, 30, 24)
"""Usual frame rates, in frames per second."""


def real_time(rows: Sequence[CostRow]) -> list[str]:
    """Which methods run in real time: a sentence for each machine and LR frame size. A method holds a frame rate if 99 of 100
    frames are restored before the next one arrives, in the slowest measurement if there are several. Where too few calls were timed
    for that percentile, the slowest one counts."""
    measured: dict[tuple[str, tuple[int, int]], dict[str, float]] = {}
    for row in rows:
        seconds = row.timing.seconds_p99 or row.timing.seconds_max
        if seconds is None:
            continue
        slowest = measured.setdefault((row.timing.place, row.timing.lr), {})
        slowest[row.method] = max(seconds, slowest.get(row.method, 0))
    said = []
    for (place, (height, width)), slowest in measured.items():
        parts = []
        for rate in RATES:
            holding = [method for method, seconds in slowest.items() if seconds * rate <= 1]
            parts.append(f"{rate} frames/s by {', '.join(holding) or 'no method'}")
        said.append(f"Real-time frame rates for {width} × {height} on {place}: {'; '.join(parts)}.")
    return said


def elsewhere(params: Params, methods: Sequence[str], cells: Sequence[Cell]) -> list[Elsewhere]:
    """Published figures of the networks that have no result here comparable to a published one, nor any on the test set of the figures."""
    rows = []
    for method in methods:
        own = [cell for cell in cells if cell.method == method and cell.applicable]
        chosen = params.tested[method]
        if (
            not own
            or isinstance(chosen, External)
            or any(comparable(cell, params.methods)[0] for cell in own)
        ):
            continue
        scale = params.methods[chosen.method][chosen.profile].options.get("scale", 4)
        figures = headline(own[0].network, scale)
        corpora = dict.fromkeys(cell.corpus for cell in own)
        if figures and figures[0].corpus not in map(test_set, corpora):
            why = f"measured on {', '.join(corpora)}, not on {TEST_SETS[figures[0].corpus].title}"
            why = "; ".join(filter(None, [tables.deviations(params, own), why]))
            rows.append(Elsewhere(method, own[0].network, tuple(figures), why))
    return rows


def significant(value: float, digits: int = 3) -> str:
    """A positive number with this many significant digits and no exponent: 376.7, 0.0123, 1,234."""
    if value == 0 or not math.isfinite(value):
        return "0" if value == 0 else str(value)
    exponent = int(f"{value:.{digits - 1}e}".partition("e")[2])  # of what it is rounded to
    return f"{value:,.{max(0, digits - 1 - exponent)}f}"


def human(value: float | None) -> str:
    """A number with two significant digits, or all digits before the point: 0.23, 4.3, 377, 1,234. A dash if it was not measured."""
    if value is None:
        return "–"
    return f"{value:,.0f}" if abs(value) >= 99.5 else significant(value, 2)


def duration(seconds: float | None) -> str:
    """A time in seconds or milliseconds: 0.23 s, 12 ms. A dash if it was not measured."""
    if seconds is None:
        return "–"
    return (
        f"{human(seconds)} s"
        if seconds >= 0.0995 or seconds == 0
        else f"{human(1000 * seconds)} ms"
    )


def priors(params: Params) -> list[Prior]:
    """The masks and flows of params.yaml."""
    return [
        Prior(
            kind,
            entry.frames,
            *_model(params.priors[entry.prior]),
            tuple(
                name
                for name, experiment in params.experiments.items()
                if _learns_with(experiment, entry)
            ),
        )
        for kind, entries in (("masks", params.masks), ("flows", params.flows))
        for entry in entries.values()
    ]


def _learns_with(experiment: Experiment, entry: FramesPrior) -> bool:
    frames = f"lr/{experiment.corpus}/{experiment.degradation}"
    return (experiment.prior, frames) == (entry.prior, entry.frames)


def _model(model: Sam | Felzenszwalb | Raft | Dis) -> tuple[str, str | None]:
    match model:
        case Sam():
            kind = "Segment Anything" if model.backend == "sam" else "Segment Anything 2"
            return (
                f"{kind} ({'a local folder' if weights.is_path(model.weights) else model.weights})",
                None,
            )
        case Felzenszwalb():
            return "Felzenszwalb's graph-based segmentation (scikit-image)", "Segment Anything"
        case Raft():
            return (
                f"RAFT ({model.weights}, {model.updates} updates, frames upscaled {model.enlarge} times)",
                None,
            )
        case Dis():
            return (
                f"dense inverse search (OpenCV, preset {model.preset}, frames upscaled {model.enlarge} times)",
                "RAFT",
            )


def starts(params: Params) -> list[StartingNetwork]:
    """The networks in `starts` of params.yaml."""
    return [
        StartingNetwork(
            name,
            start.network,
            f"trained here on {start.corpus} ({_schedule(start.training)})"
            if start.training
            else _pretrained(start),
            tuple(
                key
                for key, experiment in params.experiments.items()
                if name in _begins_with(params, experiment.start)
            ),
        )
        for name, start in params.starts.items()
    ]


def _pretrained(start: Start) -> str:
    if start.network == PIPELINE:
        return f"the pipeline {start.weights if HUB_NAME.fullmatch(start.weights or '') else Path(start.weights or '').name}"
    return weights.describe(start.weights or "")


def _begins_with(params: Params, start: str) -> tuple[str, ...]:
    """The networks that a start consists of: two for a join."""
    join = params.joins.get(start)
    return (join.first, join.second) if join else (start,)


def _schedule(schedule: Schedule) -> str:
    size = f"{schedule.clip_length} × {schedule.crop} × {schedule.crop}"
    return (
        f"{schedule.iterations:,} steps of {schedule.batch} crops of {size}, seed {schedule.seed}"
    )


def trained(params: Params) -> list[Trained]:
    """The experiments of params.yaml."""
    rows = []
    for name, experiment in params.experiments.items():
        profile = params.methods[experiment.method][experiment.profile]
        method = f"{experiment.method}, {experiment.profile}" + (
            f" ({_settings(profile.options)})" if profile.options else ""
        )
        training = experiment.training(profile)
        recipe = _schedule(training) if training else "not trained"
        start = " and ".join(_begins_with(params, experiment.start))
        rows.append(Trained(name, method, _of(experiment, training), start, recipe))
    return rows


def _of(experiment: Experiment, training: Training | None) -> str:
    """The training data of an experiment."""
    if training is None:
        return "–"
    if training.scales:
        return f"{experiment.corpus} · one network for all scales of {training.scales.low:g} to {training.scales.high:g}"
    if experiment.degradation == IN_STEP:
        return f"{experiment.corpus} · degraded during training"
    pair = f"{experiment.corpus} · {experiment.degradation}"
    return pair if experiment.prior == NO_PRIOR else f"{pair} · guided by {experiment.prior}"


def recipes(params: Params) -> dict[str, str]:
    """The steps of each tested degradation, as text. A degradation without a recipe comes with its corpus."""
    tested = params.tests.degradations
    return {
        name: ", then ".join(map(_step, params.recipes.get(name, []))) or "comes with the corpus"
        for name in tested
    }


def _step(step: Step) -> str:
    if isinstance(step, Choice):
        ways = (
            f"in {option.share:.0%} {', then '.join(map(_step, option.steps)) or 'nothing'}"
            for option in step.of
        )
        return f"[{'; '.join(ways)}]"
    settings = step.model_dump(exclude={"op"}, exclude_none=True)
    return f"{step.op} ({_settings(settings)})" if settings else step.op


def _settings(settings: Mapping[str, object]) -> str:
    return ", ".join(f"{key} {_value(value)}" for key, value in settings.items())


def _value(value: object) -> str:
    match value:
        case float():
            return f"{value:g}"
        case {"low": low, "high": high, "walk": walk}:
            return f"{low:g} to {high:g}" + (f" in steps of {walk:g}" if walk else "")
        case dict():
            return " ".join(f"{key} {_value(each)}" for key, each in value.items())
        case list() | tuple():
            return " ".join(map(_value, value))
    return str(value)


def inputs(cells: Iterable[Cell]) -> list[tuple[str, str]]:
    """The (path, DVC digest) of all inputs of the results. A path that changed between two results appears twice."""
    return sorted({item for cell in cells for item in cell.inputs.items()})
