"""Real-ESRGAN's Gaussian and Poisson noise, determined by seed, frame number and pixel.

Source: Wang et al., "Real-ESRGAN", ICCVW 2021, section 3.2, with the conventions of its published
code: the noisy frame is clipped to [0, 255]. Noise is computed in float64. Every step of every clip
needs its own seed; two steps with the same seed would add correlated noise.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache

import numpy as np
import torch
from torch import Tensor

from pipelines.degradations import philox
from pipelines.support.colour import LUMA

# The lookup table of `_poisson_table` has one cell per 2^23 random words, 512 per level. That fits
# a CPU cache, and only the tails of a distribution have more than one threshold in a cell.
CELL_BITS = 23


def gaussian(
    clip: Tensor, sigmas: Sequence[float], grey: bool, seed: int, frames: Sequence[int]
) -> Tensor:
    """Add Gaussian noise and clip to [0, 255].

    Args:
        clip: (F, C, H, W) in 8-bit levels.
        sigmas: standard deviation of every frame's noise, in levels.
        grey: add the same noise to all channels of a pixel.
        seed: this step's seed, from 0 to 2^64 - 1.
        frames: number of every frame within its clip. The noise depends only on seed, frame number
            and frame size.

    Returns:
        (F, C, H, W) of the clip's type, in [0, 255].

    Raises:
        ValueError: `clip`, `sigmas` and `frames` differ in length; the seed or a frame number is
            out of range.
    """
    _check(clip, sigmas, frames)
    count, channels, height, width = clip.shape
    channels = 1 if grey else channels
    # Inverse transform sampling: one 32-bit random number per value, which limits the noise to ±6.3
    # sigma.
    normal = torch.special.ndtri(
        philox.uniforms(seed, frames, channels * height * width, clip.device)
    )
    return _add(clip, normal.view(count, channels, height, width), sigmas)


def poisson(
    clip: Tensor, scales: Sequence[float], grey: bool, seed: int, frames: Sequence[int]
) -> Tensor:
    """Add Poisson noise and clip to [0, 255].

    The noise of a frame is `scale * (Poisson(x * v) / v - x)`. Here x is the frame rounded to 8
    bits (half to even) and divided by 255, and v is the number of distinct levels in it, over all
    channels, rounded up to a power of two. The noise is added to the unrounded frame. Sampling is
    exact up to probabilities of 2^-33.

    Args:
        clip: (F, C, H, W) in 8-bit levels.
        scales: strength of every frame's noise.
        grey: compute the noise from the luma (BT.601, C = 3), rounded and with its own v, and add
            it to all channels.
        seed: this step's seed, from 0 to 2^64 - 1.
        frames: number of every frame within its clip. The noise depends only on seed, frame number
            and frame.

    Returns:
        (F, C, H, W) of the clip's type, in [0, 255].

    Raises:
        ValueError: `clip`, `scales` and `frames` differ in length; the seed or a frame number is
            out of range.
    """
    _check(clip, scales, frames)
    image = clip.double().contiguous()
    if grey:
        red, green, blue = (image[:, c : c + 1] * weight for c, weight in enumerate(LUMA))
        image = red + green + blue
    levels = image.round().clamp_(0, 255).long()
    words = philox.words(seed, frames, levels[0].numel(), clip.device).view(levels.shape)
    noise = torch.stack([_poisson_noise(*pair) for pair in zip(levels, words, strict=True)])
    return _add(clip, noise, scales)


def _check(clip: Tensor, strengths: Sequence[float], frames: Sequence[int]) -> None:
    if not len(clip) == len(strengths) == len(frames):
        raise ValueError(
            f"{len(clip)} frames but {len(strengths)} noise strengths and {len(frames)} frame "
            "numbers: give one per frame."
        )


def _add(clip: Tensor, noise: Tensor, strengths: Sequence[float]) -> Tensor:
    strength = torch.tensor(strengths, dtype=torch.float64, device=clip.device).view(-1, 1, 1, 1)
    return (noise * strength).add(clip).clamp_(0, 255).to(clip.dtype)


def _poisson_noise(levels: Tensor, words: Tensor) -> Tensor:
    """Sample one frame's Poisson noise, in levels, from one random 32-bit word per value."""
    distinct = int(torch.bincount(levels.flatten(), minlength=256).count_nonzero())
    ends, noise, cells = (
        table.to(levels.device) for table in _poisson_table(1 << (distinct - 1).bit_length())
    )

    def drawn(levels: Tensor, words: Tensor) -> Tensor:
        # The interval of a number is the count of ends at or below it. Its cell gives that count up
        # to one, except in the tails, where a binary search finds it.
        numbers = (levels << 32 | words).flatten()
        interval = cells.index_select(0, numbers >> CELL_BITS)
        interval += (ends.index_select(0, interval) <= numbers).long()
        tails = (ends.index_select(0, interval) <= numbers).nonzero()[:, 0]
        interval[tails] = torch.searchsorted(ends, numbers[tails], right=True)
        return noise.index_select(0, interval).view(levels.shape)

    return torch.stack([drawn(*planes) for planes in zip(levels, words, strict=True)])


@lru_cache
def _poisson_table(counts_per_white: int) -> tuple[Tensor, Tensor, Tensor]:
    """Build the table for inverse transform sampling of Poisson noise at all 256 levels.

    The rates are `level / 255 * counts_per_white`. The numbers `level * 2^32 + word`, for all
    levels and random 32-bit words, are divided into one interval for every level and count that can
    be drawn for it. Integers compare alike on all devices.

    Returns:
        The end of every interval, which is the start of the next, int64 in ascending order. The
        noise of every interval in levels, float64. The number of intervals that end at or before
        the start of every cell of 2^CELL_BITS numbers, int64.
    """
    rates = np.arange(256)[:, None] / 255 * counts_per_white
    # Larger counts have probabilities below 2^-32: 10 standard deviations above the largest rate,
    # and 20 for the smallest rates.
    counts = np.arange(counts_per_white + 10 * int(np.sqrt(counts_per_white)) + 20)
    log_factorial = np.cumsum(np.log(np.maximum(counts, 1)))
    # 1e-300 stands for a rate of 0, whose logarithm is infinite; all its probability is at 0, too.
    probabilities = np.exp(counts * np.log(np.maximum(rates, 1e-300)) - rates - log_factorial)
    cumulative = np.rint(np.cumsum(probabilities, 1) * 2.0**32).astype(np.int64)
    drawn = np.diff(cumulative, prepend=0) > 0
    level, count = np.nonzero(drawn)
    ends = (level << 32) + cumulative[drawn]
    cells = np.searchsorted(ends, np.arange(0, 256 << 32, 1 << CELL_BITS), "right")
    noise = count * (255 / counts_per_white) - level
    return torch.from_numpy(ends), torch.from_numpy(noise), torch.from_numpy(cells)
