"""Looks up the test pairs and metrics of params.yaml, and the results that belong to them."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import product

from pipelines.evaluation.results import Cell, Scores
from pipelines.params import Params, Suite
from pipelines.report.analysis.tables.parts import Pair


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


def shown_metrics(params: Params, pair: Pair) -> tuple[str, ...]:
    """The metrics that suites show for a test pair; PSNR and SSIM if no suite has the pair."""
    names = []
    for entry in suites_with(params, pair):
        names += entry.metrics
    return tuple(dict.fromkeys(names or ("psnr", "ssim")))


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
