"""What video compression leaves in decoded frames: a grid of blocks, and colour of half the resolution."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from scipy.fft import dctn

from pipelines.diagnosis.spectra import luma

GRID, CERTAIN = 0.08, 4.0
"""A grid counts from this log ratio of the curvature across its lines to that between them, and from so many deviations of a sign test."""

HALVED = 0.25
"""Colour counts as subsampled if it has less than this share of the fine detail that luma suggests."""

_ROUNDING = 0.22
"""The variance that rounding RGB to 8 bits adds to the two colour differences together."""


def has_grid(frames: Sequence[np.ndarray]) -> bool:
    """Whether frames, (H, W, 3) uint8 RGB, have edges every eight pixels from their corner."""
    if min(frames[0].shape[:2]) < 16:
        return False
    lights, cells = [luma(frame) for frame in frames], []
    for axis in (0, 1):
        curvature = np.mean(
            [np.log(np.abs(np.diff(light, 2, axis)) + 0.5).mean(1 - axis) for light in lights],
            axis=0,
        )
        phases = curvature[: len(curvature) // 8 * 8].reshape(-1, 8)
        cells.append(
            phases[:, 6:].mean(1) - phases[:, [0, 1, 4, 5]].mean(1)
        )  # phases 2 and 3 lie on the grid of 4x4 blocks
    excess = np.concatenate(cells)
    return bool(np.median(excess) >= GRID and np.sign(excess).sum() >= CERTAIN * len(excess) ** 0.5)


def has_halved_colour(frames: Sequence[np.ndarray]) -> bool:
    """Whether the colour of frames, (H, W, 3) uint8 RGB, lacks the upper half of the frequencies, as after 4:2:0. False if they have too little
    colour or detail to tell. Grey noise has the same effect."""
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
    light = crops @ np.array([0.299, 0.587, 0.114], np.float32)
    blocks = np.stack([light, crops[..., 0] - light, crops[..., 2] - light]).reshape(
        3, -1, 16, width // 16, 16
    )
    power = (dctn(blocks, axes=(2, 4), norm="ortho") ** 2).mean((1, 3))
    ring = np.maximum(*np.mgrid[:16, :16])
    fine, coarse = (
        power[:, (ring >= 10) & (ring < 14)].mean(1),
        power[:, (ring >= 4) & (ring < 7)].mean(1),
    )
    expected = (coarse[1:].sum() - _ROUNDING) * fine[0] / max(coarse[0], 1e-6)
    return bool(expected > 4 * _ROUNDING and fine[1:].sum() - _ROUNDING < HALVED * expected)
