"""Keeps a local Ray cluster on 127.0.0.1. On Linux, Ray would listen on all interfaces."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager

from ray._private import ray_constants

from pipelines.runtime.resources import JOINABLE
from pipelines.runtime.shortcuts import KNOWN
from pipelines.support.errors import VSRError
from pipelines.support.patching import replaced, with_items


@contextmanager
def on_loopback() -> Iterator[None]:
    """Make Ray use the loopback address during the block, in this process and its children.

    Does nothing if the user has set the variable that `JOINABLE` names.

    Raises:
        VSRError: this version of Ray lacks the setting.
    """
    if JOINABLE in os.environ:
        yield
        return
    if not hasattr(ray_constants, "ENABLE_RAY_CLUSTER"):
        raise VSRError(
            f"this version of Ray cannot be kept on 127.0.0.1: install ray=={KNOWN['ray']}, or set "
            f"{JOINABLE}=1 to let it listen on all interfaces."
        )
    # In this process, Ray has already read the variable at import.
    with (
        with_items(os.environ, {JOINABLE: "0"}),
        replaced(ray_constants, "ENABLE_RAY_CLUSTER", False),
    ):
        yield
