"""Judges the claims of params.yaml by the results: the effect of a part over seeds and clips."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from itertools import product
from statistics import fmean

from pipelines.evaluation.results import FAILED_TRAINING, LEAKED, Cell
from pipelines.params import Claim, Params, controls
from pipelines.report.analysis import facts, overview, statistics, tables
from pipelines.report.analysis.statistics import Difference
from pipelines.support.console.notes import counted

CONFIRMED, NOT_SIGNIFICANT, CONTRADICTED = "confirmed", "not significant", "contradicted"
NEGLIGIBLE = "negligible"
NO_RESULT = "no result"
_VERDICTS = {"better": CONFIRMED, "not distinguishable": NOT_SIGNIFICANT, "worse": CONTRADICTED}

COLUMNS = ("claim", "metric", "published", "measured", "95 % interval", "verdict")
METHOD = (
    "The effect is the score with the part minus the score without it. Its 95 % confidence "
    "interval covers seeds and clips. A verdict holds for the size of network and training at "
    "which it was reached."
)
HOLM = "The verdict survives Holm's correction for the number of verdicts in its study."
"""The meaning of `Finding.mark`."""

ByClip = dict[str, float]
"""Values by `corpus/clip`."""

Index = Mapping[tuple[str, str, str], Cell]
"""Results by (method, corpus, degradation), from `tables.find`."""


@dataclass(frozen=True)
class Finding:
    """The outcome of testing one claim.

    Attributes:
        key, claim: its entry in params.yaml. If its corpora are not pooled, the key ends with
            `@<corpus>`.
        metric: the display format of its metric.
        corpora: the corpora whose clips were pooled.
        differences: the settings in which its sides differ, one line each.
        steps: the training steps of a network with the part.
        parameters: the parameters of such a network; None if they were not counted.
        means: the metric with and without the part, averaged over seeds and clips.
        effect: the first of these minus the second, with its interval.
        why: the reason why `means` and `effect` are None, if they are.
        gmacs: GMAC per frame of the first corpus with and without the part; None if not counted.
        scores: the values with and without the part, for each seed; None without a result.
        survives: whether the verdict survives Holm's correction among all findings of params.yaml.
        failed: the methods whose training has failed.
    """

    key: str
    claim: Claim
    metric: tables.Heading
    corpora: tuple[str, ...]
    differences: tuple[str, ...]
    steps: int
    parameters: int | None
    means: tuple[float, float] | None
    effect: Difference | None
    why: str | None
    gmacs: tuple[float, float] | None = None
    scores: tuple[Sequence[ByClip], Sequence[ByClip]] | None = field(default=None, repr=False)
    survives: bool = False
    failed: tuple[str, ...] = ()

    @property
    def title(self) -> str:
        name, _, corpus = self.key.partition("@")
        return (self.claim.title or name) + (f", on {corpus}" if corpus else "")

    @property
    def seeds(self) -> int:
        return len(self.claim.with_)

    @property
    def verdict(self) -> str:
        """`CONFIRMED`, `NEGLIGIBLE`, `NOT_SIGNIFICANT`, `CONTRADICTED` or `NO_RESULT`."""
        return self._judge(self.effect) if self.effect else NO_RESULT

    def _judge(self, effect: Difference) -> str:
        margin = self.claim.margin
        return NEGLIGIBLE if margin and effect.within(margin) else _VERDICTS[effect.verdict]

    def holds_at(self, level: float) -> bool:
        """Whether the verdict stays the same at the confidence `level`, such as 0.99.

        It is always False for "not significant" and "no result". Holm's correction calls this with
        stricter levels than the verdict's own.
        """
        if self.scores is None or self.verdict == NOT_SIGNIFICANT:
            return False
        effect = statistics.paired_over_seeds(
            *self.scores, bool(self.metric.higher), self.metric.resolution, level
        )
        return self._judge(effect) == self.verdict

    @property
    def mark(self) -> str:
        """A dagger to put after the verdict if it survives Holm's correction, else empty."""
        return "†" if self.survives else ""

    @property
    def published(self) -> float | None:
        """The effect in the paper; None if the claim gives no published figures."""
        figures = self.claim.published
        return figures.with_ - figures.without if figures else None

    @property
    def conditions(self) -> str:
        """The footnote of the verdict: how large the test was, followed by its `caveats`.

        It gives the numbers of parameters, steps, seeds and clips. If the claim has no result, it
        gives the reason.
        """
        if self.effect is None:
            return f"No result: {self.why}."
        size = [f"{self.parameters:,} parameters"] if self.parameters else []
        size += [counted(self.steps, "step"), counted(self.seeds, "seed")]
        sentences = [
            f"{', '.join(size)}; {counted(self.effect.clips, 'clip')} of "
            f"{' and '.join(self.corpora)} under {self.claim.degradation}"
        ]
        if self.gmacs and self.gmacs[0] != self.gmacs[1]:
            tested, control = map(facts.human, self.gmacs)
            sentences.append(
                f"A frame of {self.corpora[0]} takes {tested} GMAC, against the control's {control}"
            )
        return ". ".join([*sentences, *self.caveats]) + "."

    @property
    def caveats(self) -> list[str]:
        """Warnings about the verdict, such as too few clips, as sentences without full stops."""
        sentences = []
        if self.verdict == NEGLIGIBLE:
            sentences.append(f"The margin is {self.claim.margin:g} {self.metric.unit}".rstrip())
        if self.seeds == 1:
            sentences.append("Significance takes at least 2 seeds on each side")
        if self.effect and self.effect.videos < statistics.FEWEST:
            fewest = counted(statistics.FEWEST, self.effect.sample)
            sentences.append(f"Significance takes at least {fewest}")
        sentences += [f"{method} is {FAILED_TRAINING}" for method in self.failed]
        if self.claim.note:
            sentences.append(self.claim.note.rstrip("."))
        return sentences

    def cells(self) -> tuple[str, ...]:
        """The texts of a table row with the `COLUMNS`."""
        effect, metric = self.effect, self.metric
        measured = effect.mean if effect else None
        interval = "–"
        if effect and effect.low is not None:
            interval = f"{self._format_value(effect.low)} to {self._format_value(effect.high)}"
        return (
            self.title,
            f"{metric.title} {metric.arrow}",
            self._format_value(self.published),
            self._format_value(measured),
            interval,
            self.verdict,
        )

    def _format_value(self, value: float | None) -> str:
        return "–" if value is None else self.metric.write_difference(value)


