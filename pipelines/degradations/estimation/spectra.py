"""Mean spectra of a clip's patches, from which blur and noise are estimated.

The spectrum of a patch with an edge falls off in a known way, and blur multiplies it by the
spectrum of the kernel. The flattest patches contain little but noise. Patches are therefore sorted
by variance, and the spectra of the flattest tenth, the upper third and the upper twentieth are
averaged, both as the log of the mean power and as the mean of the log power. The gap between these
two separates edges from noise.
"""

from __future__ import annotations

from collections.abc import Iterable

import numpy as np

from pipelines.support.colour import LUMA

SIDE, STEP = 16, 8
"""Side of a patch, and distance between patches, in pixels."""

SETS = ((0.0, 0.1), (0.67, 1.0), (0.95, 1.0))
"""The flattest patches, the upper third and the most varied ones, as quantiles of the variance."""

LEAST = 40
"""Minimum number of patches for an estimate."""

FLOOR = 1e-3
"""Added to the power, in squared levels. Rounding to 8 bits has a power of 1/12."""

WINDOW = np.hanning(SIDE + 1)[:-1]
WINDOW2 = np.outer(WINDOW, WINDOW) / np.sqrt((np.outer(WINDOW, WINDOW) ** 2).sum())
"""A window of unit power: white noise of variance v has the power v at every frequency."""


def luma(frame: np.ndarray) -> np.ndarray:
    """Convert an (H, W, 3) RGB frame to BT.601 luma, (H, W) float32 in 8-bit levels."""
    return frame.astype(np.float32) @ np.array(LUMA, np.float32)


def patches(luma: np.ndarray) -> np.ndarray:
    """Cut a luma plane, (H, W) in 8-bit levels, into patches, (N, SIDE, SIDE) float32.

    The patches overlap. Those that are constant or have clipped pixels are left out.
    """
    height, width = luma.shape
    if min(height, width) < SIDE:
        return np.empty((0, SIDE, SIDE), np.float32)
    windows = np.lib.stride_tricks.sliding_window_view(luma.astype(np.float32), (SIDE, SIDE))[
        ::STEP, ::STEP
    ].reshape(-1, SIDE, SIDE)
    low, high = windows.min((1, 2)), windows.max((1, 2))
    return windows[(low > 0.5) & (high < 254.5) & (high > low)]


def power(flat: np.ndarray) -> np.ndarray:
    """The power spectra of zero-mean patches, (N, SIDE, SIDE)."""
    spectrum: np.ndarray = np.abs(np.fft.fft2(flat * WINDOW2)) ** 2
    return spectrum


def spectra(frames: Iterable[np.ndarray]) -> np.ndarray | None:
    """The mean log spectra of the patches of frames.

    Args:
        frames: luma planes, (H, W) in 8-bit levels.

    Returns:
        (3, 2, SIDE, SIDE) float64: for each of `SETS`, the log of the mean power and the mean of
        the log power at the frequencies `numpy.fft.fftfreq(SIDE)` along both axes. None for fewer
        than `LEAST` patches.
    """
    blocks = np.concatenate(
        [patches(luma) for luma in frames] or [np.empty((0, SIDE, SIDE), np.float32)]
    )
    if len(blocks) < LEAST:
        return None
    blocks = blocks - blocks.mean((1, 2), keepdims=True)
    order = np.argsort((blocks**2).mean((1, 2)), kind="stable")
    out = np.empty((len(SETS), 2, SIDE, SIDE))
    for index, (start, stop) in enumerate(SETS):
        first = min(int(start * len(order)), len(order) - 4)
        subset = blocks[order[first : max(int(stop * len(order)), first + 4)]]
        powers = power(subset) + FLOOR
        out[index] = np.log(powers.mean(0)), np.log(powers).mean(0)
    return out


def features(measured: np.ndarray, crf: float | None) -> np.ndarray:
    """Build the estimator's input vector from patch spectra and the stream's CRF.

    It holds the non-redundant half of each spectrum, the scaled CRF, and whether there is a CRF.
    """
    half = measured[..., : SIDE // 2 + 1].reshape(-1)
    return np.concatenate([half, [0.0 if crf is None else crf / 25, float(crf is not None)]])


def mirrored(measured: np.ndarray) -> np.ndarray:
    """The spectra of the horizontally mirrored frames, (…, SIDE, SIDE)."""
    return np.roll(measured[..., ::-1], 1, -1)


def transposed(measured: np.ndarray) -> np.ndarray:
    """The spectra of the transposed frames, (…, SIDE, SIDE)."""
    return measured.swapaxes(-1, -2)
