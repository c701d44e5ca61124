"""Stage `score`: compares the restored frames of a test pair with the HR frames."""

from __future__ import annotations

from pipelines.clips.store import Store
from pipelines.evaluation import results
from pipelines.graph.kinds.score import RESTORED, SCORE
from pipelines.runtime.tracking.ahead import importing_ahead
from stages.common import Job, check_data, main


def run(job: Job) -> None:
    """Write a method's scores on a pair to `results/<method>/<corpus>/<degradation>`."""
    check_data(job, RESTORED)
    about = results.Restored.model_validate(Store(job.path(RESTORED)).about)
    if not about.applicable:  # nothing to resume or log: skip the run key and the slow imports
        results.write(job.output, results.Result(**about.model_dump()), [], {})
        print(f"{job.label}: not applicable, {about.reason}")
        return
    with importing_ahead() as log:
        from stages.evaluation.score_clips import score_and_log

        score_and_log(job, log)


if __name__ == "__main__":
    main(SCORE, run)
