"""`drop_frames`: a network that doubles the frame rate trains on stored clips with all frames."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
import torch

from pipelines.clips.store import Store
from pipelines.degradations.resize import bicubic
from pipelines.params import Profile, Training
from pipelines.runtime.dependencies import code_deps
from pipelines.support.errors import VSRError
from pipelines.training import loop
from pipelines.training.batches import inner_tasks
from pipelines.training.batches.batch import CPU
from pipelines.training.batches.dropped_frames import as_fed
from pipelines.training.batches.samplers import Stored
from pipelines.training.tasks import restoration_task
from tests.support.moving import training
from tests.support.networks.space_time import LOSSES, SECOND, TINY, degraded, hr_clips, lively

pytestmark = pytest.mark.usefixtures("one_thread")

META = {"steps": 1, "rate": 0.01, "order": 1}
BICUBIC = {"op": "bicubic", "scale": 4}
WALKING = {"low": 0.2, "high": 0.6, "walk": 0.2}
STREAK = {
    "op": "anisotropic",
    "sigma_x": 3,
    "sigma_y": 0.6,
    "theta": WALKING,
    "size": 13,
    "scale": 4,
}
BLURRED = {
    "op": "blur",
    "shares": {"aniso": 1},
    "smallest": 13,
    "largest": 13,
    "sigma": {"low": 0.3, "high": 4},
    "theta": WALKING,
}
FIT = {"op": "fit", "scale": 4, "modes": ["area"]}
JPEG = {"op": "jpeg", "quality": 30}


@pytest.fixture(scope="module")
def hr(tmp_path_factory: pytest.TempPathFactory) -> Store:
    return hr_clips(tmp_path_factory.mktemp("hr"))


@pytest.fixture(scope="module")
def lr(hr: Store, tmp_path_factory: pytest.TempPathFactory) -> Store:
    return degraded(hr, tmp_path_factory.mktemp("lr"), "compressed", [BICUBIC, JPEG])


def recipe(**changes: object) -> Training:
    settings = {"drop_frames": True, "clip_length": 5, "crop": 8, "batch": 2, "iterations": 2}
    return training(**{**settings, "groups": [], "losses": LOSSES, "ema": None, **changes})


@pytest.mark.parametrize("length", [5, 6])
def test_it_gets_the_sample_of_a_spatial_method(hr: Store, lr: Store, length: int) -> None:
    spatial = Stored(recipe(clip_length=length, drop_frames=None), hr, lr)
    task = restoration_task(
        "ada_vsr", TINY["ada_vsr"], recipe(clip_length=length), hr.path, lr.path
    )
    whole, fed = spatial.batch(3, [0, 1]), task.batch(3, [0, 1])
    assert torch.equal(fed["lr"], whole["lr"][:, [0, 2, 4]])
    assert torch.equal(fed["between"], whole["lr"][:, :5])
    assert torch.equal(fed["hr"], whole["hr"][:, :5])
    whole, fed = spatial.middle(spatial.views[0]), task.source.middle(task.views[0], CPU)
    assert torch.equal(fed["lr"], whole["lr"][[0, 2, 4]])
    assert torch.equal(fed["hr"], whole["hr"][:5])


@pytest.mark.parametrize("meta", [None, META])
def test_it_trains_and_validates(hr: Store, lr: Store, meta: object) -> None:
    task = restoration_task("ada_vsr", TINY["ada_vsr"], recipe(meta=meta), hr.path, lr.path)
    before = [weight.clone() for weight in task.network.parameters()]
    loop.fit(task, task.training)
    assert not all(map(torch.equal, before, task.network.parameters(), strict=True))
    _, compared = task.validate(task.network.eval(), task.views[0], CPU)
    assert compared.restored > 10


@pytest.mark.parametrize("steps", [[STREAK], [BLURRED, FIT], [BLURRED, BICUBIC]])
def test_the_inner_degradation_turns_a_flipped_hr_crop_into_its_lr_crop(
    hr: Store, tmp_path: Path, steps: list[dict[str, Any]]
) -> None:
    source = Stored(recipe(crop=12, reverse=True), hr, degraded(hr, tmp_path, "blurred", steps))
    orientations = set()
    for index in range(24):
        sample, origin = source.batch(0, [index]), source.origin_of(0, index)
        again = inner_tasks.degraded_again(sample["hr"][0], origin, origin.frames, 4)
        assert (again - sample["lr"][0])[..., 4:-4, 4:-4].abs().max() < 1.5 / 255
        orientations.add(origin.orientation)
    assert len(orientations) == 8


class OnePart:
    """A mix of a single stored source."""

    def __init__(self, part: Stored) -> None:
        self.scale, self.time_scale, self.views = part.scale, part.time_scale, part.views
        self.batch, self.middle = part.batch, part.middle
        self._part = part

    def part_of(self, step: int, index: int) -> Stored:
        return self._part


@pytest.mark.parametrize("recorded", [True, False])
def test_an_inner_task_has_no_compression(hr: Store, lr: Store, recorded: bool) -> None:
    lr = Store(lr.path)
    if not recorded:
        for clip in lr.clips.values():
            del clip.attributes.parameters["steps"]  # type: ignore[attr-defined]
    mix: Any = OnePart(Stored(recipe(meta=META), hr, lr))
    batch = as_fed(mix, lively("ada_vsr"), recipe(meta=META)).batch(0, [4, 5], CPU)
    assert torch.equal(batch["1.lr"], mix.batch(0, [5])["lr"][0, ::2])
    expected = bicubic(255 * batch["1.lr"].double(), (4, 4)).clamp(0, 255) / 255
    assert (batch["1.inner"] - expected).abs().max() < 0.51 / 255
    assert torch.equal(batch["1.inner_lr"], batch["1.inner"][[0, 2]])


def test_the_repeated_steps_are_in_the_profiles_fingerprint() -> None:
    modules = code_deps.modules_of_profile(Profile(options={}, training=recipe(meta=META)))
    steps = {f"pipelines.degradations.steps.{op}" for op in inner_tasks.REPEATED_STEPS}
    assert modules == {*steps, "pipelines.degradations.recipes"}


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"clip_length": 2}, "needs at least 3 frames: raise `clip_length` from 2"),
        ({"clip_length": 4, "meta": META}, "raise `clip_length` from 4 to 5"),
        ({"crop": 10, "meta": META}, "set `crop` to a multiple of the scale"),
        (
            {"validate_on": {"frames": 2, "crop": 8}, "losses": LOSSES[1:]},
            "needs at least 3 frames: raise `frames`",
        ),
    ],
)
def test_a_recipe_that_does_not_fit(
    hr: Store, lr: Store, changes: dict[str, object], message: str
) -> None:
    with pytest.raises(VSRError, match=message):
        restoration_task("ada_vsr", TINY["ada_vsr"], recipe(**changes), hr.path, lr.path)


def test_frames_are_not_dropped_twice(hr: Store, tmp_path: Path) -> None:
    halved = degraded(hr, tmp_path, "halved", [SECOND, BICUBIC])
    with pytest.raises(VSRError, match="already keep only one of 2 frames: remove `drop_frames`"):
        restoration_task("ada_vsr", TINY["ada_vsr"], recipe(), hr.path, halved.path)
