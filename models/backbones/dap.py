"""DAP: online super-resolution with a deformable attention pyramid.

The pyramid aligns the hidden state with the current frame.

Source: Fuoli et al., "Fast Online Video Super-Resolution with Deformable Attention Pyramid", WACV
2023, Sec. 3. The authors published no code. Encoder width, levels, samples, blocks and attention
heads are chosen so that the operation counts match the paper's tables: 64 channels, four levels,
four samples, five blocks and one head. Initial sample positions, padding and base are free choices.
DAP-128's published 164.8 GMAC are from a secondary source.
"""

from __future__ import annotations

from typing import cast

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from models.backbones.online import OnlineNetwork, State
from models.common.base import add_base, base_upsampler, bilinear
from models.common.blocks import LEAK, RESIDUAL_GAIN, concatenate, leaky_relu
from models.common.near_base import OwnInitialisation
from models.common.priming import Primed, set_edges, set_memory
from models.common.registry import check_booleans, check_positive
from models.common.warp import flow_warp
from models.common.zero_init import zero_init

INITIAL_OFFSETS = ((0, 0), (1, 0), (-1, 0), (0, 1), (0, -1), (1, 1), (-1, -1), (1, -1), (-1, 1))
"""Initial offsets (right, down) of the samples, in pixels.

Samples that start at the same position would learn the same.
"""

LEAK_IMDB = 0.05
"""Negative slope of the leaky ReLUs in `IMDB`, as in its authors' code."""


class Encoder(nn.Module):
    """A U-Net that computes a feature pyramid of a frame.

    Args:
        channels: width of the features.
        levels: levels of the pyramid, each half the size of the previous one.
    """

    def __init__(self, channels: int, levels: int) -> None:
        super().__init__()
        self.first = nn.Conv2d(3, channels, 3, padding=1)
        self.blocks = nn.ModuleList()
        for _ in range(levels):
            first = nn.Conv2d(channels, channels, 3, padding=1)
            second = nn.Conv2d(channels, channels, 3, padding=1)
            self.blocks.append(nn.Sequential(first, _leaky(), second, _leaky()))
        self.downs = nn.ModuleList(
            nn.Conv2d(channels, channels, 3, stride=2, padding=1) for _ in range(levels - 1)
        )
        self.merges = nn.ModuleList(
            nn.Conv2d(channels, channels, 3, padding=1) for _ in range(levels - 1)
        )

    def forward(self, frame: Tensor) -> list[Tensor]:
        """Return the feature pyramid of frames (N, 3, H, W), the finest level first.

        Level l is (N, channels, ceil(H / 2^l), ceil(W / 2^l)).
        """
        x = self.blocks[0](leaky_relu(self.first(frame)))
        levels = [x]
        for down, block in zip(self.downs, self.blocks[1:], strict=True):
            levels.append(block(leaky_relu(down(levels[-1]))))
        for level in reversed(range(len(levels) - 1)):
            levels[level] = leaky_relu(
                self.merges[level](
                    levels[level] + upsample_x2_like(levels[level + 1], levels[level])
                )
            )
        return levels


class DeformableAttention(nn.Module):
    """Samples features of the previous frame at given offsets and combines them by attention.

    Without attention, the samples are averaged.

    Args:
        channels: width of queries and keys.
        values: width of the sampled features.
        attention: whether samples are weighted by attention.
    """

    def __init__(self, channels: int, values: int, attention: bool) -> None:
        super().__init__()
        if attention:
            self.q = nn.Conv2d(channels, channels, 1)
            self.k = nn.Conv2d(channels, channels, 1)
        self.attention = attention
        self.v = nn.Conv2d(values, values, 1)

    def forward(self, current: Tensor, previous: Tensor, values: Tensor, offsets: Tensor) -> Tensor:
        """Align features of the previous frame with the current frame.

        Args:
            current, previous: (N, channels, H, W), encoder features of both frames.
            values: (N, values, H, W), the features to align, on the grid of the previous frame.
            offsets: (N, 2 * samples, H, W), offsets (right, down) of the samples in pixels.

        Returns:
            (N, values, H, W).
        """
        value = self.v(values)
        if not self.attention:
            if offsets.shape[1] == 2:
                return flow_warp(value, offsets, "border")
            return _sample(value, offsets).mean(1).permute(0, 3, 1, 2)
        query = self.q(current).permute(0, 2, 3, 1)
        scores = (_sample(self.k(previous), offsets) * query[:, None]).sum(
            -1, keepdim=True
        ) / query.shape[-1] ** 0.5
        return (_sample(value, offsets) * torch.softmax(scores, dim=1)).sum(1).permute(0, 3, 1, 2)


