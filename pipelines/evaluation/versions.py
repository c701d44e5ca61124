"""Finds scores that were computed with different versions of a metric's package.

An upgrade of that package outdates nothing. But clips and methods that are scored afterwards may
get slightly different values than the earlier ones, so the two are neither merged nor ranked.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pipelines.evaluation.results import Result

Tools = Mapping[str, Mapping[str, str]]
"""The versions and settings behind each metric, as in `Result.measured_with`."""

OTHER_VERSION = "it comes from"
"""Begins each reason of `behind`."""

PACKAGE = "package"
_VERSIONS = (PACKAGE, "ffmpeg")
"""The keys of `Tools` that hold a version."""
_AND = " and "
"""Joins the versions of a result that mixes several."""


def behind(result: Result, rivals: Sequence[Result]) -> dict[str, str]:
    """The metrics of a result that an older version computed than some values of its `rivals`.

    Each comes with the reason to leave it out. The result is one of the `rivals` itself.
    """
    reasons = {}
    for metric, details in merge(rival.measured_with for rival in rivals).items():
        for key in _VERSIONS:
            newest = max(details.get(key, "").split(_AND), key=_numbers)
            own = result.measured_with.get(metric, {}).get(key, newest)
            if own != newest:
                tool = "" if key == PACKAGE else f"{key} "
                stage = f"score@{result.method}-{result.corpus}-{result.degradation}"
                reasons[metric] = (
                    f"{OTHER_VERSION} {tool}{own}, and other scores from {newest}, so run "
                    f"`dvc repro --force --single-item {stage}` with that"
                )
    return reasons


def _numbers(version: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", version)]


def merge(of_clips: Iterable[Tools]) -> dict[str, dict[str, str]]:
    """Combine the versions and settings that several clips were scored with, metric by metric.

    If the versions differ, all are named, as in "torchmetrics 1.4.0 and torchmetrics 1.5.0". Of any
    other setting, the last value is kept.
    """
    merged: dict[str, dict[str, str]] = defaultdict(dict)
    for tools in of_clips:
        for metric, details in tools.items():
            for key, value in details.items():
                if key in _VERSIONS and key in merged[metric]:
                    versions = {*merged[metric][key].split(_AND), *value.split(_AND)}
                    value = _AND.join(sorted(versions))
                merged[metric][key] = value
    return dict(merged)


def mixed_metrics(results: Iterable[Result]) -> list[str]:
    """Return a sentence for each metric that was computed with several versions of its tool.

    The versions may differ between the results, or between the clips of one result.
    """
    sentences = []
    for metric, details in merge(result.measured_with for result in results).items():
        for key in _VERSIONS:
            if _AND in details.get(key, ""):
                tool = "" if key == PACKAGE else f"{key} "
                sentences.append(f"{metric} mixes the values of {tool}{details[key]}")
    return sentences
