"""Reads and writes footage on disk.

A command uses the modules in this order: `source` opens and reads a clip, `edits` trims or
deinterlaces it, and `destination` writes the new frames.
"""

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

# With this list, a stage's fingerprint has only the modules behind the names that it uses.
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
