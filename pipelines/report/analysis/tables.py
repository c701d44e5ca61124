"""Suites as tables: one row per method, ranked values for each test pair."""

from __future__ import annotations

from collections.abc import Container, Iterable, Sequence
from dataclasses import asdict, dataclass, replace
from typing import Literal

from pipelines import metrics as registry
from pipelines.params import Params
from pipelines.report.analysis import titles
from pipelines.report.analysis.statistics import Difference
from pipelines.report.papers import verdicts
from pipelines.report.papers.comparable import other_prior, other_profile
from pipelines.report.papers.figures import UNITS as UNITS
from pipelines.results import Cell, ClipScores, Scores

Mark = Literal["best", "second", ""]


@dataclass(frozen=True)
class Heading:
    """A metric's display format: label, unit, decimals, and whether higher is better.

    `higher` is None if the direction is unknown.
    """

    name: str
    label: str
    unit: str
    decimals: int
    higher: bool | None

    def write(self, value: float) -> str:
        """Format a value with the metric's number of decimals."""
        return f"{value:.{self.decimals}f}"

    def write_difference(self, value: float) -> str:
        """Format a difference with its sign: +0.31, −0.02, 0.00."""
        text = f"{value:+.{self.decimals}f}"
        return text[1:] if float(text) == 0 else text.replace("-", "−")

    @property
    def title(self) -> str:
        """The label with its unit: `PSNR (dB)`."""
        return f"{self.label} ({self.unit})" if self.unit else self.label

    @property
    def resolution(self) -> float:
        """The smallest difference that is not displayed as zero."""
        return 0.5 * 10**-self.decimals

    @property
    def arrow(self) -> str:
        """An arrow towards better values."""
        return {True: "↑", False: "↓", None: ""}[self.higher]


def heading(name: str) -> Heading:
    """Return the display format of the named metric.

    Names that the registry does not know, from older results, are shown as they are and not ranked.
    """
    metric = registry.METRICS.get(name) or registry.own.defined().get(name)
    if metric is None:
        return Heading(name, name, "", 4, None)
    return Heading(name, metric.label, metric.unit, metric.decimals, metric.higher_is_better)


PARTIAL = "scored on a part of the frames, and so not ranked"


@dataclass(frozen=True)
class Pair:
    """A test pair: a corpus under a degradation, with the protocol that scores it."""

    corpus: str
    degradation: str
    protocol: str

    @property
    def label(self) -> str:
        return f"{self.corpus} · {self.degradation}"


@dataclass(frozen=True)
class Beside:
    """A published figure, as printed, to show beside a measured value.

    `difference` is measured minus published, or None if the figure is a misprint. `comparable` says
    whether both have the same setting, which the footnotes `notes` explain.
    """

    text: str
    value: float
    difference: float | None
    comparable: bool
    notes: tuple[int, ...] = ()
    verdict: verdicts.Kind = "not comparable"

    @property
    def sign(self) -> str:
        """`=` if the figure is comparable with the measured value, else `≠`."""
        return "=" if self.comparable else "≠"


@dataclass(frozen=True)
class Entry:
    """One metric value in a table, with its mark as best or second best.

    A missing value is None, and the footnotes `notes` say why.
    """

    metric: Heading
    value: float | None
    mark: Mark
    notes: tuple[int, ...] = ()
    published: Beside | None = None
    difference: Difference | None = None

    @property
    def text(self) -> str:
        return "–" if self.value is None else self.metric.write(self.value)


@dataclass(frozen=True)
class Place:
    """The values of a row in one column group, one per metric, or the reason why there are none."""

    entries: tuple[Entry, ...]
    missing: str | None = None
    notes: tuple[int, ...] = ()


@dataclass(frozen=True)
class Row:
    """A table row: a method or clip with its values.

    `notes` are footnotes on the whole row, and `tag` is a warning shown beside the name. A
    `partial` row was scored on only part of the frames; `caveats` are those of its results.
    """

    name: str
    detail: str
    places: tuple[Place, ...]
    notes: tuple[int, ...] = ()
    tag: str = ""
    partial: bool = False
    caveats: tuple[str, ...] = ()


@dataclass(frozen=True)
class Group:
    """A column group with one column per metric.

    `data` names the test pair or method of the columns, which the HTML page filters by.
    """

    metrics: tuple[Heading, ...]
    data: dict[str, str]

    @property
    def span(self) -> int:
        """The number of columns."""
        return len(self.metrics)

    @property
    def columns(self) -> str:
        """The names of the group's metrics, separated by spaces."""
        return " ".join(metric.name for metric in self.metrics)


