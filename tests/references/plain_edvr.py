"""Parts of EDVR as slow second implementations in NumPy, and a small EDVR."""

from __future__ import annotations

from collections.abc import Callable

import numpy as np
import torch

import models
from models import Network
from tests.references.plain_layers import State, convolve, leaky, shuffle, stretch
from tests.support.checkpoint_files import in_mmagic
from tests.support.networks.lively import liven

TINY = {
    "channels": 4,
    "frames": 3,
    "extraction_blocks": 1,
    "reconstruction_blocks": 2,
    "groups": 2,
    "upsample_channels": 3,
}


def small(seed: int = 0, **options: object) -> Network:
    torch.manual_seed(seed)
    network = models.create("edvr_m", **{**TINY, **options})
    liven(network, seed)
    return network.eval()


def check_motion(network: Network, axis: int, pixels: int, reach: int) -> None:
    """Check that a scene shifted by `pixels` along an axis is restored with the same shift, away
    from the borders.
    """
    scene = torch.rand(1, 3, 3, 2 * reach + 24 + pixels, 12).transpose(axis, -2)
    length = 2 * reach + 24
    with torch.no_grad():
        here, there = (network(scene.narrow(axis, first, length)) for first in (0, pixels))
    here, there = here.narrow(axis, 4 * (reach + pixels), 32), there.narrow(axis, 4 * reach, 32)
    assert torch.allclose(here, there, atol=1e-5) and not torch.allclose(
        here, here.roll(4, axis), atol=1e-2
    )


# ---------------------------------------------------------------- a slow second implementation, one frame (C, H, W) at a time


