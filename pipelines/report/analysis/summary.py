"""The table that opens the report and ends a run: each method's gain under each degradation."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from humanize import natural_list

from pipelines.evaluation.results import Cell
from pipelines.params import Params
from pipelines.report.analysis import answer, gains, lineup, progress, titles, trainings
from pipelines.report.analysis.answer import Answer, Contender
from pipelines.report.analysis.lineup import Lineup
from pipelines.report.analysis.tables import REFERENCES, Heading
from pipelines.support.console.notes import briefly, counted

BEST = "★"
"""The mark of the best method of a column."""

OTHER_REFERENCE = "†"
"""The mark of a column whose gains are not over bicubic alone, because frames were dropped."""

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
        is_plain = self.reference in (None, "bicubic") and not self.has_interpolator
        return "" if is_plain else OTHER_REFERENCE

    @property
    def has_interpolator(self) -> bool:
        """Whether the shared interpolator made the missing frames for any of its methods."""
        return any(gains.is_interpolated(contender.cell) for contender in self.ranking.shown)

    def is_reference(self, contender: Contender) -> bool:
        return self.reference is not None and contender.gain is None

    @property
    def starred(self) -> Contender | None:
        """The method with the mark `BEST`; None if there is no other to rank it against."""
        return self.ranking.best if self.ranking.second else None

    @property
    def featured(self) -> Contender:
        """The method whose video is shown beside bicubic: the best one, unless that is bicubic."""
        shown = self.ranking.shown
        return next((each for each in shown if each.cell.network != "bicubic"), shown[0])

    def advice(self) -> str:
        """Sentences on the best method, and on any faster one or reference to consider instead."""
        ranking = self.ranking
        # With one seed, the verdict already says what a study needs first.
        outlook = "" if ranking.lacks_seeds else ranking.outlook()
        sentences = [*filter(None, (self._verdict(), outlook)), *ranking.remarks()]
        faster = ranking.recommended
        if faster is not ranking.best:
            sentences.append(
                f"If time matters, {self._name(faster)} comes within "
                f"{ranking.amount(ranking.best.value - faster.value)} in "
                f"{ranking.share_of_time:.0%} of the time."
            )
        return " ".join(sentences)

    def _verdict(self) -> str:
        """The verdict on the best method. It claims no lead that is not significant."""
        ranking = self.ranking
        best = ranking.best
        name = self._name(best)
        score = answer.with_unit(ranking.metric, ranking.metric.write(best.value))
        if len(ranking.shown) == 1:
            return f"Only {name} was tested, and it scores {score}."
        if self.is_reference(best):
            return f"Use {name}: no other method scored better."
        gain = best.gain if self.reference else None
        rivals = "method trained here" if ranking.ranks_all_trained else "ranked method"
        leads = "leads" if ranking.second else f"is the only {rivals},"
        merit = f"scores {score}"
        if gain:
            amount = ranking.amount(gain.mean)
            if (gain.mean < 0) == ranking.metric.higher:
                return f"{name} {leads} but is {amount} worse than {self.reference}.{self._ties()}"
            merit = f"is {amount} better than {self.reference}"
        if ranking.too_few_clips:
            return f"{name} {leads} and {merit}, but a firm answer takes at least {ranking.needs}."
        if gain and gain.verdict != "better":
            evidence = counted(gain.videos, f"test {gain.sample}")
            if best.seeds:
                evidence += f" and {best.seeds.n} seeds"
            doubt = f"that gain is not significant on {evidence}"
            return f"{name} {leads} and {merit}, but {doubt}.{self._ties()}"
        if ranking.second is None:
            return f"{name} {leads} and {merit}."
        if ranking.level:
            return f"{name} leads and {merit}.{self._ties()}"
        others = rivals if ranking.apart else "method tested"
        return f"Use {name}: it {merit}, and beats every other {others}."

    def _ties(self) -> str:
        """A space and a sentence that names all methods over which the lead is not significant."""
        ranking = self.ranking
        if ranking.lacks_seeds and len(ranking.level) == len(ranking.ranked) - 1:
            return " With one seed, its lead over other trained methods is not significant."
        near = [each for each in ranking.ranked[1:] if each.is_near_best]
        near = [each for each in near if not self.is_reference(each)]  # the gain is over that
        rivals = [self._paper_name(each) or each.method for each in near]
        return f" Its lead over {natural_list(rivals)} is not significant." if rivals else ""

    def _paper_name(self, contender: Contender) -> str:
        """The name of a comparison's method, such as `DAP`; empty unless no other row has it."""
        names = [each.words.name for each in self.ranking.shown]
        is_clear = contender.entrant.comparison and names.count(contender.words.name) == 1
        return contender.words.name if is_clear else ""

    def _name(self, contender: Contender) -> str:
        """A method inside a sentence: `DAP`, `DAP-64 (miniature; dap_small)`, or its key alone."""
        words = contender.words
        if not words.name:
            return contender.label
        details = filter(None, (", ".join(words.tags), contender.method))
        return self._paper_name(contender) or f"{words.name} ({'; '.join(details)})"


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

    @property
    def deviation(self) -> float | None:
        """The standard deviation of the figure over the seeds, if there are several."""
        return self.contender.seeds.deviation if self.contender.seeds else None


