"""Sums up each suite's votes: which methods viewers prefer, and which metrics agree with them."""

from __future__ import annotations

import logging
from collections import Counter, defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from statistics import fmean
from typing import TYPE_CHECKING

import pandas as pd

from pipelines.clips.store import MANIFEST, Store
from pipelines.evaluation.results import Cell
from pipelines.evaluation.same_frames import current
from pipelines.params import Params
from pipelines.report.analysis import tables
from pipelines.report.viewers import votes
from pipelines.report.viewers.votes import Stimulus
from pipelines.support.console.notes import briefly

if TYPE_CHECKING:
    from pipelines.report.viewers.scaling import Estimate

log = logging.getLogger(__name__)

COLUMNS = ("Method", "Preferred", "Bradley–Terry score")
METHOD = (
    "Scores are log-odds with a mean of 0. Brackets hold 95 % intervals over viewers and clips. "
    "A metric agrees with a vote if it prefers the same video; a tie counts half."
)


@dataclass(frozen=True)
class Study:
    """The result of the viewers' votes on a suite.

    Attributes:
        suite: the suite's name.
        summary: sentences that count the votes, viewers and clips, and say which were left out.
        rates: by method, the share of its comparisons that it won.
        scores: by method, its Bradley–Terry score; empty unless the votes link all methods.
        agreement: by metric, the share of the votes in which it prefers the same video.
    """

    suite: str
    summary: str
    rates: dict[str, Estimate]
    scores: dict[str, Estimate]
    agreement: dict[str, float]

    def rows(self) -> list[tuple[str, str, str]]:
        """The `COLUMNS` of each method, the most preferred first."""
        ranking = self.scores or self.rates
        rows = []
        for name in sorted(ranking, key=lambda name: -ranking[name].value):
            score = _format(self.scores[name], "+.2f") if self.scores else "too few votes"
            rows.append((name, _format(self.rates[name], ".0%"), score))
        return rows

    def metric_rows(self) -> list[tuple[str, str]]:
        """Each metric with the share of the votes that it agrees with, the highest first."""
        ranked = sorted(self.agreement.items(), key=lambda item: -item[1])
        return [(tables.heading(name).label, f"{share:.0%}") for name, share in ranked]


def _format(estimate: Estimate, form: str) -> str:
    """Format an estimate and its interval, if it has one: `80% (61% to 92%)`."""
    text = f"{estimate.value:{form}}"
    if estimate.low is not None:
        text += f" ({estimate.low:{form}} to {estimate.high:{form}})"
    return text.replace("-", "−")


def studies(root: Path, params: Params, cells: Sequence[Cell]) -> list[Study]:
    """Sum up the votes in the workspace `root`, in one study for each suite that has any.

    A vote counts only while both of its videos are the frames of a current result in `cells`.

    Raises:
        VSRError: see `votes.read`.
    """
    open_store = cache(Store)
    current_cells = current(cells)

    def shows(cell: Cell, seen: Stimulus) -> bool:
        """Whether a result has the frames that the viewers saw."""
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
        # If params.yaml lacks the method, it may have been renamed, so all methods are tried.
        names = [seen.method] if seen.method in params.tested else params.tested
        return next(
            (cell for cell in current_cells if cell.method in names and shows(cell, seen)), None
        )

    by_suite = defaultdict(list)
    for vote in votes.read(root):
        by_suite[vote.winner.suite].append((vote, result_of(vote.winner), result_of(vote.loser)))
    unread = _about_unread_files(root)
    if unread:
        _warn_once(root, unread)
    return [_study(suite, by_suite[suite], unread) for suite in sorted(by_suite)]


def _about_unread_files(root: Path) -> str:
    """A sentence that names the files in `votes/` whose votes do not count; empty without any."""
    files = votes.unread(root)
    if not files:
        return ""
    return f"Not counted, as votes are read only from CSV files and ZIP archives: {briefly(files)}."


@cache
def _warn_once(root: Path, text: str) -> None:
    """Log a warning once per workspace: the stage `report` sums up the votes twice."""
    log.warning(text)


def _study(
    suite: str, cast: list[tuple[votes.Vote, Cell | None, Cell | None]], unread: str
) -> Study:
    """Sum up a suite's votes.

    Args:
        cast: each vote, with the current results of its winner and its loser. None stands for
            frames that are outdated.
        unread: see `_about_unread_files`.
    """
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
        won, lost = _scores_of(winner, clip), _scores_of(loser, clip)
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
    if unread:
        summary += f" {unread}"
    methods = sorted({*table.winner, *table.loser})
    rates = {name: scaling.preference(table, name) for name in methods}
    scores = scaling.scores(table) if rows else {}
    agreement = {name: fmean(values) for name, values in agreeing.items()}
    return Study(suite, summary, rates, scores, agreement)


def _scores_of(cell: Cell, clip: str) -> dict[str, float]:
    """A result's value of each metric on one clip; none if its lead protocol skips the clip."""
    scores = cell.lead.clips.get(clip)
    return scores.metrics if scores else {}
