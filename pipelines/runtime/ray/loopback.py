"""Keeps a local Ray cluster on 127.0.0.1. On Linux, Ray would listen on all interfaces."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from unittest.mock import patch

from ray._private import ray_constants

from pipelines.runtime.resources import JOINABLE


@contextmanager
def on_loopback() -> Iterator[None]:
    """During the block, Ray uses the loopback address in this process and in those that it starts, unless the user has set `JOINABLE`."""
    if JOINABLE in os.environ:
        yield
        return
    os.environ[JOINABLE] = "0"
    try:
        with patch.object(
            ray_constants, "ENABLE_RAY_CLUSTER", False, create=True
        ):  # this process read the variable at import
            yield
    finally:
        del os.environ[JOINABLE]
