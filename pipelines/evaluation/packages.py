"""Names the installed package that computes a metric.

It is apart from `versions.py`, so that a stage which only reads results depends on no metric.
"""

from __future__ import annotations

from collections.abc import Iterable
from importlib import metadata

from pipelines.evaluation import metrics
from pipelines.evaluation.versions import PACKAGE, Tools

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
            tools[name] = {PACKAGE: f"{package} {metadata.version(package)}"}
    return tools


def is_installed(metric: str, tools: Tools) -> bool:
    """Whether the package that computed a metric, according to `tools`, has that version here."""
    recorded = tools.get(metric, {}).get(PACKAGE)
    return recorded is None or recorded == of_packages([metric]).get(metric, {}).get(PACKAGE)