def _sample(features: Tensor, offsets: Tensor) -> Tensor:
    """Sample features (N, C, H, W) at offsets (N, 2 * samples, H, W): (N, samples, H, W, C)."""
    flows = offsets.unflatten(1, (-1, 2))
    repeated = (
        features.permute(0, 2, 3, 1)[:, None]
        .expand(-1, flows.shape[1], -1, -1, -1)
        .flatten(0, 1)
        .permute(0, 3, 1, 2)
    )
    return (
        flow_warp(repeated, flows.flatten(0, 1), "border")
        .permute(0, 2, 3, 1)
        .unflatten(0, flows.shape[:2])
    )


class IMDB(nn.Module, OwnInitialisation):
    """Information multi-distillation block.

    A quarter of each layer's output is kept, and the rest is processed further.

    Source: Hui et al., "Lightweight Image Super-Resolution with Information Multi-distillation
    Network", ACM MM 2019, Fig. 3, without the contrast-aware channel attention.

    Args:
        channels: width of the input and output, (N, channels, H, W); a multiple of 4.
    """

    def __init__(self, channels: int) -> None:
        super().__init__()
        self.distilled, self.rest = channels // 4, channels - channels // 4
        self.c1 = nn.Conv2d(channels, channels, 3, padding=1)
        self.c2 = nn.Conv2d(self.rest, channels, 3, padding=1)
        self.c3 = nn.Conv2d(self.rest, channels, 3, padding=1)
        self.c4 = nn.Conv2d(self.rest, self.distilled, 3, padding=1)
        self.c5 = nn.Conv2d(channels, channels, 1)
        self.c5.weight.data.mul_(RESIDUAL_GAIN)

    def forward(self, x: Tensor) -> Tensor:
        distilled, rest = [], x
        for layer in (self.c1, self.c2, self.c3):
            part, rest = F.leaky_relu(layer(rest), LEAK_IMDB).split(
                [self.distilled, self.rest], dim=1
            )
            distilled.append(part)
        return x + self.c5(torch.cat([*distilled, self.c4(rest)], dim=1))


