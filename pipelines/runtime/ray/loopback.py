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
    """Make Ray use the loopback address during the block, in this process and its children.

    Does nothing if the user has set the variable that `JOINABLE` names.
    """
    if JOINABLE in os.environ:
        yield
        return
    os.environ[JOINABLE] = "0"
    try:
        # In this process, Ray has already read the variable at import.
        with patch.object(ray_constants, "ENABLE_RAY_CLUSTER", False, create=True):
            yield
    finally:
        del os.environ[JOINABLE]
