"""The artefact loss of locally discriminative learning (LDL), as a metric.

Source: Liang, Zeng and Zhang, "Details or Artifacts: A Locally Discriminative Learning Approach to
Realistic Image Super-Resolution", CVPR 2022. SDATC (arXiv:2502.07381, Table VI) calls it the
perception-sensitive pixel loss, but states neither its formula nor its scale.
"""

from __future__ import annotations

import math

import cv2
import numpy as np

from pipelines.evaluation.metrics.framewise import Framewise
from pipelines.evaluation.metrics.metric import Metric
from pipelines.support.psnr import PEAK

WINDOW = 7
"""Side length of the window of the local variance, pixels."""
EXPONENT = 1 / 5
"""The exponent on the variance of the whole frame."""


def ldl(restored: np.ndarray, truth: np.ndarray) -> float:
    """Mean absolute error of frames (H, W, 3) in 8-bit levels, weighted by LDL's artefact map.

    The residual is the absolute error in [0, 1], summed over the channels. The map is its sample
    variance in a window around each pixel, with reflected borders, times the fifth root of its
    sample variance in the frame. LDL's training also clears the map where an averaged copy of the
    network does worse; a metric has no such copy.

    Returns:
        The loss in units of 10⁻³.
    """
    error = np.abs(restored.astype(np.float64) - truth) / PEAK
    residual = error.sum(axis=2)
    window, count = (WINDOW, WINDOW), WINDOW**2
    spread = cv2.blur(residual**2, window) - cv2.blur(residual, window) ** 2
    local_variance = np.maximum(spread, 0) * count / (count - 1)
    artefacts = residual.var(ddof=1) ** EXPONENT * local_variance
    return 1000 * float(np.mean(artefacts[..., None] * error))


METRICS = (
    Metric(
        name="ldl",
        label="LDL",
        unit="10⁻³",
        decimals=4,
        higher_is_better=False,
        low=0.0,
        high=math.inf,
        channel="rgb",
        reference=True,
        licence="Apache-2.0",
        source="Liang, Zeng and Zhang, CVPR 2022, without the refinement by an averaged network",
        build=lambda device: Framewise(ldl),
        smallest=WINDOW,
    ),
)
