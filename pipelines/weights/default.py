"""The network that restores footage if none is named."""

from __future__ import annotations

from pipelines.support.errors import VSRError
from pipelines.weights.files import Missing, resolve

PREFERRED = {
    "realesr_general_x4v3": "Real-ESRGAN's compact network, which was trained for unknown blur, noise and compression and is fast on a CPU",
    "basicvsr_vimeo90k_bi_basicsr": "BasicVSR, which uses neighbouring frames but was trained on clean footage only",
    "smfanet_df2k": "SMFANet, which is fast but was trained on clean images only",
}
"""Pretrained weights in the order of preference, each with the reason."""


def choose() -> tuple[str, str]:
    """The first of `PREFERRED` that is on this machine or can be downloaded, and a sentence that says which and why.

    Raises:
        VSRError: there is none.
    """
    missing: dict[str, Missing] = {}
    for name, reason in PREFERRED.items():
        try:
            resolve(name)
        except Missing as error:
            missing[name] = error
            continue
        instead = f" ({' and '.join(missing)} cannot be downloaded)" if missing else ""
        return name, f"No --weights: using {name}{instead}, {reason}. `vsr weights` lists others, and `vsr pick` recommends one."
    raise VSRError(f"no network is chosen by --weights or --method, and the default is missing: {next(iter(missing.values()))}")
