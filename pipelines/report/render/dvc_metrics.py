"""Writes the files for `dvc metrics` and `dvc plots`, which dvc.yaml lists under those keys."""

from __future__ import annotations

import json
import math
from collections.abc import Collection, Mapping, Sequence
from pathlib import Path
from typing import Any

from pipelines.evaluation.results import Cell
from pipelines.params import Params
from pipelines.report.analysis import marks
from pipelines.report.analysis.lineup import Lineup
from pipelines.support import layout
from pipelines.training.monitoring import Points

VALIDATION = "validation_psnr"
"""The key of the validation score, here and in the record of a trained network."""


def write(
    cells: Sequence[Cell], params: Params, out: Path, trainings: Mapping[str, Points] | None = None
) -> None:
    """Write `metrics/<method>.json`, `scores.json` and `curves.json`.

    Scores are by each corpus's first protocol.

    `metrics/<method>.json` has the metrics that the suites show, as
    `corpus: {degradation: {metric: value}}`, so that `dvc metrics show` prints a line for each
    method. It begins with `validation_psnr` if the method was trained with validation clips.
    `scores.json` has a row with all metrics and the cost of each result, and `curves.json` one
    with the PSNR of each validation of each training.

    If a method has marks, such as `other budget: steps`, its metrics have them under `marked as`. One
    that diverged has only those. In the two other files they follow its name, which is all that
    the legends of DVC's plots show.

    Args:
        cells: the results, in output order.
        params: params.yaml, which names the suites' metrics.
        out: the folder to create.
        trainings: the curves of each method's training.
    """
    shown: list[str] = []
    for suite in params.suites.values():
        shown += suite.metrics
    rows: list[dict[str, object]] = []
    by_method: dict[str, dict[str, Any]] = {}
    found = marks.of_results(Lineup(params), cells)
    of_method: dict[str, dict[str, None]] = {}
    for (method, *_), each in found.items():
        of_method.setdefault(method, {}).update(dict.fromkeys(each.texts))
    for cell in cells:
        if not cell.applicable or cell.lead_protocol is None:
            continue
        scores = cell.complete_metrics(cell.lead_protocol)
        kept = {name: scores[name] for name in shown if name in scores}
        if cell.method not in by_method:
            by_method[cell.method] = _validation_score(cell)
        by_method[cell.method].setdefault(cell.corpus, {})[cell.degradation] = kept
        own = found.get((cell.method, cell.corpus, cell.degradation), marks.Marks())
        row = {
            "method": _marked(cell.method, own.texts),
            "pair": f"{cell.corpus}/{cell.degradation}",
            "protocol": cell.lead_protocol,
            **scores,
        }
        if cell.cost:
            row |= {"parameters": cell.cost.parameters, "gmacs": cell.cost.gmacs}
        if cell.timing:
            row["seconds_per_frame"] = cell.timing.seconds_per_frame
        rows.append(row)
    for method, texts in of_method.items():
        # The space keeps it apart from the name of any corpus.
        by_method.setdefault(method, {})["marked as"] = "; ".join(texts)
    (out / "metrics").mkdir(parents=True, exist_ok=True)
    for method, method_scores in by_method.items():
        _write(out / "metrics" / f"{method}.json", method_scores)
    _write(out / "scores.json", rows)
    curves = {
        _marked(method, of_method.get(method, ())): points
        for method, points in (trainings or {}).items()
    }
    _write(out / "curves.json", _curve_rows(curves))


def _marked(method: str, texts: Collection[str]) -> str:
    return f"{method} [{'; '.join(texts)}]" if texts else method


def _curve_rows(trainings: Mapping[str, Points]) -> list[dict[str, object]]:
    """A row for each finite PSNR in the curves; `split` says which clips it was measured on."""
    rows: list[dict[str, object]] = []
    for method, points in trainings.items():
        for step in sorted(points):
            for name, value in points[step].items():
                split, _, metric = name.partition("/")
                if metric == "psnr" and math.isfinite(value):
                    rows.append({"method": method, "split": split, "step": step, "psnr": value})
    return rows


def _validation_score(cell: Cell) -> dict[str, Any]:
    """The validation score of the training behind a result; empty if its record has none."""
    root = cell.folder.parents[3]  # results/<method>/<corpus>/<degradation>
    file = root / layout.TRAINED / cell.method / "model.json"
    if not file.is_file():
        return {}
    record = json.loads(file.read_bytes())
    psnr = record.get(VALIDATION, math.nan)
    is_its_training = record.get("run_key") == cell.run_key
    return {VALIDATION: psnr} if is_its_training and math.isfinite(psnr) else {}


def _write(path: Path, content: object) -> None:
    path.write_text(
        json.dumps(content, indent=2, allow_nan=False) + "\n", encoding="utf-8", newline="\n"
    )
