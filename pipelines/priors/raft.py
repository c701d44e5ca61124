"""RAFT from torchvision for neighbouring frames in both directions.

Source: Teed and Deng, "RAFT: Recurrent All-Pairs Field Transforms for Optical Flow", ECCV 2020.
"""

from __future__ import annotations

from collections.abc import Callable

import torch
import torch.nn.functional as F
from torch import Tensor
from torchvision.models import optical_flow
from torchvision.models.optical_flow.raft import CorrBlock, make_coords_grid, upsample_flow

from models.native.convolution import use_native
from pipelines import params, weights
from pipelines.support.errors import VSRError


class Correlation(CorrBlock):
    """torchvision's correlation pyramid in half the memory."""

    def build_pyramid(self, fmap1: Tensor, fmap2: Tensor) -> None:
        # Free the previous frames' pyramid before the new one is built.
        self.corr_pyramid: list[Tensor] = []
        super().build_pyramid(fmap1, fmap2)

    def _compute_corr_volume(self, fmap1: Tensor, fmap2: Tensor) -> Tensor:
        count, channels, height, width = fmap1.shape
        products = fmap1.flatten(2).mT @ fmap2.flatten(2)
        products /= torch.sqrt(torch.tensor(channels))  # in place, which torchvision does not do
        return products.view(count, height, width, 1, height, width)


def estimator(model: params.Raft, device: str) -> Callable[[Tensor], tuple[Tensor, Tensor]]:
    """Load RAFT and return a function that estimates flow; see `flows.Estimator`."""
    path = weights.resolve(model.weights)
    network = getattr(optical_flow, model.weights)(weights=None)
    network.load_state_dict(torch.load(path, map_location="cpu", weights_only=True))
    network.eval().to(device)
    network.corr_block = Correlation(
        num_levels=network.corr_block.num_levels, radius=network.corr_block.radius
    )
    layout = torch.channels_last if device == "cpu" else torch.contiguous_format
    network.to(memory_format=layout)
    if device == "cpu":
        use_native(network)

    def estimate(frames: Tensor) -> tuple[Tensor, Tensor]:
        left, right, top, bottom = _padding(*frames.shape[-2:])
        x = F.pad(frames / 127.5 - 1, (left, right, top, bottom), mode="replicate")
        try:
            flows = _both_ways(network, x.contiguous(memory_format=layout), model.updates)
        except torch.OutOfMemoryError as error:
            height, width = frames.shape[-2:]
            raise VSRError(
                f"{device} runs out of memory for RAFT on {len(frames) - 1} pairs of "
                f"{width}x{height}, with enlarge {model.enlarge}: lower `batch` or `enlarge` of "
                "this prior in params.yaml."
            ) from error
        flows = flows[..., top : flows.shape[-2] - bottom, left : flows.shape[-1] - right]
        forward, backward = flows.chunk(2)
        return forward, backward

    return estimate


def _both_ways(network: optical_flow.RAFT, frames: Tensor, updates: int) -> Tensor:
    """Run RAFT between neighbouring frames in both directions.

    It equals torchvision's `RAFT.forward`, but encodes every frame once, and upsamples only the
    last of the refined flows.

    Args:
        network: in evaluation mode.
        frames: P + 1 neighbours, (P + 1, 3, H, W) in [-1, 1]; H and W are multiples of 8.
        updates: refinements of the flow.

    Returns:
        (2 P, 2, H, W): the flow from each frame to the next, then the flows back.
    """
    features, context = network.feature_encoder(frames), network.context_encoder(frames)
    network.corr_block.build_pyramid(
        torch.cat([features[:-1], features[1:]]), torch.cat([features[1:], features[:-1]])
    )
    context = torch.cat([context[:-1], context[1:]])
    width = network.update_block.hidden_state_size
    hidden, context = context[:, :width].tanh(), context[:, width:].relu()
    grid = make_coords_grid(len(hidden), *hidden.shape[-2:]).to(frames.device)
    positions = grid
    for _ in range(updates):
        hidden, change = network.update_block(
            hidden, context, network.corr_block.index_pyramid(positions), positions - grid
        )
        positions = positions + change
    mask = None if network.mask_predictor is None else network.mask_predictor(hidden).contiguous()
    flows: Tensor = upsample_flow((positions - grid).contiguous(), mask)
    return flows


def _padding(height: int, width: int) -> tuple[int, int, int, int]:
    """Return the padding (left, right, top, bottom) that RAFT needs for a frame size.

    Sides become multiples of 8 and at least 128 pixels, below which the coarsest of RAFT's four
    correlation levels would be empty.
    """
    x = max(-width % 8, 128 - width)
    y = max(-height % 8, 128 - height)
    return x // 2, x - x // 2, y // 2, y - y // 2
