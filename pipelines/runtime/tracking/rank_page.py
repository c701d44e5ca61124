"""The ranking that `vsr ui` opens: a page of Markdown in which each result links to its run.

MLflow's own views cannot serve for that. It applies one only when its address is first opened, so a
reload or Back loses its columns. An artifact survives both. It is Markdown, because MLflow shows
HTML in a sandbox that no link can leave.

Each git branch has one run for its page, so that the address stays and a reload shows new results.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from pipelines.report.render.markdown_text import escape, grid
from pipelines.runtime import branches, tracking
from pipelines.runtime.tracking.links import Links

RANKINGS = "vsr/rankings"

NAME = "the-ranking"
"""Its name among the addresses of the views."""

FILE = "ranking.md"

_ADVICE = (
    "A rank says nothing about significance, which the report gives. Click a method for its images, "
    "its training and its weights. If MLflow's panel *Assistant* is open, they are below the tags."
)

_PODIUM = 3
"""The lowest rank in the table that opens a ranking."""


@dataclass(frozen=True)
class Row:
    """A method on a test pair.

    Attributes:
        rank: None for a reference, or a result that is not ranked.
        name: a short name, such as `EDVR`.
        runs: the address of each seed's evaluation.
        gain: the gain over bicubic in words, or else the score.
        neighbours: the gain from neighbouring frames in words; empty if it was not measured.
        remarks: what a reader must know of it, such as `miniature` or `other steps`.
    """

    rank: int | None
    name: str
    runs: Sequence[str]
    gain: str
    neighbours: str
    remarks: Sequence[str]

    @property
    def link(self) -> str:
        return f"[{escape(self.name)}]({self.runs[0]})"


@dataclass(frozen=True)
class Ranking:
    """The rows by one metric, under their test pair in words. `heading` is that of the gains."""

    heading: str
    rows: Mapping[str, Sequence[Row]]


def log(rankings: Sequence[Ranking], unranked: Sequence[str], others: Mapping[str, str]) -> None:
    """Write this git branch's page.

    Args:
        unranked: sentences on the methods that have no rank.
        others: the addresses of other pages that it links to, by their names.

    Raises:
        VSRError: MLflow does not answer or reports an error.
    """
    paragraphs = [" · ".join(f"[{escape(name)}]({page})" for name, page in others.items())]
    paragraphs += map(escape, unranked)
    for ranking in rankings:
        paragraphs += [f"### The best methods: {escape(ranking.heading)}", _podium(ranking)]
    paragraphs.append(_ADVICE)
    for ranking in rankings:
        for pair, rows in ranking.rows.items():
            paragraphs += [f"### {escape(pair)}", *_tables(ranking.heading, rows)]

    run = tracking.Run.find_or_create(
        name="ranking",
        run_key=branches.label(branches.current().name),
        params={},
        tags={},
        inputs=[],
        experiment=RANKINGS,
    )
    with run.working(), TemporaryDirectory() as folder:
        Path(folder, FILE).write_text("\n\n".join(paragraphs), encoding="utf-8")
        run.artifact(Path(folder, FILE))


def address() -> str | None:
    """The URL fragment of this git branch's page, or else of the default branch's; None without.

    Raises:
        VSRError: MLflow does not answer or reports an error.
    """
    runs = {tags[tracking.RUN_KEY]: run for run, tags in tracking.find_runs(RANKINGS).items()}
    branch = branches.current()
    for name in (branch.name, branch.default):
        if run := runs.get(branches.label(name)):
            return Links.of(RANKINGS).artifact(run.id, FILE)
    return None


def _podium(ranking: Ranking) -> str:
    """A table with a row for each test pair, and its best methods beside it."""
    lines = []
    for pair, rows in ranking.rows.items():
        places = []
        for rank in range(1, _PODIUM + 1):
            tied = [f"{row.link} {escape(row.gain)}" for row in rows if row.rank == rank]
            places.append(", ".join(tied))
        lines.append([escape(pair), *places])
    return grid(["Test clips", *(f"Rank {rank}" for rank in range(1, _PODIUM + 1))], lines)


def _tables(heading: str, rows: Sequence[Row]) -> list[str]:
    """The ranked rows of a test pair, and then the others.

    They are two tables, because MLflow hides what follows a table's tenth row in an inner scroll.
    """
    has_neighbours = any(row.neighbours for row in rows)
    groups: dict[str, list[list[str]]] = {"Rank and method": [], "Not ranked": []}
    for row in rows:
        method = row.link if row.rank is None else f"{row.rank}\\. {row.link}"
        for number, page in enumerate(row.runs[1:], 2):
            method += f", [run {number}]({page})"
        figures = [row.gain, row.neighbours] if has_neighbours else [row.gain]
        texts = [escape(text) for text in (*figures, ", ".join(row.remarks))]
        groups["Not ranked" if row.rank is None else "Rank and method"].append([method, *texts])
    columns = [escape(heading), "From neighbours"] if has_neighbours else [escape(heading)]
    return [grid([title, *columns, "Remarks"], lines) for title, lines in groups.items() if lines]