@dataclass(frozen=True)
class Table:
    """The table of a suite: one row per method, one column group per test pair.

    Footnotes are numbered from 1.
    """

    key: str
    title: str
    metrics: tuple[Heading, ...]
    pairs: tuple[Pair, ...]
    rows: tuple[Row, ...]
    notes: tuple[str, ...]

    @property
    def shown(self) -> tuple[Row, ...]:
        """The rows with at least one value."""
        return tuple(row for row in self.rows if any(place.entries for place in row.places))

    @property
    def scored_pairs(self) -> list[int]:
        """The indices of the pairs on which at least one method has a value."""
        indices = []
        for index in range(len(self.pairs)):
            if any(row.places[index].entries for row in self.rows):
                indices.append(index)
        return indices

    @property
    def absent(self) -> str:
        """A text that lists the methods without any value, and the reasons."""
        return named(
            (row.name, [place.missing for place in row.places])
            for row in self.rows
            if row not in self.shown
        )

    @property
    def published(self) -> bool:
        """Whether any value has a published figure."""
        return any(
            entry.published for row in self.rows for place in row.places for entry in place.entries
        )

    @property
    def groups(self) -> list[Group]:
        """The column groups, one per test pair."""
        return [Group(self.metrics, asdict(pair)) for pair in self.pairs]


@dataclass(frozen=True)
class ClipTable:
    """The per-clip scores of a test pair under one protocol.

    It has one row per clip and one for their mean, and one column group per method. `left_out` is
    the number of clips that only the CSV lists.
    """

    pair: Pair
    metrics: tuple[Heading, ...]
    methods: tuple[str, ...]
    rows: tuple[Row, ...]
    notes: tuple[str, ...]
    left_out: int

    @property
    def groups(self) -> list[Group]:
        """The column groups, one per method."""
        return [Group(self.metrics, {"method": method}) for method in self.methods]


def rank(values: Sequence[float | None], metric: Heading) -> list[Mark]:
    """Mark the best and the second-best values of a column.

    Values are compared as displayed, so equal values share a rank. A single value is not ranked,
    and neither is a metric without a known direction.
    """
    shown = [None if value is None else round(value, metric.decimals) for value in values]
    if metric.higher is None or sum(value is not None for value in shown) < 2:
        return ["" for _ in values]
    steps = sorted({value for value in shown if value is not None}, reverse=metric.higher)
    marks: dict[float, Mark] = {steps[0]: "best"}
    if len(steps) > 1:
        marks[steps[1]] = "second"
    return ["" if value is None else marks.get(value, "") for value in shown]


def find(cells: Iterable[Cell]) -> dict[tuple[str, str, str], Cell]:
    """Index results by (method, corpus, degradation)."""
    return {(cell.method, cell.corpus, cell.degradation): cell for cell in cells}


def tested_pairs(params: Params) -> list[Pair]:
    """The test pairs of params.yaml, each with its first protocol."""
    return [
        Pair(corpus, degradation, test.protocols[0])
        for corpus, test in params.tests.corpora.items()
        for degradation in params.tests.degradations
    ]


def headings(names: Iterable[str]) -> tuple[Heading, ...]:
    """Return the headings of metrics: known ones in registry order, then unknown ones by name."""
    wanted = set(names)
    known = [name for name in registry.METRICS if name in wanted]
    return tuple(map(heading, [*known, *sorted(wanted.difference(known))]))


def shown_metrics(params: Params, pair: Pair) -> tuple[str, ...]:
    """The metrics that suites show for a test pair; PSNR and SSIM if no suite has the pair."""
    names = [
        name
        for entry in params.suites.values()
        if pair.corpus in entry.corpora and pair.degradation in entry.degradations
        for name in entry.metrics
    ]
    return tuple(dict.fromkeys(names or ("psnr", "ssim")))