class _Incomplete(Exception):
    """A result that a claim needs is missing; the message says which."""


def findings(params: Params, cells: Iterable[Cell]) -> list[Finding]:
    """Judge every claim of params.yaml, in its order.

    A claim gets a verdict only when all of its experiments have been scored on all of its corpora.
    Corpora to which none of them applies are left out. A claim with `by_corpus` has a finding
    for each corpus.
    """
    index = tables.find(cells)
    found = []
    for key, claim in params.claims.items():
        corpora = _corpora(params, key, index)
        if claim.by_corpus and corpora:
            for corpus in corpora:
                finding = _finding(params, key, [corpus], index)
                found.append(replace(finding, key=f"{key}@{corpus}"))
        else:
            found.append(_finding(params, key, corpora, index))
    surviving = statistics.holm([finding.holds_at for finding in found])
    return [
        replace(finding, survives=survives)
        for finding, survives in zip(found, surviving, strict=True)
    ]


def _corpora(params: Params, key: str, index: Index) -> list[str]:
    """The corpora of a claim, without those to which all its experiments are known not to apply."""
    claim = params.claims[key]
    corpora = []
    for corpus in params.suite_of(key).corpora:
        cells = [index.get((name, corpus, claim.degradation)) for name in claim.experiments]
        if any(cell is None or cell.applicable for cell in cells):
            corpora.append(corpus)
    return corpora


def _finding(params: Params, key: str, corpora: Sequence[str], index: Index) -> Finding:
    """Judge the claim `key` on the clips of these corpora together."""
    claim = params.claims[key]
    metric = tables.heading(claim.metric)
    scores, means, effect, why = None, None, None, None
    try:
        # If no corpus applies, all of them are tried, so that the error gives the reason.
        scores = _sides(params, key, corpora or params.suite_of(key).corpora, index)
        means = _mean(scores[0]), _mean(scores[1])
        effect = statistics.paired_over_seeds(*scores, bool(metric.higher), metric.resolution)
    except _Incomplete as missing:
        why = str(missing)
    first = claim.with_[0]
    costs = [cell.cost for cell in index.values() if cell.method == first and cell.cost]
    cells = [
        index.get((name, corpus, claim.degradation))
        for name, corpus in product(claim.experiments, corpora)
    ]
    failed = {cell.method for cell in cells if cell and FAILED_TRAINING in cell.caveats}
    return Finding(
        key=key,
        claim=claim,
        metric=metric,
        corpora=tuple(corpora),
        differences=tuple(controls.differences(params, claim)),
        steps=controls.steps(controls.settings(params, first)),
        parameters=costs[0].parameters if costs else None,
        gmacs=_gmacs(claim, corpora, index),
        scores=scores,
        means=means,
        effect=effect,
        why=why,
        failed=tuple(sorted(failed)),
    )


def _sides(
    params: Params, key: str, corpora: Sequence[str], index: Index
) -> tuple[list[ByClip], list[ByClip]]:
    """The values of the claim's metric with and without the part, each in the order of the seeds.

    Raises:
        _Incomplete: a result is missing, or the experiments were scored on different clips.
    """
    claim = params.claims[key]

    def values_of(side: Sequence[str]) -> list[ByClip]:
        names = controls.by_seed(params, side)
        return [_by_clip(params, claim, name, corpora, index) for name in names]

    with_part, without = values_of(claim.with_), values_of(claim.without)
    if any(values.keys() != with_part[0].keys() for values in (*with_part, *without)):
        raise _Incomplete(f"its experiments were scored on different clips: run `vsr repro {key}`")
    return with_part, without


