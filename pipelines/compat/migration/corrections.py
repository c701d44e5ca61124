"""Keeps the trainings outdated whose weights a corrected fault changes."""

from __future__ import annotations

from pathlib import Path

from pipelines.params import Params
from pipelines.params.rising_rates import rate_rose
from pipelines.runtime.dependencies import fingerprints
from pipelines.runtime.dvc.lockfile import Entry
from pipelines.support.disk import digests
from pipelines.workspace import costs


def changed_trainings(loaded: Params) -> set[str]:
    """The stages whose recipe trains differently today than in the releases up to 0.8."""
    return {stage for stage, recipe in costs.schedules(loaded).items() if rate_rose(recipe)}


def outdate(entry: Entry) -> None:
    """Give a training's entry of dvc.lock a recipe's fingerprint that no workspace has, in place."""
    for dependency in entry["deps"]:
        if Path(dependency["path"]).parent in (fingerprints.PROFILES, fingerprints.STARTS):
            dependency["md5"] = digests.md5(b"a learning rate that rose towards final_rate")
