"""The blocks of SMFANet, with elementwise work fused into the convolutions."""

from __future__ import annotations

from torch import Tensor

from models.native.fused import fused
from models.smfanet import Aggregation, LocalDetail, PartialMixer


class _Aggregation(Aggregation):
    def forward(self, x: Tensor, normalise: bool = False, skip: Tensor | None = None) -> Tensor:
        local, context = fused(self.linear_0, x, normalise=normalise).chunk(2, dim=1)
        weights = fused(self.linear_1, self.statistics(context), gelu=True)
        return fused(self.linear_2, self.lde(local, skip=context, skip_gate=weights), skip=skip)


class _LocalDetail(LocalDetail):
    def forward(
        self, x: Tensor, skip: Tensor | None = None, skip_gate: Tensor | None = None
    ) -> Tensor:
        depthwise, mix = self.conv_0
        wide = fused(mix, depthwise(x), gelu=True)
        return fused(self.conv_1, wide, skip=skip, skip_gate=skip_gate)


class _PartialMixer(PartialMixer):
    def forward(self, x: Tensor, normalise: bool = False, skip: Tensor | None = None) -> Tensor:
        part, rest = fused(self.conv_0, x, normalise=normalise, gelu=True).split(self.parts, dim=1)
        return fused(self.conv_2, fused(self.conv_1, part, gelu=True), rest, skip=skip)


FUSED = {Aggregation: _Aggregation, LocalDetail: _LocalDetail, PartialMixer: _PartialMixer}
