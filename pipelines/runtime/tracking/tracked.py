"""Logs the stages to MLflow: one run per training, evaluation, measurement and report.

| experiment | a run is | its metrics |
|---|---|---|
| `vsr/methods` | the training of a network, or a baseline that is a suite's best | curves by step |
| `vsr/evaluations` | a method on a test pair | the same few for all methods, forming a table |
| `vsr/measurements` | a method on the frame size of a corpus | time, memory and operations |
| `vsr/reports` | a state of all results | none; the report is its artifact |
| `vsr/rankings` | a git branch | none; the page that `vsr ui` opens is its artifact |

Besides the tags of docs/mlflow.md, a run may have these:

- `vsr.run_key` identifies it, and `vsr.network` the training behind an evaluation.
- `vsr.trained_on` is the corpus and degradation that a tested network was trained on.
- `vsr.kept_step` is the step whose weights a training kept. `vsr.reused` and `vsr.continues` name
  the run from which it took its weights or its checkpoint.
- `vsr.steps_before` is the step at which the curves of a later stage of training begin.
- `vsr.verdict.psnr` and `vsr.published.psnr` compare a score with a published figure.
- `vsr.device` and `vsr.scoring_device` say where the network and the metrics ran.
- `vsr.skipped` names the metrics that could not be computed.
"""

from pipelines.runtime.tracking.membership import of_suite
from pipelines.runtime.tracking.model_registry import MODEL, best
from pipelines.runtime.tracking.report_run import REPORTS, report
from pipelines.runtime.tracking.stage_runs import (
    EVALUATIONS,
    MAX_METRICS,
    MEASUREMENTS,
    METHODS,
    measurement,
    outcome_tags,
    scores,
    training,
)
