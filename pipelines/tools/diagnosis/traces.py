"""Detects traces of video compression in decoded frames: a block grid and subsampled chroma."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from scipy.fft import dctn

from pipelines.degradations.estimation.spectra import luma

GRID, CERTAIN = 0.08, 4.0
"""Thresholds for detecting a block grid.

The first is the log ratio of the curvature across its lines to that between them. The second is the
significance of a sign test, in standard deviations.
"""

HALVED = 0.25
"""Colour counts as subsampled below this share of the fine detail that luma suggests."""

_ROUNDING = 0.22
"""The variance that rounding RGB to 8 bits adds to the two colour differences together."""


def has_grid(frames: Sequence[np.ndarray]) -> bool:
    """Whether frames, (H, W, 3) uint8 RGB, show a block grid: edges at every eighth pixel."""
    if min(frames[0].shape[:2]) < 16:
        return False
    planes = [luma(frame) for frame in frames]
    cells = []
    for axis in (0, 1):
        curvature = np.mean(
            [np.log(np.abs(np.diff(plane, 2, axis)) + 0.5).mean(1 - axis) for plane in planes],
            axis=0,
        )
        phases = curvature[: len(curvature) // 8 * 8].reshape(-1, 8)
        # Phases 2 and 3 are left out: they lie on the grid of 4x4 blocks.
        cells.append(phases[:, 6:].mean(1) - phases[:, [0, 1, 4, 5]].mean(1))
    excess = np.concatenate(cells)
    return bool(np.median(excess) >= GRID and np.sign(excess).sum() >= CERTAIN * len(excess) ** 0.5)


def has_halved_colour(frames: Sequence[np.ndarray]) -> bool:
    """Whether frames, (H, W, 3) uint8 RGB, show chroma subsampling such as 4:2:0.

    Their colour then lacks the upper half of the frequencies. Grey noise has the same effect. False
    if they have too little colour or detail to tell.
    """
    height, width = (min(side, 512) // 16 * 16 for side in frames[0].shape[:2])
    if not (height and width):
        return False
    top, left = (
        (whole - part) // 32 * 16
        for whole, part in zip(frames[0].shape, (height, width), strict=False)
    )
    crops = np.stack([frame[top : top + height, left : left + width] for frame in frames]).astype(
        np.float32
    )
    light = luma(crops)
    blocks = np.stack([light, crops[..., 0] - light, crops[..., 2] - light]).reshape(
        3, -1, 16, width // 16, 16
    )
    power = (dctn(blocks, axes=(2, 4), norm="ortho") ** 2).mean((1, 3))
    ring = np.maximum(*np.mgrid[:16, :16])
    fine = power[:, (ring >= 10) & (ring < 14)].mean(1)
    coarse = power[:, (ring >= 4) & (ring < 7)].mean(1)
    expected = (coarse[1:].sum() - _ROUNDING) * fine[0] / max(coarse[0], 1e-6)
    return bool(expected > 4 * _ROUNDING and fine[1:].sum() - _ROUNDING < HALVED * expected)
