"""The recurrent part of BasicVSR: bidirectional propagation with flow-based alignment.

Source: Chan et al., "BasicVSR: The Search for Essential Components in Video Super-Resolution and
Beyond", CVPR 2021, Sec. 3. Parameter names match the published checkpoints.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping

import torch
from torch import Tensor, nn

from models.backbones.recurrent import RecurrentFeatures
from models.common.blocks import ConvResidualBlocks, concatenate, count_blocks, leaky_relu
from models.common.priming import Primed, set_memory
from models.common.registry import Options, check_positive
from models.common.threads import run_both
from models.common.warp import flow_warp

Step = Callable[[str, int, Tensor], tuple[Tensor, Tensor]]
"""A function `step(direction, t, x)` that propagates features to the frame with index t.

The direction is "backward" or "forward".

`x` is the frame concatenated with the aligned features of the previous step, (N, 3 + channels, H,
W). Returns the features to propagate and the features to fuse, (N, channels, H, W) each.
"""


class BasicVSRFeatures(RecurrentFeatures, Primed):
    """Bidirectional recurrent features.

    Args:
        channels: width of the propagated features.
        blocks: residual blocks per direction.
        flow: see `RecurrentFeatures.add_flow`.

    Raises:
        ValueError: an option has an invalid value.
    """

    def __init__(self, channels: int, blocks: int, flow: str) -> None:
        super().__init__()
        check_positive("basicvsr", channels=channels, blocks=blocks)
        self.channels = channels
        self.add_flow(flow)
        self.backward_trunk = ConvResidualBlocks(channels + 3, channels, blocks)
        self.forward_trunk = ConvResidualBlocks(channels + 3, channels, blocks)
        self.fusion = nn.Conv2d(2 * channels, channels, 1)

    def prime(self) -> None:
        for trunk in self.backward_trunk, self.forward_trunk:
            set_memory(trunk.get_parameter("main.0.weight"))

    def features(
        self, clip: Tensor, to_next: Tensor, to_previous: Tensor, kept: range
    ) -> Iterator[Tensor]:
        return self.propagate(clip, to_next, to_previous, kept, self.step)

    def step(self, direction: str, t: int, x: Tensor) -> tuple[Tensor, Tensor]:
        """The propagation step of BasicVSR, see `Step`: the same features are propagated and fused."""
        state = self.trunk(direction)(x)
        return state, state

    def trunk(self, direction: str) -> ConvResidualBlocks:
        """The residual blocks of a direction, "backward" or "forward"."""
        return self.backward_trunk if direction == "backward" else self.forward_trunk

    def propagate(
        self, clip: Tensor, to_next: Tensor, to_previous: Tensor, kept: range, step: Step
    ) -> Iterator[Tensor]:
        """Propagate in both directions, and fuse the features of the frames `kept`.

        `step` computes the features of a frame.
        """
        from_the_end = reversed(range(kept.start, clip.shape[1]))
        backward, forward = run_both(
            map(self.held, self._propagate("backward", from_the_end, clip, to_next, step)),
            self._propagate("forward", iter(range(kept.stop)), clip, to_previous, step),
            clip.device,
        )
        for t, features in enumerate(forward):
            if t in kept:
                # Popping the backward features frees their memory in inference.
                yield leaky_relu(
                    self.fusion(torch.cat([backward.pop().to(clip.device), features], dim=1))
                )

    def _propagate(
        self, direction: str, order: Iterator[int], clip: Tensor, flows: Tensor, step: Step
    ) -> Iterator[Tensor]:
        """Propagate in one direction, and yield the features of each frame in `order`.

        Entry t of `flows` aligns the frames t and t + 1.
        """
        state = clip.new_zeros(clip.shape[0], self.channels, *clip.shape[-2:])
        for index, t in enumerate(order):
            if index:
                state = flow_warp(state, flows[:, t if direction == "backward" else t - 1])
            state, features = step(direction, t, concatenate(clip[:, t], state))
            yield features


def feature_options(state: Mapping[str, Tensor]) -> Options:
    """Infer the options of `BasicVSRFeatures` from the names and shapes of its parameters.

    Raises:
        KeyError: the parameters belong to another network.
    """
    # IconVSR has trunks of the same names, but no `fusion.weight`.
    channels = state["fusion.weight"].shape[0]
    if state["backward_trunk.main.0.weight"].shape[0] != channels:
        raise KeyError("backward_trunk")
    return {"channels": channels, "blocks": count_blocks(state, "backward_trunk.main.2.")}
