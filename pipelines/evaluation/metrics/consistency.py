"""Consistency with LR: restored frames are degraded again and compared with the LR frames.

The metric reveals detail that a method hallucinates, however good it looks. The manifest of the LR
clips holds the recipe's sampled values, so degrading the ground truth again gives the LR frames bit
for bit, including noise and compression.
"""

from __future__ import annotations

from collections.abc import Mapping

from pipelines.evaluation.metrics.fidelity import PSNR_CAP, psnr
from pipelines.evaluation.metrics.framewise import Framewise
from pipelines.evaluation.metrics.metric import Metric


def unavailable(parameters: Mapping[str, object]) -> str | None:
    """Return why the consistency metric cannot repeat an LR clip's degradation; None if it can.

    Args:
        parameters: the LR clip's degradation parameters, from its manifest.
    """
    if "steps" not in parameters:
        return "needs LR clips made by a recipe, but these came with the corpus"
    if parameters["time"] != {"first": 0, "factor": 1}:
        return "needs a recipe that keeps all frames"
    return None


METRICS = (
    Metric(
        name="consistency",
        label="consistency",
        unit="dB",
        decimals=2,
        higher_is_better=True,
        low=0.0,
        high=PSNR_CAP,
        channel="rgb",
        reference=False,
        licence="Apache-2.0",
        source="PSNR between LR frames and restored frames degraded by the same drawn recipe; "
        "equal frames count as 100 dB",
        build=lambda device: Framewise(psnr),
        degraded=True,
    ),
)