def suite(params: Params, key: str, cells: Iterable[Cell]) -> Table:
    """Build the table of the suite `key` of params.yaml from the results.

    Raises:
        VSRError: the suite names an unknown metric.
    """
    definition = params.suites[key]
    cell_index = find(cells)
    metrics = tuple(heading(registry.get(name).name) for name in definition.metrics)
    pairs = tuple(
        Pair(corpus, degradation, params.tests.corpora[corpus].protocols[0])
        for corpus in definition.corpora
        for degradation in definition.degradations
    )
    notes: list[str] = []
    columns = [
        [cell_index.get((method, pair.corpus, pair.degradation)) for method in definition.methods]
        for pair in pairs
    ]
    reasons = [
        [why_missing(cell, pair.protocol) for cell in column]
        for column, pair in zip(columns, pairs, strict=True)
    ]
    ranked = [
        rank_scores(
            [_scores(cell, pair.protocol) for cell in column], metrics, partial_among(column)
        )
        for column, pair in zip(columns, pairs, strict=True)
    ]
    rows = []
    for index, method in enumerate(definition.methods):
        row_cells = [column[index] for column in columns]
        cell_notes = [cell.notes for cell in row_cells if cell is not None and cell.applicable]
        shared = (
            [note for note in cell_notes[0] if all(note in other for other in cell_notes)]
            if cell_notes
            else []
        )
        common = footnotes(shared, notes)
        places = []
        for place, (pair, cell) in enumerate(zip(pairs, row_cells, strict=True)):
            scores = _scores(cell, pair.protocol)
            if cell is None or scores is None:
                places.append(Place((), reasons[place][index]))
                continue
            own_notes = [note for note in cell.notes if note not in shared] + _lossless(scores)
            entries = explained(ranked[place][index], scores, notes)
            entries = tuple(
                replace(entry, published=beside(params, cell, pair.protocol, entry, notes))
                for entry in entries
            )
            places.append(Place(entries, None, footnotes(own_notes, notes)))
        partial = any(cell.partial for cell in row_cells if cell)
        caveats = tuple(
            dict.fromkeys(caveat for cell in row_cells if cell for caveat in cell.caveats)
        )
        tag = "; ".join(
            filter(None, (PARTIAL if partial else deviations(params, row_cells), *caveats))
        )
        title = next((titles.title(cell) for cell in row_cells if cell), "")
        rows.append(
            Row(
                method,
                ", ".join(filter(None, (title, _trained_on(row_cells)))),
                tuple(places),
                common,
                tag,
                partial,
                caveats,
            )
        )
    return Table(key, definition.title, metrics, pairs, tuple(rows), tuple(notes))


def _scores(cell: Cell | None, protocol: str) -> Scores | None:
    return cell.protocols.get(protocol) if cell and cell.applicable else None


def why_missing(cell: Cell | None, protocol: str) -> str | None:
    """The reason why a cell has no values, or None if it has some."""
    if cell is None:
        return "not run"
    if not cell.applicable:
        return f"not applicable: {cell.reason}"
    return None if protocol in cell.protocols else f"not scored by protocol {protocol}"


def named(said: Iterable[tuple[str, Iterable[str | None]]]) -> str:
    """Group names by their remarks, from (name, remarks) pairs: `a, b (not run); c (too small)`."""
    names: dict[str, list[str]] = {}
    for name, texts in said:
        for text in dict.fromkeys(filter(None, texts)):
            names.setdefault(text, []).append(name)
    return "; ".join(f"{', '.join(group)} ({text})" for text, group in names.items())


def missing(params: Params, pair: Pair, cells: Sequence[Cell]) -> str:
    """List, as text, the methods that have results on other pairs but not on this one, and why."""
    cell_index = find(cells)
    with_results = {cell.method for cell in cells}
    return named(
        (
            method,
            [why_missing(cell_index.get((method, pair.corpus, pair.degradation)), pair.protocol)],
        )
        for method in params.tested
        if method in with_results
    )


def rank_scores(
    scores: Sequence[ClipScores | None], metrics: Sequence[Heading], unranked: Container[int] = ()
) -> list[tuple[Entry, ...]]:
    """Rank competing scores; returns for each a tuple of entries, one per metric.

    A score that is None gets an empty tuple. Those at the indices `unranked` are shown, but do not
    compete; see `partial_among`.
    """
    entries: list[list[Entry]] = [[] for _ in scores]
    for metric in metrics:
        values = [score.metrics.get(metric.name) if score else None for score in scores]
        competing = [None if index in unranked else value for index, value in enumerate(values)]
        for index, mark in enumerate(rank(competing, metric)):
            if scores[index]:
                entries[index].append(Entry(metric, values[index], mark))
    return [tuple(of_score) for of_score in entries]


def partial_among(cells: Iterable[Cell | None]) -> set[int]:
    """The indices of the results that cover only part of the frames, and so cannot be ranked."""
    return {index for index, cell in enumerate(cells) if cell and cell.partial}


def explained(entries: Iterable[Entry], scores: Scores, notes: list[str]) -> tuple[Entry, ...]:
    """Return the entries with a footnote on each missing value; new footnotes go into `notes`."""
    return tuple(
        entry
        if entry.value is not None
        else replace(entry, notes=footnotes([_why_skipped(entry.metric, scores)], notes))
        for entry in entries
    )


def _why_skipped(metric: Heading, scores: Scores) -> str:
    reason = scores.skipped.get(metric.name)
    return f"{metric.label} was skipped: {reason}" if reason else f"{metric.label} was not computed"


def beside(
    params: Params, cell: Cell, protocol: str, entry: Entry, notes: list[str]
) -> Beside | None:
    """Return the published figure to show beside a table entry, or None if there is none.

    A footnote with its source, its comparability and any other figures is added to `notes`.
    """
    verdict = (
        None if entry.value is None else verdicts.judge(params, cell, protocol, entry.metric.name)
    )
    if verdict is None:
        return None
    figure = verdict.figure
    comparable = verdict.kind != "not comparable"
    remarks = [f"published in {figure.where} ({figure.setting})", *figure.remarks]
    remarks += [f"also {other.text} in {other.where}" for other in verdict.others]
    remarks.append(f"comparable: {verdict.why}" if comparable else str(verdict))
    difference = None if figure.misprint else verdict.difference
    return Beside(
        figure.text,
        figure.value,
        difference,
        comparable,
        footnotes(["; ".join(filter(None, remarks))], notes),
        verdict.kind,
    )


