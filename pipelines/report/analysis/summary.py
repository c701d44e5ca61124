"""The table that opens the report and ends a run: each method's gain under each degradation."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from pipelines.evaluation.results import Cell
from pipelines.params import Params
from pipelines.report.analysis import answer, gains, titles
from pipelines.report.analysis.answer import Answer, Contender
from pipelines.report.analysis.tables import Heading
from pipelines.support.console.notes import briefly, counted

BEST = "★"
"""The mark of the best method of a column."""

OTHER_REFERENCE = "†"
"""The mark of a column whose gains are not over bicubic."""

SHADES = 5
"""The number of shades in which gains are coloured, and losses likewise."""


@dataclass(frozen=True)
class Column:
    """A test pair: its degradation in words, and the `ranking` of its methods, one or more.

    `reference` names the method that gains are over, such as `bicubic`. If it is None, the pair has
    no such method, and the column shows scores.
    """

    title: str
    ranking: Answer
    reference: str | None

    @property
    def mark(self) -> str:
        """`OTHER_REFERENCE` or nothing."""
        return "" if self.reference in (None, "bicubic") else OTHER_REFERENCE

    def is_reference(self, contender: Contender) -> bool:
        return self.reference is not None and contender.gain is None

    @property
    def featured(self) -> Contender:
        """The method whose video is shown: the best one other than the reference, if there is one."""
        ranked = self.ranking.ranked
        return next((each for each in ranked if not self.is_reference(each)), ranked[0])

    def advice(self) -> str:
        """One sentence on which method to use. It claims no lead that is not significant."""
        ranking = self.ranking
        chosen = ranking.recommended
        name = _name(chosen)
        score = answer.with_unit(ranking.metric, ranking.metric.write(chosen.value))
        if len(ranking.ranked) == 1:
            return f"Only {name} was tested, and it scores {score}."
        gain = chosen.gain if self.reference else None
        if gain is None:
            merit = f"scores {score}"
        else:
            merit = f"is {ranking.amount(gain.mean)} better than {self.reference}"
        if chosen is not ranking.best:
            return (
                f"Use {name}: it {self._merit_of_faster(chosen, score)}, and comes within "
                f"{ranking.amount(ranking.best.value - chosen.value)} of the best method in "
                f"{ranking.share_of_time:.0%} of its time."
            )
        if self.is_reference(chosen):
            return f"Use {name}: no other method scored better."
        if needed := ranking.too_few_clips:
            return f"{name} leads and {merit}, but a firm answer takes at least {needed}."
        if gain and gain.verdict != "better":
            clips = counted(gain.videos, f"test {gain.sample}")
            return f"{name} leads and {merit}, but that gain is not significant on {clips}."
        if ranking.level:
            rivals = briefly(ranking.level)
            return f"Use {name}: it {merit}, though its lead over {rivals} is not significant."
        return f"Use {name}: it {merit}, and beats every other method tested."

    def _merit_of_faster(self, chosen: Contender, score: str) -> str:
        """Describe what a faster, recommended method achieves: its gain, if that is significant."""
        if self.reference and chosen.gain and chosen.gain.verdict == "better":
            return f"is {self.ranking.amount(chosen.gain.mean)} better than {self.reference}"
        return f"scores {score}"


def _name(contender: Contender) -> str:
    """A method inside a sentence: `DAP-64 (miniature; dap_small)`, or its key alone."""
    words = contender.words
    if not words.name:
        return contender.label
    details = filter(None, (", ".join(words.tags), contender.method))
    return f"{words.name} ({'; '.join(details)})"


@dataclass(frozen=True)
class Entry:
    """A method's place in a column.

    `text` is its gain if `is_gain`, and otherwise its score. `shade` runs from `-SHADES` for the
    table's largest loss to `SHADES` for its largest gain, and is 0 for a score.
    """

    contender: Contender
    text: str
    is_gain: bool
    is_best: bool
    shade: int


@dataclass(frozen=True)
class Row:
    """A method, with an entry for each column; None where it has no score.

    `key` is its name in params.yaml, followed by the number of seeds if there are several.
    """

    method: str
    key: str
    words: titles.Label
    entries: tuple[Entry | None, ...]


@dataclass(frozen=True)
class Summary:
    """Methods against the test pairs that one metric ranks."""

    metric: Heading
    columns: tuple[Column, ...]
    rows: tuple[Row, ...]

    @property
    def corpora(self) -> list[str]:
        return list(dict.fromkeys(column.ranking.pair.corpus for column in self.columns))

    @property
    def caption(self) -> str:
        """What the figures are: `Gain in PSNR over bicubic, in dB`."""
        metric = self.metric
        text = metric.label
        if any(column.reference for column in self.columns):
            text = f"{'Gain' if metric.higher else 'Change'} in {text} over bicubic"
        if metric.unit:
            text += f", in {metric.unit}"
        return text if metric.higher else f"{text}; lower is better"

    def heading(self, column: Column) -> str:
        """A column's degradation in words, after its corpus if the table has several."""
        corpus = column.ranking.pair.corpus
        return f"{corpus}: {column.title}" if len(self.corpora) > 1 else column.title

    def legend(self, untested: str = "empty") -> dict[str, str]:
        """The marks and words that the table uses, each with its meaning.

        `untested` is what the table shows where a method has no score.
        """
        meanings = {}
        if any(len(column.ranking.ranked) > 1 for column in self.columns):
            meanings[BEST] = "the best mean score of its column"
        others = dict.fromkeys(str(column.reference) for column in self.columns if column.mark)
        if others:
            meanings[OTHER_REFERENCE] = (
                f"over {' or '.join(others)}, because bicubic cannot restore dropped frames"
            )
        if any(column.reference for column in self.columns):
            meanings["without + or −"] = f"the {self.metric.label} itself"
        if any(None in row.entries for row in self.rows):
            meanings[untested] = "not tested, or not applicable"
        used = {tag for row in self.rows for tag in row.words.tags}
        if titles.ON_LITE in used or any("Lite" in row.words.name for row in self.rows):
            meanings["Lite"] = "the small network that comes with vsr"
        return meanings | {tag: meaning for tag, meaning in titles.TAGS.items() if tag in used}


