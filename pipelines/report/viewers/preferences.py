"""Sums up each suite's votes: which methods viewers prefer, and which metrics agree with them."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from statistics import fmean
from typing import TYPE_CHECKING

import pandas as pd

from pipelines.clips.store import MANIFEST, Store
from pipelines.params import Params
from pipelines.report.analysis import tables
from pipelines.report.viewers import votes
from pipelines.report.viewers.votes import Stimulus
from pipelines.results import Cell, current

if TYPE_CHECKING:
    from pipelines.report.viewers.scaling import Estimate

COLUMNS = ("Method", "Preferred", "Bradley–Terry score")
METHOD = (
    "Scores are log-odds with a mean of 0. Brackets hold 95 % intervals over viewers and clips. "
    "A metric agrees with a vote if it prefers the same video; a tie counts half."
)


@dataclass(frozen=True)
class Study:
    """The result of a suite's votes. `rates` and `scores` are by method, `agreement` by metric."""

    suite: str
    summary: str
    rates: dict[str, Estimate]
    scores: dict[str, Estimate]
    agreement: dict[str, float]

    def rows(self) -> list[tuple[str, str, str]]:
        """The `COLUMNS` of each method, the most preferred first."""

        def write(estimate: Estimate, form: str) -> str:
            value, *interval = (
                format(each, form).replace("-", "−") for each in estimate if each is not None
            )
            return f"{value} ({' to '.join(interval)})" if interval else value

        ranking = self.scores or self.rates
        return [
            (
                name,
                write(self.rates[name], ".0%"),
                write(self.scores[name], "+.2f") if self.scores else "too few votes",
            )
            for name in sorted(ranking, key=lambda name: -ranking[name].value)
        ]

    def metric_rows(self) -> list[tuple[str, str]]:
        """Each metric with the share of the votes that it agrees with, the highest first."""
        ranked = sorted(self.agreement.items(), key=lambda item: -item[1])
        return [(tables.heading(name).label, f"{share:.0%}") for name, share in ranked]


def studies(root: Path, params: Params, cells: Sequence[Cell]) -> list[Study]:
    """The study of each suite that has votes. Raises like `votes.read`."""
    open_store = cache(Store)

    def shows(cell: Cell, seen: Stimulus) -> bool:
        if (cell.corpus, cell.degradation) != (seen.corpus, seen.degradation):
            return False
        if cell.inputs.get(cell.store) == seen.store:
            return True
        # After a new name or a new clip, the frames that were seen may still be the same.
        here = (root / cell.store / MANIFEST).is_file()
        clip = open_store(root / cell.store).clips.get(seen.clip) if here else None
        return clip is not None and clip.sha256 == seen.sha256

    @cache
    def result_of(seen: Stimulus) -> Cell | None:
        names = [seen.method] if seen.method in params.tested else params.tested
        return next(
            (cell for cell in current(cells) if cell.method in names and shows(cell, seen)), None
        )

    by_suite = defaultdict(list)
    for vote in votes.read(root):
        by_suite[vote.winner.suite].append((vote, result_of(vote.winner), result_of(vote.loser)))
    return [_study(suite, by_suite[suite]) for suite in sorted(by_suite)]


def _study(suite: str, cast: list[tuple[votes.Vote, Cell | None, Cell | None]]) -> Study:
    from pipelines.report.viewers import scaling  # statsmodels takes a second to import

    rows = []
    outdated: Counter[str] = Counter()
    agreeing = defaultdict(list)
    for vote, winner, loser in cast:
        if winner is None or loser is None or winner is loser:
            outdated[(vote.loser if winner else vote.winner).method] += 1
            continue
        clip = vote.winner.clip
        rows.append((vote.viewer, f"{winner.corpus}/{clip}", winner.method, loser.method))
        won, lost = (
            own.metrics if (own := cell.lead.clips.get(clip)) else {} for cell in (winner, loser)
        )
        for metric in tables.headings(won.keys() & lost.keys()):
            lead = won[metric.name] - lost[metric.name]
            agreeing[metric.name].append(float((lead > 0) == metric.higher) if lead else 0.5)
    table = pd.DataFrame(rows, columns=["viewer", "clip", "winner", "loser"])
    summary = (
        f"Votes: {len(table)}. Viewers: {table.viewer.nunique()}. Clips: {table['clip'].nunique()}."
    )
    if outdated:
        summary += (
            f" Left out, as they were cast on outdated frames of {', '.join(sorted(outdated))}: "
            f"{outdated.total()}. To renew them, run `vsr repro` and `vsr viewers {suite}`."
        )
    return Study(
        suite,
        summary,
        {name: scaling.preference(table, name) for name in sorted({*table.winner, *table.loser})},
        scaling.scores(table) if rows else {},
        {name: fmean(values) for name, values in agreeing.items()},
    )
