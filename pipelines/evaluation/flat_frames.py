"""Says how many scored frames have no detail, and whether they change a ranking.

`support/detail.py` recognises such frames, and `score.Scorer` leaves them out.

On a black frame, bicubic scores 100 dB, and a good network that is one level off scores 49, so one
such frame can decide the mean of a test set. Whether a frame is flat depends only on the ground
truth, so the same frames are left out for all methods.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from pipelines.evaluation import metrics
from pipelines.evaluation.results import Scores
from pipelines.support.console.notes import briefly, counted


def notes(scores: Scores) -> list[str]:
    """Return a note that counts the flat frames of a test pair; empty if there are none."""
    if scores.flat is None:
        return []
    count = sum(scores.flat.clips.values())
    frames = f"{counted(count, 'frame')} without detail in {briefly(sorted(scores.flat.clips))}"
    if scores.flat.left_out:
        return [f"leaves out {frames}"]
    if scores.flat.metrics_without:
        return [f"counts {frames}, as the paper of its protocol does"]
    return [f"scores only {frames}, which say little about a method"]


def changed_rankings(by_method: Mapping[str, Scores], names: Iterable[str]) -> list[str]:
    """Return a note for each of the metrics `names` whose ranking flat frames change.

    Only the protocols of papers count such frames. `by_method` has the scores of the ranked methods
    on one test pair, under one protocol.
    """
    found = []
    for metric in map(metrics.get, names):
        counting, without = {}, {}
        for method, scores in by_method.items():
            if scores.flat and metric.name in scores.flat.metrics_without.keys() & scores.metrics:
                counting[method] = scores.metrics[metric.name]
                without[method] = scores.flat.metrics_without[metric.name]
        published, fair = (
            sorted(means, key=means.__getitem__, reverse=metric.higher_is_better)
            for means in (counting, without)
        )
        if published != fair:
            order = ", ".join(f"{method} {without[method]:.{metric.decimals}f}" for method in fair)
            found.append(
                f"{metric.name} is ranked differently without the frames that have no detail: {order}"
            )
    return found
