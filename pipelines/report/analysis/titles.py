"""The names of methods as papers write them, shown beside their keys in params.yaml."""

from __future__ import annotations

from pipelines.results import Restored

_HEADS = {"dcgu": "DCGU", "liif": "LIIF", "lte": "LTE", "metasr": "Meta-SR"}

NETWORKS = {
    "ada_ssr": "Ada-VSR's spatial network",
    "ada_tsr": "Ada-VSR's temporal network",
    "ada_vsr": "Ada-VSR",
    "basicvsr": "BasicVSR",
    "basicvsr_plusplus": "BasicVSR++",
    **{f"basicvsr_{head}": f"BasicVSR with {name}" for head, name in _HEADS.items()},
    **{f"basicvsr_plusplus_{head}": f"BasicVSR++ with {name}" for head, name in _HEADS.items()},
    "cascade": "Interpolation, then upscaling",
    "dap_128": "DAP-128",
    "dap_64": "DAP-64",
    "edvr_l": "EDVR-L",
    "edvr_m": "EDVR-M",
    "iconvsr": "IconVSR",
    "image": "Single-image network",
    "rdg": "RDG",
    "rdg_s": "RDG-s",
    "realbasicvsr": "RealBasicVSR",
    "realesr_animevideo": "Real-ESRGAN for anime video",
    "realesr_general": "Real-ESRGAN general",
    "realesrgan": "Real-ESRGAN",
    "resized": "Fixed scale, then resizing",
    "lite": "Lite",
    "lite_video": "Lite for video",
    "lite_video_v2": "Lite for video, version 2",
    "lite_fast": "Fast Lite",
    "lite_fast_v2": "Fast Lite, version 2",
    "ada_lite": "Ada-VSR on Lite",
    "dcgu_lite": "DCGU on Lite",
    "rdg_lite": "RDG on Lite",
    "sdatc_lite": "SDATC on Lite",
    "seem_lite": "SEEM on Lite",
    "star_lite": "STAR on Lite",
    "dap_lite": "DAP on Lite",
    "safmn": "SAFMN",
    "sdatc": "SDATC",
    "sdatc_mini": "SDATC",
    "seem_basicvsr": "BasicVSR with SEEM",
    "seem_edvr": "EDVR with SEEM",
    "smfanet": "SMFANet",
    "star": "STAR",
    "star_mini": "STAR",
    "temporal_profile": "Temporal profiles",
    "zooming_slowmo": "Zooming Slow-Mo",
}
"""Titles by network name. Bicubic, the user's own networks and external tools have none."""


def title(result: Restored) -> str:
    """Return a method's display name, such as `BasicVSR++ (small)`; empty if it has none."""
    if result.network not in NETWORKS:
        return ""
    small = (result.profile or "").startswith("small") or result.network.endswith("_mini")
    name = NETWORKS[result.network]
    if small:
        return f"{name} (small)"
    return f"{name} (pretrained)" if result.weights else name
