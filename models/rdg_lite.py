"""RDG on one direction of Lite, for rendered frames, with trained weights.

Source: Zheng et al., "Efficient Video Super-Resolution for Real-time Rendering with Decoupled
G-buffer Guidance", CVPR 2025. `docs/systems.md` lists the differences from the paper.
"""

from __future__ import annotations

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from models.backbones import lite
from models.backbones.online import State
from models.backbones.rdg import RDG
from models.common.registry import check_booleans, check_positive, register
from models.common.warp import flow_warp, invert
from models.common.weights import shipped
from models.common.zero_init import zero_init

WEIGHTS = shipped(
    "rdg_lite",
    "44316d3b92b864b5ce1e06426f1339c2ea0eb1781698afea62f0eef0a887e302",
    "sets/rendered",
    "docs/systems.md",
)


@register("rdg_lite")
class RDGLite(RDG):
    """×4 online super-resolution. Lite's trunk carries an HR estimate along the renderer's motion
    vectors, and RDG's U-Net refines the trunk's features with all G-buffers.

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

    def step(self, frame: Tensor, state: State | None, **buffers: Tensor) -> tuple[Tensor, State]:
        """See `OnlineNetwork`. The buffers are those of `forward`."""
        if self.zeroed:
            buffers = {name: torch.zeros_like(buffer) for name, buffer in buffers.items()}
        features, detail, hidden = self._follow(frame, state, buffers["motion"])
        guided, decoded = super().step(features, state[2:] if state else None, **buffers)
        residual = F.pixel_shuffle(self.head(features), 4) + guided
        return lite.compose(frame, residual, detail), (*hidden, *decoded)

    def learn(self, clip: Tensor, **buffers: Tensor) -> dict[str, Tensor]:
        """See `Network`. In training, the trunk has a `rehearsal`."""
        path = lite.rehearsal(clip.shape[1]) if self.training else []
        if not path:
            return super().learn(clip, **buffers)
        motion = buffers["motion"] * (not self.zeroed)
        state = None
        with torch.no_grad():
            for before, t in zip([0, *path], path, strict=False):
                flow = motion[:, t] if t > before else invert(motion[:, before])
                state = self._follow(clip[:, t], state, flow)[2]
            motion[:, 0] = invert(motion[:, 1])
        return {"restored": self.unroll(clip, state, **buffers | {"motion": motion})[0]}

    def _follow(
        self, frame: Tensor, state: State | None, motion: Tensor
    ) -> tuple[Tensor, Tensor, lite.Carried]:
        aligned = (
            (lite.warp_estimate(state[0], motion), flow_warp(state[1], motion)) if state else None
        )
        return self.backward_trunk.follow(lite.Frame.of(frame), aligned)
