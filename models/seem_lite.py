"""Lite with SEEM before and after the residual blocks of both directions, with trained weights.

Source: Lu et al., "Can SAM Boost Video Super-Resolution?", arXiv:2305.06524, Sec. 3.5.

Only SEEM's modules are trained, on a frozen Lite. The paper's gain needs full fine-tuning; with a
frozen backbone, its Table 2 has +0.004 dB.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from itertools import starmap

import torch
from torch import Tensor, nn

from models import seem
from models.backbones.lite import LiteNetwork, SteadyPropagation
from models.common.priors import MASK_CHANNELS, check_prior
from models.common.registry import check_booleans, register
from models.common.weights import shipped


@register("seem_lite")
class SEEMLite(LiteNetwork):
    """×4 super-resolution guided by masks. Until SEEM is trained, it gives Lite's frames.

    Args:
        channels, blocks, flow: see `LiteNetwork`.
        zeroed: replace the masks by zeros, as a control for the added parameters.

    Raises:
        ValueError: an option has an invalid value.
    """

    propagation = SteadyPropagation
    priors = ("masks",)

    def __init__(
        self, channels: int = 48, blocks: int = 2, flow: str = "dis", zeroed: bool = False
    ) -> None:
        super().__init__(channels, blocks, flow)
        check_booleans(self.name, zeroed=zeroed)
        self.zeroed = zeroed
        self.seem = seem.modules(
            channels, ("backward_pre", "backward_post", "forward_pre", "forward_post")
        )

    def forward(
        self,
        clip: Tensor,
        masks: Tensor | None = None,
        *,
        flow: Tensor | None = None,
        kept: range | None = None,
    ) -> Tensor:
        """See `SEEMBasicVSR.forward`."""
        return self.upsample_frames(
            self.upsample, self._propagate_with_masks(clip, masks, flow, kept), True
        )

    def stream(
        self,
        clip: Tensor,
        masks: Tensor | None = None,
        *,
        flow: Tensor | None = None,
        kept: range | None = None,
    ) -> Iterator[Tensor]:
        """See `RecurrentNetwork.stream`."""
        return starmap(self.upsample, self._propagate_with_masks(clip, masks, flow, kept))

    def _propagate_with_masks(
        self, clip: Tensor, masks: Tensor | None, flow: Tensor | None, kept: range | None
    ) -> Iterator[tuple[Tensor, ...]]:
        """Run `propagate` with SEEM before and after the residual blocks."""
        masks = check_prior(self.name, "masks", clip, masks, MASK_CHANNELS)
        masks = torch.zeros_like(masks) if self.zeroed else masks
        representations = list(map(self.seem["fr"], clip.unbind(1), masks.unbind(1), strict=False))

        def refine(direction: str, blocks: nn.Module, t: int, x: Tensor) -> Tensor:
            x = blocks(x + self.seem[f"{direction}_pre"](x, representations[t]))
            return x + self.seem[f"{direction}_post"](x, representations[t])

        refiners = partial(refine, "backward"), partial(refine, "forward")
        kept = kept or range(clip.shape[1])
        return self.propagate(clip, *self.flows(clip, flow), kept, *refiners)


WEIGHTS = shipped(
    "seem_lite",
    "f5f7fcce543bc7f5fa8be20953853a20da80b68d13dd0a84b51327f9b80d06ca",
    "objects/bi_x4",
    "docs/systems.md",
    prior={
        "backend": "sam2",
        "weights": "sam2.1_hiera_tiny",
        "side": 512,
        "points_per_side": 6,
        "masks_per_point": 3,
        "pred_iou_threshold": 0.5,
        "stability_threshold": 0.8,
        "nms_threshold": 0.7,
        "max_masks": 64,
        "batch": 4,
    },
)