def _lossless(score: Scores) -> list[str]:
    """Return a note on the frames identical to the ground truth, if there are any."""
    note = (
        f"{score.lossless} of {score.frames} frames are identical to the ground truth and count "
        "with the maximum PSNR"
    )
    return [note] if score.lossless else []


def footnotes(texts: Iterable[str], notes: list[str]) -> tuple[int, ...]:
    """The footnote numbers of `texts`. New texts are appended to `notes`."""
    numbers = []
    for text in texts:
        if text not in notes:
            notes.append(text)
        numbers.append(notes.index(text) + 1)
    return tuple(sorted(set(numbers)))


def _trained_on(cells: Iterable[Cell | None]) -> str:
    pairs = sorted({cell.trained_on for cell in cells if cell is not None and cell.trained_on})
    return "trained on " + ", ".join(pair.replace("/", " · ") for pair in pairs) if pairs else ""


def caveats_of(cell: Cell) -> list[str]:
    """Return the caveats of an external tool's result: partial, lossy or misaligned."""
    return [PARTIAL] * cell.partial + list(cell.caveats)


def deviations(params: Params, cells: Iterable[Cell | None]) -> str:
    """Describe how the profile and prior of a method's results differ from those of its paper."""
    results = [cell for cell in cells if cell]
    profiles = {
        f"profile {cell.profile}" for cell in results if other_profile(cell, params.methods)
    }
    priors = {other for cell in results for other in other_prior(cell)}
    return "; ".join([*sorted(profiles), *sorted(priors)])


def scored(
    pair: Pair, methods: Sequence[str], cells: Iterable[Cell]
) -> list[tuple[str, list[tuple[Cell, Scores]]]]:
    """Return (protocol, [(result, scores), ...]) for each protocol that scored a test pair.

    The pair's own protocol comes first, and the results are in the order of `methods`.
    """
    cell_index = find(cells)
    applicable = [
        cell
        for method in methods
        if (cell := cell_index.get((method, pair.corpus, pair.degradation))) and cell.applicable
    ]
    names = dict.fromkeys(
        [pair.protocol, *(protocol for cell in applicable for protocol in cell.protocols)]
    )
    by_protocol = [
        (name, [(cell, cell.protocols[name]) for cell in applicable if name in cell.protocols])
        for name in names
    ]
    return [(name, results) for name, results in by_protocol if results]


def clip_tables(
    pair: Pair,
    methods: Sequence[str],
    cells: Iterable[Cell],
    metrics: Sequence[str] = ("psnr", "ssim"),
    limit: int = 100,
) -> list[ClipTable]:
    """Build the per-clip tables of a test pair, one per protocol, the pair's own first.

    At most `limit` clips are listed. A metric that no method was scored by has no column.
    """
    tables = []
    for protocol, results in scored(pair, methods, cells):
        scores = [method_scores for _, method_scores in results]
        heads = tuple(
            heading(name)
            for name in metrics
            if any(
                name in method_scores.metrics or name in method_scores.skipped
                for method_scores in scores
            )
        )
        unranked = partial_among(cell for cell, _ in results)
        notes: list[str] = []
        clips = sorted({clip for method_scores in scores for clip in method_scores.clips})
        rows = [
            _clip_row(
                clip, [method_scores.clips.get(clip) for method_scores in scores], heads, unranked
            )
            for clip in clips[:limit]
        ]
        mean = _clip_row("mean over clips", scores, heads, unranked)
        places = [
            replace(place, entries=explained(place.entries, method_scores, notes))
            for place, method_scores in zip(mean.places, scores, strict=True)
        ]
        tables.append(
            ClipTable(
                Pair(pair.corpus, pair.degradation, protocol),
                heads,
                tuple(cell.method for cell, _ in results),
                (*rows, replace(mean, places=tuple(places))),
                tuple(notes),
                max(0, len(clips) - limit),
            )
        )
    return tables


def _clip_row(
    name: str,
    scores: Sequence[ClipScores | None],
    metrics: Sequence[Heading],
    unranked: Container[int],
) -> Row:
    frames = sorted({score.frames for score in scores if score is not None})
    places = [
        Place(entries, None if entries else "not run")
        for entries in rank_scores(scores, metrics, unranked)
    ]
    noun = "frame" if frames == [1] else "frames"
    return Row(name, f"{' or '.join(map(str, frames))} {noun}", tuple(places))
