"""RDG: online super-resolution of rendered frames, guided by the renderer's G-buffers.

Source: Zheng et al., "Efficient Video Super-Resolution for Real-time Rendering with Decoupled
G-buffer Guidance", CVPR 2025. Parameter names and the variant "release" follow the authors' code.

Depth and reflectance are normalised per frame before cropping, as in the release. The authors'
normals are in world axes, so crops are not flipped; those of the corpus `parallax` are in camera
axes.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from models.backbones.online import OnlineNetwork, State
from models.common.base import add_base, optional_base_upsampler
from models.common.blocks import add_skip
from models.common.near_base import OwnInitialisation
from models.common.pooling import energy
from models.common.priming import Primed, edge_filters
from models.common.priors import check_prior
from models.common.registry import Options, check_booleans, check_positive, unknown_name
from models.common.warp import flow_warp

MULTIPLE = 4
"""Frames are padded to multiples of this: the coarsest level has a quarter of the resolution."""

HEADS = 4
"""Heads of the channel attention."""

GUIDE_CHANNELS = 6
"""Channels of normals and albedo."""

SHIFTS = 7
"""Number of positions along an axis from which the released encoder takes its channels."""

SHIFT_SIDE = 3
"""Side of the square of positions from which the paper's encoder takes its channels."""

CHANNELS: Mapping[str, int] = {
    "motion": 2,
    "normalised_depth": 1,
    "normals": 3,
    "normalised_albedo": 3,
}
"""Channels of the priors."""

SMALL = 16
"""Channels of RDG-s. A wider network counts as RDG."""

VARIANTS = ("release", "paper")

Shift = tuple[int, int]


class ShiftConv(nn.Module):
    """A 1x1 convolution that samples every channel at its own spatial shift, with zero padding.

    Source: Chen et al., "CycleMLP", ICLR 2022, Sec. 3.2. Slicing replaces their deformable
    convolution with constant offsets.

    Args:
        shifts: the shift (down, right) of every channel, in pixels.
    """

    offset: Tensor

    def __init__(self, shifts: Sequence[Shift]) -> None:
        super().__init__()
        layer = nn.Conv2d(len(shifts), len(shifts), 1)
        self.weight, self.bias = layer.weight, layer.bias
        # The offsets of the released deformable convolution; kept for the checkpoints, not used.
        self.register_buffer("offset", torch.tensor(shifts).float().view(1, -1, 1, 1))
        self.channels: dict[Shift, list[int]] = {}
        for channel, shift in enumerate(shifts):
            self.channels.setdefault(shift, []).append(channel)
        self.largest = max(abs(pixels) for shift in shifts for pixels in shift)

    def forward(self, x: Tensor) -> Tensor:
        """(N, C, H, W) to (N, C, H, W)."""
        height, width = x.shape[-2:]
        padded = F.pad(x, [self.largest] * 4)
        period = len(self.channels)  # shifts repeat from channel to channel
        shifted = [
            padded[:, channels[0] :: period, self.largest + down :, self.largest + right :][
                ..., :height, :width
            ]
            for (down, right), channels in self.channels.items()
        ]
        columns = [self.weight[:, channels[0] :: period] for channels in self.channels.values()]
        weight = torch.cat(columns, dim=1)
        return F.conv2d(torch.cat(shifted, dim=1), weight, self.bias)


class CCM(nn.Module):
    """Convolutional channel mixer.

    A 3x3 convolution doubles the channels. GELU and a 1x1 convolution to the original number
    follow.

    Args:
        channels: width of the input and output, (N, channels, H, W).
    """

    def __init__(self, channels: int) -> None:
        super().__init__()
        self.fn = nn.Sequential(
            nn.Conv2d(channels, 2 * channels, 3, padding=1),
            nn.GELU(),
            nn.Conv2d(2 * channels, channels, 1),
        )

    def forward(self, x: Tensor, skip: Tensor | None = None) -> Tensor:
        return add_skip(self.fn(x), skip)


