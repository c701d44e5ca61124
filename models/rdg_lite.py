"""RDG on one direction of Lite, for rendered frames, with trained weights.

Source: Zheng et al., "Efficient Video Super-Resolution for Real-time Rendering with Decoupled
G-buffer Guidance", CVPR 2025.

Lite's trunk follows the motion vectors, and RDG-S refines its features. The option `zeroed` removes
the motion vectors too, so it is not a control for RDG.
"""

from __future__ import annotations

from typing import cast

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from models.backbones import lite
from models.backbones.online import State
from models.backbones.rdg import RDG
from models.common.registry import check_booleans, check_positive, register
from models.common.weights import shipped
from models.common.zero_init import zero_init


@register("rdg_lite")
class RDGLite(RDG):
    """×4 online super-resolution.

    Lite's trunk carries an HR estimate along the renderer's motion vectors, and RDG's U-Net refines
    the trunk's features with all G-buffers.

    Args:
        channels: see `RDG`.
        trunk: width of Lite's trunk.
        zeroed: replace all buffers by zeros, as a control.

    Raises:
        ValueError: an option has an invalid value.
    """

    def __init__(self, channels: int = 16, trunk: int = 48, zeroed: bool = False) -> None:
        super().__init__(channels, "paper")
        check_positive(self.name, trunk=trunk)
        check_booleans(self.name, zeroed=zeroed)
        self.zeroed = zeroed
        self.first_conv = nn.Conv2d(trunk, channels, 3, padding=1)
        # Named as in `dap_lite`, whose weights they start from.
        self.backward_trunk = lite.SteadyPropagation(0, trunk, 2)
        self.head = zero_init(nn.Conv2d(trunk, 3 * lite.PHASES, 3, padding=1))
        for parameter in self.last.parameters():
            nn.init.zeros_(parameter)
        for alpha in self.skip_alphas:
            nn.init.ones_(alpha)

    def step(  # type: ignore[override]  # it needs all the buffers that are optional in RDG
        self, frame: Tensor, state: State | None, **buffers: Tensor
    ) -> tuple[Tensor, State]:
        """See `OnlineNetwork`. The buffers are those of `forward`."""
        if self.zeroed:
            buffers = {name: torch.zeros_like(buffer) for name, buffer in buffers.items()}
        inputs = lite.Inputs(lite.Frame.of(frame), buffers["motion"])
        carried = (state[0], state[1]) if state else None
        _, features, detail, hidden = self.backward_trunk.step(inputs, carried)
        guided, decoded = super().step(features, state[2:] if state else None, **buffers)
        residual = F.pixel_shuffle(self.head(features), 4) + guided
        return lite.compose(frame, residual, detail), (*hidden, *decoded)

    def learn(self, clip: Tensor, **buffers: Tensor) -> dict[str, Tensor]:
        """See `Network`. In training, the trunk has a `rehearsal`."""
        motion = buffers["motion"] * (not self.zeroed)
        frames = map(lite.Frame.of, clip.unbind(1))
        inputs, state = self.backward_trunk.rehearsed(
            map(lite.Inputs, frames, motion.unbind(1), strict=False)
        )
        motion = torch.stack([cast(Tensor, each.flow) for each in inputs], dim=1)
        return {"restored": self.unroll(clip, state, **buffers | {"motion": motion})[0]}


WEIGHTS = shipped(
    "rdg_lite",
    "44316d3b92b864b5ce1e06426f1339c2ea0eb1781698afea62f0eef0a887e302",
    "sets/rendered",
    "docs/systems.md",
)
