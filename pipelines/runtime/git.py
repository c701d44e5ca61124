"""Asks git about a workspace."""

from __future__ import annotations

import subprocess
from pathlib import Path


def git(root: Path, *arguments: str) -> str | None:
    """Return the output of a git command in `root`; None if git is missing or the command fails."""
    try:
        process = subprocess.run(
            ["git", "-C", str(root), *arguments],
            capture_output=True,
            encoding="utf-8",
            errors="replace",
            timeout=30,
        )
    except OSError, subprocess.TimeoutExpired:
        return None
    return process.stdout.strip() if process.returncode == 0 else None
