"""Suites as tables: one row per method, ranked values for each test pair."""

from __future__ import annotations

from collections.abc import Container, Iterable, Sequence
from dataclasses import asdict, dataclass, replace
from itertools import product
from typing import Literal

from pipelines import metrics as registry
from pipelines.evaluation import versions
from pipelines.params import Params, Suite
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

    A missing value is None, and the footnotes `notes` say why. They also warn of mixed versions.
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
    """The values of a row in one column group, one per metric, or the reason why there are none.

    In a suite's table, these are the scores of one method on one test pair.
    """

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

    @property
    def entries(self) -> list[Entry]:
        """The row's entries in all column groups, from left to right."""
        entries: list[Entry] = []
        for place in self.places:
            entries += place.entries
        return entries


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
        return tuple(row for row in self.rows if row.entries)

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
        reasons = []
        for row in self.rows:
            if not row.entries:
                reasons.append((row.name, [place.missing for place in row.places]))
        return named(reasons)

    @property
    def published(self) -> bool:
        """Whether any value has a published figure."""
        return any(entry.published for row in self.rows for entry in row.entries)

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
    rounded = {}
    for index, value in enumerate(values):
        if value is not None:
            rounded[index] = round(value, metric.decimals)
    marks: list[Mark] = [""] * len(values)
    if metric.higher is None or len(rounded) < 2:
        return marks
    best_first = sorted(set(rounded.values()), reverse=metric.higher)
    for index, value in rounded.items():
        if value == best_first[0]:
            marks[index] = "best"
        elif value == best_first[1]:
            marks[index] = "second"
    return marks


def find(cells: Iterable[Cell]) -> dict[tuple[str, str, str], Cell]:
    """Index results by (method, corpus, degradation)."""
    return {(cell.method, cell.corpus, cell.degradation): cell for cell in cells}


def on_pair(cells: Iterable[Cell], pair: Pair) -> list[Cell]:
    """The results on one test pair, in their order, including those that are not applicable."""
    wanted = pair.corpus, pair.degradation
    return [cell for cell in cells if (cell.corpus, cell.degradation) == wanted]


def pairs_of(params: Params, corpora: Iterable[str], degradations: Iterable[str]) -> list[Pair]:
    """Each tested corpus under each degradation, with the corpus's first protocol."""
    return [
        Pair(corpus, degradation, params.tests.corpora[corpus].protocols[0])
        for corpus, degradation in product(corpora, degradations)
    ]


def tested_pairs(params: Params) -> list[Pair]:
    """The test pairs of params.yaml, each with its first protocol."""
    return pairs_of(params, params.tests.corpora, params.tests.degradations)


def suites_with(params: Params, pair: Pair) -> list[Suite]:
    """The suites whose tables have a test pair."""
    return [
        entry
        for entry in params.suites.values()
        if pair.corpus in entry.corpora and pair.degradation in entry.degradations
    ]


def headings(names: Iterable[str]) -> tuple[Heading, ...]:
    """Return the headings of metrics: known ones in registry order, then unknown ones by name."""
    wanted = set(names)
    known = [name for name in registry.METRICS if name in wanted]
    return tuple(map(heading, [*known, *sorted(wanted.difference(known))]))


def shown_metrics(params: Params, pair: Pair) -> tuple[str, ...]:
    """The metrics that suites show for a test pair; PSNR and SSIM if no suite has the pair."""
    names = []
    for entry in suites_with(params, pair):
        names += entry.metrics
    return tuple(dict.fromkeys(names or ("psnr", "ssim")))


def suite(params: Params, key: str, cells: Iterable[Cell]) -> Table:
    """Build the table of the suite `key` of params.yaml from the results.

    Raises:
        VSRError: the suite names an unknown metric.
    """
    definition = params.suites[key]
    cell_index = find(cells)
    metrics = tuple(heading(registry.get(name).name) for name in definition.metrics)
    pairs = pairs_of(params, definition.corpora, definition.degradations)

    # Values are ranked within a column, so the table is first built by pair, then by method.
    results_by_method: dict[str, list[_Ranked]] = {method: [] for method in definition.methods}
    for pair in pairs:
        column = [
            cell_index.get((method, pair.corpus, pair.degradation)) for method in definition.methods
        ]
        scores = [_scores(cell, pair.protocol) for cell in column]
        ranked = rank_scores(scores, metrics, partial_among(column))
        mixtures = versions.mixed_metrics(filter(None, column))
        for method, cell, entries in zip(definition.methods, column, ranked, strict=True):
            results_by_method[method].append(_Ranked(pair, cell, entries, mixtures))

    notes: list[str] = []
    rows = [
        _method_row(params, method, results, notes) for method, results in results_by_method.items()
    ]
    return Table(key, definition.title, metrics, tuple(pairs), tuple(rows), tuple(notes))


