"""BasicVSR with Meta-SR's upsampling head, for any scale."""

from __future__ import annotations

from models.common.registry import register
from models.heads.metasr import MetaSR
from models.heads.on_backbones import OnBasicVSR


@register("basicvsr_metasr")
class BasicVSRMetaSR(OnBasicVSR):
    """See `models.heads.metasr` for the head and `models.heads.on_backbones` for the options."""

    head_class = MetaSR