class DFM(nn.Module):
    """Dynamic feature modulator: gated features with a large receptive field.

    The released code uses two shifted convolutions, the paper one.

    Args:
        channels: width of the input and output, (N, channels, H, W).
        variant: "release" or "paper".
    """

    def __init__(self, channels: int, variant: str) -> None:
        super().__init__()
        self.proj_in = nn.Sequential(
            _depthwise(channels, 2 * channels), nn.Conv2d(2 * channels, 2 * channels, 1)
        )
        self.released = variant == "release"
        if self.released:
            shifts = [(i + SHIFTS // 2) % SHIFTS - SHIFTS // 2 for i in range(channels)]
            self.mlp_h = ShiftConv([(0, shift) for shift in shifts])
            self.mlp_w = ShiftConv([(shift, 0) for shift in shifts])
        else:
            self.mlp = ShiftConv(
                [(i % SHIFT_SIDE - 1, i // SHIFT_SIDE % SHIFT_SIDE - 1) for i in range(channels)]
            )
        self.merge = nn.Conv2d(2 * channels, channels, 1)
        self.proj_out = nn.Conv2d(channels, channels, 1)

    def forward(self, x: Tensor, skip: Tensor | None = None) -> Tensor:
        gate, context = self.proj_in(x).chunk(2, dim=1)
        merged = self.merge(torch.cat([x, self.shift(context)], dim=1))
        # On a CPU, GELU is eight times as slow on a slice of the channels.
        return add_skip(self.proj_out(merged * F.gelu(gate.clone() if gate.is_cpu else gate)), skip)

    def shift(self, context: Tensor) -> Tensor:
        """Apply the variant's shifted convolutions to (N, channels, H, W)."""
        return self.mlp_w(self.mlp_h(context)) if self.released else self.mlp(context)


class HFB(nn.Module):
    """High-frequency feature booster: transfers details of the G-buffers to the features.

    Features and buffers gate each other.

    Args:
        channels: width of the features.
    """

    def __init__(self, channels: int) -> None:
        super().__init__()
        self.conv_g = nn.Conv2d(GUIDE_CHANNELS, channels, 3, padding=1)
        self.conv_x = nn.Conv2d(channels, channels, 3, padding=1)
        self.proj_out = nn.Conv2d(2 * channels, channels, 1)

    def forward(self, x: Tensor, guide: Tensor, skip: Tensor | None = None) -> Tensor:
        """Features (N, channels, H, W) and normals with albedo (N, 6, H, W) to (N, channels, H, W)."""
        features, details = self.conv_x(x), self.conv_g(guide)
        gated = torch.cat([features * F.gelu(details), details * F.gelu(features)], dim=1)
        return add_skip(self.proj_out(gated), skip)


class CTR(nn.Module):
    """Cross-frame temporal refiner: channel attention to the previous frame.

    Queries come from the current features, and keys and values from those of the previous frame.

    Args:
        channels: width of the features, a multiple of `HEADS`.
    """

    def __init__(self, channels: int) -> None:
        super().__init__()
        self.to_q = nn.Sequential(
            nn.Conv2d(channels, 2 * channels, 1), _depthwise(2 * channels, 2 * channels)
        )
        self.to_kv = nn.Sequential(
            nn.Conv2d(channels, 4 * channels, 1), _depthwise(4 * channels, 4 * channels)
        )
        self.proj_out = nn.Conv2d(2 * channels + 1, channels, 1)
        # Part of the released checkpoints, where it is zero and unused.
        self.alpha = nn.Parameter(
            torch.zeros(1, 1, channels // HEADS, 2 * channels // HEADS), requires_grad=False
        )

    def forward(
        self, x: Tensor, depth: Tensor, previous: Tensor, skip: Tensor | None = None
    ) -> Tensor:
        """Compute the residual for the current features.

        Args:
            x: (N, channels, H, W).
            depth: (N, 1, H, W).
            previous: (N, channels, H, W), features of the previous frame, warped to the current
                one.
            skip: like the result, and added to it.

        Returns:
            (N, channels, H, W).
        """
        query, current = self.to_q(x).chunk(2, dim=1)
        key, value = self.to_kv(previous).chunk(2, dim=1)
        attended = self.attend(self.attention(query, key), value)
        return add_skip(self.proj_out(torch.cat([attended, current, depth], dim=1)), skip)

    def attention(self, query: Tensor, key: Tensor) -> Tensor:
        """Return the softmax of the cosine similarities between query and key channels.

        The query is (N, C, H, W), the key (N, 2C, H, W), and the result (N, `HEADS`, C / `HEADS`,
        2C / `HEADS`).
        """
        parts = query, key, energy(query).clamp_min(1e-12), energy(key).clamp_min(1e-12)
        query, key, of_query, of_key = map(_heads, parts)
        scores = query @ key.mT / (of_query * of_key.mT)  # cheaper than to normalise every pixel
        return torch.softmax(scores, dim=-1)

    def attend(self, attention: Tensor, value: Tensor) -> Tensor:
        """Mix the channels of (N, 2C, H, W) to (N, C, H, W) by the weights of `attention`."""
        return (attention @ _heads(value)).flatten(1, 2).unflatten(2, value.shape[-2:])


class EncodeLayer(nn.Module, OwnInitialisation):
    """An encoder layer; keeps the shape (N, channels, H, W)."""

    def __init__(self, channels: int, variant: str) -> None:
        super().__init__()
        self.dfm = DFM(channels, variant)
        self.ffn = CCM(channels)

    def forward(self, x: Tensor) -> Tensor:
        x = self.dfm(x, skip=x)
        return self.ffn(x, skip=x)


class DecodeLayer(nn.Module, OwnInitialisation):
    """A decoder layer: refines features with the G-buffers and the previous frame's features."""

    def __init__(self, channels: int) -> None:
        super().__init__()
        self.hfb = HFB(channels)
        self.ctr = CTR(channels)
        self.ffn = CCM(channels)

    def forward(
        self, x: Tensor, guide: Tensor, depth: Tensor, previous: Tensor | None, motion: Tensor
    ) -> Tensor:
        """Decode one level.

        Args:
            x: (N, channels, h, w).
            guide, depth: (N, 6, H, W) and (N, 1, H, W), at the resolution of the frame.
            previous: (N, channels, h, w), output of this layer for the previous frame; None for the
                first frame.
            motion: (N, 2, h, w), (right, down) in pixels of this level.
        """
        guide, depth = (_resize_like(part, x) for part in (guide, depth))
        x = self.hfb(x, guide, skip=x)
        x = self.ctr(x, depth, x if previous is None else flow_warp(previous, motion), skip=x)
        return self.ffn(x, skip=x)


class Upsampling(nn.Module):
    """Bilinear upsampling ×2 and a 3x3 convolution."""

    def __init__(self, inputs: int, outputs: int) -> None:
        super().__init__()
        self.conv = nn.Conv2d(inputs, outputs, 3, padding=1)

    def forward(self, x: Tensor) -> Tensor:
        return self.conv(F.interpolate(x, scale_factor=2, mode="bilinear", align_corners=False))


class RDG(OnlineNetwork, Primed):
    """×4 online super-resolution guided by G-buffers.

    The recurrent state consists of the outputs of the three decoder layers for the previous frame,
    and its motion vectors. Frames are zero-padded at the right and bottom edges to multiples of 4.

    The variant "release" is the network of the published checkpoints. It differs from the paper:
    encoder channels come from seven positions along rows, then columns; the state is warped by the
    motion of the previous frame, in full-resolution pixels at every level. The variant "paper"
    takes encoder channels from a 3x3 square of positions and warps by the motion of the current
    frame, scaled to each level.

    Args:
        channels: width of the finest level, a multiple of 4. The coarser levels have twice and
            three times as many.
        variant: "release" or "paper".
        base: "none" as published, or how the LR frames are upsampled before the output is added:
            "bilinear" or "bicubic".
        surfaces: whether it sees depth, normals and albedo. If not, its layers get zeros in their
            place, and its only prior is `motion`. A flow model can compute that for ordinary video.

    Raises:
        ValueError: an option has an invalid value.
    """

    priors: tuple[str, ...] = tuple(CHANNELS)
    scale = 4

    def __init__(
        self,
        channels: int = 36,
        variant: str = "release",
        base: str = "none",
        surfaces: bool = True,
    ) -> None:
        super().__init__()
        check_positive(self.name, channels=channels)
        check_booleans(self.name, surfaces=surfaces)
        if channels % HEADS:
            raise ValueError(
                f"option 'channels' of {self.name} is {channels}: give a multiple of {HEADS}."
            )
        if variant not in VARIANTS:
            raise ValueError(unknown_name(f"variant of {self.name}", str(variant), VARIANTS))
        one, two, three = channels, 2 * channels, 3 * channels
        self.variant = variant
        self.surfaces = surfaces
        if not surfaces:
            self.priors = ("motion",)
        self.upsample_base = optional_base_upsampler(self.name, base)
        self.first_conv = nn.Conv2d(3, one, 3, padding=1)
        self.encoders = nn.ModuleList(
            nn.Sequential(EncodeLayer(width, variant)) for width in (one, two)
        )
        self.downs = nn.ModuleList(
            nn.Conv2d(width, width + one, 3, stride=2, padding=1) for width in (one, two)
        )
        self.middle_encoders = nn.Sequential(EncodeLayer(three, variant))
        self.middle_decoders = DecodeLayer(three)
        self.ups = nn.ModuleList(Upsampling(width + one, width) for width in (two, one))
        self.decoders = nn.ModuleList(DecodeLayer(width) for width in (two, one))
        # Finest level first, like the encoders. Initially zero, which disables the skip
        # connections.
        self.skip_alphas = nn.ParameterList(
            nn.Parameter(torch.zeros(1, width, 1, 1)) for width in (one, two)
        )
        self.UpSample = nn.Sequential(nn.Conv2d(one, 3 * 4**2, 3, padding=1), nn.PixelShuffle(4))

    @property
    def last(self) -> nn.Module:
        """The output layer."""
        return self.UpSample[0]

    def prime(self) -> None:
        """Also open the skip connections, without which the finest decoder sees no fine detail."""
        first = self.first_conv.weight
        first.copy_(edge_filters(len(first), gain=1.5))  # GELU is linear for small values
        for alpha in self.skip_alphas:
            alpha.fill_(1)

    def forward(
        self,
        clip: Tensor,
        *,
        motion: Tensor | None = None,
        normalised_depth: Tensor | None = None,
        normals: Tensor | None = None,
        normalised_albedo: Tensor | None = None,
    ) -> Tensor:
        """Restore a clip.

        Args:
            clip: (N, T, 3, H, W) RGB in [0, 1].
            motion: (N, T, 2, H, W), motion vectors to the previous frame, (right, down) in pixels.
            normalised_depth: (N, T, 1, H, W) in [0, 1].
            normals: (N, T, 3, H, W), unit vectors.
            normalised_albedo: (N, T, 3, H, W) in [0, 1]. Without the option `surfaces`, the last
                three are ignored.

        Returns:
            (N, T, 3, 4H, 4W), not clamped.

        Raises:
            ValueError: a buffer is missing or does not match the clip.
        """
        buffers = dict(
            zip(CHANNELS, (motion, normalised_depth, normals, normalised_albedo), strict=True)
        )
        priors = {
            name: check_prior(self.name, name, clip, buffers[name], CHANNELS[name])
            for name in self.priors
        }
        return self.unroll(clip, None, **priors)[0]

    def step(
        self,
        frame: Tensor,
        state: State | None,
        *,
        motion: Tensor,
        normalised_depth: Tensor | None = None,
        normals: Tensor | None = None,
        normalised_albedo: Tensor | None = None,
    ) -> tuple[Tensor, State]:
        """See `OnlineNetwork`. The priors are those of `forward`."""
        height, width = frame.shape[-2:]
        if not self.surfaces:
            depth = torch.zeros_like(frame[:, :1])
            guide = depth.expand(-1, GUIDE_CHANNELS, -1, -1)
        elif normalised_depth is None or normals is None or normalised_albedo is None:
            raise TypeError(f"{self.name} needs {' and '.join(self.priors)}: pass them by keyword.")
        else:
            depth = normalised_depth
            guide = torch.cat([(normals + 1) / 2, normalised_albedo], dim=1)
        padding = (0, -width % MULTIPLE, 0, -height % MULTIPLE)
        x, motion, depth, guide = (F.pad(part, padding) for part in (frame, motion, depth, guide))
        *hidden, previous_motion = state or (None, None, None, motion)
        flow = motion if self.variant == "paper" else previous_motion
        assert flow is not None

        x = first = self.first_conv(x)
        skips = []
        for encoder, down in zip(self.encoders, self.downs, strict=True):
            skips.append(encoder(x))
            x = down(skips[-1])
        x = self.middle_encoders(x)
        x = self.middle_decoders(x, guide, depth, hidden[0], self.motion_at_level(flow, x))
        decoded = [x]
        for level, (up, decoder) in enumerate(zip(self.ups, self.decoders, strict=True), 1):
            x = torch.addcmul(up(x), self.skip_alphas[-level], skips[-level])
            x = decoder(x, guide, depth, hidden[level], self.motion_at_level(flow, x))
            decoded.append(x)
        restored = self.UpSample((x + first)[..., :height, :width])
        return add_base(restored, frame, self.upsample_base), (*decoded, motion)

    def motion_at_level(self, motion: Tensor, like: Tensor) -> Tensor:
        """Resize motion (N, 2, H, W) to a level of size (h, w).

        The variant "paper" also scales it to pixels of that level.
        """
        resized = _resize_like(motion, like)
        return (
            resized if self.variant == "release" else resized * (like.shape[-1] / motion.shape[-1])
        )


def options_of(state: Mapping[str, Tensor]) -> Options | None:
    """Infer the options of `RDG`, see `Network.options_of`."""
    try:
        variant = "release" if "encoders.0.0.dfm.mlp_h.weight" in state else "paper"
        if "skip_alphas.1" in state:
            return {"channels": len(state["first_conv.weight"]), "variant": variant}
        return None
    except KeyError:
        return None


def _heads(x: Tensor) -> Tensor:
    """(N, C, H, W) to (N, `HEADS`, C / `HEADS`, H * W)."""
    return x.flatten(2).unflatten(1, (HEADS, -1))


def _depthwise(inputs: int, outputs: int) -> nn.Conv2d:
    return nn.Conv2d(inputs, outputs, 3, padding=1, groups=inputs)


def _resize_like(x: Tensor, like: Tensor) -> Tensor:
    """Resize (N, C, H, W) bilinearly to the size of `like`, (N, ..., h, w)."""
    recording = torch.compiler.is_compiling() or torch.jit.is_tracing()
    if not recording and x.shape[-2:] == like.shape[-2:]:  # a graph of any size cannot ask that
        return x
    return F.interpolate(x, size=like.shape[-2:], mode="bilinear", align_corners=False)
