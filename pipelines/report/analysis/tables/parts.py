"""The parts of a table as plain data, from a metric's `Heading` to the whole `Table`."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass, field
from typing import Literal

from pipelines.evaluation import metrics as registry
from pipelines.report.analysis.statistics import Difference
from pipelines.report.analysis.titles import Label
from pipelines.report.papers import verdicts

Mark = Literal["best", "second", ""]

REFERENCES, TRAINED = "References, not ranked", "Trained here"
"""The headings of the rows that stand apart, and of the others."""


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
    metric = registry.METRICS.get(name) or registry.own_metric.defined().get(name)
    if metric is None:
        return Heading(name, name, "", 4, None)
    return Heading(name, metric.label, metric.unit, metric.decimals, metric.higher_is_better)


def headings(names: Iterable[str]) -> tuple[Heading, ...]:
    """Return the headings of metrics: known ones in registry order, then unknown ones by name."""
    wanted = set(names)
    known = [name for name in registry.METRICS if name in wanted]
    return tuple(map(heading, [*known, *sorted(wanted.difference(known))]))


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

    A missing value is None. `notes` are the numbers of its footnotes. They say why the value is
    missing, or warn that the column is ranked by frames without detail. `difference` is from
    the table's reference method, if it has one. `deviation` is that of the value over the seeds of
    its row, if there are several. `behind` is its difference from the best value of a suite's column,
    if it is ranked against that.
    """

    metric: Heading
    value: float | None
    mark: Mark
    notes: tuple[int, ...] = ()
    published: Beside | None = None
    difference: Difference | None = None
    deviation: float | None = None
    behind: Difference | None = None

    @property
    def spread(self) -> str:
        """What follows the `text` of a mean over seeds, such as ` ± 0.03`; else empty."""
        return "" if self.deviation is None else f" ± {self.metric.write(self.deviation)}"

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
    """A table row: a method or clip, with one `Place` of values per column group.

    `detail` is a second line for the name, such as the training data. `notes` are the numbers of
    footnotes on the whole row. `tag` is a warning to show beside the name. A `partial` row was
    scored on only part of the frames. `caveats` are the warnings of its results, such as
    `results.LOSSY`. `words` name a method, and are shown before its `key`.

    `key` is the `name` as people read it, with the number of `seeds` if there are several. A row that
    `is_reference` is not ranked. `other_budget` has the respects in which a ranked row was not
    trained like the others, and `note` says how its method differs from its paper.
    """

    name: str
    detail: str
    places: tuple[Place, ...]
    notes: tuple[int, ...] = ()
    tag: str = ""
    partial: bool = False
    caveats: tuple[str, ...] = ()
    words: Label = Label()
    key: str = ""
    seeds: int = 1
    is_reference: bool = False
    other_budget: tuple[str, ...] = ()
    note: str = ""

    @property
    def title(self) -> str:
        """The method's name with its tags; empty if it has only a key."""
        return str(self.words)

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

    Footnotes are numbered from 1. `degradations` has the words for each degradation, by its key.
    `unscored` is a sentence on the suite's metrics that have no column, if there are any.
    """

    key: str
    title: str
    metrics: tuple[Heading, ...]
    pairs: tuple[Pair, ...]
    rows: tuple[Row, ...]
    notes: tuple[str, ...]
    degradations: Mapping[str, str] = field(default_factory=dict)
    unscored: str = ""

    def words_for(self, pair: Pair) -> str:
        """A pair's degradation in words, or else its key."""
        return self.degradations.get(pair.degradation, pair.degradation)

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
                reasons.append((row.key, [place.missing for place in row.places]))
        return named(reasons)

    @property
    def sections(self) -> list[tuple[str, list[Row]]]:
        """The `shown` rows under the headings `REFERENCES` and `TRAINED`, or else under none."""
        references = [row for row in self.shown if row.is_reference]
        ranked = [row for row in self.shown if not row.is_reference]
        return [(REFERENCES, references), (TRAINED, ranked)] if references else [("", ranked)]

    @property
    def legend(self) -> str:
        """A sentence that explains the spread of a value, if any has one."""
        has_seeds = any(entry.spread for row in self.rows for entry in row.entries)
        return "± is the standard deviation over seeds." if has_seeds else ""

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


def named(said: Iterable[tuple[str, Iterable[str | None]]]) -> str:
    """List names together if they have the same remark: `a, b (not run); c (too small)`.

    `said` holds each name with its remarks. Remarks that are None or empty are ignored.
    """
    names: dict[str, list[str]] = {}
    for name, texts in said:
        for text in dict.fromkeys(filter(None, texts)):
            names.setdefault(text, []).append(name)
    return "; ".join(f"{', '.join(group)} ({text})" for text, group in names.items())
