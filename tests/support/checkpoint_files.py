"""Parameters as mmagic names them, and a comparison of networks."""

from __future__ import annotations

import torch


def same(one: torch.nn.Module, other: torch.nn.Module) -> bool:
    state, loaded = one.state_dict(), other.state_dict()
    return state.keys() == loaded.keys() and all(
        torch.equal(state[key], loaded[key]) for key in state
    )


def in_mmagic(key: str) -> str:
    """mmagic's name of a parameter."""
    parts = key.split(".")
    if "basic_module" in parts:
        at = len(parts) - 2
        parts[at : at + 1] = [str(int(parts[at]) // 2), "conv"]
    elif parts[0].endswith("_trunk"):
        parts[0] = parts[0].replace("_trunk", "_resblocks")
    elif parts[0].startswith("upconv"):
        parts[0:1] = [f"upsample{parts[0][-1]}", "upsample_conv"]
    return ".".join(parts)
