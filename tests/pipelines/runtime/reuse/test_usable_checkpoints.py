"""Which checkpoints a training goes on from. tests/e2e/test_continued_training.py trains."""

import pytest

from pipelines import params
from pipelines.runtime import cleanup
from pipelines.runtime.dvc import lineage
from pipelines.runtime.reuse import training_plan, usable_checkpoints
from pipelines.training.optimisation import own_schedule, schedules
from tests.support.moving import training
from tests.support.paper_pipeline import PaperPipeline


def periods(*lengths):
    return {"periods": [{"iterations": length, "weight": 1} for length in lengths]}


def key_of(pipeline):
    return pipeline.today().key(pipeline.stage("train"))


def label_of(pipeline, is_extensible=True, point=None):
    key = key_of(pipeline)
    iterations = key.settings[usable_checkpoints.ITERATIONS]
    digests = key.digest, usable_checkpoints.procedure_of(key)
    return usable_checkpoints.Label(
        "train@net", "0", *digests, iterations, is_extensible, [], point
    )


@pytest.mark.parametrize(
    ("changes", "goes_on"),
    [
        ({}, True),
        ({"iterations": 5, **periods(2, 3)}, True),
        ({"iterations": 5, **periods(5)}, False),
        ({"iterations": 5, **periods(1, 4)}, False),
        ({"iterations": 5, **periods(2, 3), "batch": 4}, False),
        ({"iterations": 1, **periods(1)}, False),
    ],
)
def test_only_a_training_with_the_same_first_steps_goes_on(changes, goes_on):
    pipeline = PaperPipeline()
    pipeline.profile["training"] |= periods(2)
    label = label_of(pipeline.run())
    pipeline.profile["training"] |= changes
    pipeline.clips["d"] = "test", "fox"
    assert label.leads_to(key_of(pipeline)) == goes_on
    pipeline.clips["e"] = "validation", "elk"
    assert not label.leads_to(key_of(pipeline))


@pytest.mark.parametrize(
    ("changes", "is_extensible"),
    [
        ({}, False),
        ({"schedule": "constant", "warmup": 9}, True),
        ({"final_rate": 1e-3}, True),
        ({"final_rate": 1e-3, "groups": [{"prefix": "a.", "rate": 2, "frozen": 0}]}, False),
    ],
)
def test_a_schedule_is_extensible_if_its_first_rates_stay(changes, is_extensible):
    recipe = training(**changes)
    rates = []
    for length in 4, 8:
        rates.append([schedules.rate(recipe, length, 3, each) for each in recipe.group_factors])
    assert (rates[0] == rates[1]) == is_extensible
    assert schedules.has_cosine_over_all_steps(recipe) != is_extensible


@pytest.mark.parametrize(
    ("name", "options", "depends"),
    [
        ("StepLR", {"step_size": 2}, False),
        ("OneCycleLR", {}, True),
        ("OneCycleLR", {"total_steps": 99}, False),
    ],
)
def test_a_scheduler_that_is_told_the_length_depends_on_it(name, options, depends):
    recipe = training(schedule={"code": f"torch.optim.lr_scheduler.{name}", "options": options})
    assert own_schedule.depends_on_length(recipe, recipe.iterations) == depends


def test_a_longer_cosine_starts_again_and_the_plan_says_why():
    pipeline = PaperPipeline().run()
    label = label_of(pipeline, is_extensible=False)
    pipeline.profile["training"]["iterations"] = 5
    assert not label.leads_to(key_of(pipeline))
    recipe = params.Training.model_validate(pipeline.profile["training"])
    why = training_plan._why_not_continued(pipeline.today(), pipeline.stage("train"), recipe)
    assert "follows a cosine over all `iterations`" in why


def test_cleaning_keeps_the_checkpoint_of_a_point(tmp_path, monkeypatch):
    monkeypatch.setattr(lineage, "run_keys", lambda root: (set(), set()))
    point, stale = tmp_path / lineage.WORK / "point", tmp_path / lineage.WORK / ("0" * 16)
    for folder in point, stale:
        folder.mkdir(parents=True)
        (folder / "last.pt").touch()
    label_of(PaperPipeline(), point="rate-1").write(point)
    assert [removed.key for removed in cleanup.clean(tmp_path)] == [stale.name]
    assert cleanup.interrupted_points(tmp_path) == {point: "rate-1"}
