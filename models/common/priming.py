"""Initial weights from which a network learns sooner to use neighbouring frames.

What a neighbour adds is a small difference in the finest detail of two frames. Random first layers
mostly encode brightness, and random later ones scramble what they should compare. A primed network
begins with strong edge filters instead, and passes their responses on unchanged.
"""

from __future__ import annotations

import torch
from torch import Tensor

from models.common.blocks import LEAK

MEMORY = 0.7
"""The share of its propagated features that a primed recurrent layer keeps from frame to frame."""


class Primed:
    """A network that `initial: primed` can prepare."""

    def prime(self) -> None:
        """Adjust the weights of `initial: near_base`. Runs without gradients."""
        raise NotImplementedError


def edge_filters(count: int, gain: float = 1.0) -> Tensor:
    """Draw 3×3 filters (count, 3, 3, 3) of RGB frames that ignore brightness, and most of colour.

    With a `gain` of 1, they respond to ordinary detail with a few tenths.
    """
    filters = torch.randn(count, 3, 3, 3) + 2 * torch.randn(count, 1, 3, 3)
    return gain * (filters - filters.mean((2, 3), keepdim=True))


def set_edges(weight: Tensor, gain: float = 1.0) -> None:
    """Fill a kernel (C, 3, 3, 3) with edge filters, each with both signs, as a rectifier follows.

    Output i and output i + C // 2 are such a pair.
    """
    pairs = len(weight) // 2
    filters = edge_filters(pairs, gain)
    weight[: 2 * pairs] = torch.cat([filters, -filters])


def set_memory(weight: Tensor) -> None:
    """Let a recurrent layer find edges in its frame, and average half of them over time.

    Args:
        weight: (C, inputs, 3, 3), before a leaky ReLU. Its first three inputs are the frame, and
            its last C inputs are its own aligned outputs for the previous frame.
    """
    channels = len(weight)
    weight.zero_()
    set_edges(weight[:, :3])
    state = weight[:, -channels:, 1, 1]
    # The difference of a rectified pair is the filter's response again, times 1 + LEAK.
    kept = MEMORY / (1 + LEAK)
    for positive in range(channels // 4):
        negative = positive + channels // 2
        state[positive, positive] = state[negative, negative] = kept
        state[positive, negative] = state[negative, positive] = -kept
        weight[[positive, negative], :3] /= 2
