"""Background for the report: cost, priors, initial checkpoints, recipes and inputs."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from pipelines import weights
from pipelines.evaluation.results import MEASURED, Cell, Cost, Timing, read_measured
from pipelines.params import (
    Dis,
    Experiment,
    External,
    Felzenszwalb,
    FramesPrior,
    Params,
    Raft,
    Sam,
    Start,
    Training,
)
from pipelines.params.base import HUB_NAME
from pipelines.params.cells import prior_stages
from pipelines.params.methods import IN_STEP, PIPELINE
from pipelines.params.priors import OwnPrior
from pipelines.params.side import GivenPrior
from pipelines.report.analysis import recipes as described
from pipelines.report.analysis import tables
from pipelines.report.papers.citations import TEST_SETS, test_set
from pipelines.report.papers.comparable import comparable
from pipelines.report.papers.published import Published, headline
from pipelines.support.console.notes import counted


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
    """The report's description of a prior, with the experiments that are trained with it.

    `pair` names the frames that it is computed on, such as `lr/reds/bi_x4`, and `model` describes
    what computes it. If that is a classical method, `stand_in_for` names the network that it
    replaces, such as RAFT.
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
    """Return published figures for the methods that have no result comparable with their paper.

    Each method gets its best-known figures, from `published.headline`, and the reason why they are
    not comparable. A method is left out if it was tested on the test set of those figures, since
    the tables then show them beside its scores.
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
        scale = params.profile_of(method).options.get("scale", 4)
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
    if seconds >= 0.0995 or seconds == 0:
        return f"{human(seconds)} s"
    return f"{human(1000 * seconds)} ms"


def behind(params: Params, cells: Iterable[Cell]) -> Params:
    """Return a copy of `params` that is reduced to what these results were made with.

    It keeps only the experiments, starts, priors and tested degradations that the results used.
    This includes their initial checkpoints at any depth, and the priors that those were trained
    with. The copy serves to describe what was run, and is not validated.
    """
    tested = {(cell.method, cell.corpus, cell.degradation) for cell in cells if cell.applicable}
    networks: set[str] = set()
    for method, _, _ in tested:
        networks.update(_ancestry(params, method))
    experiments = {name: each for name, each in params.experiments.items() if name in networks}
    read = set(tested)
    for name, experiment in experiments.items():
        read.update((name, *pair) for pair in experiment.pairs)
    guides = {
        (prior, f"lr/{corpus}/{degradation}")
        for method, corpus, degradation in read
        for prior in params.priors_for(method)
    }
    degraded = {degradation for _, _, degradation in tested}
    degradations = [name for name in params.tests.degradations if name in degraded]
    used_priors = {prior for prior, _ in guides}

    def in_use(group: str) -> dict[str, FramesPrior]:
        entries = {}
        for stage, entry in prior_stages(params).items():
            if stage.startswith(f"{group}@") and (entry.prior, entry.frames) in guides:
                entries[stage.partition("@")[2]] = entry
        return entries

    kept_starts = {name: start for name, start in params.starts.items() if name in networks}
    kept_priors = {name: prior for name, prior in params.priors.items() if name in used_priors}
    return params.model_copy(
        update={
            "experiments": experiments,
            "starts": kept_starts,
            "priors": kept_priors,
            "tests": params.tests.model_copy(update={"degradations": degradations}),
            "masks": in_use("masks"),
            "flows": in_use("flows"),
        }
    )


def _ancestry(params: Params, name: str) -> Iterator[str]:
    """Yield the name of a network, and of every network that it descends from."""
    yield name
    if entry := params.experiments.get(name) or params.latents.get(name):
        for initial in _initial_networks(params, entry.start):
            yield from _ancestry(params, initial)


def priors(params: Params) -> list[Prior]:
    """Describe the masks, flows and own priors of params.yaml, with the experiments they guide."""
    found = []
    for kind, entries in ("masks", params.masks), ("flows", params.flows):
        for entry in entries.values():
            model, stand_in_for = _model(params.priors[entry.prior])
            guided = [
                name for name, each in params.experiments.items() if _trains_with(each, entry)
            ]
            found.append(Prior(kind, entry.frames, model, stand_in_for, tuple(guided)))
    # An own prior has no entry that names its frames: it is computed wherever a method reads it.
    for key, prior in params.priors.items():
        if isinstance(prior, OwnPrior | GivenPrior):
            guided = [name for name, each in params.experiments.items() if key in each.prior_names]
            found.append(Prior(f"prior {key}", "the LR frames", *_model(prior), tuple(guided)))
    return found


def _trains_with(experiment: Experiment, entry: FramesPrior) -> bool:
    frames = [f"lr/{corpus}/{degradation}" for corpus, degradation in experiment.pairs]
    return entry.prior in experiment.prior_names and entry.frames in frames


def _model(
    model: Sam | Felzenszwalb | Raft | Dis | OwnPrior | GivenPrior,
) -> tuple[str, str | None]:
    """Describe what computes a prior; for a classical method, also the network that it replaces."""
    match model:
        case GivenPrior():
            return f"the {model.side} that comes with the corpus", None
        case OwnPrior():
            stride = f" at stride {model.stride}" if model.stride > 1 else ""
            return described.with_settings(model.code, model.options) + stride, None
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
                f"RAFT ({model.weights}, {counted(model.updates, 'update')}, "
                f"frames upscaled ×{model.enlarge})",
                None,
            )
        case Dis():
            return (
                f"dense inverse search (OpenCV, preset {model.preset}, "
                f"frames upscaled ×{model.enlarge})",
                "RAFT",
            )


def starts(params: Params) -> list[StartingNetwork]:
    """Describe each initial checkpoint in `starts` of params.yaml, and its experiments."""
    rows = []
    for name, start in params.starts.items():
        if start.training:
            origin = f"trained here on {start.corpus} ({described.training(start.training)})"
        else:
            origin = _pretrained(start)
        users = tuple(
            key
            for key, experiment in params.experiments.items()
            if name in _initial_networks(params, experiment.start)
        )
        rows.append(StartingNetwork(name, start.network, origin, users))
    return rows


def _pretrained(start: Start) -> str:
    """Name the pretrained weights of an initial checkpoint, without any local path."""
    if start.network == PIPELINE:
        source = start.weights or ""
        return f"the pipeline {source if HUB_NAME.fullmatch(source) else Path(source).name}"
    return weights.describe(start.weights or "")


def _initial_networks(params: Params, start: str) -> tuple[str, ...]:
    """Return the names of the networks in an initial checkpoint: two for a join, else one."""
    join = params.joins.get(start)
    return (join.first, join.second) if join else (start,)


def trained(params: Params, as_run: Mapping[str, Training] | None = None) -> list[Trained]:
    """Describe how each experiment of params.yaml is trained, as rows for the report.

    `as_run` has recipes with the values that their searches chose, by the experiment's name.
    """
    rows = []
    for name, experiment in params.experiments.items():
        profile = params.profile_of(name)
        method = described.with_settings(
            f"{experiment.method}, {experiment.profile}", profile.options
        )
        training = (as_run or {}).get(name) or experiment.training(profile)
        recipe = described.training(training) if training else "not trained"
        start = " and ".join(_initial_networks(params, experiment.start))
        rows.append(Trained(name, method, _training_data(experiment, training), start, recipe))
    return rows


def _training_data(experiment: Experiment, training: Training | None) -> str:
    """Describe the training data of an experiment; a dash if it is not trained."""
    if training is None:
        return "–"
    corpora = ", ".join(experiment.corpora)
    if training.scales:
        return (
            f"{corpora} · one network for all scales of {training.scales.low:g} to "
            f"{training.scales.high:g}"
        )
    if experiment.degradations == [IN_STEP]:
        return f"{corpora} · degraded during training"
    pair = f"{corpora} · {', '.join(experiment.degradations)}"
    priors = " and ".join(experiment.prior_names)
    return f"{pair} · guided by {priors}" if priors else pair


_NO_RECIPE = "comes with the corpus"


def outlines(params: Params) -> dict[str, tuple[described.Item, ...]]:
    """Like `recipes`, with a list of steps in place of each line."""
    return {
        name: described.outline(params.recipes.get(name, [])) or (described.Item(_NO_RECIPE),)
        for name in params.tests.degradations
    }


def inputs(cells: Iterable[Cell]) -> list[tuple[str, str]]:
    """Return the sorted (path, DVC digest) pairs of all inputs of the results.

    A path that changed between two results appears twice.
    """
    found: set[tuple[str, str]] = set()
    for cell in cells:
        found.update(cell.inputs.items())
    return sorted(found)
