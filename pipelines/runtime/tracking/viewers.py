"""Logs viewer studies to MLflow: one run per suite and state of its votes."""

from __future__ import annotations

from collections.abc import Iterable

from pipelines.report.viewers.preferences import METHOD, Study
from pipelines.runtime import tracking
from pipelines.support import digests

VIEWERS = "vsr/viewers"


def log(studies: Iterable[Study]) -> None:
    """Log each study, and tag the suite's other runs as not current. Raises `VSRError` like `Run`."""
    for study in studies:
        run = tracking.Run.find_or_create(
            name=study.suite,
            run_key=digests.of_text(repr(study))[:16],
            params={"suite": study.suite},
            tags={"vsr.current": "true", "mlflow.note.content": f"{study.summary} {METHOD}"},
            inputs=[],
            experiment=VIEWERS,
        )
        values = {
            f"{kind}{end}/{method}": value
            for kind, estimates in (("preferred", study.rates), ("score", study.scores))
            for method, estimate in estimates.items()
            for end, value in zip(("", "_low", "_high"), estimate, strict=True)
            if value is not None
        }
        run.metrics(
            0, values | {f"agreement/{name}": share for name, share in study.agreement.items()}
        )
        run.finish("FINISHED")
        earlier = {
            other: tags
            for other, tags in tracking.find_runs(VIEWERS, "tags.`vsr.current` = 'true'").items()
            if other != run and tags["mlflow.runName"] == study.suite
        }
        tracking.supersede(earlier)
