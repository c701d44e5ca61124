"""Judges from their validations whether trainings sufficed, and marks the results of those that did not.

The marks inform, and take no rank away. They depend only on records, and never on a test clip.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import permutations
from statistics import fmean

import numpy as np

from pipelines.evaluation.results import Cell
from pipelines.params import Params
from pipelines.report.analysis import budgets, records
from pipelines.report.analysis.lineup import Lineup
from pipelines.report.analysis.records import StageRun
from pipelines.training.saved_network import History

_GAIN = 0.1
"""The dB of validation PSNR from which a gain counts."""
_ABOUT_ZERO = 0.05
"""The dB below which a gain from neighbouring frames is about zero."""
_SAME_PLACE = 0.01
"""The dB within which two rows have no order on the validation clips."""

NOT_BEGUN = "has not begun to learn"
IMPROVING = "still improving"
IGNORES_NEIGHBOURS = "no gain from neighbours"
AT_EDGE = "at the edge of its search"

MARKS = {
    NOT_BEGUN: f"it hardly improves, and validates less than {_GAIN} dB above bicubic or its random initial weights",
    IMPROVING: f"twice the steps would probably add {_GAIN} dB or more",
    IGNORES_NEIGHBOURS: f"the neighbouring frames add less than {_ABOUT_ZERO} dB on the validation clips",
    AT_EDGE: "the best value was the lowest or the highest one tried, so another may be better",
}
"""The marks, each with its meaning."""

LEVELLED_OFF = "levelled off"
TOO_FEW = "too few validations to tell"
OTHER_AIM = "not judged, as it does not aim at PSNR"
UNRECORDED = "no validations recorded"
"""The other values of `Progress.state`."""

Network = Sequence[StageRun]
"""The stages that trained one network."""


@dataclass(frozen=True)
class Progress:
    """How far the trainings of a row got, by the means over its networks.

    Attributes:
        state: `NOT_BEGUN`, `IMPROVING`, `LEVELLED_OFF`, or the reason why that is not known.
        neighbours_gain: in dB; None if it was not measured.
        is_at_edge: whether a search chose the lowest or the highest of its values.
    """

    state: str
    neighbours_gain: float | None
    is_at_edge: bool

    @property
    def ignores_neighbours(self) -> bool:
        return self.neighbours_gain is not None and self.neighbours_gain < _ABOUT_ZERO

    @property
    def marks(self) -> tuple[str, ...]:
        """Those of the `MARKS` that apply."""
        applies = {self.state: True, IGNORES_NEIGHBOURS: self.ignores_neighbours}
        applies[AT_EDGE] = self.is_at_edge
        return tuple(mark for mark in MARKS if applies.get(mark))


def of_results(params: Params, cells: Sequence[Cell]) -> Progress:
    """Judge the networks of these results together. All must have been trained here."""
    networks = [records.of_result(params, cell) for cell in cells]
    gains = [network[-1].record.get("neighbours_gain") for network in networks]
    measured = [gain for gain in gains if gain is not None]
    searches = [run.record.get("search") for network in networks for run in network]
    is_from_scratch = not budgets.of_network(params, cells[0].method).starts
    return Progress(
        state=state_of(networks, is_from_scratch),
        neighbours_gain=fmean(measured) if measured == gains else None,
        is_at_edge=any(search["at_edge"] for search in searches if search),
    )


def state_of(networks: Sequence[Network], is_from_scratch: bool) -> str:
    """The `Progress.state` of networks that were trained in the same way."""
    runs = [run for network in networks for run in network]
    if not all("history" in run.record for run in runs):
        return UNRECORDED
    aims_at_psnr = all(run.record["history"]["aims_at_psnr"] for run in runs)
    learned = fmean(_learned(each, is_from_scratch, aims_at_psnr) for each in networks)
    # A larger budget lengthens every stage, so it would help if any of them still improves.
    is_rising = fmean(max(map(_late_gain, network)) for network in networks) >= _GAIN
    if learned < _GAIN and not is_rising:  # one that starts far below bicubic may still be rising
        return NOT_BEGUN
    if not all(_has_early_validation(run.record["history"]) for run in runs):
        return TOO_FEW
    if is_rising:
        return IMPROVING
    return LEVELLED_OFF if aims_at_psnr else OTHER_AIM


def _learned(network: Network, is_from_scratch: bool, aims_at_psnr: bool) -> float:
    """The dB by which a network has left behind what takes no training at all."""
    last = network[-1].record["history"]
    untrained = last["bicubic"]
    if is_from_scratch:
        # PyTorch's bicubic is sharper than that of the papers, so a residual network may start ahead.
        first = network[0].record["history"]
        untrained += max(0, first["psnr"][0] - first["bicubic"])
    if aims_at_psnr:
        return max(last["psnr"]) - untrained
    return max(abs(psnr - untrained) for psnr in last["psnr"])


def _has_early_validation(history: History) -> bool:
    return history["steps"][1] <= history["halfway"]


def _late_gain(run: StageRun) -> float:
    """The dB that a stage gained with the second half of its summed learning rate.

    A cosine flattens the end of every curve, so the last steps say nothing. Instead this takes the
    last doubling of the summed rate as an estimate of what the next one would add.
    """
    if run.steps < run.stage.training.iterations:
        return 0.0  # `patience` stopped it, because it no longer improved
    history = run.record["history"]
    best = np.maximum.accumulate(history["psnr"])
    return float(best[-1] - np.interp(history["halfway"], history["steps"], best))


def stability(params: Params, rows: Mapping[str, Sequence[Cell]]) -> str:
    """Say in a sentence whether a ranking by validation PSNR held over the last half of the steps.

    `rows` has the results of each row's seeds, by the row's name in a sentence. The sentence is
    empty unless there are several rows, and all have recorded their validations.
    """
    networks = {
        name: [records.of_result(params, cell) for cell in seeds] for name, seeds in rows.items()
    }
    everyone = [network for seeds in networks.values() for network in seeds]
    if len(rows) < 2 or not all(each and "history" in each[-1].record for each in everyone):
        return ""
    unknown = "Whether the ranking held during the training is not known"
    if np.ptp([network[-1].record["history"]["bicubic"] for network in everyone]) > _SAME_PLACE:
        return f"{unknown}, as the methods were validated on different frames."
    courses = {}
    for name, seeds in networks.items():
        of_seeds = [course for course in map(_last_half, seeds) if course is not None]
        if len(of_seeds) < len(seeds):
            return f"{unknown}, as there are too few validations."
        courses[name] = np.mean(of_seeds, axis=0)
    best_first = sorted(courses, key=lambda name: -courses[name][-1])
    changes = []
    for one, other in permutations(best_first, 2):
        lead = courses[one] - courses[other]
        if lead[-1] > _SAME_PLACE and lead.min() < -_SAME_PLACE:
            changes.append(f"{one} overtook {other}")
    if not changes:
        return "On the validation clips, the ranking held over the last half of the training."
    among = f", among {len(changes)} changes" if len(changes) > 1 else ""
    return (
        "On the validation clips, the ranking changed in the last half of the training: "
        f"{changes[0]}{among}."
    )


def _last_half(network: Network) -> np.ndarray | None:
    """A network's best PSNR so far, at even places from half of its steps to its last step.

    It is None unless there is a validation in each half, apart from the first and the last one.
    """
    bicubic = network[-1].record["history"]["bicubic"]
    total = network[-1].before + network[-1].steps
    shares, psnrs = [], []
    for run in network:
        history = run.record.get("history")
        if history and abs(history["bicubic"] - bicubic) <= _SAME_PLACE:
            shares += [(run.before + step) / total for step in history["steps"]]
            psnrs += list(np.maximum.accumulate(history["psnr"]))
    halves = {share > 0.5 for share in shares if 0 < share < 1}
    return np.interp(np.linspace(0.5, 1, 9), shares, psnrs) if len(halves) == 2 else None


def marked(cells: Iterable[Cell], params: Params) -> list[Cell]:
    """Return the results with the `MARKS` among their caveats. All seeds of a row get the same.

    The notes of a network with several stages also count its steps over all of them.
    """
    cells = list(cells)
    entrants = Lineup(params)
    rows = defaultdict(list)
    for index, cell in enumerate(cells):
        is_shown = cell.applicable and not cell.outdated and cell.method in params.tested
        if is_shown and entrants[cell.method].is_trained:
            rows[entrants[cell.method].name, cell.corpus, cell.degradation].append(index)
    for indices in rows.values():
        marks = of_results(params, [cells[index] for index in indices]).marks
        for index in indices:
            cell = cells[index]
            caveats = tuple(dict.fromkeys([*cell.caveats, *marks]))
            notes = _over_all_stages(cell.notes, records.of_result(params, cell))
            cells[index] = cell.model_copy(update={"caveats": caveats, "notes": notes})
    return cells


def _over_all_stages(notes: tuple[str, ...], network: Network) -> tuple[str, ...]:
    """Reword the notes of a network's record, which count only the steps of its last stage."""
    if len(network) == 1:
        return notes
    last = network[-1]
    whole = f"trained for {last.before + last.steps} steps in {len(network)} stages"
    reworded = []
    for note in notes:
        note = re.sub(r"^trained for (\d+) steps? on ", rf"{whole}, the last \1 on ", note)
        reworded.append(re.sub(r"^(kept step \d+)(?=[:,])", r"\1 of the last stage", note))
    return tuple(reworded)
