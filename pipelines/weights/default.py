"""The network that restores footage if none is named."""

from __future__ import annotations

from pipelines.support.errors import VSRError
from pipelines.weights.files import Missing, resolve

PREFERRED = {
    "realesr_general_x4v3": "Real-ESRGAN's compact network, which was trained for unknown blur, noise and compression and is fast on a CPU",
    "lite_blind": "this project's own small video network, which was trained for unknown blur, noise and compression and needs no download",
}
"""Pretrained weights in the order of preference, each with the reason."""


def choose() -> tuple[str, str]:
    """The first of `PREFERRED` that is on this machine or can be downloaded, and a sentence that says which and why.

    Raises:
        VSRError: a file is not the published one.
    """
    missing: dict[str, Missing] = {}
    for name, reason in PREFERRED.items():
        try:
            resolve(name)
        except Missing as error:
            missing[name] = error
            continue
        instead = f" ({' and '.join(missing)} cannot be downloaded)" if missing else ""
        return (
            name,
            f"No --weights: using {name}{instead}, {reason}. `vsr weights` lists others, and `vsr tune` trains one for your clip.",
        )
    raise VSRError(
        f"no network is chosen by --weights or --method, and the default is missing: {next(iter(missing.values()))}"
    )
