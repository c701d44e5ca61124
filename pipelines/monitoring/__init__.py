"""Reports the progress of a training. Nothing here changes its weights, so no stage depends on this code."""

import numpy as np

Metrics = dict[str, float]
Images = dict[str, np.ndarray]
"""Images to log by name, (H, W, 3) uint8 RGB."""
Points = dict[int, Metrics]
"""Points of curves, by step."""
