"""The blocks of STAR's denoiser whose work is per pixel, as native 1x1 convolutions."""

from __future__ import annotations

from typing import cast

from torch import Tensor, nn
from torch.nn import functional as F

from models.diffusion.star.video_unet import Conditioning, GatedGELU, TemporalConv
from models.native import pointwise
from models.native.convolution import has_hooks
from models.native.routine import channels_last, inferring


def _is_native(block: nn.Module, x: Tensor, channels: int) -> bool:
    """Whether native code can run a block whose widest convolution has so many channels."""
    return (
        inferring(x, *block.parameters())
        and channels <= pointwise.MAX_CHANNELS
        and not block.training  # dropout is left out
        and not any(map(has_hooks, block.modules()))
    )


class _TemporalConv(TemporalConv):
    def forward(self, x: Tensor, conditioning: Conditioning) -> Tensor:
        if not _is_native(self, x, 3 * x.shape[1]):
            return super().forward(x, conditioning)
        # A clip becomes an image with one row per frame: (N, channels, T, H * W).
        pixels = channels_last(x).permute(0, 2, 3, 1)
        inner = pixels.flatten(1, 2).unflatten(0, (-1, conditioning.frames)).permute(0, 3, 1, 2)
        for layers in self.children():
            norm, *_, last = layers.children()
            conv = cast(nn.Conv3d, last)
            padded = F.pad(F.silu(norm(inner), inplace=True), (0, 0, 1, 1))
            neighbours = [padded[:, :, :-2], padded[:, :, 1:-1], padded[:, :, 2:]]
            weight = conv.weight.transpose(1, 2).flatten(1, 2)
            inner = pointwise.convolve(neighbours, weight, conv.bias)
        return inner.permute(0, 2, 3, 1).view_as(pixels).add_(pixels).permute(0, 3, 1, 2)


class _GatedGELU(GatedGELU):
    def forward(self, x: Tensor) -> Tensor:
        if not _is_native(self, x, max(self.proj.in_features, self.proj.out_features // 2)):
            return super().forward(x)
        image = [x.reshape(1, len(x), -1, self.proj.in_features).permute(0, 3, 1, 2)]
        weights, biases = self.proj.weight[..., None, None].chunk(2), self.proj.bias.chunk(2)
        value = pointwise.convolve(image, weights[0], biases[0])
        gated = pointwise.convolve(image, weights[1], biases[1], gelu=True, gate=value)
        return gated.permute(0, 2, 3, 1).view(*x.shape[:-1], -1)


FUSED = {TemporalConv: _TemporalConv, GatedGELU: _GatedGELU}
