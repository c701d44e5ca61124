"""Stages without DVC."""

from __future__ import annotations

from pathlib import Path

from pipelines.graph.registry import kind_of
from pipelines.graph.stage_name import StageName
from pipelines.runtime.dvc.lineage import Stage
from stages.common import Job

DIGEST = "d41d8cd98f00b204e9800998ecf8427e.dir"


def stage(name: str, work: Path) -> Stage:
    work.mkdir(parents=True, exist_ok=True)
    return Stage(name, work, f"key of {name}", {}, {"data/lr/parallax/bi_x4": DIGEST}, (), work)


def job(name, root, loaded=None):
    """What a stage's module gets from its command line, with these params or the workspace's."""
    made = Job(kind_of(name), tuple(StageName(name).keys), root=root)
    if loaded:
        vars(made)["loaded"] = loaded
    return made
