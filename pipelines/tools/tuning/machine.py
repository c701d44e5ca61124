"""The cores and the device that `vsr tune` may use."""

from __future__ import annotations

import os

from pipelines.restoring import devices
from pipelines.support import settings
from pipelines.support.errors import VSRError
from pipelines.support.machine.cpu import all_threads


def cores() -> int:
    """`VSR_WORKERS`, else one per physical core."""
    return settings.WORKERS.get() or all_threads()


def device() -> str:
    """`cpu` under `VSR_GPUS=0`, else the fastest device of this machine.

    Raises:
        VSRError: `VSR_GPUS` asks for a GPU, and there is neither one nor a cluster.
    """
    wanted = settings.GPUS.get()
    chosen = "cpu" if wanted == 0 else devices.choose(None)
    if wanted and chosen != "cuda" and not os.environ.get("RAY_ADDRESS"):
        raise VSRError(f"VSR_GPUS is {wanted}, but this machine has no usable GPU: unset it.")
    return chosen
