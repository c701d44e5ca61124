"""Lite: this project's own small video network, whose trained weights come with the package.

It carries an estimate of the luma at four times the resolution through the clip, backwards and then
forwards. In each frame the estimate is warped at that resolution, which keeps the sub-pixel detail
that warping LR features would blur. A small trunk compares it with the LR frame, and decides for
every pixel how much of it to keep and what to add.

Sources: Sajjadi et al., "Frame-Recurrent Video Super-Resolution", CVPR 2018, for warping the HR
estimate; Irani and Peleg, "Improving Resolution by Image Registration", CVGIP 1991, for the
back-projection error; Chan et al., "BasicVSR", CVPR 2021, Sec. 4, for coupled propagation.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from models.backbones.recurrent import RecurrentFeatures
from models.common.blocks import (
    BATCH_PIXELS,
    LEAK,
    LeakyConv2d,
    check_scale,
    concatenate,
    residual_blocks,
    to_luma,
)
from models.common.registry import Network, check_positive, register
from models.common.resize import imresize, weight_matrix
from models.common.warp import flow_warp
from models.common.weights import SHIPPED, Published
from models.native import phases

FINE = 4
"""Resolution of the estimate over that of the LR frames, at every output scale."""
PHASES = FINE**2
"""Channels of the estimate on the LR grid: the pixels of each square of `FINE`, row by row."""
MEMORY = 16
"""Channels of the features that are propagated beside the estimate."""
GAIN = 8.0
"""Factor on luma inside the network, which brings its fine detail to the magnitude of the features.
"""
TRAINED_FRAMES = 8
"""Length of the clips that the shipped weights were trained on."""
AT_REST, LEAK_AT_REST = 0.1, 0.25
"""Flow in LR pixels below which a pixel is at rest, and the share of the state that it then loses
in every frame after `TRAINED_FRAMES`. Warping smooths the state of moving pixels. Without that,
small errors add up over a long static shot.
"""

SOURCE = "docs/lite.md"

WEIGHTS = {
    "lite_clean": Published(
        SHIPPED,
        "lite_clean.safetensors",
        "1eeb96b2fea791c58c29ba44c2746a858d7ff1013156386963f3d221d52a59a4",
        "Apache-2.0",
        SOURCE,
        trained_on="collage/bi_x4",
    ),
    "lite_blind": Published(
        SHIPPED,
        "lite_blind.safetensors",
        "a15facf183ac90d81516a691bd97d1a4099ece3b20e3fa9350835ac756cd8e43",
        "Apache-2.0",
        SOURCE,
        trained_on="everyday/everyday_x4",
    ),
}


class Frame(NamedTuple):
    """The inputs that both directions take from one LR frame, (N, C, h, w) each."""

    centred: Tensor
    """RGB in [-1, 1]."""
    luma: Tensor
    """Times `GAIN`."""
    base: Tensor
    """The `PHASES` of that luma's bicubic upscaling."""


class Propagation(nn.Module):
    """One direction of `Lite`.

    Args:
        context: channels that each frame receives from the other direction.
        channels, blocks: width and number of the residual blocks.
    """

    def __init__(self, context: int, channels: int, blocks: int) -> None:
        super().__init__()
        self.first = LeakyConv2d(3 + 1 + PHASES + MEMORY + context, channels)
        self.body = residual_blocks(channels, blocks)
        self.update = nn.Conv2d(channels, 2 * PHASES + MEMORY, 3, padding=1)
        self.downscale = nn.Conv2d(PHASES, 1, 3, padding=1, bias=False).requires_grad_(False)
        with torch.no_grad():
            nn.init.kaiming_normal_(self.first.weight, a=LEAK)
            self.update.weight.mul_(0.3)
            taps = torch.from_numpy(weight_matrix(5 * FINE, 1 / FINE)[2, FINE:-FINE]).view(3, FINE)
            self.downscale.weight.copy_(
                torch.einsum("ya,xb->abyx", taps, taps).reshape(1, PHASES, 3, 3) / taps.sum() ** 2
            )

    def forward(
        self,
        frames: Sequence[Frame],
        flows: Tensor,
        order: range,
        context: Callable[[], tuple[Tensor, ...]],
    ) -> Iterator[tuple[Tensor, Tensor]]:
        """Propagate through the frames `order` of a clip.

        Args:
            frames: all T frames of the clip.
            flows: (N, T-1, 2, h, w); entry t aligns the frames t and t+1 in this direction.
            context: returns the next frame's features from the other direction, (N, C, h, w) each.

        Yields:
            For each frame its features (N, channels, h, w), and the detail (N, `PHASES`, h, w) that
            the estimate has beyond bicubic upscaling, times `GAIN`.
        """
        count, _, height, width = frames[0].centred.shape
        estimate, memory = None, frames[0].centred.new_zeros(count, MEMORY, height, width)
        # The share of the kernel inside the frame: its taps beyond the border must add no error.
        coverage = self.downscale(memory.new_ones(1, PHASES, height, width))
        for step, t in enumerate(order):
            centred, luma, base = frames[t]
            if estimate is None:
                carried, error = torch.zeros_like(base), torch.zeros_like(luma)
            else:
                flow = flows[:, min(t, t - order.step)]
                warped = _warp(estimate, flow)
                carried, error = warped - base, 2 * (luma * coverage - self.downscale(warped))
                memory = flow_warp(memory, flow)
                if step >= TRAINED_FRAMES:
                    damping = 1 - LEAK_AT_REST * (
                        flow.abs().amax(dim=1, keepdim=True) < AT_REST
                    ).to(carried.dtype)
                    carried, memory = carried * damping, memory * damping
            features = self.body(
                self.first(concatenate(centred, error, carried, memory, *context()))
            )
            added, gate, memory = self.update(features).split([PHASES, PHASES, MEMORY], dim=1)
            # The sigmoid of a slice of so few channels would not be vectorised.
            detail = torch.addcmul(added, gate.clone().sigmoid_(), carried)
            estimate = base + detail
            yield features, detail


