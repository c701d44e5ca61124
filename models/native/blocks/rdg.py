"""The blocks of RDG, with elementwise work fused into the convolutions."""

from __future__ import annotations

import torch
from torch import Tensor

from models.backbones.rdg import CCM, CTR, DFM, HFB, ShiftConv
from models.native import moving, pointwise
from models.native.fused import fused, gated
from models.native.routine import inferring


class _ShiftConv(ShiftConv):
    def forward(self, x: Tensor) -> Tensor:
        if (
            inferring(x, self.weight)
            and x.stride(1) == 1
            and x.shape[1] == self.weight.shape[1] <= pointwise.MAX_CHANNELS
        ):
            return pointwise.convolve([moving.shift(x, self.channels)], self.weight, self.bias)
        return super().forward(x)


class _CCM(CCM):
    def forward(self, x: Tensor, skip: Tensor | None = None) -> Tensor:
        widen, _, narrow = self.fn
        return fused(narrow, fused(widen, x, gelu=True), skip=skip)


class _DFM(DFM):
    def forward(self, x: Tensor, skip: Tensor | None = None) -> Tensor:
        gate, context = self.proj_in(x).chunk(2, dim=1)
        merged = fused(self.merge, x, self.shift(context))
        return fused(self.proj_out, gated(merged, gate), skip=skip)


class _HFB(HFB):
    def forward(self, x: Tensor, guide: Tensor, skip: Tensor | None = None) -> Tensor:
        features, details = self.conv_x(x), self.conv_g(guide)
        return fused(self.proj_out, gated(features, details), gated(details, features), skip=skip)


class _CTR(CTR):
    def forward(
        self, x: Tensor, depth: Tensor, previous: Tensor, skip: Tensor | None = None
    ) -> Tensor:
        query, current = self.to_q(x).chunk(2, dim=1)
        key, value = self.to_kv(previous).chunk(2, dim=1)
        attended = self.attend(self.attention(query, key), value)
        return fused(self.proj_out, attended, current, depth, skip=skip)

    def attend(self, attention: Tensor, value: Tensor) -> Tensor:
        if inferring(value) and len(value) == 1 and value.shape[1] <= pointwise.MAX_CHANNELS:
            # As a 1x1 convolution, the product keeps the channels-last layout.
            weight = torch.block_diag(*attention[0])[..., None, None]
            return pointwise.convolve([value], weight, None)
        return super().attend(attention, value)


FUSED = {ShiftConv: _ShiftConv, CCM: _CCM, DFM: _DFM, HFB: _HFB, CTR: _CTR}
