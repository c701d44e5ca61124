"""Stages as the tracking sees them."""

from __future__ import annotations

from pathlib import Path

from pipelines.runtime.dvc.lineage import Stage

DIGEST = "d41d8cd98f00b204e9800998ecf8427e.dir"


def stage(name: str, work: Path) -> Stage:
    work.mkdir(parents=True, exist_ok=True)
    return Stage(name, work, f"key of {name}", {}, {"data/lr/parallax/bi_x4": DIGEST}, (), work)
