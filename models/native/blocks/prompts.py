"""SDATC's normalisation over channels, by native code."""

from __future__ import annotations

from models.diffusion.sdatc.prompts import ChannelNorm
from models.native.layouts import LayerNorm


class _ChannelNorm(ChannelNorm, LayerNorm):
    pass


FUSED = {ChannelNorm: _ChannelNorm}
