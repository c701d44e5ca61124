"""The table of how each row was trained: its start, steps, samples, losses, size and time.

The steps and the time come from the records and curves of the trainings. The rest comes from
params.yaml, which a result that is not outdated agrees with.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from statistics import fmean
from typing import TypedDict

from pipelines import weights
from pipelines.evaluation.results import Cell
from pipelines.params import Params
from pipelines.params.optimisation import Loss, NetworkLoss, OwnLoss
from pipelines.report.analysis import budgets, facts, lineup, titles
from pipelines.report.analysis.budgets import Stage
from pipelines.report.analysis.lineup import Entrant, Lineup
from pipelines.support import layout
from pipelines.support.spreadsheets import to_csv
from pipelines.training import saved_network
from pipelines.training.monitoring import curves

COLUMNS = ("Initial checkpoint", "Steps", "Samples", "Losses", "Parameters", "Training time")
"""The headings of `Row.cells`."""

FIGURES = ("Parameters", "Training time")
"""Those of the `COLUMNS` that hold a single figure."""

LEGEND = (
    "The figures are those of one network, summed over its stages of training. Samples are given as "
    "frames × LR pixels. The time is that of the steps, without validation, priors and pretraining."
)

SPENT = "trainings.json"
"""The file of the report that has `spent`, for a clone that lacks the records and the curves."""

_LOSSES = {"l1": "L1", "mse": "MSE", "psnr": "PSNR", "fft": "FFT"}
_LOSSES |= {"charbonnier": "Charbonnier", "huber": "Huber"}


class Spent(TypedDict):
    """The steps that each stage of a network took, and the seconds of all; None if not known."""

    steps: list[int]
    seconds: float | None


@dataclass(frozen=True)
class Row:
    """How an entrant was trained.

    Attributes:
        key: its name in params.yaml, followed by the number of seeds if there are several.
        steps, samples, seconds: means over its networks, which differ if trainings stop early.
        other_budget: the respects in which it was not trained like the methods that it is ranked
            against.
    """

    entrant: Entrant
    key: str
    words: titles.Label
    start: str
    steps: int
    samples: int
    parameters: int | None
    seconds: float | None
    other_budget: tuple[str, ...]

    @property
    def losses(self) -> str:
        """The loss of each stage, such as `MSE, then L1 + 0.1 FFT`; equal stages are named once."""
        of_stages = []
        for stage in self.entrant.budget.stages:
            terms = [_term(loss) for loss in stage.training.losses if loss.weight]
            of_stages.append(" + ".join(terms))
        return ", then ".join(dict.fromkeys(of_stages))

    @property
    def sample_size(self) -> str:
        """The frames and the LR pixels of a sample, such as `5 × 24²`."""
        recipes = [stage.training for stage in self.entrant.budget.stages]
        return ", ".join(dict.fromkeys(f"{each.clip_length} × {each.crop}²" for each in recipes))

    @property
    def mark(self) -> str:
        """`other budget: steps, data`, or nothing for a row that was trained like the others."""
        return lineup.mark(self.other_budget)

    def cells(self) -> tuple[str, ...]:
        """The texts under `COLUMNS`."""
        return (
            self.start,
            f"{self.steps:,}",
            f"{self.samples:,} of {self.sample_size}",
            self.losses,
            "–" if self.parameters is None else f"{self.parameters:,}",
            _duration(self.seconds),
        )


def rows(
    entrants: Lineup,
    cells: Sequence[Cell],
    other_budgets: Mapping[str, tuple[str, ...]],
) -> list[Row]:
    """A row for each entrant that was trained here and has a score among these results.

    `other_budgets` has the marks of the rows, as `Lineup.other_budgets` returns them.
    """
    params = entrants.params
    results: dict[str, Cell] = {}
    parameters = {}
    for cell in cells:
        if cell.applicable and cell.method in params.tested:
            results.setdefault(cell.method, cell)
            if cell.cost:
                parameters[entrants[cell.method].name] = cell.cost.parameters
    table = []
    for entrant in entrants.entrants(name for name in params.tested if name in results):
        if not entrant.is_trained:
            continue
        networks = [results[name] for name in entrant.members if name in results]
        efforts = [_spent(params, cell) for cell in networks]
        times = [effort["seconds"] for effort in efforts if effort["seconds"] is not None]
        seeds = {params.compared[each.method].seed for each in networks if entrant.comparison}
        row = Row(
            entrant=entrant,
            key=lineup.label(entrant.key, len(seeds or networks)),
            words=titles.label(networks[0], params),
            start=" and ".join(_start(params, name) for name in entrant.budget.starts) or "scratch",
            steps=round(fmean(sum(effort["steps"]) for effort in efforts)),
            samples=round(fmean(_samples(entrant.budget.stages, effort) for effort in efforts)),
            parameters=parameters.get(entrant.name),
            seconds=fmean(times) if times else None,
            other_budget=other_budgets.get(entrant.name, ()),
        )
        table.append(row)
    return table


def spent(params: Params, cells: Sequence[Cell]) -> dict[str, Spent]:
    """The content of `SPENT`: what each trained network took, by its run key."""
    networks = {str(cell.run_key): cell for cell in cells if cell.method in params.tested}
    efforts = {run_key: _spent(params, cell) for run_key, cell in networks.items()}
    return {run_key: effort for run_key, effort in efforts.items() if effort["steps"]}


def _spent(params: Params, cell: Cell) -> Spent:
    """What the stages of a result's network took.

    Only the workspace that ran a training has its curves. Any other has the figures from the report
    that `dvc pull` has fetched. Without that too, the steps are the planned ones.
    """
    root = cell.folder.parents[3]  # results/<method>/<corpus>/<degradation>
    stages = budgets.of_network(params, cell.method).stages
    is_here = _record(root, cell.method).get("run_key") == cell.run_key
    steps, times = [], []
    for stage in stages:
        record = _record(root, stage.name) if is_here else {}
        steps.append(record["kept"]["steps"] if "kept" in record else stage.training.iterations)
        if speed := _steps_per_second(root, record):
            times.append(steps[-1] / speed)
    if len(times) == len(stages):
        return {"steps": steps, "seconds": round(sum(times), 1)}
    reported: dict[str, Spent] = {}
    with suppress(OSError, ValueError):
        reported = json.loads((root / layout.REPORT / SPENT).read_bytes())
    earlier = reported.get(str(cell.run_key))
    if earlier and len(earlier["steps"]) == len(stages):
        return earlier
    return {"steps": steps, "seconds": None}


def _record(root: Path, network: str) -> saved_network.Record:
    """The record of a network; empty if the workspace has not pulled it."""
    folder = root / layout.TRAINED / network
    return saved_network.read(folder) if (folder / saved_network.RECORD).is_file() else {}


def _steps_per_second(root: Path, record: saved_network.Record) -> float | None:
    """The mean speed of a training, which is the last value of that curve; None without it."""
    points = curves.read(root, record["run_key"]) if record else {}
    timed = [step for step, values in points.items() if "steps_per_second" in values]
    return points[max(timed)]["steps_per_second"] if timed else None


def _samples(stages: Sequence[Stage], effort: Spent) -> int:
    batches = [stage.training.batch for stage in stages]
    return sum(batch * steps for batch, steps in zip(batches, effort["steps"], strict=True))


def _start(params: Params, name: str) -> str:
    """Name an entry of `starts` or `baselines` by its weights, without any local path."""
    entry = params.starts.get(name) or params.baselines[name]
    if entry.weights:
        return Path(entry.weights).name if weights.is_path(entry.weights) else entry.weights
    if name in params.starts and (training := params.starts[name].training):
        return f"{params.starts[name].network}, trained here for {training.iterations:,} steps"
    return name


def _term(loss: Loss) -> str:
    """Name a term of a loss, after its weight unless that is 1."""
    if isinstance(loss, OwnLoss):
        name = loss.code
    elif isinstance(loss, NetworkLoss):
        name = loss.of.replace("_", " ")
    else:
        name = _LOSSES.get(loss.kind, loss.kind.replace("_", " "))
        if output := getattr(loss, "of", None):
            name += f" of the output “{output.replace('_', ' ')}”"
    return name if loss.weight == 1 else f"{loss.weight:g} {name}"


def _duration(seconds: float | None) -> str:
    """Format the time of a training: 42 s, 3.5 min, 12 h, or a dash for None."""
    if seconds is None or seconds < 100:
        return facts.duration(seconds)
    if seconds < 100 * 60:
        return f"{facts.human(seconds / 60)} min"
    return f"{facts.human(seconds / 3600)} h"


def as_csv(table: Sequence[Row]) -> str:
    """The rows as a CSV file. `experiments` has the names of a row's methods in results.csv."""
    header = ["method", "title", "experiments", "initial_checkpoint", "stages", "steps", "samples"]
    header += ["sample_size", "losses", "parameters", "seconds", "other_budget", "note"]
    lines: list[Sequence[object]] = [header]
    for row in table:
        entrant = row.entrant
        names = [entrant.key, str(row.words), " ".join(entrant.members)]
        given = [row.start, len(entrant.budget.stages), row.steps, row.samples, row.sample_size]
        rest = [row.losses, row.parameters, row.seconds, ", ".join(row.other_budget), entrant.note]
        lines.append([*names, *given, *rest])
    return to_csv(lines)
