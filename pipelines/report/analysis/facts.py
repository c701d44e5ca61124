"""Background for the report: cost, priors, initial checkpoints, recipes and inputs."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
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
    """None for an external tool."""
    timing: Timing


@dataclass(frozen=True)
class Prior:
    """A prior computed on a test pair, and the experiments that it guides.

    If a classical method computed it, `stand_in_for` names the network that it replaces.
    """

    kind: str
    pair: str
    model: str
    stand_in_for: str | None
    experiments: tuple[str, ...] = ()


@dataclass(frozen=True)
class StartingNetwork:
    """An initial checkpoint: the origin of its weights, and the experiments that start from it."""

    name: str
    network: str
    origin: str
    experiments: tuple[str, ...]


@dataclass(frozen=True)
class Trained:
    """An experiment's row in the report: method, training data, initial checkpoint and schedule."""

    name: str
    method: str
    pair: str
    start: str
    recipe: str


@dataclass(frozen=True)
class Elsewhere:
    """Published figures of a network on a test set that was not used here.

    `why` explains why they are not comparable with our results.
    """

    method: str
    network: str
    figures: tuple[Published, ...]
    why: str


def costs(methods: Sequence[str], cells: Sequence[Cell]) -> list[CostRow]:
    """Return a cost row for each method and each corpus that it was timed on."""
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
    # Results of format version 1 have no such folder; each carries its own measurement.
    legacy = {
        (cell.method, cell.corpus, cell.lr): cell
        for cell in cells
        if cell.timing and cell.timing.frames is None
    }
    rows += [
        CostRow(cell.method, cell.corpus, cell.cost, cell.timing)
        for cell in legacy.values()
        if cell.cost and cell.timing
    ]
    return sorted(rows, key=lambda row: (methods.index(row.method), row.timing.lr))


RATES = (60, 30, 24)
"""Usual frame rates, in frames per second."""


def real_time(rows: Sequence[CostRow]) -> list[str]:
    """Say which methods run in real time, in one sentence per machine and LR frame size.

    A method sustains a frame rate if 99 of 100 frames are restored before the next one arrives, in
    its slowest measurement. If too few calls were timed for that percentile, the slowest call
    counts.
    """
    measured: dict[tuple[str, tuple[int, int]], dict[str, float]] = {}
    for row in rows:
        seconds = row.timing.seconds_p99 or row.timing.seconds_max
        if seconds is None:
            continue
        slowest = measured.setdefault((row.timing.place, row.timing.lr), {})
        slowest[row.method] = max(seconds, slowest.get(row.method, 0))
    sentences = []
    for (place, (height, width)), slowest in measured.items():
        parts = []
        for rate in RATES:
            holding = [method for method, seconds in slowest.items() if seconds * rate <= 1]
            parts.append(f"{rate} frames/s by {', '.join(holding) or 'no method'}")
        sentences.append(
            f"Real-time frame rates for {width} × {height} on {place}: {'; '.join(parts)}."
        )
    return sentences


def elsewhere(params: Params, methods: Sequence[str], cells: Sequence[Cell]) -> list[Elsewhere]:
    """Return the best-known published figures of the methods that have no comparable result here.

    A method is left out if it was tested on the test set of those figures.
    """
    rows = []
    for method in methods:
        method_cells = [cell for cell in cells if cell.method == method and cell.applicable]
        entry = params.tested[method]
        if (
            not method_cells
            or isinstance(entry, External)
            or any(comparable(cell, params.methods)[0] for cell in method_cells)
        ):
            continue
        scale = params.methods[entry.method][entry.profile].options.get("scale", 4)
        figures = headline(method_cells[0].network, scale)
        corpora = dict.fromkeys(cell.corpus for cell in method_cells)
        if figures and figures[0].corpus not in map(test_set, corpora):
            why = f"measured on {', '.join(corpora)}, not on {TEST_SETS[figures[0].corpus].title}"
            why = "; ".join(filter(None, [tables.deviations(params, method_cells), why]))
            rows.append(Elsewhere(method, method_cells[0].network, tuple(figures), why))
    return rows


def significant(value: float, digits: int = 3) -> str:
    """Format a positive number to `digits` significant digits, without exponent: 0.0123, 1,234."""
    if value == 0 or not math.isfinite(value):
        return "0" if value == 0 else str(value)
    exponent = int(f"{value:.{digits - 1}e}".partition("e")[2])  # after rounding
    return f"{value:,.{max(0, digits - 1 - exponent)}f}"


def human(value: float | None) -> str:
    """Format a number for a table: 0.23, 4.3, 377, 1,234, or a dash for None.

    It keeps two significant digits, or all digits before the decimal point.
    """
    if value is None:
        return "–"
    return f"{value:,.0f}" if abs(value) >= 99.5 else significant(value, 2)


def duration(seconds: float | None) -> str:
    """Format a time in seconds or milliseconds: 0.23 s, 12 ms, or a dash for None."""
    if seconds is None:
        return "–"
    return (
        f"{human(seconds)} s"
        if seconds >= 0.0995 or seconds == 0
        else f"{human(1000 * seconds)} ms"
    )


