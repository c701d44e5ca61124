"""All degradations of the recipes on 720p frames, 8 bits in and out, compared with torch's
antialiased bicubic.
"""

from __future__ import annotations

import numpy as np
import torch
from torch.nn.functional import interpolate

from benchmarks.support.timing import best, table
from pipelines import params
from pipelines.degradations import recipes

FRAMES = 4


def main() -> dict[str, float]:
    """Print the table and return its ratios, on one thread as in the workers of a stage. ffmpeg
    runs in parallel.
    """
    rng = np.random.default_rng(0)
    frames = list(rng.integers(0, 256, (FRAMES, 720, 1280, 3), np.uint8))
    threads = torch.get_num_threads()
    torch.set_num_threads(1)

    def degrade(name: str, recipe: params.Recipe) -> None:
        size = {"count": FRAMES, "size": (720, 1280), "fps": 25}
        for _ in recipes.degrade(recipe, frames, degradation=name, clip="noise", **size)[0]:  # type: ignore[arg-type]
            pass

    shipped = {
        name: (lambda name=name, recipe=recipe: degrade(name, recipe))
        for name, recipe in params.load().recipes.items()
    }
    rounds = best({"torch": lambda: [_torch(frame) for frame in frames], **shipped}, rounds=3)
    torch.set_num_threads(threads)
    return table({name: seconds / FRAMES for name, seconds in rounds.items()}, "torch", of="frame")


def _torch(frame: np.ndarray) -> np.ndarray:
    planes = torch.from_numpy(frame).permute(2, 0, 1)[None].float()
    small = interpolate(
        planes, scale_factor=0.25, mode="bicubic", antialias=True, align_corners=False
    )
    return small.round_().clamp_(0, 255).to(torch.uint8)[0].permute(1, 2, 0).contiguous().numpy()