@register("lite")
class Lite(RecurrentFeatures, Network):
    """Super-resolution of whole clips, of any length and frame size.

    Args:
        channels: width of the trunks.
        blocks: residual blocks per direction.
        flow: see `RecurrentFeatures.add_flow`.
        scale: 4, 2, or 1 to restore without upscaling. Only the last layer depends on it.

    Raises:
        ValueError: an option has an invalid value.
    """

    skips = True

    def __init__(
        self, channels: int = 48, blocks: int = 2, flow: str = "dis", scale: int = 4
    ) -> None:
        super().__init__()
        check_positive(self.name, channels=channels, blocks=blocks)
        check_scale(self.name, scale)
        self.channels, self.scale = channels, scale
        self.add_flow(flow)
        self.backward_trunk = Propagation(0, channels, blocks)
        self.forward_trunk = Propagation(channels + PHASES, channels, blocks)
        self.last = nn.Conv2d(channels, 3 * scale**2, 3, padding=1)
        self.shuffle = nn.PixelShuffle(scale)
        for parameter in self.last.parameters():
            nn.init.zeros_(parameter)

    def forward(
        self, clip: Tensor, *, flow: Tensor | None = None, kept: range | None = None
    ) -> Tensor:
        """(N, T, 3, h, w) to (N, T, 3, sh, sw); the keywords are those of
        `RecurrentNetwork.forward`.
        """
        kept = kept or range(clip.shape[1])
        to_next, to_previous = self.flows(clip, flow)
        frames = _frames(clip)
        backward = list(self.backward_trunk(frames, to_next, range(len(frames))[::-1], tuple))
        # Popping the backward features frees their memory in inference.
        forward = self.forward_trunk(frames, to_previous, range(kept.stop), backward.pop)
        inputs = ((clip[:, t], *state) for t, state in enumerate(forward) if t in kept)
        return self.upsample_frames(self.upsample, inputs, batched=True)

    def upsample(self, frame: Tensor, features: Tensor, detail: Tensor) -> Tensor:
        """The restored frame (N, 3, sh, sw), from the LR frame and the results of the forward
        `Propagation`.
        """
        luma = _unpack(detail)
        if self.scale != FINE:
            luma = F.avg_pool2d(luma, FINE // int(self.scale))
        residual = self.shuffle(self.last(features).contiguous()) + luma
        return torch.add(imresize(frame.float(), self.scale), residual, alpha=1 / GAIN)


def _frames(clip: Tensor) -> list[Frame]:
    """Prepare the frames of a clip (N, T, 3, h, w), several at a time if they are small."""
    together = max(1, BATCH_PIXELS // (clip[:, 0, 0].numel() * PHASES))
    frames: list[Frame] = []
    for part in clip.transpose(0, 1).split(together):
        rgb = part.flatten(0, 1)
        luma = to_luma(rgb, GAIN)
        batches = 2 * rgb - 1, luma, _pack(imresize(luma.float(), FINE))
        frames += map(Frame, *(batch.unflatten(0, part.shape[:2]).unbind() for batch in batches))
    return frames


def _warp(estimate: Tensor, flow: Tensor) -> Tensor:
    """Warp an estimate (N, 16, h, w) at its full resolution, along LR flow (N, 2, h, w)."""
    if phases.fits(estimate, flow):
        return phases.warp(estimate, flow)
    fine_flow = F.interpolate(flow.contiguous() * FINE, scale_factor=FINE, mode="bilinear")
    return _pack(flow_warp(_unpack(estimate), fine_flow, "border"))


def _pack(plane: Tensor) -> Tensor:
    """`pixel_unshuffle` of (N, 1, 4h, 4w) to (N, 16, h, w), directly into the channels-last layout
    of the features.
    """
    count, _, height, width = plane.shape
    squares = plane.reshape(count, height // FINE, FINE, width // FINE, FINE).transpose(2, 3)
    return squares.flatten(3).permute(0, 3, 1, 2)


def _unpack(packed: Tensor) -> Tensor:
    """The inverse of `_pack`."""
    count, _, height, width = packed.shape
    squares = packed.permute(0, 2, 3, 1).unflatten(3, (FINE, FINE))
    return squares.transpose(2, 3).reshape(count, 1, height * FINE, width * FINE)
