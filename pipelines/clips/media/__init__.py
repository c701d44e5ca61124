"""Footage on disk, in the order of its way through a command: `source` opens and reads it, `editing` takes a part of it or makes it
progressive, and `destination` writes new frames."""

from __future__ import annotations

from pipelines.clips.media.destination import (
    Target,
    Writing,
    check_destination,
    side_multiples,
    write_like,
)
from pipelines.clips.media.source import (
    Footage,
    Reading,
    check_exists,
    holds_images,
    open_images,
    open_source,
)

__all__ = [
    "Footage",
    "Reading",
    "Target",
    "Writing",
    "check_destination",
    "check_exists",
    "holds_images",
    "open_images",
    "open_source",
    "side_multiples",
    "write_like",
]
