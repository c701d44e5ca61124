"""Degrades a crop of a stored LR clip once more, for the inner loop of meta-learning."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from typing import Any, cast

import torch
from torch import Tensor

from pipelines.degradations import filtering, recipes
from pipelines.degradations.draw import DrawnRecipe
from pipelines.degradations.entries import Entry, entry_of_frame
from pipelines.training.batches.crops import Origin
from pipelines.training.batches.windows import Orientation

REPEATED_STEPS = ("anisotropic", "bicubic", "blur", "gaussian", "resize")
"""The steps that blur or downscale. `code_deps.modules_of_profile` names their modules."""


def degraded_again(crop: Tensor, origin: Origin, frames: Sequence[int], scale: int) -> Tensor:
    """Blur and downscale an LR crop as the recorded parameters of its clip say.

    The blur is turned as the crop was flipped. Noise, compression, sharpening and a user's own
    steps are left out. Whatever the recorded steps lack of `scale` is bicubic, so supplied pairs,
    of which nothing is recorded, are downscaled bicubically.

    Args:
        crop: (T, 3, side, side) RGB in [0, 1]; the side is a multiple of `scale`.
        origin: the crop's clip and orientation.
        frames: the index in that clip of each frame of `crop`.
        scale: the ratio of the clip's HR to its LR size.

    Returns:
        (T, 3, side / scale, side / scale) float32 RGB in [0, 1], rounded to 8-bit levels.
    """
    recorded = origin.clip.attributes.parameters
    side = crop.shape[-1]
    degraded = []
    for frame, index in zip(crop.split(1), frames, strict=True):
        steps = _steps(recorded, index, origin.orientation, side, scale)
        drawn = cast(DrawnRecipe, {"crop": [side, side], "steps": steps})
        degraded.append(recipes.apply(drawn, 255 * frame.double()))
    return torch.cat(degraded).float() / 255


def _steps(
    recorded: Mapping[str, Any], frame: int, orientation: Orientation, side: int, scale: int
) -> list[Entry]:
    """Return the entries that downscale a square crop of one frame of a clip by `scale`."""
    steps = []
    height = width = side
    for entry in recorded.get("steps", ()):
        if entry["op"] not in REPEATED_STEPS:
            continue
        step = entry_of_frame(entry, frame)
        if step["op"] == "resize":
            hr_height, hr_width = recorded["crop"]
            height = step["height"] = max(1, round(side * step["height"] / hr_height))
            width = step["width"] = max(1, round(side * step["width"] / hr_width))
        elif step["op"] == "bicubic":
            down, across = step["scale"][::-1] if orientation.transpose else step["scale"]
            step["scale"] = [down, across]
            height, width = round(height / down), round(width / across)
        elif "scale" in step:
            height, width = height // step["scale"], width // step["scale"]
        steps.append(_turned(step, orientation))
    target = side // scale
    if (height, width) != (target, target):
        steps.append({"op": "bicubic", "scale": [height / target, width / target]})
    return steps


def _turned(step: Entry, orientation: Orientation) -> Entry:
    """Return the entry of one frame, with the blur that a flipped crop has."""
    if "theta" not in step:
        return step
    theta = -step["theta"] if orientation.horizontal != orientation.vertical else step["theta"]
    if orientation.transpose:
        theta = math.pi / 2 - theta
    turned = {**step, "theta": theta}
    if "kernel" in step:  # flipping its array would move its centre, which is off the middle
        shape = step["size"], step["sigma_x"], step["sigma_y"], theta, step["scale"]
        turned["kernel"] = filtering.block_kernel(*shape).tolist()
    return turned
