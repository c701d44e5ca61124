"""The tables of how each row was trained and tuned, and of how far it got.

The steps, the time and what a search can change come from the records and curves of the trainings.
The rest comes from params.yaml, which a result that is not outdated agrees with.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from statistics import fmean
from typing import Any

from pipelines import weights
from pipelines.evaluation.results import Cell
from pipelines.params import Params, Training
from pipelines.params.optimisation import Loss, NetworkLoss, OwnLoss
from pipelines.report.analysis import facts, lineup, progress, recipes, records, titles
from pipelines.report.analysis.lineup import Entrant, Lineup
from pipelines.report.analysis.progress import Network, Progress
from pipelines.report.analysis.records import StageRun
from pipelines.report.analysis.tables import heading
from pipelines.support.spreadsheets import to_csv

COLUMNS = ("Initial checkpoint", "Steps", "Samples", "Losses", "Parameters", "Training time")
"""The headings of `Row.cells`."""

FIGURES = ("Parameters", "Training time")
"""Those of the `COLUMNS` that hold a single figure."""

LEGEND = (
    "The figures are those of one network, summed over its stages of training. Samples are given as "
    "frames × LR pixels. The time is that of the steps, without validation, priors and pretraining."
)

TUNING_COLUMNS = (
    "Learning rate",
    "Optimiser",
    "Precision",
    "Search",
    "From neighbours",
    "Progress",
)
"""The headings of `Row.tuning_cells`."""

TUNING_LEGEND = (
    "The learning rate is the highest of its schedule. “From neighbours” is the PSNR that a frame "
    "loses among copies of itself instead of its real neighbours. That, the search and the progress "
    "are judged on validation clips."
)

_OPTIMISERS = {"adam": "Adam", "adamw": "AdamW", "muon": "Muon"}
_LOSSES = {"l1": "L1", "mse": "MSE", "psnr": "PSNR", "fft": "FFT"}
_LOSSES |= {"charbonnier": "Charbonnier", "huber": "Huber"}


@dataclass(frozen=True)
class Row:
    """How an entrant was trained.

    Attributes:
        key: its name in params.yaml, followed by the number of seeds if there are several.
        steps, samples, seconds: means over its networks, which differ if trainings stop early.
        other_budget: the respects in which it was not trained like the methods that it is ranked
            against.
        networks: the stages of each of its networks, as they ran.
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
    networks: tuple[Network, ...]
    progress: Progress

    @property
    def losses(self) -> str:
        """The loss of each stage, such as `MSE, then L1 + 0.1 FFT`; equal stages are named once."""
        of_stages = []
        for run in self.networks[0]:
            terms = [_term(loss) for loss in run.stage.training.losses if loss.weight]
            of_stages.append(" + ".join(terms))
        return ", then ".join(dict.fromkeys(of_stages))

    @property
    def sample_size(self) -> str:
        """The frames and the LR pixels of a sample, such as `5 × 24²`."""
        stages = [run.stage.training for network in self.networks for run in network]
        return ", ".join(dict.fromkeys(f"{each.clip_length} × {each.crop}²" for each in stages))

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

    def tuning_cells(self) -> tuple[str, ...]:
        """The texts under `TUNING_COLUMNS`."""
        gain = self.progress.neighbours_gain
        from_neighbours = "–" if gain is None else f"{heading('psnr').write_difference(gain)} dB"
        return (
            self._by_stage(lambda run: f"{run.setting('rate'):.3g}"),
            self._by_stage(_optimiser),
            self._by_stage(lambda run: run.setting("precision")),
            self._by_stage(_search),
            from_neighbours + ", no gain" * self.progress.ignores_neighbours,
            self.progress.state,
        )

    def _by_stage(self, describe: Callable[[StageRun], str]) -> str:
        """Describe all stages, as in `0.002, then 0.001`. Equal ones are named once.

        The networks of a row differ if each has its own search, and are then joined by "or".
        """
        of_networks = [", then ".join(dict.fromkeys(map(describe, each))) for each in self.networks]
        return " or ".join(dict.fromkeys(of_networks))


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
        own = [results[name] for name in entrant.members if name in results]
        networks = [records.of_result(params, cell) for cell in own]
        seconds = [records.seconds(*each) for each in zip(own, networks, strict=True)]
        times = [time for time in seconds if time is not None]
        seeds = {params.compared[each.method].seed for each in own if entrant.comparison}
        row = Row(
            entrant=entrant,
            key=lineup.label(entrant.key, len(seeds or networks)),
            words=titles.label(own[0], params),
            start=" and ".join(_start(params, name) for name in entrant.budget.starts) or "scratch",
            steps=round(fmean(network[-1].before + network[-1].steps for network in networks)),
            samples=round(fmean(map(_samples, networks))),
            parameters=parameters.get(entrant.name),
            seconds=fmean(times) if times else None,
            other_budget=other_budgets.get(entrant.name, ()),
            networks=tuple(networks),
            progress=progress.of_results(params, own),
        )
        table.append(row)
    return table


def tuned_recipes(table: Sequence[Row]) -> dict[str, Training]:
    """The recipe of each stage that had a search, with the chosen values, by its experiment."""
    stages = [run.stage for row in table for network in row.networks for run in network]
    return {stage.name: stage.training for stage in stages if stage.experiment.search}


def _samples(network: Network) -> int:
    return sum(run.stage.training.batch * run.steps for run in network)


def _optimiser(run: StageRun) -> str:
    return str(run.setting("optimiser.code") or _OPTIMISERS[run.setting("optimiser.kind")])


def _search(run: StageRun) -> str:
    """Describe the search of a stage, such as `rate 0.003 of 0.001 to 0.01 (3 × 30 steps)`."""
    if "search" not in run.record:
        return "not recorded" if run.stage.experiment.search else "none"
    search = run.record["search"]
    choices = []
    for key, chosen in search["chosen"].items():
        text = f"{key} {recipes.value_text(chosen)}"
        tried: list[Any] = [point["values"].get(key) for point in search["points"]]
        if all(isinstance(value, int | float) for value in tried):
            text += f" of {min(tried):g} to {max(tried):g}"
        choices.append(text + ", at the edge" * (key in search["at_edge"]))
    return f"{'; '.join(choices)} ({len(search['points'])} × {search['steps']:,} steps)"


def _start(params: Params, name: str) -> str:
    """Name an entry of `starts` or `baselines` by its weights, without any local path."""
    if name in params.pretrainings:
        return "pretrained here like the shipped weights"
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
    header += ["rate", "optimiser", "precision", "search", "neighbours_gain", "progress"]
    lines: list[Sequence[object]] = [header]
    for row in table:
        entrant = row.entrant
        names = [entrant.key, str(row.words), " ".join(entrant.members)]
        given = [row.start, len(entrant.budget.stages), row.steps, row.samples, row.sample_size]
        rest = [row.losses, row.parameters, row.seconds, ", ".join(row.other_budget), entrant.note]
        *tuning, _, state = row.tuning_cells()
        lines.append([*names, *given, *rest, *tuning, row.progress.neighbours_gain, state])
    return to_csv(lines)
