"""Chooses the weights that restore footage when the user names none."""

from __future__ import annotations

from pipelines.support.errors import VSRError
from pipelines.weights.files import Missing, resolve

PREFERRED = {
    "realesr_general_x4v3": (
        "Real-ESRGAN's compact network, which was trained for unknown blur, noise and compression "
        "and is fast on a CPU"
    ),
    "lite_blind": (
        "this project's own small video network, which was trained for unknown blur, noise and "
        "compression and needs no download"
    ),
}
"""Pretrained weights in order of preference, each with a description for the user."""


def choose() -> tuple[str, str]:
    """Return the name of the first available `PREFERRED` weights, and a message on that choice.

    Downloads the weights if necessary.

    Raises:
        VSRError: a local file has the wrong checksum, or none of the weights is available.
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
            f"No --weights: using {name}{instead}, {reason}. `vsr weights` lists others, and `vsr "
            "tune` trains one for your clip.",
        )
    raise VSRError(
        "no network is chosen by --weights or --method, and the default is missing: "
        f"{next(iter(missing.values()))}"
    )
