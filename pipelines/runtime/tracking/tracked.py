"""Logs the stages to MLflow: one run per training, evaluation, measurement and report.

| experiment | a run is | its metrics |
|---|---|---|
| `vsr/methods` | the training of a network, or a baseline that is a suite's best | curves by step |
| `vsr/evaluations` | a method on a test pair | the same few for all methods, forming a table |
| `vsr/measurements` | a method on the frame size of a corpus | time, memory and operations |
| `vsr/reports` | a state of all results | none; the report is its artifact |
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
