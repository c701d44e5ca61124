"""Clips with motion and networks, for the benchmarks of restoring."""

from __future__ import annotations

from itertools import islice
from pathlib import Path

import numpy as np
import torch
from torch import nn

import models
from models import Network
from pipelines import params
from pipelines.clips import synthetic
from pipelines.clips.levels import to_frame, to_tensor

RESIDUAL = 10
"""RMS of the residual that networks with random parameters add to the upsampled frames, in 8-bit
levels; about that of trained networks.
"""


def clip(frames: int, height: int, width: int) -> list[np.ndarray]:
    """LR frames (height, width, 3) uint8 of a clip of the corpus `parallax`, rendered at this size."""
    corpus = params.Parallax(
        kind="parallax",
        source="data/code/parallax.json",
        seed=0,
        height=height,
        width=width,
        frames=frames,
        clips={"test": 1},
    )
    ((name, _),) = synthetic.clips(corpus)
    return [frame["rgb"] for frame in islice(synthetic.render(corpus, name), frames)]


def texture(frames: int, height: int, width: int) -> list[np.ndarray]:
    """LR frames (height, width, 3) uint8 of a random texture that moves by a pixel per frame in
    both directions.
    """
    coarse = torch.rand(1, 3, height // 3, width // 3, generator=torch.Generator().manual_seed(0))
    whole = torch.nn.functional.interpolate(
        coarse, (height, width), mode="bicubic", align_corners=False
    )[0]
    return [to_frame(whole.roll((t, t), (1, 2))) for t in range(frames)]


def network(name: str, weights: Path | None = None) -> Network:
    """A network of published size with parameters from a file or random ones.

    The residual of a random network is almost zero and would hide all differences, so its last
    layer is scaled up.
    """
    if weights is not None:
        return models.load(weights, name).eval()
    torch.manual_seed(0)
    made = models.create(name).eval()
    last = made.last
    assert isinstance(last, nn.Conv2d) and last.bias is not None
    sample = to_tensor(texture(made.window or max(3, made.min_frames), 48, 64))[None]
    with torch.inference_mode():
        residual = made(sample)
        original = last.weight.clone(), last.bias.clone()
        last.weight.zero_()
        last.bias.zero_()
        residual -= made(sample)
        for parameter, value in zip((last.weight, last.bias), original, strict=True):
            parameter.copy_(value * (RESIDUAL / 255 / residual.square().mean().sqrt()))
    return made


def difference(ours: np.ndarray, theirs: np.ndarray) -> tuple[float, int]:
    """PSNR in dB, infinite if equal, and the maximum difference in levels of two 8-bit frames or
    clips.
    """
    error = ours.astype(np.int16) - theirs
    mse = float(np.mean(np.square(error, dtype=np.int32)))
    return (10 * np.log10(255**2 / mse) if mse else float("inf")), int(np.abs(error).max())
