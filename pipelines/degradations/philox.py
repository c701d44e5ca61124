"""The counter-based random generator Philox4x32-10 in torch, identical on every device.

Source: Salmon et al., "Parallel random numbers: as easy as 1, 2, 3", SC 2011. A random number
depends only on (seed, stream, position), not on earlier draws, so one frame of a clip can be
reproduced without the others.
"""

from __future__ import annotations

from collections.abc import Sequence

import torch
from torch import Tensor

WORD = 0xFFFFFFFF
ROUNDS = 10
MULTIPLIERS = 0xD2511F53, 0xCD9E8D57
KEY_STEPS = 0x9E3779B9, 0xBB67AE85
# Counters that are computed together: few enough for a CPU cache.
CHUNK = 1 << 17


def philox(
    key: tuple[int, int], counters: tuple[Tensor, Tensor, Tensor, Tensor]
) -> tuple[Tensor, Tensor, Tensor, Tensor]:
    """Return four random 32-bit words for each counter of four 32-bit words.

    All words are held in int64; shapes broadcast.
    """
    key_0, key_1 = key
    c0, c1, c2, c3 = torch.broadcast_tensors(*counters)
    for _ in range(ROUNDS):
        # A product of 32-bit words may overflow into the sign bit of int64, but all 64 bits stay
        # correct.
        product_0, product_1 = c0 * MULTIPLIERS[0], c2 * MULTIPLIERS[1]
        c0 = (product_1 >> 32).bitwise_xor_(c1).bitwise_xor_(key_0).bitwise_and_(WORD)
        c2 = (product_0 >> 32).bitwise_xor_(c3).bitwise_xor_(key_1).bitwise_and_(WORD)
        c1, c3 = product_1, product_0  # their upper halves are masked in the next round
        key_0, key_1 = (key_0 + KEY_STEPS[0]) & WORD, (key_1 + KEY_STEPS[1]) & WORD
    return c0, c1 & WORD, c2, c3 & WORD


def words(seed: int, streams: Sequence[int], count: int, device: torch.device | str) -> Tensor:
    """Return the first `count` random 32-bit words of each stream.

    The key is the seed and the counter is (position // 4, stream, 0), so different seeds and
    streams never overlap.

    Args:
        seed: from 0 to 2^64 - 1.
        streams: numbers from 0 to 2^64 - 1, such as frames.
        count: words per stream, up to 2^34.
        device: where to compute.

    Returns:
        (streams, count) int64, from 0 to 2^32 - 1.

    Raises:
        ValueError: the seed or a stream is out of range.
    """
    for number in (seed, *streams):
        if not 0 <= number < 1 << 64:
            raise ValueError(
                f"{number} is not a valid seed or stream of random numbers: use 0 to 2^64 - 1."
            )
    block = torch.arange(-(-count // 4), device=device)[None]
    low, high = (
        torch.tensor(
            [stream >> shift & WORD for stream in streams], dtype=torch.int64, device=device
        )[:, None]
        for shift in (0, 32)
    )
    key = (seed & WORD, seed >> 32)
    zero = torch.zeros_like(low)
    out = [
        torch.stack(philox(key, (chunk, low, high, zero)), -1) for chunk in block.split(CHUNK, 1)
    ]
    return torch.cat(out, 1).flatten(1)[:, :count]


def uniforms(seed: int, streams: Sequence[int], count: int, device: torch.device | str) -> Tensor:
    """Return (streams, count) uniform float64 numbers in (0, 1): (word + 1/2) / 2^32 of `words`."""
    return words(seed, streams, count, device).double().add_(0.5).mul_(2.0**-32)