def _gmacs(claim: Claim, corpora: Sequence[str], index: Index) -> tuple[float, float] | None:
    """The GMAC per frame of the first corpus with and without the part; None if not counted."""
    if not corpora:
        return None
    with_part = index.get((claim.with_[0], corpora[0], claim.degradation))
    without = index.get((claim.without[0], corpora[0], claim.degradation))
    if with_part and with_part.cost and without and without.cost:
        return with_part.cost.gmacs, without.cost.gmacs
    return None


def _longest_stable_pass(params: Params, cell: Cell) -> int | None:
    """The `clip_length` of a network that may have diverged during its test; else None.

    That is so if its result notes that it diverges on long clips, and it has restored more frames
    at once than its training clips had.
    """
    if not any("diverges on long clips" in note for note in cell.notes):
        return None
    trained = controls.settings(params, cell.method).get("training.clip_length")
    window = params.tests.corpora[cell.corpus].passes.window
    longest_clip = max(clip.frames for clip in cell.lead.clips.values())
    return trained if trained and min(window, longest_clip) > trained else None


def _by_clip(
    params: Params,
    claim: Claim,
    experiment: str,
    corpora: Sequence[str],
    index: Index,
) -> ByClip:
    """An experiment's value of the claim's metric on every clip of the corpora.

    Raises:
        _Incomplete: a corpus has no such values.
    """
    values: ByClip = {}
    for corpus in corpora:
        protocol = claim.protocol or params.tests.corpora[corpus].protocols[0]
        cell = index.get((experiment, corpus, claim.degradation))
        where = f"{experiment} on {corpus}"
        missing = tables.why_missing(cell, protocol)
        if cell is None or missing:
            raise _Incomplete(f"{where} is {missing}")
        if LEAKED in cell.caveats:
            raise _Incomplete(f"{experiment} may have been trained on the test clips of {corpus}")
        if frames := _longest_stable_pass(params, cell):
            raise _Incomplete(
                f"{experiment} diverges on long clips, which can hide or fake an effect: lower "
                f"tests.corpora.{corpus}.passes.window to {frames}"
            )
        scores = cell.protocols[protocol]
        found = overview.by_clip(scores, claim.metric)
        reason = scores.skipped.get(claim.metric)
        if found and reason:  # see `same_frames.on_same_frames`
            raise _Incomplete(f"{where} has no mean of {claim.metric}, as {reason}")
        if not found:
            raise _Incomplete(
                f"{where} has no {claim.metric} of single clips{f' ({reason})' if reason else ''}"
            )
        values |= {f"{corpus}/{clip}": value for clip, value in found.items()}
    return values


def _mean(seeds: Sequence[ByClip]) -> float:
    """The mean over all seeds and clips."""
    values: list[float] = []
    for by_clip in seeds:
        values += by_clip.values()
    return fmean(values)


def count(found: Sequence[Finding]) -> str:
    """A sentence such as `3 claims: 2 confirmed, 1 not significant.`; empty without claims."""
    counts = Counter(finding.verdict for finding in found)
    verdicts = CONFIRMED, NEGLIGIBLE, NOT_SIGNIFICANT, CONTRADICTED
    names = {verdict: verdict for verdict in verdicts} | {NO_RESULT: "without a result"}
    parts = [f"{counts[verdict]} {name}" for verdict, name in names.items() if counts[verdict]]
    return f"{counted(len(found), 'claim')}: {', '.join(parts)}." if found else ""


def record(finding: Finding) -> dict[str, str | float | None]:
    """Flatten a finding to the fields of CSV and MLflow, with None for missing values."""
    claim, effect = finding.claim, finding.effect
    with_part, without = finding.means or (None, None)
    gmacs_with, gmacs_without = finding.gmacs or (None, None)
    measured = asdict(effect) if effect else {}
    source = claim.published.source if claim.published else None
    return {
        "claim": finding.key,
        "title": finding.title,
        "corpora": " ".join(finding.corpora),
        "degradation": claim.degradation,
        "metric": claim.metric,
        "with": with_part,
        "without": without,
        "effect": measured.get("mean"),
        "low": measured.get("low"),
        "high": measured.get("high"),
        "published": finding.published,
        "source": source,
        "verdict": finding.verdict,
        "seeds": finding.seeds,
        "clips": measured.get("clips"),
        "parameters": finding.parameters,
        "steps": finding.steps,
        "differences": "; ".join(finding.differences),
        "note": finding.why or claim.note,
        "margin": claim.margin,
        "survives_holm": finding.survives,
        "gmacs_with": gmacs_with,
        "gmacs_without": gmacs_without,
    }
