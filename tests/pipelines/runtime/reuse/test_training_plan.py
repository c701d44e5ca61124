"""The plan of trainings. tests/e2e/test_random_edits.py compares it with real runs."""

from pipelines import params
from pipelines.runtime.reuse import training_plan
from tests.support import choices


def test_an_experiment_without_a_training_is_not_announced_as_one():
    plan = training_plan.make(params.ROOT, choices.systems(), ["train@cascade_raft", "report"])
    assert (plan.lines, plan.reused) == ([], {"train@cascade_raft"})
