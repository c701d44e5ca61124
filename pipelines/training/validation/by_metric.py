"""Validates by another metric than PSNR, which a recipe names as `validate_by`.

Only such recipes depend on the code of the metrics, see `code_deps.modules_of_profile`.
"""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
import torch

from pipelines.evaluation import metrics, protocols
from pipelines.evaluation.score import ClipScore, available, score_clip, summarise

_NEEDS_LR_CLIPS = "needs whole LR clips, which a validation lacks"


class ByMetric:
    """Scores validated frames by one metric, as a test under the protocol `y` does.

    Raises:
        VSRError: the metric is unknown, or cannot be computed here.
    """

    def __init__(self, name: str) -> None:
        available([name], _NEEDS_LR_CLIPS)
        self.name = name
        self.higher_is_better = metrics.get(name).higher_is_better

    def score(
        self,
        clip: str,
        restored: Sequence[np.ndarray],
        truth: Sequence[np.ndarray],
        device: torch.device,
    ) -> ClipScore:
        """Score the frames (H, W, 3) uint8 RGB of a clip."""
        return score_clip(
            restored,
            truth,
            protocols.get("y"),
            [self.name],
            clip=clip,
            frames=len(truth),
            device="cuda" if device.type == "cuda" else "cpu",
        )

    def mean(self, scores: Sequence[ClipScore]) -> float:
        """Return the metric's value for all clips together."""
        return summarise(scores, {}).metrics[self.name]
