"""Logs viewer studies to MLflow: one run per suite and state of its votes."""

from __future__ import annotations

from collections.abc import Iterable

from pipelines.report.viewers.preferences import METHOD, Study
from pipelines.runtime import tracking
from pipelines.support.disk import digests

VIEWERS = "vsr/viewers"


def log(studies: Iterable[Study]) -> None:
    """Log each viewer study as an MLflow run, and tag its suite's earlier runs as not current.

    Raises:
        VSRError: MLflow does not answer or reports an error.
    """
    for study in studies:
        run = tracking.Run.find_or_create(
            name=study.suite,
            run_key=digests.of_text(repr(study))[:16],
            params={"suite": study.suite},
            tags={"vsr.current": "true", "mlflow.note.content": f"{study.summary} {METHOD}"},
            inputs=[],
            experiment=VIEWERS,
        )
        run.metrics(0, _metrics(study))
        run.finish("FINISHED")
        earlier = {
            other: tags
            for other, tags in tracking.find_runs(VIEWERS, "tags.`vsr.current` = 'true'").items()
            if other != run and tags["mlflow.runName"] == study.suite
        }
        tracking.supersede(earlier)


def _metrics(study: Study) -> dict[str, float]:
    """Each method's preference rate and score with their intervals, and each metric's agreement."""
    values = {}
    for kind, estimates in (("preferred", study.rates), ("score", study.scores)):
        for method, estimate in estimates.items():
            for ending, value in zip(("", "_low", "_high"), estimate, strict=True):
                if value is not None:
                    values[f"{kind}{ending}/{method}"] = value
    for metric, share in study.agreement.items():
        values[f"agreement/{metric}"] = share
    return values
