"""Decides what the rows of all tables are, which of them are ranked, and which only stand by.

A row is an `Entrant`: one method, with all of its seeds. Those that were trained in this workspace
are ranked. The others are references, and are ranked only where no trained method is.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import cached_property
from statistics import fmean

from pipelines.evaluation.results import Cell, Scores
from pipelines.params import Params
from pipelines.report.analysis import alike, budgets, statistics
from pipelines.report.analysis.budgets import Budget
from pipelines.report.analysis.statistics import Difference, Spread

OTHER_BUDGET = "other budget"
"""The mark of a ranked row that was not trained like the others."""


@dataclass(frozen=True)
class Entrant:
    """A row of the tables.

    Attributes:
        members: the tested methods of params.yaml that it consists of. These are one for each seed,
            and in a comparison with `train: each` also one for each degradation.
        key: what to call it where its `members` differ by more than their seed.
        budget: that of its first member.
        comparison: the entry of `comparisons` that trains it, if any.
        note: how the method differs here from its paper, if it does.
        has_own_budget: whether its comparison does not train it like the other rows.
    """

    members: tuple[str, ...]
    key: str
    budget: Budget
    comparison: str | None = None
    note: str = ""
    has_own_budget: bool = False

    @property
    def name(self) -> str:
        """Its first member, which identifies it and gives it its colour."""
        return self.members[0]

    @property
    def is_trained(self) -> bool:
        """Whether its network was trained in this workspace."""
        return bool(self.budget.stages)


@dataclass(frozen=True)
class Outcome:
    """The results of an entrant on one test pair: one for each seed that has any."""

    entrant: Entrant
    seeds: tuple[Cell, ...]

    @cached_property
    def cell(self) -> Cell:
        """The first seed's result, with the mean scores and the notes and caveats of all seeds."""
        first = self.seeds[0]
        if len(self.seeds) == 1 or not first.applicable:
            return first
        protocols = {}
        for name in first.protocols:
            if all(name in seed.protocols for seed in self.seeds):
                protocols[name] = _mean([seed.protocols[name] for seed in self.seeds])
        notes: dict[str, None] = {}
        caveats: dict[str, None] = {}
        for seed in self.seeds:
            notes |= dict.fromkeys(seed.notes)
            caveats |= dict.fromkeys(seed.caveats)
        merged = {"protocols": protocols, "notes": tuple(notes), "caveats": tuple(caveats)}
        return first.model_copy(update=merged)

    def value(self, protocol: str, metric: str) -> float | None:
        """The mean over clips and seeds; None if a seed lacks it, or if it may not be ranked."""
        scores = self.cell.protocols.get(protocol)
        if scores is None or not (self.cell.applicable and self.cell.competes):
            return None
        return scores.metrics.get(metric)

    def spread(self, protocol: str, metric: str) -> Spread | None:
        """The spread of a metric over the seeds; None for one seed, or if a seed lacks it."""
        if len(self.seeds) == 1:
            return None
        return statistics.over_seeds(self.seeds, protocol).get(metric)

    def minus(
        self, other: Outcome, protocol: str, metric: str, higher_is_better: bool, resolution: float
    ) -> Difference | None:
        """The difference from another outcome, with an interval that covers clips and seeds.

        Between two trained methods it is significant only if both have several seeds. It is None
        if no clip has a value on both sides, as for a metric of the whole set.
        """
        own = [by_clip(seed.protocols[protocol], metric) for seed in self.seeds]
        others = [by_clip(seed.protocols[protocol], metric) for seed in other.seeds]
        if not set(own[0]).intersection(*own, *others):
            return None
        difference = statistics.between_methods(own, others, higher_is_better, resolution)
        are_trained = self.entrant.is_trained and other.entrant.is_trained
        if are_trained and min(len(own), len(others)) == 1:
            return difference.of_one_seed()
        return difference


def best_first(
    outcomes: Iterable[Outcome], protocol: str, metric: str, higher_is_better: bool | None
) -> list[Outcome]:
    """Sort the outcomes that can be ranked by a metric. None can if its direction is unknown."""
    if higher_is_better is None:
        return []
    scored = []
    for outcome in outcomes:
        value = outcome.value(protocol, metric)
        if value is not None:
            scored.append((value, outcome))
    scored.sort(key=lambda item: item[0], reverse=higher_is_better)
    return [outcome for _, outcome in scored]


def by_clip(scores: Scores, metric: str) -> dict[str, float]:
    """The value of a metric on each clip that has one."""
    return {
        clip: clip_scores.metrics[metric]
        for clip, clip_scores in scores.clips.items()
        if metric in clip_scores.metrics
    }


def _mean(seeds: Sequence[Scores]) -> Scores:
    """Average scores over seeds, without the clips and the metrics that any seed lacks.

    A seed may lack a mean because it ruined a clip, and the others alone would flatter the method.
    """
    clips = {}
    for name, clip in seeds[0].clips.items():
        if all(name in scores.clips for scores in seeds):
            means = _common_means([scores.clips[name].metrics for scores in seeds])
            clips[name] = clip.model_copy(update={"metrics": means})
    skipped: dict[str, str] = {}
    for scores in seeds:
        skipped |= scores.skipped
    means = _common_means([scores.metrics for scores in seeds])
    return seeds[0].model_copy(update={"metrics": means, "clips": clips, "skipped": skipped})


def _common_means(values: Sequence[dict[str, float]]) -> dict[str, float]:
    means = {}
    for name in values[0]:
        if all(name in each for each in values):
            means[name] = fmean(each[name] for each in values)
    return means