@dataclass(frozen=True)
class _Ranked:
    """A method's result on a test pair, None if it was not run, and its marked values."""

    pair: Pair
    cell: Cell | None
    entries: tuple[Entry, ...]
    mixtures: Sequence[str]
    """A sentence for each metric whose values on this pair come from several versions of a tool."""


def _method_row(params: Params, method: str, results: Sequence[_Ranked], notes: list[str]) -> Row:
    """Build a method's row from its result on each pair. New footnotes are appended to `notes`."""
    cells = [result.cell for result in results if result.cell]
    # A note that all of its results have stands once, beside the method's name.
    shared_notes = _shared_notes(cells)
    row_footnotes = footnotes(shared_notes, notes)
    places = [_place(params, result, shared_notes, notes) for result in results]

    partial = any(cell.partial for cell in cells)
    caveats: dict[str, None] = {}
    for cell in cells:
        caveats |= dict.fromkeys(cell.caveats)
    warning = PARTIAL if partial else deviations(params, cells)
    tag = "; ".join(filter(None, (warning, *caveats)))
    title = titles.title(cells[0]) if cells else ""
    detail = ", ".join(filter(None, (title, _trained_on(cells))))
    return Row(method, detail, tuple(places), row_footnotes, tag, partial, tuple(caveats))


def _shared_notes(cells: Iterable[Cell]) -> list[str]:
    """The notes that every applicable one of these results has."""
    applicable = [cell for cell in cells if cell.applicable]
    shared = list(applicable[0].notes) if applicable else []
    for cell in applicable[1:]:
        shared = [note for note in shared if note in cell.notes]
    return shared


def _place(params: Params, result: _Ranked, shared_notes: list[str], notes: list[str]) -> Place:
    """A result's values with their published figures, and footnotes other than `shared_notes`."""
    cell, protocol = result.cell, result.pair.protocol
    scores = _scores(cell, protocol)
    if cell is None or scores is None:
        return Place((), why_missing(cell, protocol))
    entries = []
    for entry in explained(result.entries, scores, notes):
        # Each of those sentences begins with its metric's name.
        mixtures = [text for text in result.mixtures if text.startswith(f"{entry.metric.name} ")]
        numbers = entry.notes + footnotes(mixtures, notes)
        published = beside(params, cell, protocol, entry, notes)
        entries.append(replace(entry, notes=numbers, published=published))
    own_notes = [note for note in cell.notes if note not in shared_notes]
    return Place(tuple(entries), None, footnotes(own_notes + _lossless(scores), notes))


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
    reasons = []
    for method in params.tested:
        if method in with_results:
            cell = cell_index.get((method, pair.corpus, pair.degradation))
            reasons.append((method, [why_missing(cell, pair.protocol)]))
    return named(reasons)


def rank_scores(
    scores: Sequence[ClipScores | None], metrics: Sequence[Heading], unranked: Container[int] = ()
) -> list[tuple[Entry, ...]]:
    """Rank competing scores; returns for each a tuple of entries, one per metric.

    A score that is None gets an empty tuple. Those at the indices `unranked` are shown, but do not
    compete; see `partial_among`.
    """
    entries: list[list[Entry]] = [[] for _ in scores]
    for metric in metrics:
        values = [_value(score, metric) for score in scores]
        competing = [None if index in unranked else value for index, value in enumerate(values)]
        for index, mark in enumerate(rank(competing, metric)):
            if scores[index]:
                entries[index].append(Entry(metric, values[index], mark))
    return [tuple(of_score) for of_score in entries]


def _value(scores: ClipScores | None, metric: Heading) -> float | None:
    return scores.metrics.get(metric.name) if scores else None


def partial_among(cells: Iterable[Cell | None]) -> set[int]:
    """The indices of the results that cover only part of the frames, and so cannot be ranked."""
    return {index for index, cell in enumerate(cells) if cell and cell.partial}


