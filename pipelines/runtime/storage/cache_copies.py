"""Counts the copies of each output on a workspace's disk, since DVC's cache may hold a second."""

from __future__ import annotations

import tempfile
from pathlib import Path

ADVICE = "DVC's cache holds a copy of each output; `dvc config cache.type hardlink,copy` saves it"


def copies(root: Path) -> int:
    """2 if DVC copies new output folders into a cache on the workspace's disk, otherwise 1.

    Only the first `cache.type` counts: where `reflink` fails, as on ext4, DVC keeps the copy.
    """
    from dvc.config import Config
    from dvc.fs import system

    settings = Config(str(root / ".dvc"))["cache"]
    cache = Path(settings.get("dir") or root / ".dvc" / "cache")
    existing = next(folder for folder in (cache, *cache.parents) if folder.exists())
    first, *_ = settings.get("type") or ["reflink"]
    if first in ("hardlink", "symlink") or existing.stat().st_dev != root.stat().st_dev:
        return 1
    if first == "copy":
        return 2
    with tempfile.TemporaryDirectory(dir=existing) as folder:
        (probe := Path(folder, "probe")).write_bytes(b"0")
        try:
            system.reflink(str(probe), f"{probe}.clone")
        except OSError:
            return 2
    return 1