class Lineup:
    """The entrants of params.yaml, and the rules by which they are ranked."""

    def __init__(self, params: Params) -> None:
        self.params = params
        self._entrants = _entrants(params)

    def __getitem__(self, method: str) -> Entrant:
        """The entrant that a tested method belongs to."""
        return self._entrants[method]

    def entrants(self, methods: Iterable[str]) -> list[Entrant]:
        """The entrants of these tested methods, each once and in their order."""
        return list({self[method].name: self[method] for method in methods}.values())

    def outcomes(
        self, methods: Iterable[str], cells: Iterable[Cell], corpus: str, degradation: str
    ) -> list[Outcome]:
        """Group the results of `methods` on a test pair by entrant, in the order of `methods`."""
        pair = corpus, degradation
        on_pair = {cell.method: cell for cell in cells if (cell.corpus, cell.degradation) == pair}
        groups = defaultdict(list)
        for method in methods:
            compared = self.params.compared.get(method)
            if method in on_pair and (compared is None or degradation in compared.degradations):
                groups[self[method].name].append(on_pair[method])
        outcomes = []
        for name, seeds in groups.items():
            applicable = [cell for cell in seeds if cell.applicable]
            outcomes.append(Outcome(self[name], tuple(applicable or seeds)))
        return outcomes

    def merged(self, cells: Sequence[Cell]) -> list[Cell]:
        """One result for each entrant and test pair: `Outcome.cell`, under the entrant's name."""
        merged = []
        for pair in dict.fromkeys((cell.corpus, cell.degradation) for cell in cells):
            for outcome in self.outcomes(self.params.tested, cells, *pair):
                merged.append(outcome.cell.model_copy(update={"method": outcome.entrant.name}))
        return merged

    def suites_on(self, corpus: str, degradation: str) -> list[str]:
        """The keys of the suites whose tables have a test pair."""
        return [
            key
            for key, suite in self.params.suites.items()
            if corpus in suite.corpora and degradation in suite.degradations
        ]

    def references(self, entrants: Sequence[Entrant], suites: Iterable[str]) -> set[str]:
        """The names of those `entrants` that stand apart from the ranking in these suites.

        They are the ones that were not trained here, and those that a comparison lists as its
        references. So are those with a budget of their own, unless all other trained ones have too.
        None stands apart if no other would be left. Nor does any in a suite for the user's own
        footage, which asks what restores that footage best, however it was trained.
        """
        listed: set[str] = set()
        for key in suites:
            if self.params.suites[key].footage:
                return set()
            if key in self.params.comparisons:
                listed.update(self.params.comparisons[key].references)
        names = set()
        for entrant in entrants:
            if not entrant.is_trained or listed.intersection(entrant.members):
                names.add(entrant.name)
        with_own_budget = names | {each.name for each in entrants if each.has_own_budget}
        if len(with_own_budget) < len(entrants):
            return with_own_budget
        return names if len(names) < len(entrants) else set()

    def references_among(self, cells: Sequence[Cell]) -> set[str]:
        """The methods that stand apart among these results, which are all of one test pair."""
        competing = [cell.method for cell in cells if cell.applicable and cell.competes]
        if not competing:
            return set()
        suites = self.suites_on(cells[0].corpus, cells[0].degradation)
        names = self.references(self.entrants(competing), suites)
        return {cell.method for cell in cells if self[cell.method].name in names}

    def other_budgets(
        self, ranked: Iterable[Entrant], cells: Iterable[Cell]
    ) -> dict[str, tuple[str, ...]]:
        """For each ranked entrant that was not trained like the others: in which respects."""
        trained = {entrant.name: entrant.members for entrant in ranked if entrant.is_trained}
        found = alike.differences(self.params, trained, cells)
        return {name: aspects for name, aspects in found.items() if aspects}

    def other_budgets_among(self, cells: Sequence[Cell]) -> dict[str, tuple[str, ...]]:
        """`other_budgets` by method, among the scored results of one test pair, ranked or not."""
        apart = self.references_among(cells)
        methods = [cell.method for cell in cells if cell.applicable and cell.method not in apart]
        found = self.other_budgets(self.entrants(methods), cells)
        return {method: found.get(self[method].name, ()) for method in methods}


def _entrants(params: Params) -> dict[str, Entrant]:
    """The entrant of each tested method."""
    rows = defaultdict(list)
    for name, compared in params.compared.items():
        rows[compared.comparison, compared.method].append(name)
    entrants: dict[str, Entrant] = {}
    for (comparison, method), names in rows.items():
        first = params.compared[names[0]]
        has_one_network = all(
            params.compared[name].degradations == first.degradations for name in names
        )
        key = names[0] if has_one_network else f"{comparison}_{method}_*"
        budget = budgets.of_network(params, names[0])
        note = first.note or ""
        entrant = Entrant(tuple(names), key, budget, comparison, note, first.stands_apart)
        entrants |= dict.fromkeys(names, entrant)
    written = [name for name in params.tested if name not in entrants]
    seeds: dict[str, tuple[str, ...]] = {}
    for group in statistics.replicates(params, written).values():
        seeds |= dict.fromkeys(group, group)
    for name in written:
        members = seeds.get(name, (name,))
        entrants[name] = Entrant(members, members[0], budgets.of_network(params, members[0]))
    return entrants


def label(key: str, seeds: int) -> str:
    """An entrant's key, followed by the number of seeds if there are several."""
    return f"{key} ({seeds} seeds)" if seeds > 1 else key


def mark(aspects: Sequence[str]) -> str:
    """The mark of a row whose budget differs, such as `other budget: steps`; empty if it does not."""
    return f"{OTHER_BUDGET}: {', '.join(aspects)}" if aspects else ""