def explained(entries: Iterable[Entry], scores: Scores, notes: list[str]) -> tuple[Entry, ...]:
    """Return the entries with a footnote on each missing value; new footnotes go into `notes`."""
    with_notes = []
    for entry in entries:
        if entry.value is None:
            reason = _why_skipped(entry.metric, scores)
            entry = replace(entry, notes=footnotes([reason], notes))
        with_notes.append(entry)
    return tuple(with_notes)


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


def _trained_on(cells: Iterable[Cell]) -> str:
    """A phrase such as `trained on reds · bi_x4`; empty for a method without a training here."""
    pairs = sorted({cell.trained_on for cell in cells if cell.trained_on})
    return f"trained on {', '.join(pairs).replace('/', ' · ')}" if pairs else ""


def caveats_of(cell: Cell) -> list[str]:
    """Return the caveats of an external tool's result: partial, lossy or misaligned."""
    return [PARTIAL] * cell.partial + list(cell.caveats)


def deviations(params: Params, cells: Iterable[Cell | None]) -> str:
    """Describe how the profile and prior of a method's results differ from those of its paper."""
    profiles, priors = set(), set()
    for cell in filter(None, cells):
        if other_profile(cell, params.methods):
            profiles.add(f"profile {cell.profile}")
        priors.update(other_prior(cell))
    return "; ".join([*sorted(profiles), *sorted(priors)])


def scored(
    pair: Pair, methods: Sequence[str], cells: Iterable[Cell]
) -> list[tuple[str, list[tuple[Cell, Scores]]]]:
    """Return (protocol, [(result, scores), ...]) for each protocol that scored a test pair.

    The pair's own protocol comes first, and the results are in the order of `methods`.
    """
    cell_index = find(cells)
    by_protocol: dict[str, list[tuple[Cell, Scores]]] = {pair.protocol: []}
    for method in methods:
        cell = cell_index.get((method, pair.corpus, pair.degradation))
        if cell and cell.applicable:
            for protocol, scores in cell.protocols.items():
                by_protocol.setdefault(protocol, []).append((cell, scores))
    return [(protocol, results) for protocol, results in by_protocol.items() if results]


def metrics_in(scores: Iterable[Scores]) -> set[str]:
    """The names of the metrics that any of these scores has a mean of, or has skipped."""
    names: set[str] = set()
    for method_scores in scores:
        names.update(method_scores.metrics, method_scores.skipped)
    return names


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
    return [
        _clip_table(replace(pair, protocol=protocol), results, metrics, limit)
        for protocol, results in scored(pair, methods, cells)
    ]


def _clip_table(
    pair: Pair, results: Sequence[tuple[Cell, Scores]], metrics: Sequence[str], limit: int
) -> ClipTable:
    """Build one of the `clip_tables` from the results that the pair's protocol scored."""
    scores = [method_scores for _, method_scores in results]
    present = metrics_in(scores)
    columns = tuple(heading(name) for name in metrics if name in present)
    unranked = partial_among(cell for cell, _ in results)
    clips: set[str] = set()
    for method_scores in scores:
        clips.update(method_scores.clips)
    rows = []
    for clip in sorted(clips)[:limit]:
        of_clip = [method_scores.clips.get(clip) for method_scores in scores]
        rows.append(_clip_row(clip, of_clip, columns, unranked))

    # Only the row of the means says why a value is missing.
    notes: list[str] = []
    means = _clip_row("mean over clips", scores, columns, unranked)
    places = [
        replace(place, entries=explained(place.entries, method_scores, notes))
        for place, method_scores in zip(means.places, scores, strict=True)
    ]
    rows.append(replace(means, places=tuple(places)))
    methods = tuple(cell.method for cell, _ in results)
    return ClipTable(pair, columns, methods, tuple(rows), tuple(notes), max(0, len(clips) - limit))


def _clip_row(
    name: str,
    scores: Sequence[ClipScores | None],
    metrics: Sequence[Heading],
    unranked: Container[int],
) -> Row:
    """A row with one clip's scores, or the means, of each method; None where it has none."""
    places = []
    for entries in rank_scores(scores, metrics, unranked):
        places.append(Place(entries) if entries else Place((), "not run"))
    frames = sorted({score.frames for score in scores if score is not None})
    noun = "frame" if frames == [1] else "frames"
    return Row(name, f"{' or '.join(map(str, frames))} {noun}", tuple(places))
