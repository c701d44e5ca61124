"""Internal learning: adapts a network to an LR clip before restoring it.

The LR clip is degraded once more: downscaled with its own kernel, and subsampled in time. A copy of
the network is trained for a few steps to restore the LR clip from this smaller version (Gupta et
al., "Ada-VSR", ACM MM 2021, Sec. 3.2, Algorithm 2 and Eq. 10), and then restores this clip only.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

import numpy as np
import torch
from torch import Tensor
from torch.nn import functional as F

from models import Network
from pipelines import networks
from pipelines.clips.levels import to_tensor
from pipelines.degradations import recipes
from pipelines.params import Adaptation
from pipelines.restoring import kernel
from pipelines.support.errors import VSRError
from pipelines.support.machine.cuda import without_tf32

OPTIMISERS = {"adam": torch.optim.Adam, "sgd": torch.optim.SGD}


class Unadaptable(VSRError):
    """This clip cannot be adapted to, for `reason`, although the network could restore it."""

    @property
    def reason(self) -> str:
        return str(self).partition(": ")[0]


def adapted(
    network: Network,
    frames: Sequence[np.ndarray],
    adaptation: Adaptation,
    device: torch.device | str = "cpu",
    drawn: Mapping[str, object] | None = None,
) -> Network:
    """Return a copy of a network, fine-tuned on one LR clip. The original does not change.

    Args:
        network: must have an integer scale and no priors.
        frames: the LR clip or a part of it, (h, w, 3) uint8 RGB.
        adaptation: kernel, optimiser, learning rate and number of steps.
        device: where to train.
        drawn: the sampled parameters of the degradation that made the LR clip; needed for the
            kernel `oracle`.

    Returns:
        The copy, on the device; or the network itself if the kernel `diagnosed` finds no blur.

    Raises:
        Unadaptable: the clip is too short or too small, or the loss is not finite.
        VSRError: the network cannot be adapted, or the clip's degradation is unknown.
    """
    clip = to_tensor(list(frames))
    _check(network, clip)
    reduction = _reduction(adaptation, clip, round(network.scale), drawn)
    if reduction is None:
        return network
    student = networks.duplicate(network).to(device).eval().requires_grad_(True)
    small, target = (frames.to(device) for frames in _downscale(network, clip, reduction))
    degraded = small[:, :: network.time_scale]
    optimiser = OPTIMISERS[adaptation.optimiser](student.parameters(), lr=adaptation.rate)
    with torch.enable_grad(), without_tf32():
        for step in range(adaptation.steps):
            optimiser.zero_grad()
            if adaptation.between:
                outputs = student.learn(degraded, **networks.step_keyword(student, step))
            else:
                outputs = {"restored": student(degraded)}
            loss = F.l1_loss(outputs["restored"], target)
            if "between" in outputs:
                loss = loss + F.l1_loss(outputs["between"], small)
            if not torch.isfinite(loss):
                raise Unadaptable(
                    f"internal learning diverged at step {step}: lower the `rate` of the "
                    f"`adaptation` from {adaptation.rate:g}."
                )
            loss.backward()
            optimiser.step()
    return student.requires_grad_(False)


def adaptation_range(frames: int, limit: int) -> range:
    """Return the indices of the frames to adapt on: at most `limit`, from the clip's middle.

    The limit keeps memory from growing with the clip's length, `frames`.
    """
    first = max(0, (frames - limit) // 2)
    return range(first, min(frames, first + limit))


def _check(network: Network, clip: Tensor) -> None:
    """Raise `VSRError` if the network cannot adapt, or the clip is too short or too small."""
    scale = network.scale
    min_frames = network.output_frames(network.min_frames)
    if scale != round(scale) or network.priors or network.window or network.any_scale:
        raise VSRError(
            f"{network.name} cannot adapt to a clip: choose a network with one integer scale that "
            "restores whole clips without priors."
        )
    if len(clip) < min_frames:
        raise Unadaptable(
            f"the clip has {len(clip)} frames and {network.name} needs at least {min_frames} to "
            "adapt: give a longer clip, or restore it without adaptation."
        )
    height, width = clip.shape[-2:]
    if min(height, width) < 4 * scale:
        raise Unadaptable(
            f"the clip's frames are {width}x{height}, and adaptation downscales them by {scale:g}: "
            f"give frames of at least {4 * scale:g}x{4 * scale:g}, or restore them without "
            "adaptation."
        )


def _downscale(network: Network, clip: Tensor, reduction: dict[str, Any]) -> tuple[Tensor, Tensor]:
    """The clip downscaled by these parameters, and the part of the clip that it shows.

    Both are (1, T, 3, ...), and end with a frame that remains when frames are dropped.
    """
    downscaling = recipes.spatial_steps(reduction, (clip.shape[-2], clip.shape[-1]))
    small = (recipes.apply(downscaling, 255 * clip.double()) / 255).float()
    frames = network.output_frames(len(small[:: network.time_scale]))
    height, width = downscaling["crop"]
    return small[None, :frames], clip[None, :frames, :, :height, :width]


def _reduction(
    adaptation: Adaptation, clip: Tensor, scale: int, drawn: Mapping[str, Any] | None
) -> dict[str, Any] | None:
    """Return the parameters of the degradation that downscales the LR clip once more.

    Depending on `adaptation.kernel`, it is the clip's true degradation, bicubic, or an estimate.
    It is None if `diagnosed` finds no blur.
    """
    if adaptation.kernel == "oracle":
        if drawn is None or "steps" not in drawn:
            raise VSRError(
                "the kernel that downscaled the clip is not known: set the `kernel` of the "
                "`adaptation` to estimated or bicubic."
            )
        if list(drawn["scale"]) != [scale, scale]:
            raise VSRError(
                f"the clip was downscaled by {drawn['scale']} and the network has the scale "
                f"{scale}: choose a network of the clip's scale."
            )
        return dict(drawn)
    if adaptation.kernel == "estimated":
        return kernel.estimated(clip, scale)
    return kernel.diagnosed(clip, scale) if adaptation.kernel == "diagnosed" else _bicubic(scale)


def _bicubic(scale: int) -> dict[str, Any]:
    return {"scale": [scale, scale], "steps": [{"op": "bicubic", "scale": [scale, scale]}]}
