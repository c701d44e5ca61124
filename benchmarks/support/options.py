"""Types of options that several benchmarks have, for `argparse`."""

from __future__ import annotations

from pathlib import Path


def frame_size(text: str) -> tuple[int, int]:
    """Height and width of frames from `HxW`."""
    height, width = (int(side) for side in text.split("x"))
    return height, width


def named_path(text: str) -> tuple[str, Path]:
    """A name and its file or folder from `NAME=PATH`."""
    name, path = text.split("=", 1)
    return name, Path(path)
