"""Makes DVC run the stage `report` for two causes that are none of its dependencies.

A result can become outdated, or current again, without a change of its bytes. And the stage brings
MLflow up to date, whose store may be a new one.
"""

from __future__ import annotations

import os
from pathlib import Path

from pipelines.support import atomic, digests

_MIRRORED = Path(".vsr", "mirrored")
"""Identifies the MLflow store that the stage last wrote to."""


def invalidate(root: Path) -> None:
    """Add a file to the report, which DVC then makes again."""
    if (root / "report").is_dir():
        (root / "report" / "stale").touch()


def refresh(root: Path) -> None:
    """`invalidate` a report that has outdated results, or that went to another MLflow store."""
    mirrored = root / _MIRRORED
    moved = mirrored.is_file() and mirrored.read_text() != _store(root)
    if moved or (root / "report" / "outdated.csv").is_file():
        invalidate(root)


def note_mirrored(root: Path) -> None:
    """Record that today's MLflow store has the workspace's results."""
    atomic.write(root / _MIRRORED, _store(root).encode())


def _store(root: Path) -> str:
    uri = os.environ.get("MLFLOW_TRACKING_URI") or "sqlite:///mlflow.db"
    exists = not uri.startswith("sqlite:") or (root / uri.removeprefix("sqlite:///")).is_file()
    return digests.of_text(f"{uri.rpartition('@')[2]} {exists}")  # without credentials
