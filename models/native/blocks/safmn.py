"""The blocks of SAFMN, with elementwise work fused into the convolutions."""

from __future__ import annotations

from torch import Tensor

from models.native.fused import fused
from models.safmn import ChannelMixer, Modulation


class _Modulation(Modulation):
    def forward(self, x: Tensor, skip: Tensor | None = None) -> Tensor:
        fine, *coarse = self.levels(x)
        return fused(self.aggr, fine, coarse=coarse, gelu=True, gate=x, skip=skip)


class _ChannelMixer(ChannelMixer):
    def forward(self, x: Tensor, skip: Tensor | None = None) -> Tensor:
        widen, _, narrow = self.ccm
        return fused(narrow, fused(widen, x, gelu=True), skip=skip)


FUSED = {Modulation: _Modulation, ChannelMixer: _ChannelMixer}
