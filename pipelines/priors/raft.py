"""RAFT from torchvision for neighbouring frames in both directions.

Source: Teed and Deng, "RAFT: Recurrent All-Pairs Field Transforms for Optical Flow", ECCV 2020.
"""

from __future__ import annotations

from collections.abc import Callable

import torch
import torch.nn.functional as F
from torch import Tensor, nn
from torchvision.models import optical_flow
from torchvision.models.optical_flow.raft import CorrBlock

from pipelines import params, weights
from pipelines.support.errors import VSRError


class Correlation(CorrBlock):
    """torchvision's correlation pyramid in half the memory."""

    def build_pyramid(self, fmap1: Tensor, fmap2: Tensor) -> None:
        self.corr_pyramid: list[Tensor] = []  # of the frames before
        super().build_pyramid(fmap1, fmap2)

    def _compute_corr_volume(self, fmap1: Tensor, fmap2: Tensor) -> Tensor:
        count, channels, height, width = fmap1.shape
        products = fmap1.flatten(2).mT @ fmap2.flatten(2)
        products /= torch.sqrt(torch.tensor(channels))  # in place, which torchvision does not do
        return products.view(count, height, width, 1, height, width)


def estimator(model: params.Raft, device: str) -> Callable[[Tensor], tuple[Tensor, Tensor]]:
    """Load RAFT. Takes and returns what `pipelines.priors.flows.Estimator` does."""
    path = weights.resolve(model.weights)
    network = getattr(optical_flow, model.weights)(weights=None)
    network.load_state_dict(torch.load(path, map_location="cpu", weights_only=True))
    network.eval().to(device)
    network.corr_block = Correlation(num_levels=network.corr_block.num_levels, radius=network.corr_block.radius)
    _encode_once(network.feature_encoder, 2)
    _encode_once(network.context_encoder, 1)

    def estimate(frames: Tensor) -> tuple[Tensor, Tensor]:
        left, right, top, bottom = _padding(*frames.shape[-2:])
        x = F.pad(frames / 127.5 - 1, (left, right, top, bottom), mode="replicate")
        first, second = x[:-1], x[1:]
        try:
            # Both directions in one batch. The last of the iteratively refined flows is the best.
            flows = network(torch.cat([first, second]), torch.cat([second, first]), num_flow_updates=model.updates)[-1]
        except torch.OutOfMemoryError as error:
            height, width = frames.shape[-2:]
            raise VSRError(
                f"{device} runs out of memory for RAFT on {len(first)} pairs of {width}x{height}, with enlarge {model.enlarge}: "
                "lower `batch` or `enlarge` of this prior in params.yaml."
            ) from error
        flows = flows[..., top : flows.shape[-2] - bottom, left : flows.shape[-1] - right]
        forward, backward = flows.chunk(2)
        return forward, backward

    return estimate


def _encode_once(encoder: nn.Module, rounds: int) -> None:
    """Make an encoder of RAFT process every frame only once.

    For flow in both directions between P + 1 neighbouring frames, torchvision passes most frames several times: the context encoder
    gets the first and the second frames of all pairs (`rounds` 1), the feature encoder also the second and the first ones (`rounds` 2).
    """

    def unique_frames(_: nn.Module, inputs: tuple[Tensor]) -> Tensor:
        pairs = len(inputs[0]) // (2 * rounds)
        return torch.cat([inputs[0][:pairs], inputs[0][2 * pairs - 1 : 2 * pairs]])

    def repeat(_: nn.Module, __: tuple[Tensor], maps: Tensor) -> Tensor:
        first, second = maps[:-1], maps[1:]
        return torch.cat([first, second, second, first][: 2 * rounds])

    encoder.register_forward_pre_hook(unique_frames)
    encoder.register_forward_hook(repeat)


def _padding(height: int, width: int) -> tuple[int, int, int, int]:
    """Padding (left, right, top, bottom) to multiples of 8 and at least 128 pixels, below which the coarsest of RAFT's four correlation
    levels would be empty."""
    x = max(-width % 8, 128 - width)
    y = max(-height % 8, 128 - height)
    return x // 2, x - x // 2, y // 2, y - y // 2