class DAP(OnlineNetwork, OwnInitialisation, Primed):
    """×4 online super-resolution.

    The recurrent state consists of the previous frame's feature pyramid, which is thus computed
    only once, and the hidden state. For the first frame, the previous frame is the frame itself and
    the hidden state is zero.

    Args:
        channels: width of the hidden state and of the reconstruction, a multiple of 4; 64 or 128 in
            the paper.
        encoder_channels: width of the encoder features, from which offsets and attention are
            computed.
        levels: levels of the pyramid.
        samples: samples per pixel.
        blocks: information multi-distillation blocks.
        offsets: whether offsets are predicted. Otherwise the samples stay at their initial
            positions.
        pyramid: whether offsets are predicted from coarse to fine. Otherwise only the finest level
            predicts them.
        attention: whether samples are weighted by attention. Otherwise there is one sample.
        base: how the LR frames are upsampled before the residual is added: "bilinear" or "bicubic".
        aided: whether the offsets get two aids for a short training, which the paper does not have:
            `learn` returns the loss `warping`, and `initial: near_base` sets the first layer of
            each offset predictor to a cost volume.
        uniform: whether the samples are averaged instead of weighted. Unlike `attention: false`,
            this keeps their number, so it is the control for the attention weights alone.

    Raises:
        ValueError: an option has an invalid value, or `pyramid` is set without `offsets`.
    """

    scale = 4
    keeps_layers = False
    initial_offsets: Tensor

    def __init__(
        self,
        channels: int = 64,
        encoder_channels: int = 64,
        levels: int = 4,
        samples: int = 4,
        blocks: int = 5,
        offsets: bool = True,
        pyramid: bool = True,
        attention: bool = True,
        base: str = "bilinear",
        aided: bool = False,
        uniform: bool = False,
    ) -> None:
        super().__init__()
        check_positive(
            self.name,
            channels=channels,
            encoder_channels=encoder_channels,
            levels=levels,
            samples=samples,
            blocks=blocks,
        )
        check_booleans(
            self.name,
            offsets=offsets,
            pyramid=pyramid,
            attention=attention,
            aided=aided,
            uniform=uniform,
        )
        if channels % 4:
            raise ValueError(
                f"option 'channels' of {self.name} is {channels}: give a multiple of 4."
            )
        if samples > len(INITIAL_OFFSETS):
            raise ValueError(
                f"option 'samples' of {self.name} is {samples}: give at most {len(INITIAL_OFFSETS)}."
            )
        if pyramid and not offsets:
            raise ValueError(
                f"option 'pyramid' of {self.name} needs 'offsets': set 'offsets' to true or 'pyramid' to false."
            )
        self.channels = channels
        self.aided = aided
        self.enc = Encoder(encoder_channels, levels)
        samples = samples if attention else 1
        weighted = attention and not uniform
        initial_offsets = torch.tensor(INITIAL_OFFSETS[:samples]).float().view(1, 2 * samples, 1, 1)
        self.register_buffer("initial_offsets", initial_offsets, persistent=False)
        predicting_levels = levels if pyramid else int(offsets)
        self.off = nn.ModuleList(
            offset_predictor(encoder_channels, samples) for _ in range(predicting_levels)
        )
        self.attn = nn.ModuleList(
            DeformableAttention(encoder_channels, encoder_channels, weighted)
            for _ in range(predicting_levels - 1)
        )
        self.fuse = DeformableAttention(encoder_channels, channels, weighted)
        self.body_in = nn.Conv2d(3 + encoder_channels + channels, channels, 3, padding=1)
        self.body = nn.Sequential(*(IMDB(channels) for _ in range(blocks)))
        self.head_h = nn.Conv2d(channels, channels, 3, padding=1)
        self.head_img = nn.Conv2d(channels, 3 * 4**2, 3, padding=1)
        self.upsample_base = base_upsampler(self.name, base)

    @property
    def last(self) -> nn.Module:
        """The output layer."""
        return self.head_img

    def initialise_near_base(self) -> None:
        """If `aided` is set, initialise the offset predictors to compare shifted frames.

        From random weights, the offsets stay at zero for hundreds of steps: motion shows only in
        the small difference of two feature maps, which both mostly encode brightness.
        """
        if not self.aided:
            return
        edges = self.enc.first.weight
        edges.sub_(edges.mean((2, 3), keepdim=True)).mul_(2)
        for attention in (*self.attn, self.fuse):
            nn.init.dirac_(cast(DeformableAttention, attention).v.weight)
        nn.init.dirac_(self.head_h.weight)
        for predictor in self.off:
            _cost_volume(cast(nn.Conv2d, cast(nn.Sequential, predictor)[0]).weight)

    def prime(self) -> None:
        """Also gather the samples, whose mean would blur the hidden state."""
        set_memory(self.body_in.weight)
        set_edges(self.enc.first.weight)
        for layer in (*self.enc.blocks[0].children(), *self.enc.merges):
            if isinstance(layer, nn.Conv2d):
                nn.init.dirac_(layer.weight)
        if self.off:
            self.off.get_parameter("0.4.bias").copy_(-0.8 * self.initial_offsets.flatten())

    def step(self, frame: Tensor, state: State | None) -> tuple[Tensor, State]:
        """See `OnlineNetwork`."""
        current = self.enc(frame)
        if state is None:
            state = (*current, frame.new_zeros(len(frame), self.channels, *frame.shape[-2:]))
        *previous, hidden = state
        x = self._reconstruct(
            frame, current[0], previous[0], self.predict_offsets(current, previous), hidden
        )
        return self._upsample(x, frame), (*current, self.head_h(x))

    def learn(self, clip: Tensor, **inputs: Tensor) -> dict[str, Tensor]:
        """The forward pass in training; see `Network`.

        Everything that does not depend on the hidden state is computed for all frames in one batch.
        """
        if inputs or (type(self).step, type(self).forward) != (
            DAP.step,
            DAP.forward,
        ):  # a subclass computes something else
            return super().learn(clip, **inputs)
        count, frames = len(clip), clip.transpose(0, 1).flatten(0, 1)
        current = self.enc(frames)
        previous = [torch.cat([level[:count], level[:-count]]) for level in current]
        hidden, features = frames.new_zeros(count, self.channels, *frames.shape[-2:]), []
        levels = self._pyramid_offsets(current, previous)
        batches = frames, current[0], previous[0], levels[0] + self.initial_offsets
        for frame, now, before, offsets in zip(
            *(batch.split(count) for batch in batches), strict=True
        ):
            features.append(self._reconstruct(frame, now, before, offsets, hidden))
            hidden = self.head_h(features[-1])
        restored = self._upsample(torch.cat(features), frames).unflatten(0, (-1, count))
        outputs = {"restored": restored.transpose(0, 1)}
        if self.aided:
            earlier = torch.cat([frames[:count], frames[:-count]])
            errors = [warping_error(frames, earlier, offsets) for offsets in levels]
            outputs["warping"] = torch.stack(errors).mean()
        return outputs

    def _reconstruct(
        self, frame: Tensor, current: Tensor, previous: Tensor, offsets: Tensor, hidden: Tensor
    ) -> Tensor:
        aligned = self.fuse(current, previous, hidden, offsets)
        return self.body(F.leaky_relu(self.body_in(concatenate(frame, current, aligned)), LEAK))

    def _upsample(self, features: Tensor, frame: Tensor) -> Tensor:
        return add_base(F.pixel_shuffle(self.head_img(features), 4), frame, self.upsample_base)

    def predict_offsets(self, current: list[Tensor], previous: list[Tensor]) -> Tensor:
        """The offsets (right, down) of the samples of every pixel, (N, 2 * samples, H, W).

        Args:
            current, previous: feature pyramids of both frames.
        """
        if not self.off:
            return self.initial_offsets.expand(len(current[0]), -1, *current[0].shape[-2:])
        return self._pyramid_offsets(current, previous)[0] + self.initial_offsets

    def _pyramid_offsets(self, current: list[Tensor], previous: list[Tensor]) -> list[Tensor]:
        """The predicted offsets of each level, finest first, without the initial offsets."""
        levels: list[Tensor] = []
        for level in reversed(range(len(self.off))):
            reference, aligned = current[level], previous[level]
            offsets = 2 * upsample_x2_like(levels[0], reference) if levels else None
            if offsets is not None:
                aligned = self.attn[level](
                    reference, aligned, aligned, offsets + self.initial_offsets
                )
            change = self.off[level](torch.cat([reference, aligned], dim=1))
            levels.insert(0, change if offsets is None else offsets + change)
        size = current[0].shape[-2:]
        return levels or [torch.zeros_like(self.initial_offsets).expand(len(current[0]), -1, *size)]