@dataclass(frozen=True)
class Row:
    """A method, with an entry for each column; None where it has no score.

    `key` is its name in params.yaml, followed by the number of seeds if there are several. A row
    that `is_apart` is a reference, and is ranked in no column. `other_budget` has the respects in
    which it was not trained like the methods that it is ranked against. `note` says how it differs
    from its paper. `marks` are those of `progress.MARKS` that it has in any column.
    """

    method: str
    key: str
    words: titles.Label
    entries: tuple[Entry | None, ...]
    is_apart: bool = False
    other_budget: tuple[str, ...] = ()
    note: str = ""
    marks: tuple[str, ...] = ()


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
    def groups(self) -> list[tuple[str, list[Row]]]:
        """The ranked rows under no heading, and then the references, if any, under `REFERENCES`."""
        ranked = [row for row in self.rows if not row.is_apart]
        apart = [row for row in self.rows if row.is_apart]
        return [("", ranked), (REFERENCES, apart)] if apart else [("", ranked)]

    def spread(self, entry: Entry) -> str:
        """What follows the `text` of a mean over seeds, such as ` ± 0.03`; else empty."""
        return "" if entry.deviation is None else f" ± {self.metric.write(entry.deviation)}"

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

    def _interpolation(self) -> str:
        """Say which methods follow the shared interpolator; empty if none does."""
        columns = [column for column in self.columns if column.has_interpolator]
        exceptions: dict[str, None] = {}
        for column in columns:
            own = [each for each in column.ranking.shown if not gains.is_interpolated(each.cell)]
            exceptions |= dict.fromkeys(each.words.name or each.method for each in own)
        but = f" but {briefly(list(exceptions))}" if exceptions else ""
        return f"all methods{but} follow one shared interpolator" if columns else ""

    def legend(self, untested: str = "empty") -> dict[str, str]:
        """The marks and words that the table uses, each with its meaning.

        `untested` is what the table shows where a method has no score.
        """
        meanings = {}
        if any(column.starred for column in self.columns):
            meanings[BEST] = "the best mean score of its column"
            if any(column.starred and column.ranking.apart for column in self.columns):
                meanings[BEST] += ", among the methods trained here if it has any"
            if all(column.ranking.apart for column in self.columns):
                meanings[BEST] = "the best mean score among the methods trained here"
            if not all(column.ranking.ranks_all_trained for column in self.columns):
                meanings[BEST] = "the best mean score among the ranked methods"
        if any(entry and entry.deviation is not None for row in self.rows for entry in row.entries):
            meanings["±"] = "the standard deviation over seeds"
        if any(row.other_budget for row in self.rows):
            meanings[lineup.OTHER_BUDGET] = "not trained like the methods that it is ranked against"
        marked = {mark for row in self.rows for mark in row.marks}
        meanings |= {mark: meaning for mark, meaning in progress.MARKS.items() if mark in marked}
        bases = dict.fromkeys(column.reference for column in self.columns if column.mark)
        others = [name for name in bases if name]
        if others:
            meanings[OTHER_REFERENCE] = (
                f"over {' or '.join(others)}, because bicubic cannot restore dropped frames"
            )
        if interpolation := self._interpolation():
            said = (meanings.get(OTHER_REFERENCE), interpolation)
            meanings[OTHER_REFERENCE] = "; ".join(filter(None, said))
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

    `cells` come from `same_frames.current`. Methods are ordered by the first column that has them, and
    by their rank there. The references come last.
    """
    return [_summary(params, each, cells) for each in answer.by_metric(params, cells, fewest=1)]


def alternatives(params: Params, cells: Sequence[Cell]) -> list[Summary]:
    """The tables that a reader can switch to; see `answer.by_perceptual_metric`."""
    return [_summary(params, each, cells) for each in answer.by_perceptual_metric(params, cells)]


def how_trained(
    params: Params, cells: Sequence[Cell], tables: Sequence[Summary]
) -> list[trainings.Row]:
    """How each trained method with results was trained, with the marks that it has in `tables`."""
    other_budgets: dict[str, tuple[str, ...]] = {}
    for table in tables:
        other_budgets |= {row.method: row.other_budget for row in table.rows if row.other_budget}
    return trainings.rows(Lineup(params), cells, other_budgets)


def _summary(params: Params, rankings: Sequence[Answer], cells: Sequence[Cell]) -> Summary:
    columns = tuple(_column(params, ranking, cells) for ranking in rankings)
    return Summary(rankings[0].metric, columns, _rows(columns))


def _column(params: Params, ranking: Answer, cells: Sequence[Cell]) -> Column:
    base = gains.reference(params, ranking.pair, cells, ranking.metric.name)
    title = titles.of_degradation(params, ranking.pair.degradation)
    # Without a common clip, a method has no paired difference from the reference.
    has_gains = sum(contender.gain is None for contender in ranking.shown) == 1
    is_compared = base is not None and has_gains and len(ranking.shown) > 1
    return Column(title, ranking, gains.name_of(base, params) if base and is_compared else None)


def _rows(columns: Sequence[Column]) -> tuple[Row, ...]:
    contenders: dict[str, list[Contender]] = {}
    ranked: set[str] = set()
    bases = set()
    largest = 0.0
    for column in columns:
        ranked.update(contender.entrant.name for contender in column.ranking.ranked)
        for contender in column.ranking.shown:
            contenders.setdefault(contender.entrant.name, []).append(contender)
            if column.is_reference(contender):
                bases.add(contender.entrant.name)
            elif column.reference and contender.gain:
                largest = max(largest, abs(contender.gain.mean))
    rows = []
    for name in sorted(contenders, key=lambda name: (name not in ranked, name in bases)):
        first = contenders[name][0]
        aspects: dict[str, None] = {}
        for contender in contenders[name]:
            aspects |= dict.fromkeys(contender.other_budget)
        seeds = max(each.seeds.n if each.seeds else 1 for each in contenders[name])
        methods = {contender.method for contender in contenders[name]}
        caveats = {caveat for each in contenders[name] for caveat in each.cell.caveats}
        row = Row(
            method=name,
            key=lineup.label(first.method if len(methods) == 1 else first.entrant.key, seeds),
            words=first.words,
            entries=tuple(_entry(column, name, largest) for column in columns),
            is_apart=name not in ranked,
            other_budget=tuple(aspects),
            note=first.entrant.note,
            marks=tuple(mark for mark in progress.MARKS if mark in caveats),
        )
        rows.append(row)
    return tuple(rows)


def _entry(column: Column, name: str, largest: float) -> Entry | None:
    """An entrant's entry in a column, shaded relative to the table's `largest` gain or loss."""
    ranking = column.ranking
    metric = ranking.metric
    contender = next((each for each in ranking.shown if each.entrant.name == name), None)
    if contender is None:
        return None
    is_best = contender is column.starred
    if column.reference is None or contender.gain is None:
        return Entry(contender, metric.write(contender.value), False, is_best, 0)
    change = contender.gain.mean
    if abs(change) < metric.resolution:  # with a sign, so that it is not read as a score
        return Entry(contender, f"±{metric.write(0)}", True, is_best, 0)
    shade = min(SHADES, 1 + int(SHADES * abs(change) / largest))
    is_better = (change > 0) == metric.higher
    text = metric.write_difference(change)
    return Entry(contender, text, True, is_best, shade if is_better else -shade)
