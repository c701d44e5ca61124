"""BasicVSR with the local implicit image function (LIIF) as upsampling head, for any scale."""

from __future__ import annotations

from models.common.registry import register
from models.heads.liif import LIIF
from models.heads.on_backbones import OnBasicVSR


@register("basicvsr_liif")
class BasicVSRLIIF(OnBasicVSR):
    """See `models.heads.liif` for the head and `models.heads.on_backbones` for the options."""

    head_class = LIIF
