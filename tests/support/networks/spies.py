"""Networks that record their calls, and frames for them."""

from __future__ import annotations

import numpy as np
import torch
from torch import Tensor

import models
from models import Network


class Spy(Network):
    """Repeats pixels. Records its passes."""

    name = "spy"
    scale = 2

    def __init__(self, min_frames: int = 1) -> None:
        super().__init__()
        self.min_frames = min_frames
        self.passes: list[list[int]] = []

    def forward(self, clip: Tensor) -> Tensor:
        self.passes.append([round(float(value) * 255) for value in clip[0, :, 0, 0, 0]])
        return clip.repeat_interleave(2, -1).repeat_interleave(2, -2)


def noise(seed: int, count: int, height: int, width: int) -> list[np.ndarray]:
    return list(np.random.default_rng(seed).integers(0, 256, (count, height, width, 3), np.uint8))


def small() -> Network:
    torch.manual_seed(0)
    return models.create("basicvsr", channels=4, blocks=1, upsample_channels=4)