def plain_deform(
    x: np.ndarray, offset: np.ndarray, mask: np.ndarray, weight: np.ndarray, bias: np.ndarray
) -> np.ndarray:
    """Deformable convolution, sample by sample."""
    _, height, width = x.shape
    groups = len(mask) // 9
    per_group = len(x) // groups
    out = np.tile(bias[:, None, None], (1, height, width))
    for i in range(height):
        for j in range(width):
            for group in range(groups):
                channels = slice(group * per_group, (group + 1) * per_group)
                for tap in range(9):
                    at = 9 * group + tap
                    row = i + tap // 3 - 1 + offset[2 * at, i, j]
                    column = j + tap % 3 - 1 + offset[2 * at + 1, i, j]
                    top, left = int(np.floor(row)), int(np.floor(column))
                    value = np.zeros(per_group)
                    for y in (top, top + 1):
                        for x_ in (left, left + 1):
                            if 0 <= y < height and 0 <= x_ < width:
                                value += (
                                    (1 - abs(row - y)) * (1 - abs(column - x_)) * x[channels, y, x_]
                                )
                    out[:, i, j] += weight[:, channels, tap // 3, tap % 3] @ value * mask[at, i, j]
    return out


Flow = Callable[[np.ndarray, np.ndarray], np.ndarray]


def flow_of(network: Network) -> Flow:
    """Run the flow network inside another network on arrays (3, H, W). test_models.py tests it
    against a reference implementation.
    """

    def flow(ref: np.ndarray, supp: np.ndarray) -> np.ndarray:
        with torch.no_grad():
            return network.spynet(torch.from_numpy(ref)[None], torch.from_numpy(supp)[None])[
                0
            ].numpy()

    return flow


def sigmoid(x: np.ndarray) -> np.ndarray:
    return 1 / (1 + np.exp(-x))


def plain_guided(x: np.ndarray, guide: np.ndarray, state: State, name: str) -> np.ndarray:
    first, second, third = np.split(convolve(guide, state, f"{name}.conv_offset"), 3)
    offset = np.concatenate([first, second])
    assert 0.5 < np.abs(offset).max() < 6, (
        "the test would say little of samples that hardly move or all leave the frame"
    )
    return plain_deform(x, offset, sigmoid(third), state[f"{name}.weight"], state[f"{name}.bias"])


def up(x: np.ndarray) -> np.ndarray:
    return stretch(x, 2 * x.shape[1], 2 * x.shape[2], corners=False)


def plain_pcd(
    neighbour: list[np.ndarray], reference: list[np.ndarray], state: State, name: str
) -> np.ndarray:
    def active(x: list[np.ndarray], layer: str) -> np.ndarray:
        return leaky(convolve(np.concatenate(x), state, f"{name}.{layer}"))

    offset3 = active([active([neighbour[2], reference[2]], "offset_conv1.l3")], "offset_conv2.l3")
    feature3 = leaky(plain_guided(neighbour[2], offset3, state, f"{name}.dcn_pack.l3"))
    offset2 = active(
        [active([neighbour[1], reference[1]], "offset_conv1.l2"), 2 * up(offset3)],
        "offset_conv2.l2",
    )
    offset2 = active([offset2], "offset_conv3.l2")
    feature2 = active(
        [plain_guided(neighbour[1], offset2, state, f"{name}.dcn_pack.l2"), up(feature3)],
        "feat_conv.l2",
    )
    offset1 = active(
        [active([neighbour[0], reference[0]], "offset_conv1.l1"), 2 * up(offset2)],
        "offset_conv2.l1",
    )
    offset1 = active([offset1], "offset_conv3.l1")
    feature1 = np.concatenate(
        [plain_guided(neighbour[0], offset1, state, f"{name}.dcn_pack.l1"), up(feature2)]
    )
    feature1 = convolve(feature1, state, f"{name}.feat_conv.l1")
    offset = active([active([feature1, reference[0]], "cas_offset_conv1")], "cas_offset_conv2")
    return leaky(plain_guided(feature1, offset, state, f"{name}.cas_dcnpack"))


def pools(x: np.ndarray) -> np.ndarray:
    """Maxima and means of 3x3 pixels with stride 2; zeros outside the frame count in the means."""
    out = np.zeros((2 * len(x), x.shape[1] // 2, x.shape[2] // 2))
    for i in range(out.shape[1]):
        for j in range(out.shape[2]):
            seen = x[:, max(2 * i - 1, 0) : 2 * i + 2, max(2 * j - 1, 0) : 2 * j + 2]
            out[:, i, j] = np.concatenate([seen.max(axis=(1, 2)), seen.sum(axis=(1, 2)) / 9])
    return out


def plain_tsa(aligned: list[np.ndarray], state: State, name: str) -> np.ndarray:
    def layer(x: np.ndarray, which: str) -> np.ndarray:
        return convolve(x, state, f"{name}.{which}")

    reference = layer(aligned[len(aligned) // 2], "temporal_attn1")
    weighed = np.concatenate(
        [x * sigmoid((layer(x, "temporal_attn2") * reference).sum(axis=0)) for x in aligned]
    )
    feature = leaky(layer(weighed, "feat_fusion"))
    half = leaky(layer(pools(leaky(layer(weighed, "spatial_attn1"))), "spatial_attn2"))
    quarter = leaky(layer(pools(leaky(layer(half, "spatial_attn_l1"))), "spatial_attn_l2"))
    quarter = leaky(layer(quarter, "spatial_attn_l3"))
    half = leaky(layer(leaky(layer(half, "spatial_attn3")) + up(quarter), "spatial_attn4"))
    attention = layer(up(half), "spatial_attn5")
    added = layer(leaky(layer(attention, "spatial_attn_add1")), "spatial_attn_add2")
    return feature * sigmoid(attention) * 2 + added


def plain_blocks(x: np.ndarray, state: State, name: str) -> np.ndarray:
    block = 0
    while f"{name}.{block}.conv1.weight" in state:
        inner = np.maximum(convolve(x, state, f"{name}.{block}.conv1"), 0)
        x = x + convolve(inner, state, f"{name}.{block}.conv2")
        block += 1
    return x


def plain_features(window: np.ndarray, state: State, prefix: str = "") -> np.ndarray:
    """EDVR's fused features of a window (T, 3, H, W)."""
    pyramids = []
    for frame in window:
        full = plain_blocks(
            leaky(convolve(frame, state, f"{prefix}conv_first")),
            state,
            f"{prefix}feature_extraction",
        )
        half = leaky(convolve(full, state, f"{prefix}conv_l2_1")[:, ::2, ::2])
        half = leaky(convolve(half, state, f"{prefix}conv_l2_2"))
        quarter = leaky(convolve(half, state, f"{prefix}conv_l3_1")[:, ::2, ::2])
        quarter = leaky(convolve(quarter, state, f"{prefix}conv_l3_2"))
        pyramids.append([full, half, quarter])
    aligned = [
        plain_pcd(levels, pyramids[len(window) // 2], state, f"{prefix}pcd_align")
        for levels in pyramids
    ]
    if f"{prefix}fusion.weight" in state:
        return convolve(np.concatenate(aligned), state, f"{prefix}fusion")
    return plain_tsa(aligned, state, f"{prefix}fusion")


def plain_upsample(x: np.ndarray, frame: np.ndarray, state: State) -> np.ndarray:
    x = leaky(shuffle(convolve(x, state, "upconv1")))
    x = leaky(shuffle(convolve(x, state, "upconv2")))
    x = convolve(leaky(convolve(x, state, "conv_hr")), state, "conv_last")
    return x + stretch(frame, 4 * frame.shape[1], 4 * frame.shape[2], corners=False)


def plain_pad(clip: np.ndarray) -> np.ndarray:
    """Pad frames (T, C, H, W) by reflection at the right and bottom edges to multiples of 4."""
    height, width = clip.shape[2:]
    return np.pad(clip, ((0, 0), (0, 0), (0, -height % 4), (0, -width % 4)), mode="reflect")


# ---------------------------------------------------------------- checkpoints

# What mmagic wraps, so that its parameters end in `.conv.weight` and `.conv.bias`.
WRAPPED = (
    *("conv_l2_1", "conv_l2_2", "conv_l3_1", "conv_l3_2", "fusion.feat_fusion"),
    *(f"pcd_align.offset_conv{number}.l{level}" for number in (1, 2, 3) for level in (1, 2, 3)),
    *(
        "pcd_align.feat_conv.l1",
        "pcd_align.feat_conv.l2",
        "pcd_align.cas_offset_conv1",
        "pcd_align.cas_offset_conv2",
    ),
    *(
        f"fusion.spatial_attn{which}"
        for which in ("1", "2", "3", "4", "_l1", "_l2", "_l3", "_add1")
    ),
)


def edvr_in_mmagic(key: str) -> str:
    """mmagic's name of a parameter of EDVR."""
    layer, _, kind = key.rpartition(".")
    if layer in WRAPPED:
        key = f"{layer}.conv.{kind}"
    if key.startswith(("conv_l2", "conv_l3")):
        _, level, rest = key.split("_", 2)
        return f"feat_{level}_conv{rest}"
    return (
        key.replace("pcd_align.", "pcd_alignment.")
        if key.startswith("pcd_align.")
        else in_mmagic(key)
    )
