"""Recurrent networks: they propagate features through the whole clip along optical flow."""

from __future__ import annotations

from collections.abc import Callable, Iterator

import torch
from torch import Tensor, nn

from models.backbones.shared_flow import estimate_once
from models.common.blocks import SubPixelNetwork, run_in_batches
from models.common.priors import FLOW_CHANNELS, check_prior
from models.common.registry import unknown_name
from models.native.recycling import recycling
from models.spynet import SPyNet

FLOWS = ("own", "dis", "dis_one_way", "given")
"""Source of the optical flow: the network's own SPyNet, dense inverse search, or a prior."""

SMALL_BATCH = 2**17
"""The most HR pixels of a training step that are upsampled in one batch.

Up to this size, the overhead of a call per frame would cost as much as its arithmetic.
"""


class RecurrentFeatures(nn.Module):
    """The recurrent part of a network, which computes the features of every frame.

    Source: BasicVSR, CVPR 2021, Sec. 3.

    A subclass sets `channels`, the width of its features, calls `add_flow` in `__init__` and
    defines `features`. It passes features that wait for a later step through `held`.

    Attributes:
        offloads: whether waiting features are held in host memory, which is slower and gives the
            same frames.
    """

    name: str
    priors: tuple[str, ...]
    on_frame: Callable[[int], None] | None
    channels: int
    offloads = False

    def held(self, features: Tensor) -> Tensor:
        """Move features to host memory if the network `offloads`; the caller moves them back."""
        return features.cpu() if self.offloads else features

    def add_flow(self, flow: str) -> None:
        """Set the source of the optical flow.

        "own" creates a SPyNet, "dis" a `DenseInverseSearch`, and "dis_one_way" one that searches in
        one direction. "given" adds the prior `flow`.

        Raises:
            ValueError: `flow` is none of them.
        """
        if flow not in FLOWS:
            raise ValueError(unknown_name(f"value of flow of {self.name}", str(flow), FLOWS))
        if flow == "own":
            self.spynet = SPyNet()
        elif flow != "given":
            from models.common.dis import (
                DenseInverseSearch,  # here, because importing OpenCV takes time
            )

            self.dis = DenseInverseSearch(one_way=flow == "dis_one_way")
        else:
            self.priors = (*self.priors, "flow")

    def features(
        self, clip: Tensor, to_next: Tensor, to_previous: Tensor, kept: range
    ) -> Iterator[Tensor]:
        """Propagate features through a clip.

        Args:
            clip: (N, T, 3, H, W) RGB in [0, 1].
            to_next, to_previous: flow, as returned by `flows`.
            kept: indices of the frames whose features are needed.

        Yields:
            The features of one frame of `kept` after the other, (N, channels, H, W).
        """
        raise NotImplementedError

    def counted[Features](self, features: Iterator[Features]) -> Iterator[Features]:
        """Yield the features of each frame, and tell `on_frame` when it has been upsampled."""
        for count, of_frame in enumerate(features, 1):
            yield of_frame
            if self.on_frame:
                self.on_frame(count)

    def upsample_frames(
        self, upsample: Callable[..., Tensor], inputs: Iterator[tuple[Tensor, ...]], batched: bool
    ) -> Tensor:
        """The restored clip (N, T, 3, sH, sW).

        Args:
            upsample: returns restored frames (N, 3, sH, sW).
            inputs: its arguments for one frame after the other, (N, C, H, W) each.
            batched: in training, which keeps all activations anyway, call it once for all frames.
        """
        if batched and self.training and torch.is_grad_enabled():
            frames = list(inputs)
            batch = upsample(*map(torch.cat, zip(*frames, strict=True)))
            return batch.unflatten(0, (len(frames), -1)).transpose(0, 1)
        with recycling():
            restored = [upsample(*of_frame) for of_frame in self.counted(inputs)]
        return torch.stack(restored, dim=1)

    def flows(self, clip: Tensor, flow: Tensor | None = None) -> tuple[Tensor, Tensor]:
        """Optical flow between neighbouring frames, in both directions.

        Args:
            clip: (N, T, 3, H, W).
            flow: the prior, (N, T, 4, H, W), see `models.common.priors.FLOW_CHANNELS`; only for
                networks created with `flow="given"`.

        Returns:
            `to_next` and `to_previous`, (N, T-1, 2, H, W) each, in pixels. `to_next[:, t]` warps
            frame t+1 to frame t, `to_previous[:, t]` warps frame t to frame t+1.

        Raises:
            ValueError: the flow is missing or does not match the clip, or the network computes its
                own.
        """
        if "flow" in self.priors:
            flow = check_prior(self.name, "flow", clip, flow, FLOW_CHANNELS)
            return flow[:, :-1, :2], flow[:, 1:, 2:]
        if flow is not None:
            raise ValueError(
                f"{self.name} estimates its own flow: omit `flow`, or create the network with flow='given'."
            )
        count, frames, _, height, width = clip.shape
        if frames == 1:
            empty = clip.new_zeros(count, 0, 2, height, width)
            return empty, empty
        return estimate_once(self.dis if hasattr(self, "dis") else self._spynet_flows, clip)

    def _spynet_flows(self, clip: Tensor) -> tuple[Tensor, Tensor]:
        count, frames, _, height, width = clip.shape
        earlier, later = clip[:, :-1].flatten(0, 1), clip[:, 1:].flatten(0, 1)
        flows = run_in_batches(
            self.spynet, torch.cat([earlier, later]), torch.cat([later, earlier])
        )
        to_next, to_previous = flows.view(2, count, frames - 1, 2, height, width)
        return to_next, to_previous


class RecurrentNetwork(RecurrentFeatures, SubPixelNetwork):
    """Recurrent features, upsampled by pixel shuffle."""

    skips = True

    def forward(
        self, clip: Tensor, *, flow: Tensor | None = None, kept: range | None = None
    ) -> Tensor:
        """Restore a clip.

        Args:
            clip: (N, T, 3, H, W) RGB in [0, 1].
            flow: see `flows`.
            kept: indices of the frames to restore; None for all.

        Returns:
            (N, T, 3, sH, sW), or the frames `kept` of it, not clamped.

        Raises:
            ValueError: see `flows`.
        """
        kept = kept or range(clip.shape[1])
        return self.restore(self.features(clip, *self.flows(clip, flow), kept), clip, kept)

    def stream(
        self, clip: Tensor, *, flow: Tensor | None = None, kept: range | None = None
    ) -> Iterator[Tensor]:
        """Yield the frames of `forward`, (N, 3, sH, sW) each, as they are made.

        Restoring uses it instead of `forward`, unless a subclass overrides only that.
        """
        kept = kept or range(clip.shape[1])
        return self._upsampled(self.features(clip, *self.flows(clip, flow), kept), clip, kept)

    def _upsampled(self, features: Iterator[Tensor], clip: Tensor, kept: range) -> Iterator[Tensor]:
        return (self.upsample(x, clip[:, t]) for t, x in zip(kept, features, strict=True))

    def restore(self, features: Iterator[Tensor], clip: Tensor, kept: range) -> Tensor:
        """Upsample the features of the frames `kept` and add them to these frames, upsampled."""
        inputs = ((x, clip[:, t]) for t, x in zip(kept, features, strict=True))
        small = clip[:, :, 0].numel() * self.scale**2 <= SMALL_BATCH
        return self.upsample_frames(self.upsample, inputs, batched=small)
