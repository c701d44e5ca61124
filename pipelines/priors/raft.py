"""RAFT from torchvision for neighbouring frames in both directions.

Source: Teed and Deng, "RAFT: Recurrent All-Pairs Field Transforms for Optical Flow", ECCV 2020.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import torch
import torch.nn.functional as F
from torch import Tensor, nn
from torchvision.models import optical_flow
from torchvision.models.optical_flow.raft import make_coords_grid, upsample_flow

from models.common import formats
from models.native.convolution import use_native
from pipelines import params, weights
from pipelines.priors.raft_layers import Correlation, Mixing, SplitGRU
from pipelines.support.machine.memory import if_out_of_memory

BYTES_ON_GPU = 4 * 2**30
"""A GPU takes pairs of frames until they need about this much memory in float16."""

MAX_PAIRS = 64
"""The most pairs that a GPU takes unasked."""


def pairs_on_gpu(model: params.Raft, size: tuple[int, int]) -> int:
    """How many pairs of frames of `size` (H, W) a GPU takes at a time; at least `model.batch`."""
    height, width = (side * model.enlarge for side in size)
    left, right, top, bottom = _padding(height, width)
    cells = (top + height + bottom) * (left + width + right) // 64
    # Two pyramids of correlations, and a rough bound on the features of both directions.
    each = 2 * (cells**2 * 8 // 3 + cells * 20_000)
    return max(model.batch, min(MAX_PAIRS, BYTES_ON_GPU // each))


def estimator(model: params.Raft, device: str) -> Callable[[Tensor], tuple[Tensor, Tensor]]:
    """Load RAFT and return a function that estimates flow; see `flows.Estimator`."""
    path = weights.resolve(model.weights)
    network = getattr(optical_flow, model.weights)(weights=None)
    state: Any = formats.read(path)[0]
    network.load_state_dict(state)
    cells = network.update_block.recurrent_block.children()
    motion = network.update_block.motion_encoder.out_channels
    network.update_block.recurrent_block = nn.ModuleList(SplitGRU(cell, motion) for cell in cells)
    mixing = network.update_block.motion_encoder.convcorr1
    mixing[0] = Mixing(mixing[0], network.corr_block.radius)
    network.eval().to(device)
    layout = torch.contiguous_format if device == "mps" else torch.channels_last
    network.to(memory_format=layout)
    if device == "cpu":
        use_native(network)

    def estimate(frames: Tensor) -> tuple[Tensor, Tensor]:
        left, right, top, bottom = _padding(*frames.shape[-2:])
        x = F.pad(frames / 127.5 - 1, (left, right, top, bottom), mode="replicate")
        height, width = frames.shape[-2:]
        with if_out_of_memory(
            f"{device} runs out of memory for RAFT on {len(frames) - 1} pairs of "
            f"{width}x{height}, with enlarge {model.enlarge}: lower `batch` or `enlarge` of "
            "this prior in params.yaml."
        ):
            flows = _both_ways(network, x.contiguous(memory_format=layout), model.updates)
        flows = flows[..., top : flows.shape[-2] - bottom, left : flows.shape[-1] - right]
        forward, backward = flows.chunk(2)
        return forward, backward

    return estimate


def _both_ways(network: optical_flow.RAFT, frames: Tensor, updates: int) -> Tensor:
    """Run RAFT between neighbouring frames in both directions.

    It equals torchvision's `RAFT.forward`, but encodes every frame and convolves its context once,
    and upsamples only the last of the refined flows.

    Args:
        network: in evaluation mode, with a list of `SplitGRU` as its recurrent block.
        frames: P + 1 neighbours, (P + 1, 3, H, W) in [-1, 1]; H and W are multiples of 8.
        updates: refinements of the flow.

    Returns:
        (2 P, 2, H, W): the flow from each frame to the next, then the flows back.
    """
    parts = frames.split(1 if frames.is_cpu else len(frames))  # one frame stays in a CPU's cache
    features, context = (
        torch.cat([encoder(part) for part in parts])
        for encoder in (network.feature_encoder, network.context_encoder)
    )
    correlation = Correlation(
        _of_pairs(features),
        torch.cat([features[1:], features[:-1]]),
        network.corr_block.num_levels,
        network.corr_block.radius,
    )
    block = network.update_block
    width = block.hidden_state_size
    hidden = _of_pairs(context[:, :width].tanh())
    contexts = [
        _of_pairs(cell.of_context(context[:, width:].relu())) for cell in block.recurrent_block
    ]
    grid = make_coords_grid(len(hidden), *hidden.shape[-2:], frames.device)
    flow = torch.zeros_like(hidden[:, :2], dtype=grid.dtype)  # float16 would drop small updates
    for _ in range(updates):
        motion = block.motion_encoder(flow.to(hidden.dtype), correlation.around(grid + flow))
        for cell, convolved in zip(block.recurrent_block, contexts, strict=True):
            hidden = cell(hidden, convolved, motion)
        flow = flow + block.flow_head(hidden)
    mask = None if network.mask_predictor is None else network.mask_predictor(hidden).contiguous()
    flows: Tensor = upsample_flow(flow.contiguous(), mask)
    return flows


def _of_pairs(features: Tensor) -> Tensor:
    """Repeat the features of P + 1 frames for the 2 P flows that begin in them."""
    return torch.cat([features[:-1], features[1:]])


def _padding(height: int, width: int) -> tuple[int, int, int, int]:
    """Return the padding (left, right, top, bottom) that RAFT needs for a frame size.

    Sides become multiples of 8 and at least 128 pixels, below which the coarsest of RAFT's four
    correlation levels would be empty.
    """
    x = max(-width % 8, 128 - width)
    y = max(-height % 8, 128 - height)
    return x // 2, x - x // 2, y // 2, y - y // 2
