"""Finds scores that were computed with different versions of a metric's package.

An upgrade of that package outdates nothing. But clips and methods that are scored afterwards may
get slightly different values than the reused ones would.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping
from importlib import metadata

from pipelines.evaluation import metrics
from pipelines.evaluation.results import Result

Tools = Mapping[str, Mapping[str, str]]
"""The versions and settings behind each metric, as in `Result.measured_with`."""

_PACKAGE = "package"
_VERSIONS = (_PACKAGE, "ffmpeg")
"""The keys of `Tools` that hold a version."""
_AND = " and "
"""Joins the versions of a result that mixes several."""

_PACKAGES = {"lpips": "torchmetrics", "dists": "torchmetrics", "fid": "torch-fidelity"}
"""The package with the code or the weights of each metric, by the first word of its name."""


def of_packages(names: Iterable[str]) -> dict[str, dict[str, str]]:
    """Return the third-party package that computes each of the metrics `names`, with its version.

    An entry looks like `{"lpips": {"package": "torchmetrics 1.4.0"}}`. Metrics that the project or
    the user's own code computes have none.
    """
    tools = {}
    for name in names:
        extra = metrics.get(name).extra
        package = metrics.EXTRAS[extra] if extra else _PACKAGES.get(name.partition("_")[0])
        if package and name in metrics.METRICS:
            tools[name] = {_PACKAGE: f"{package} {metadata.version(package)}"}
    return tools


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
                tool = "" if key == _PACKAGE else f"{key} "
                sentences.append(f"{metric} mixes the values of {tool}{details[key]}")
    return sentences