def warping_error(frames: Tensor, earlier: Tensor, offsets: Tensor) -> Tensor:
    """Return the mean absolute error between frames and the warped earlier frames.

    Warping uses only the mean offset of the samples, so that the samples are free to spread.

    Args:
        frames, earlier: (N, 3, H, W); they are downscaled to the size of the offsets.
        offsets: (N, 2 * samples, h, w), (right, down) in pixels of that size.
    """
    size = (offsets.shape[-2], offsets.shape[-1])
    target, source = (F.adaptive_avg_pool2d(each, size) for each in (frames, earlier))
    return F.l1_loss(flow_warp(source, offsets.unflatten(1, (-1, 2)).mean(1), "border"), target)


def _cost_volume(weight: Tensor) -> None:
    """Initialise a kernel (C, 2C, 3, 3) so that it subtracts two concatenated feature maps.

    Each group of eight outputs mixes the channels at random, and subtracts the second map, shifted
    in four directions, from the first. Both signs are there, since a rectifier follows.
    """
    channels = len(weight)
    mixtures = 2 * torch.randn(-(-channels // 8), channels) / channels**0.5
    weight.zero_()
    for output in range(channels):
        right, down = INITIAL_OFFSETS[1 + output % 4]
        mixture = mixtures[output // 8] * (1 if output % 8 < 4 else -1)
        weight[output, :channels, 1, 1] = mixture
        weight[output, channels:, 1 + down, 1 + right] = -mixture


def upsample_x2_like(x: Tensor, like: Tensor) -> Tensor:
    """Upsample (N, C, h, w) bilinearly ×2, and crop it to the size of `like`, (N, ..., H, W)."""
    height, width = x.shape[-2:]
    return bilinear(x, (2 * height, 2 * width))[..., : like.shape[-2], : like.shape[-1]]


def offset_predictor(channels: int, samples: int) -> nn.Sequential:
    """Predicts changes of the offsets from two concatenated feature maps; initially zero."""
    return nn.Sequential(
        nn.Conv2d(2 * channels, channels, 3, padding=1),
        _leaky(),
        nn.Conv2d(channels, channels, 3, padding=1),
        _leaky(),
        zero_init(nn.Conv2d(channels, 2 * samples, 3, padding=1)),
    )


def _leaky() -> nn.LeakyReLU:
    return nn.LeakyReLU(LEAK, inplace=True)