def behind(params: Params, cells: Iterable[Cell]) -> Params:
    """Return `params` with only the experiments, starts, priors and degradations of these results.

    Initial checkpoints count at any depth, with the priors that they were trained on. The copy is
    for describing a run, and is not validated.
    """
    tested = {(cell.method, cell.corpus, cell.degradation) for cell in cells if cell.applicable}
    networks = {name for method, _, _ in tested for name in _ancestry(params, method)}
    experiments = {name: each for name, each in params.experiments.items() if name in networks}
    read = tested | {(name, each.corpus, each.degradation) for name, each in experiments.items()}
    guides = {
        (getattr(params.tested[method], "prior", NO_PRIOR), f"lr/{corpus}/{degradation}")
        for method, corpus, degradation in read
    }
    degraded = {degradation for _, _, degradation in tested}
    degradations = [name for name in params.tests.degradations if name in degraded]
    return params.model_copy(
        update={
            "experiments": experiments,
            "starts": {name: each for name, each in params.starts.items() if name in networks},
            "tests": params.tests.model_copy(update={"degradations": degradations}),
            **{
                kind: {key: it for key, it in entries.items() if (it.prior, it.frames) in guides}
                for kind, entries in (("masks", params.masks), ("flows", params.flows))
            },
        }
    )


def _ancestry(params: Params, name: str) -> Iterator[str]:
    """Yield the name of a network, and of every network that it descends from."""
    yield name
    if entry := params.experiments.get(name) or params.latents.get(name):
        for initial in _initial_networks(params, entry.start):
            yield from _ancestry(params, initial)


def priors(params: Params) -> list[Prior]:
    """Describe each mask and flow prior of params.yaml, with the experiments that train on it."""
    return [
        Prior(
            kind,
            entry.frames,
            *_model(params.priors[entry.prior]),
            tuple(
                name
                for name, experiment in params.experiments.items()
                if _trains_with(experiment, entry)
            ),
        )
        for kind, entries in (("masks", params.masks), ("flows", params.flows))
        for entry in entries.values()
    ]


def _trains_with(experiment: Experiment, entry: FramesPrior) -> bool:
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
                f"RAFT ({model.weights}, {model.updates} updates, "
                f"frames upscaled {model.enlarge} times)",
                None,
            )
        case Dis():
            return (
                f"dense inverse search (OpenCV, preset {model.preset}, "
                f"frames upscaled {model.enlarge} times)",
                "RAFT",
            )


def starts(params: Params) -> list[StartingNetwork]:
    """Describe each initial checkpoint in `starts` of params.yaml, and its experiments."""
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
                if name in _initial_networks(params, experiment.start)
            ),
        )
        for name, start in params.starts.items()
    ]


def _pretrained(start: Start) -> str:
    if start.network == PIPELINE:
        source = start.weights or ""
        return f"the pipeline {source if HUB_NAME.fullmatch(source) else Path(source).name}"
    return weights.describe(start.weights or "")


def _initial_networks(params: Params, start: str) -> tuple[str, ...]:
    """Return the names of the networks in an initial checkpoint: two for a join, else one."""
    join = params.joins.get(start)
    return (join.first, join.second) if join else (start,)


def _schedule(schedule: Schedule) -> str:
    size = f"{schedule.clip_length} × {schedule.crop} × {schedule.crop}"
    return (
        f"{schedule.iterations:,} steps of {schedule.batch} crops of {size}, seed {schedule.seed}"
    )


def trained(params: Params) -> list[Trained]:
    """Describe how each experiment of params.yaml is trained, as rows for the report."""
    rows = []
    for name, experiment in params.experiments.items():
        profile = params.methods[experiment.method][experiment.profile]
        method = f"{experiment.method}, {experiment.profile}" + (
            f" ({_settings(profile.options)})" if profile.options else ""
        )
        training = experiment.training(profile)
        recipe = _schedule(training) if training else "not trained"
        start = " and ".join(_initial_networks(params, experiment.start))
        rows.append(Trained(name, method, _training_data(experiment, training), start, recipe))
    return rows


def _training_data(experiment: Experiment, training: Training | None) -> str:
    """Describe the training data of an experiment; a dash if it is not trained."""
    if training is None:
        return "–"
    if training.scales:
        return (
            f"{experiment.corpus} · one network for all scales of {training.scales.low:g} to "
            f"{training.scales.high:g}"
        )
    if experiment.degradation == IN_STEP:
        return f"{experiment.corpus} · degraded during training"
    pair = f"{experiment.corpus} · {experiment.degradation}"
    return pair if experiment.prior == NO_PRIOR else f"{pair} · guided by {experiment.prior}"


def recipes(params: Params) -> dict[str, str]:
    """Describe the steps of each tested degradation, keyed by its name.

    A degradation without a recipe is described as coming with its corpus.
    """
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
            return " ".join(f"{key} {_value(item)}" for key, item in value.items())
        case list() | tuple():
            return " ".join(map(_value, value))
    return str(value)


def inputs(cells: Iterable[Cell]) -> list[tuple[str, str]]:
    """Return the sorted (path, DVC digest) pairs of all inputs of the results.

    A path that changed between two results appears twice.
    """
    return sorted({item for cell in cells for item in cell.inputs.items()})
