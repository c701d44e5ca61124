"""A training records that its batch normalisation saw only parts of the batch."""

from types import SimpleNamespace

import pytest
import torch
from torch import nn

from pipelines.report.analysis import alike
from pipelines.runtime.ray import devices_used, trainer
from pipelines.training.learners import Learner
from tests.support.moving import training

RECIPE = training(iterations=2, batch=4, groups=[])


def task_with(layer):
    network = nn.Sequential(nn.Linear(3, 3), layer)
    return SimpleNamespace(
        learners=[Learner("restorer", network, RECIPE)],
        frozen={},
        views=[],
        validate=None,
        batch=lambda step, indices, device: {"samples": torch.rand(len(indices), 3)},
        loss=lambda name, batch: {"loss": network(batch["samples"]).square().mean()},
        summary=lambda found, step: ({}, {}),
    )


@pytest.mark.parametrize(("microbatch", "ran_on"), [(2, f"cpu+{alike._IN_PARTS}2"), (4, "cpu")])
def test_a_microbatch_is_recorded_with_the_device(microbatch, ran_on, tmp_path, monkeypatch):
    monkeypatch.setenv("VSR_IN_PROCESS", "1")
    monkeypatch.setenv("VSR_GPUS", "0")
    monkeypatch.setenv("VSR_TRAIN_MICROBATCH", str(microbatch))
    # These would change the whole process.
    monkeypatch.setattr(trainer.numerics, "configure_training", lambda *_: None)
    monkeypatch.setattr(trainer, "keep_freed_memory", lambda: None)
    trainer.run(lambda: task_with(nn.BatchNorm1d(3)), RECIPE, name="run", storage=tmp_path)
    assert devices_used.of(tmp_path / "run") == ran_on


@pytest.mark.parametrize(
    ("layer", "world", "microbatch", "samples"),
    [
        (nn.BatchNorm1d(3), 3, None, 3),
        (nn.BatchNorm1d(3), 2, 2, 2),
        (nn.BatchNorm1d(3).eval(), 2, 2, 8),
        (nn.GroupNorm(1, 3), 2, 2, 8),
        (nn.SyncBatchNorm(3), 3, None, 8),
        (nn.SyncBatchNorm(3), 2, 2, 4),
    ],
)
def test_the_samples_of_eight_that_a_layer_sees(layer, world, microbatch, samples):
    assert trainer._normalised_together(task_with(layer), 8, world, microbatch) == samples
