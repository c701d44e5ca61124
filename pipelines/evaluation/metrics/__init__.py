"""All metrics by name, and a check of what each needs on this machine.

Importing this module is cheap: a metric loads its library and weights when it measures its first
clip.
"""

from __future__ import annotations

import importlib.util
from itertools import chain

from pipelines import weights
from pipelines.evaluation.metrics import (
    consistency,
    fidelity,
    iqa,
    ldl,
    niqe,
    own_metric,
    perceptual,
    temporal,
)
from pipelines.evaluation.metrics.fidelity import PSNR_CAP, ms_ssim, psnr, ssim
from pipelines.evaluation.metrics.metric import Metric
from pipelines.support.errors import unknown
from pipelines.support.psnr import luma

__all__ = [
    "METRICS",
    "PSNR_CAP",
    "Metric",
    "get",
    "luma",
    "ms_ssim",
    "psnr",
    "ssim",
    "unavailable",
]

_MODULES = (fidelity, ldl, consistency, niqe, perceptual, temporal, iqa)
METRICS: dict[str, Metric] = {
    metric.name: metric for metric in chain.from_iterable(module.METRICS for module in _MODULES)
}

EXTRAS = {"iqa": "pyiqa"}
"""The library that each optional extra installs."""


def get(name: str) -> Metric:
    """Look up a metric by name, among ours and the workspace's.

    Raises:
        VSRError: there is no metric of that name.
    """
    known = METRICS if name in METRICS else METRICS | own_metric.defined()
    if name not in known:
        raise unknown("metric", name, known)
    return known[name]


def unavailable(metric: Metric) -> str | None:
    """Return why a metric cannot be computed here and how to fix that, or None if it can.

    Scoring downloads nothing, so weights have to be on the machine. The reason is a phrase such as
    "needs …", without paths, so that results are the same on every machine.

    Raises:
        VSRError: a file of weights differs from the published one.
    """
    if metric.extra and not importlib.util.find_spec(EXTRAS[metric.extra]):
        return (
            f"needs {EXTRAS[metric.extra]}, which is not installed: "
            f"`pip install {EXTRAS[metric.extra]}`"
        )
    if metric.lacks and (reason := metric.lacks()):
        return reason
    missing = next((name for name in metric.weights if weights.local(name) is None), None)
    return None if missing is None else weights.how_to_get(missing)
