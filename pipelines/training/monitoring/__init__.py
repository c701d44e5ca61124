"""Reports the progress of a training."""

import numpy as np

COLLAPSE = 1.0
"""A validation PSNR more than this many dB below its best value is reported as a collapse."""

NEIGHBOURS_GAIN = "neighbours_gain"
"""The validation metric of what a network gains from neighbouring frames, in dB."""

Metrics = dict[str, float]
Images = dict[str, np.ndarray]
"""Images to log by name, (H, W, 3) uint8 RGB."""
Points = dict[int, Metrics]
"""Points of the training curves: the metrics, keyed by step."""


def score_name(split: str) -> str:
    """What messages call the PSNR that a training measures on the clips of a split."""
    if split == "validation":
        return "the validation"
    return f"the PSNR on {'training' if split == 'train' else split} clips"