def summaries(params: Params, cells: Sequence[Cell]) -> list[Summary]:
    """Build one table for each metric that ranks a test pair; see `answer.by_metric`.

    `cells` come from `results.current`. Methods are ordered by the first column that has them, and
    by their rank there. The references come last.
    """
    tables = []
    for rankings in answer.by_metric(params, cells, fewest=1):
        columns = tuple(_column(params, ranking, cells) for ranking in rankings)
        tables.append(Summary(rankings[0].metric, columns, _rows(columns)))
    return tables


def _column(params: Params, ranking: Answer, cells: Sequence[Cell]) -> Column:
    base = gains.reference(params, ranking.pair, cells, ranking.metric.name)
    title = titles.of_degradation(params, ranking.pair.degradation)
    # Without a common clip, a method has no paired difference from the reference.
    has_gains = sum(contender.gain is None for contender in ranking.ranked) == 1
    is_compared = base is not None and has_gains and len(ranking.ranked) > 1
    return Column(title, ranking, gains.name_of(base, params) if base and is_compared else None)


def _rows(columns: Sequence[Column]) -> tuple[Row, ...]:
    contenders: dict[str, Contender] = {}
    references = set()
    largest = 0.0
    for column in columns:
        for contender in column.ranking.ranked:
            contenders.setdefault(contender.method, contender)
            if column.is_reference(contender):
                references.add(contender.method)
            elif column.reference and contender.gain:
                largest = max(largest, abs(contender.gain.mean))
    rows = []
    for method in sorted(contenders, key=lambda method: method in references):
        entries = tuple(_entry(column, method, largest) for column in columns)
        rows.append(Row(method, contenders[method].label, contenders[method].words, entries))
    return tuple(rows)


def _entry(column: Column, method: str, largest: float) -> Entry | None:
    """A method's entry in a column, shaded relative to the table's `largest` gain or loss."""
    ranking = column.ranking
    metric = ranking.metric
    contender = next((each for each in ranking.ranked if each.method == method), None)
    if contender is None:
        return None
    is_best = contender is ranking.best and len(ranking.ranked) > 1
    if column.reference is None or contender.gain is None:
        return Entry(contender, metric.write(contender.value), False, is_best, 0)
    change = contender.gain.mean
    if abs(change) < metric.resolution:  # with a sign, so that it is not read as a score
        return Entry(contender, f"±{metric.write(0)}", True, is_best, 0)
    shade = min(SHADES, 1 + int(SHADES * abs(change) / largest))
    is_better = (change > 0) == metric.higher
    text = metric.write_difference(change)
    return Entry(contender, text, True, is_best, shade if is_better else -shade)
