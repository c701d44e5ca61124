"""BasicVSR with SEEM, which refines the aligned features before and after the residual blocks.

Source: Lu et al., "Can SAM Boost Video Super-Resolution?", arXiv:2305.06524, Sec. 3.5.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import partial
from typing import cast

import torch
from torch import Tensor

from models import seem
from models.backbones.basicvsr import BasicVSRFeatures
from models.backbones.recurrent import RecurrentNetwork
from models.common.blocks import run_in_batches
from models.common.near_base import OwnInitialisation
from models.common.priors import MASK_CHANNELS, check_prior
from models.common.registry import check_booleans, register, unknown_name
from models.common.weights import compared

BRANCHES = {"both": ("backward", "forward"), "forward": ("forward",), "backward": ("backward",)}
"""The propagation directions that have SEEM, by the value of the option `branches`."""


@register("seem_basicvsr")
class SEEMBasicVSR(BasicVSRFeatures, RecurrentNetwork, OwnInitialisation):
    """BasicVSR with SEEM at two places in each direction.

    BasicVSR's parameters keep their names; the additional ones start with `seem.`. The features
    refined after the residual blocks (Eq. 14) are fused. The paper does not say whether they are
    also propagated. By default they are not, so that a trained recurrence receives the features it
    was trained on.

    Args:
        channels: width of the propagated features.
        blocks: residual blocks per direction.
        branches: the directions with SEEM: "both", "forward" or "backward".
        propagate_enhanced: whether the refined features are propagated.
        upsample_channels: width of the layers at the output resolution.
        base: how the LR frames are upsampled before the residual is added: "bilinear" as published,
            or "bicubic".
        flow: "own" to estimate flow with an internal SPyNet, "dis" with dense inverse search, or
            "given" to take it as a prior.
        zeroed: whether the masks are replaced by zeros, as a control that keeps SEEM's layers.
        aided: whether `initial: near_base` sets the weights of the masks to zero. This is an aid
            for a short training, which the paper does not have.

    Raises:
        ValueError: an option has an invalid value.
    """

    priors = ("masks",)
    keeps_layers = False

    def __init__(
        self,
        channels: int = 64,
        blocks: int = 30,
        branches: str = "both",
        propagate_enhanced: bool = False,
        upsample_channels: int = 64,
        base: str = "bilinear",
        flow: str = "own",
        zeroed: bool = False,
        aided: bool = False,
    ) -> None:
        super().__init__(channels, blocks, flow)
        if branches not in BRANCHES:
            raise ValueError(
                unknown_name(f"value of branches of {self.name}", str(branches), BRANCHES)
            )
        check_booleans(self.name, propagate_enhanced=propagate_enhanced, zeroed=zeroed, aided=aided)
        self.aided = aided
        self.zeroed = zeroed
        self.propagate_enhanced = propagate_enhanced
        self.directions = BRANCHES[branches]
        self.seem = seem.modules(
            channels,
            tuple(f"{branch}_{place}" for branch in self.directions for place in ("pre", "post")),
        )
        self.add_upsampler(channels, upsample_channels, base)

    def initialise_near_base(self) -> None:
        """If `aided` is set, zero the weights that read the masks, so that they start unused.

        A short training keeps most of a random start, through which the masks would add noise.
        """
        if self.aided:
            cast(seem.Representation, self.seem["fr"]).conv_in.weight[:, -MASK_CHANNELS:] = 0

    def build(self, state: Mapping[str, Tensor]) -> Mapping[str, Tensor]:
        return seem.with_three_layers(state)

    def forward(
        self,
        clip: Tensor,
        masks: Tensor | None = None,
        *,
        flow: Tensor | None = None,
        kept: range | None = None,
    ) -> Tensor:
        """Restore a clip.

        Args:
            clip: (N, T, 3, H, W) RGB in [0, 1].
            masks: (N, T, 64, H, W) binary masks.
            flow: see `flows`.
            kept: indices of the frames to restore; None for all.

        Returns:
            (N, T, 3, 4H, 4W), or the frames `kept` of it, not clamped.

        Raises:
            ValueError: the masks are missing or do not match the clip; or see `flows`.
        """
        return self.restore(*self._refine_features(clip, masks, flow, kept))

    def stream(
        self,
        clip: Tensor,
        masks: Tensor | None = None,
        *,
        flow: Tensor | None = None,
        kept: range | None = None,
    ) -> Iterator[Tensor]:
        """See `RecurrentNetwork.stream`."""
        return self._upsampled(*self._refine_features(clip, masks, flow, kept))

    def _refine_features(
        self, clip: Tensor, masks: Tensor | None, flow: Tensor | None, kept: range | None
    ) -> tuple[Iterator[Tensor], Tensor, range]:
        """Propagate features with SEEM, which the masks guide.

        Returns the features, the clip and the frames to restore, as `restore` takes them.
        """
        masks = check_prior(self.name, "masks", clip, masks, MASK_CHANNELS)
        if self.zeroed:
            masks = torch.zeros_like(masks)
        representation = run_in_batches(
            self.seem["fr"], clip.flatten(0, 1), masks.flatten(0, 1)
        ).unflatten(0, clip.shape[:2])
        kept = kept or range(clip.shape[1])
        features = self.propagate(
            clip, *self.flows(clip, flow), kept, partial(self.guided_step, representation)
        )
        return features, clip, kept

    def guided_step(
        self, representation: Tensor, direction: str, t: int, inputs: Tensor
    ) -> tuple[Tensor, Tensor]:
        """Run one propagation step with SEEM (Eq. 13 and 14).

        `representation` is (N, T, channels, H, W). For the rest, see
        `models.backbones.basicvsr.Step`.
        """
        if direction not in self.directions:
            return self.step(direction, t, inputs)
        conv, activation, blocks = self.trunk(direction).main
        x = activation(conv(inputs))
        state = blocks(x + self.seem[f"{direction}_pre"](x, representation[:, t]))
        enhanced = state + self.seem[f"{direction}_post"](state, representation[:, t])
        return enhanced if self.propagate_enhanced else state, enhanced


WEIGHTS = compared(
    "seem_basicvsr_compared",
    "73a58847fc0a00f200b21bc18036b3d70813d361f97def3fabb83c5ef30ea1b0",
    options={
        "aided": True,
        "base": "bicubic",
        "blocks": 6,
        "channels": 16,
        "flow": "dis",
        "upsample_channels": 8,
    },
    prior="felzenszwalb",
)
WEIGHTS |= compared(
    "seem_basicvsr_compared_v2",
    "561ce55ec3b2e30a45720d3b316c5798be3cf62e869c2ecdfb419568ab131779",
    options={**WEIGHTS["seem_basicvsr_compared"].options, "blocks": 3, "channels": 32},
    prior="felzenszwalb",
)
