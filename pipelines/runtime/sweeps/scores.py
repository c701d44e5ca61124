"""Reads the validation scores of a workspace or of a commit, for the table of `dvc exp show`.

DVC reads metrics only from the files that dvc.yaml lists, and those come from the report. A sweep
that stops after training has no report, so its scores are taken from the networks' records.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import replace
from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pipelines.graph.registry import creates_by_training
from pipelines.graph.stage_name import StageName
from pipelines.support import layout

if TYPE_CHECKING:
    from dvc.repo import Repo
    from dvc.repo.experiments.serialize import ExpRange

_KEY = "validation_psnr"
_NETWORKS = layout.TRAINED
_OF_REPORT = Path(f"{layout.REPORT}/dvc/metrics")


def with_validation(repo: Repo, metrics: Mapping[str, Any]) -> dict[str, Any]:
    """Return DVC's metrics with a leading column `<experiment>.validation_psnr` for each training.

    The report's scores of a method are left out if they are those of an earlier training.

    Args:
        repo: DVC's repository, switched to the commit in question.
        metrics: for each file of metrics, `{"data": values}` or `{"error": exception}`.
    """
    scores = _read(repo)
    columns = {name: {_KEY: psnr} for name, psnr in scores.items() if psnr is not None}
    shown: dict[str, Any] = {_NETWORKS: {"data": columns}}
    for file, content in metrics.items():
        method = Path(file).stem
        if Path(file).parent == _OF_REPORT and "data" in content:
            test_scores = dict(content["data"])
            reported = test_scores.pop(_KEY, None)
            if method not in scores or (reported is not None and reported == scores[method]):
                shown[file] = {"data": test_scores}
        else:
            shown[file] = content
    return shown


def without_scores(points: dict[str, list[ExpRange]]) -> dict[str, list[ExpRange]]:
    """Remove all metrics from DVC's rows of failed or running points, in place; return the rows.

    Such a point still has the dvc.lock and the report of the workspace that it was queued in.
    """
    for point in chain.from_iterable(points.values()):
        for state in point.revs:
            if state.data:
                state.data = replace(state.data, metrics={})
    return points


def _read(repo: Repo) -> dict[str, float | None]:
    """The validation PSNR of each finished training that has one, by its experiment's name.

    It is None if the network was trained with other params than the commit has, as after a failure.
    """
    from dvc.exceptions import DvcException

    scores: dict[str, float | None] = {}
    for stage in repo.index.stages:
        name = StageName(getattr(stage, "name", None) or "")
        if not creates_by_training(name.kind) or not stage.outs[0].hash_info:
            continue
        try:
            record = json.loads(repo.dvcfs.read_bytes(f"/{_NETWORKS}/{name.key}/model.json"))
        except DvcException, OSError, ValueError:  # it was not pulled; DVC then shows a dash
            continue
        if any(dependency.status() for dependency in stage.params):
            scores[name.key] = None
        elif _KEY in record:
            scores[name.key] = record[_KEY]
    return scores
