"""Measures how sharp, noisy and blocky a picture is, at its own size and at smaller ones.

Each *level* has half the size of the one before, so one survey serves any size of the excerpts.
"""

from __future__ import annotations

import cv2
import numpy as np

from pipelines.clips.excerpts import lettering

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
_LEAST_EDGES = 0.1
"""Beside text there is a picture, and no plain ground, if its strong tiles have this much energy of
edges."""
_SOFTER = 0.8
"""That picture is judged alone if it has under this share of the sharpness with the text."""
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
      strongest edges. So a blurred background and a plain sky do not count. Neither does sharp
      text over a softer picture.
    - *noise* is the standard deviation of its grain, in 8-bit levels.
    - *blockiness* is by what share the steps across the edges of a codec's blocks exceed others.
    """
    beside_text = _beside_text(luma)
    rows, tiles = [], []
    for level in range(LEVELS):
        of_tiles, *of_level = _of_level(luma, _BLOCK >> level)
        tiles.append(of_tiles)
        rows.append(of_level)
        height, width = luma.shape[0] // 2, luma.shape[1] // 2
        if min(height, width) < _SMALLEST:
            break
        even = luma[: 2 * height, : 2 * width]
        luma = cv2.resize(even, (width, height), interpolation=cv2.INTER_AREA)
    grain, blockiness = np.array(rows).T
    sharpness = _sharpness(np.array(tiles))
    if _TILES**2 / 4 <= beside_text.sum() < _TILES**2:
        picture = np.array(tiles)[..., beside_text]
        alone = _sharpness(picture)
        if np.sort(picture[0, 0])[-4] >= _LEAST_EDGES and alone[0] < _SOFTER * sharpness[0]:
            sharpness = alone
    found = np.array([sharpness, _noise(grain), blockiness])
    return np.pad(found, [(0, 0), (0, LEVELS - len(rows))], mode="edge")


def at_scale(measured: np.ndarray, scale: float) -> np.ndarray:
    """The measures (..., 3) of pictures that are resized by a `scale` of at most 1.

    `measured` is (..., 3, LEVELS), from `measure`.
    """
    level = float(np.clip(-np.log2(scale), 0, LEVELS - 1))
    weights = (1 - np.abs(np.arange(LEVELS) - level)).clip(0)
    return np.asarray(measured @ weights)


def _beside_text(luma: np.ndarray) -> np.ndarray:
    """Whether each tile is in no row or column of tiles with sharp text, (_TILES ** 2,).

    Text runs along the columns in a video that is stored on its side.
    """
    free = []
    for upright in luma, luma.T:
        stride = _stride(len(upright))
        lines = upright[::stride].astype(np.float32, order="C")
        detail = np.square(cv2.filter2D(lines, -1, _DETAIL[None]))
        text = np.flatnonzero(lettering.rows(detail, stride, _ROUNDING))
        # `_energies` drops the last few lines, but hardly any pixels along a line.
        covered = [text // max(1, len(lines) // _TILES), text * _TILES // len(lines)]
        free.append(~np.isin(np.arange(_TILES), covered))
    return np.outer(*free).ravel()


def _share_of_detail(edges: np.ndarray, detail: np.ndarray) -> float:
    """The amplitude of fine detail over that of the edges, in the strong ones of some tiles."""
    is_strong = edges >= _STRONG * np.sort(edges)[-4]
    shares = (detail - _ROUNDING).clip(0) / (edges + 1e-3)
    return float(np.sqrt(np.median(shares[is_strong])))


def _sharpness(tiles: np.ndarray) -> np.ndarray:
    """The sharpness at each level, given the energies of edges and detail, (levels, 2, tiles)."""
    shares = np.array([_share_of_detail(*of_level) for of_level in tiles])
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


def _of_level(luma: np.ndarray, block: int) -> tuple[np.ndarray, float, float]:
    """Measure one level.

    Returns:
        The energies of edges and of detail in each tile, (2, _TILES ** 2); the fine detail of the
        quietest tiles; and the blockiness.
    """
    rows = luma[:: _stride(luma.shape[0])].astype(np.float32)
    columns = luma[:, :: _stride(luma.shape[1])].T.astype(np.float32, order="C")

    def along_both(kernel: np.ndarray) -> np.ndarray:
        return np.array([_energies(rows, kernel).ravel(), _energies(columns, kernel).T.ravel()])

    tiles = np.array([along_both(_EDGES).mean(0), along_both(_DETAIL).mean(0)])
    # Noise shows in both directions, and combing in one.
    grain = np.sort(along_both(_GRAIN).min(0))[int(_QUIET * _TILES**2)]
    blockiness = (_blockiness(rows, block) + _blockiness(columns, block)) / 2
    return tiles, float(np.sqrt(grain)), blockiness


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
