"""Ranks the networks of `vsr tune` by PSNR, and says whether a perceptual metric agrees."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from pipelines.evaluation import metrics
from pipelines.evaluation.metrics import Metric
from pipelines.evaluation.results import Cell
from pipelines.params import Suite
from pipelines.support.console.notes import briefly


@dataclass(frozen=True)
class Ranking:
    """Methods with their `scores` for each of the `metrics`, best first by the first metric.

    `level` are the methods whose difference from the best one is not significant.
    """

    metrics: tuple[Metric, ...]
    scores: dict[str, tuple[float, ...]]
    level: tuple[str, ...] = ()

    @property
    def best(self) -> str:
        return next(iter(self.scores))

    def written(self, method: str) -> dict[str, str]:
        """The scores of a method as text, by the metrics' labels."""
        return {
            metric.label: _format_value(metric, value)
            for metric, value in zip(self.metrics, self.scores[method], strict=True)
        }

    def verdict(self) -> str:
        """Name the best method by the first metric, its lead, and each other metric's choice."""
        first, *others = self.metrics
        sentences = [f"{self.best} is best by {first.label}"]
        for method in list(self.scores)[1:2]:
            sentences[0] += (
                f", {_format_value(first, abs(self.scores[self.best][0] - self.scores[method][0]))} "
                f"ahead of {method}"
            )
        if self.level:
            sentences.append(f"Its lead over {briefly(self.level)} is not significant")
        for place, metric in enumerate(others, 1):
            values = {method: scores[place] for method, scores in self.scores.items()}
            leader = (max if metric.higher_is_better else min)(values, key=values.__getitem__)
            against = f"{_format_value(metric, values[leader])} against {_format_value(metric, values[self.best])}"
            disagrees = f"{metric.label} disagrees and prefers {leader} ({against}): compare the two on your clip"
            sentences.append(f"{metric.label} agrees" if leader == self.best else disagrees)
        return ". ".join(sentences) + "."


def rank(suite: Suite, cells: Iterable[Cell]) -> Ranking:
    """Rank the methods of a suite that have results on its first test pair."""
    used = tuple(map(metrics.get, suite.metrics))
    pair = suite.corpora[0], suite.degradations[0]
    on_pair = {
        cell.method: cell
        for cell in cells
        if (cell.corpus, cell.degradation) == pair and cell.applicable
    }
    scores = {
        name: tuple(on_pair[name].lead.metrics[metric.name] for metric in used)
        for name in suite.methods
        if name in on_pair
    }
    return Ranking(
        used,
        dict(sorted(scores.items(), key=lambda item: item[1][0], reverse=used[0].higher_is_better)),
    )


def _format_value(metric: Metric, value: float) -> str:
    return f"{value:.{metric.decimals}f} {metric.unit}".strip()
