"""Measures how sharp, noisy and blocky a picture is, at its own size and at smaller ones.

Each *level* has half the size of the one before, so one survey serves any size of the excerpts.
"""

from __future__ import annotations

import cv2
import numpy as np

LEVELS = 6
MEASURES = ("sharpness", "noise", "blockiness")

_SMALLEST = 24
"""A level with a shorter side is not measured, and gets the values of the one before."""
_LINES = 96
"""About so many rows and columns of a level are looked at."""
_TILES = 8
"""A level is divided into so many tiles per side."""
_EDGES = np.array([1, 0, -2, 0, 1]) / 4
"""A filter that passes an edge, whether it is sharp or not."""
_WAVE = np.hamming(13) * np.cos(0.55 * np.pi * np.arange(-6, 7))
_DETAIL = (_WAVE - _WAVE.mean()) / (np.hamming(13).sum() / 2)
"""A filter that passes waves of 3 to 4.5 pixels. Upscaling by 2 leaves almost none of them, and
compression, which takes the finer ones, keeps them."""
_GRAIN = np.array([1, -4, 6, -4, 1]) / np.sqrt(70)
"""A filter that passes the finest waves, and keeps the variance of white noise."""
_ROUNDING = np.square(_DETAIL).sum() / 8
"""The energy of the detail that rounding to 8 bits adds."""
_STRONG = 0.25
"""A tile is judged if its edges have this share of the energy of the fourth strongest's."""
_MAX_RISE = 1.15
"""If a level seems more than so many times sharper than the next, its detail is a codec's."""
_QUIET = 0.15
"""This share of the tiles, those with the least fine detail, is taken to show only noise."""
_KEPT_NOISE = 0.7
"""Halving a picture keeps at most this share of its noise, even if that was compressed."""
_KEPT_TEXTURE = 0.75
"""It keeps at least this share of a texture, even of one as fine as small print."""
_BLOCK = 8
"""The side of a codec's blocks, in pixels."""
_BLOCK_STEP = 6
"""A larger step between two pixels is the picture's own edge, and counts only as this much."""
_FAINT = 2
"""Added to the usual step, because blocks that differ by under a level do not show in a plain sky."""


def measure(luma: np.ndarray) -> np.ndarray:
    """The `MEASURES` of a luma (H, W) uint8 at each level, (3, LEVELS).

    - *sharpness* is the amplitude of fine detail over that of the edges, where the picture has its
      strongest edges. So a blurred background and a plain sky do not count.
    - *noise* is the standard deviation of its grain, in 8-bit levels.
    - *blockiness* is by what share the steps across the edges of a codec's blocks exceed others.
    """
    rows = []
    for level in range(LEVELS):
        rows.append(_of_level(luma, _BLOCK >> level))
        height, width = luma.shape[0] // 2, luma.shape[1] // 2
        if min(height, width) < _SMALLEST:
            break
        even = luma[: 2 * height, : 2 * width]
        luma = cv2.resize(even, (width, height), interpolation=cv2.INTER_AREA)
    sharpness, grain, blockiness = np.array(rows).T
    found = np.array([_sharpness(sharpness), _noise(grain), blockiness])
    return np.pad(found, [(0, 0), (0, LEVELS - len(rows))], mode="edge")


def at_scale(measured: np.ndarray, scale: float) -> np.ndarray:
    """The measures (..., 3) of pictures that are resized by a `scale` of at most 1.

    `measured` is (..., 3, LEVELS), from `measure`.
    """
    level = float(np.clip(-np.log2(scale), 0, LEVELS - 1))
    weights = (1 - np.abs(np.arange(LEVELS) - level)).clip(0)
    return np.asarray(measured @ weights)


def _sharpness(shares: np.ndarray) -> np.ndarray:
    """The sharpness at each level, given its amplitude of fine detail over that of the edges."""
    # Upscaling cuts the detail off at one size, which tells it from a subject with gentle edges.
    coarser = np.append(shares[1:], 0).clip(shares + 1e-6)
    sharpness = shares * np.sqrt(shares / coarser)
    for level in reversed(range(len(shares) - 1)):
        sharpness[level] = min(sharpness[level], _MAX_RISE * sharpness[level + 1])
    return np.asarray(sharpness)


def _noise(grain: np.ndarray) -> np.ndarray:
    """The noise at each level, given the fine detail of its quietest tiles.

    Halving a picture halves its noise, but keeps a texture such as grass about as strong.
    """
    coarser = np.append(grain[1:], grain[-1])
    beyond_texture = (grain**2 - (coarser / _KEPT_TEXTURE) ** 2).clip(0)
    lost = np.sqrt(beyond_texture / (1 - (0.5 / _KEPT_TEXTURE) ** 2))
    return np.asarray(np.minimum(lost, grain[0] * _KEPT_NOISE ** np.arange(len(grain))))


def _of_level(luma: np.ndarray, block: int) -> tuple[float, float, float]:
    """The sharpness, the fine detail of the quietest tiles, and the blockiness of one level."""
    rows = luma[:: _stride(luma.shape[0])].astype(np.float32)
    columns = luma[:, :: _stride(luma.shape[1])].T.astype(np.float32, order="C")

    def along_both(kernel: np.ndarray) -> np.ndarray:
        return np.array([_energies(rows, kernel).ravel(), _energies(columns, kernel).T.ravel()])

    edges, detail = along_both(_EDGES).mean(0), along_both(_DETAIL).mean(0)
    is_strong = edges >= _STRONG * np.sort(edges)[-4]
    shares = (detail - _ROUNDING).clip(0) / (edges + 1e-3)
    # Noise shows in both directions, and combing in one.
    grain = np.sort(along_both(_GRAIN).min(0))[int(_QUIET * _TILES**2)]
    blockiness = (_blockiness(rows, block) + _blockiness(columns, block)) / 2
    return float(np.sqrt(np.median(shares[is_strong]))), float(np.sqrt(grain)), blockiness


def _stride(lines: int) -> int:
    """The distance between the lines that are looked at. It is odd, so it misses a codec's grid."""
    return (lines // _LINES) | 1


def _energies(lines: np.ndarray, kernel: np.ndarray) -> np.ndarray:
    """The mean square of the filtered lines in each tile, (_TILES, _TILES)."""
    height, width = (side // _TILES * _TILES or side for side in lines.shape)
    squares = np.square(cv2.filter2D(lines, -1, kernel[None])[:height, :width])
    return np.asarray(cv2.resize(squares, (_TILES, _TILES), interpolation=cv2.INTER_AREA))


def _blockiness(lines: np.ndarray, block: int) -> float:
    """By what share the steps along lines are larger at one place in each `block` pixels."""
    count = (lines.shape[1] - 1) // max(block, 1)
    if block < 2 or count < 4:
        return 0.0
    steps = np.minimum(cv2.absdiff(lines[:, 1:], lines[:, :-1]), _BLOCK_STEP).mean(0)
    # The median, because a straight edge of the picture raises one step of all lines.
    by_place = np.median(steps[: count * block].reshape(count, block), axis=0)
    others = np.sort(by_place)[: block // 2].mean()
    return float((by_place.max() - others) / (others + _FAINT))
