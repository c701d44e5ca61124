"""Reads the validation scores of a workspace or of a commit, for the table of `dvc exp show`.

DVC reads metrics only from the files that dvc.yaml lists, and those come from the report. A sweep
that stops after training has no report, so its scores are taken from the networks' records.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pipelines.runtime.dvc.stage_name import StageName

if TYPE_CHECKING:
    from dvc.repo import Repo

_KEY = "validation_psnr"
_NETWORKS = "data/trained"
_OF_REPORT = Path("report/dvc/metrics")


def with_validation(repo: Repo, metrics: Mapping[str, Any]) -> dict[str, Any]:
    """Return DVC's metrics with a leading column `<experiment>.validation_psnr` for each training.

    The report's scores of a method are left out if they are those of an earlier training.

    Args:
        repo: DVC's repository, switched to the commit in question.
        metrics: for each file of metrics, `{"data": values}` or `{"error": exception}`.
    """
    scores = _read(repo)
    columns = {name: {_KEY: psnr} for name, psnr in scores.items()}
    shown: dict[str, Any] = {_NETWORKS: {"data": columns}}
    for file, content in metrics.items():
        method = Path(file).stem
        if Path(file).parent == _OF_REPORT and "data" in content:
            test_scores = dict(content["data"])
            reported = test_scores.pop(_KEY, None)
            if method not in scores or reported == scores[method]:
                shown[file] = {"data": test_scores}
        else:
            shown[file] = content
    return shown


def _read(repo: Repo) -> dict[str, float]:
    """The validation PSNR of each finished training that has one, by its experiment's name."""
    from dvc.exceptions import DvcException

    scores = {}
    for stage in repo.index.stages:
        name = StageName(getattr(stage, "name", None) or "")
        if name.group != "train" or not stage.outs[0].hash_info:
            continue
        try:
            record = json.loads(repo.dvcfs.read_bytes(f"/{_NETWORKS}/{name.key}/model.json"))
        except (DvcException, OSError, ValueError):  # it was not pulled; DVC then shows a dash
            continue
        if _KEY in record:
            scores[name.key] = record[_KEY]
    return scores
