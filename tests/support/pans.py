"""Clips that move by whole pixels, with their exact priors, and a network that checks those."""

from __future__ import annotations

import numpy as np
import torch
from torch import Tensor, nn
from torch.nn import functional as F

from models import Network

REACH = 2
"""The most pixels by which a frame moves along each axis."""


def pan(seed: int, frames: int, height: int, width: int) -> tuple[np.ndarray, np.ndarray]:
    """Return noise (T, h, w, 3) uint8 that moves differently in each frame, and its flow."""
    random = np.random.default_rng(seed)
    margin = REACH * frames
    scene = random.integers(0, 256, (height + 2 * margin, width + 2 * margin, 3), np.uint8)
    moves = random.choice([-REACH, -1, 1, REACH], (frames - 1, 2))
    corners = margin + np.concatenate([[[0, 0]], moves.cumsum(0)])
    flow = np.zeros((frames, 4, height, width), np.float32)
    flow[:-1, :2] = -moves[:, :, None, None]
    flow[1:, 2:] = moves[:, :, None, None]
    return np.stack([scene[y : y + height, x : x + width] for x, y in corners]), flow


def found_share(frame: Tensor, neighbour: Tensor, flow: Tensor) -> float:
    """The share of a frame's pixels (3, h, w) that its flow (2, h, w) finds in the neighbour.

    Pixels whose flow leads out of the frame do not count.
    """
    height, width = frame.shape[-2:]
    x = torch.arange(width) + flow[0].round().long()
    y = torch.arange(height)[:, None] + flow[1].round().long()
    inside = (x >= 0) & (x < width) & (y >= 0) & (y < height)
    errors = (neighbour[:, y[inside], x[inside]] - frame[:, inside]).abs().amax(0)
    return (errors < 1e-3).float().mean().item()


def found_shares(clip: Tensor, priors: dict[str, Tensor]) -> list[float]:
    """The `found_share` of each two neighbours of a clip (T, 3, h, w), along `flow` and `motion`."""
    shares = []
    for t in range(len(clip) - 1):
        for name, prior in priors.items():
            shares.append(found_share(clip[t + 1], clip[t], prior[t + 1, -2:]))
            if name == "flow":
                shares.append(found_share(clip[t], clip[t + 1], prior[t, :2]))
    return shares


class Witness(Network):
    """Collects in `shares` the `found_shares` of all that it is given."""

    name = "witness"
    scale = 2

    def __init__(self, prior: str, window: int | None = None, min_frames: int = 1) -> None:
        super().__init__()
        self.gain = nn.Parameter(torch.ones(()))
        self.priors, self.window = (prior,), window
        self.min_frames = window or min_frames
        self.lookahead = window // 2 if window else None
        self.shares: list[float] = []

    def forward(self, clip: Tensor, **priors: Tensor) -> Tensor:
        for index, frames in enumerate(clip):
            self.shares += found_shares(frames, {name: of[index] for name, of in priors.items()})
        restored = self.gain * F.interpolate(clip, scale_factor=(1, self.scale, self.scale))
        return restored[:, self.window // 2] if self.window else restored
