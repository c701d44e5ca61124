"""A training says when it has failed, and why a loss is not finite."""

from __future__ import annotations

import re

import numpy as np
import pytest
import torch
from pydantic import TypeAdapter
from torch import nn
from torch.nn import functional as F

import models
from pipelines import params
from pipelines.params import inheritance, yaml_files
from pipelines.support import checkout
from pipelines.support.errors import VSRError
from pipelines.training import failures, loop
from pipelines.training.batches.samplers import Degraded
from pipelines.training.optimisation.selection import Selection
from pipelines.training.restoration import Restoration
from pipelines.training.state import final_weights
from tests.support.moving import picture, store, training

pytestmark = pytest.mark.usefixtures("one_thread")

BLURRED = [{"op": "gaussian", "sigma": 1.6, "scale": 4, "convention": "basicvsr"}]
BLACK = np.zeros((64, 96, 3), np.uint8)


class Sharpener(models.Network):
    """Bicubic, plus a learnt multiple of its detail."""

    scale = 4

    def __init__(self, amount=0.0, normalises=False):
        super().__init__()
        self.amount, self.normalises = nn.Parameter(torch.tensor(amount)), normalises

    def forward(self, clip):
        frames = clip.flatten(0, 1)
        detail = frames - F.avg_pool2d(F.pad(frames, (1, 1, 1, 1), mode="replicate"), 3, 1)
        if self.normalises:
            detail = detail * frames.std() / frames.std()
        upscaled = models.create("bicubic")(frames + self.amount * detail)
        return upscaled.unflatten(0, clip.shape[:2])


class WarmUp:
    """As timm's schedulers are."""

    def __init__(self, optimizer, t_in_epochs):
        self.groups, self.t_in_epochs = optimizer.param_groups, t_in_epochs

    def step(self, epoch, metric=None):
        if self.t_in_epochs:
            self.groups[0]["lr"] = 0.01 * epoch

    def step_update(self, num_updates, metric=None):
        if not self.t_in_epochs:
            self.groups[0]["lr"] = 0.01 * num_updates


class Plateau(WarmUp):
    def __init__(self, optimizer):
        self.lr_scheduler = torch.optim.lr_scheduler.ReduceLROnPlateau(optimizer)


def distance(restored, truth):
    """Its gradient is infinite where the frames are equal."""
    return (restored - truth).square().sum().sqrt()


def clips(folder, train=None, validation=None):
    frames = {
        "a": [picture(0, 0)],
        "b": train or [picture(0, 1)],
        "v": validation or [picture(0, 2)],
    }
    splits = {"a": "train", "b": "train", "v": "validation"}
    return store(folder / "hr", {n: (splits[n], [{"rgb": f} for f in frames[n]]) for n in frames})


def fit(hr, network=None, as_published=False, **changes):
    """Return the warnings, the final state and all that was logged."""
    values = {"iterations": 20, "validate_every": 10, "rate": 0.05, "batch": 2, "clip_length": 1}
    recipe = training(**values | {"groups": [], "ema": None, "degradation": BLURRED} | changes)
    recipe = params.Profile(training=recipe, as_published=as_published).training
    logged = {}

    def log(step, metrics, images=None):
        logged.setdefault(step, {}).update(metrics)

    task = Restoration(network or Sharpener(), recipe, Degraded(recipe, hr))
    state = loop.fit(task, recipe, on_log=log, on_validate=log)
    return failures.find(recipe, state["selection"]["outcome"], state["evidence"]), state, logged


@pytest.fixture(scope="module")
def hr(tmp_path_factory):
    return clips(tmp_path_factory.mktemp("failures"))


def own(name, **options):
    return {"code": name if "." in name else f"{__name__}.{name}", "options": options}


@pytest.mark.parametrize(
    "start, changes, expected",
    [
        (0.0, {}, None),
        (0.0, {"ema": 0.5}, None),
        (0.0, {"final_rate": 0.05}, None),
        (0.0, {"schedule": own("WarmUp", t_in_epochs=False)}, None),
        (0.0, {"ema": 0.999}, None),
        (-2.0, {"rate": 0.01}, r"ended [\d.]+ dB below bicubic, probably because it was too short"),
        (
            -2.0,
            {"rate": 1e-9, "final_rate": 0},
            "below bicubic, probably because its weights hardly",
        ),
        (0.0, {"rate": 30, "iterations": 1}, "bicubic and .* below its start, .* rate is too high"),
        (0.0, {"final_rate": 0.1}, "never moved, as `final_rate` is above `rate`"),
        (
            0.0,
            {"schedule": own("torch.optim.lr_scheduler.StepLR", step_size=30)},
            "never moved under its `schedule`",
        ),
    ],
)
def test_only_a_failed_training_warns(hr, start, changes, expected):
    warnings, _, _ = fit(hr, Sharpener(start), **changes)
    assert len(warnings) == bool(expected)
    assert not expected or re.search(expected, warnings[0]), warnings


@pytest.mark.parametrize("initial_share", [0.98, 0.24, 0.019])
def test_a_short_training_is_not_lost_in_its_average(hr, initial_share):
    def psnr(ema):
        return fit(hr, iterations=20, ema=ema)[1]["selection"]["outcome"]["psnr"]

    assert psnr(initial_share ** (1 / 20)) > psnr(None) - 0.05


def test_a_published_profile_keeps_its_lagging_average(hr):
    (warning,), _, _ = fit(hr, as_published=True, ema=0.999)
    assert re.search(r"moving average lags .* dB below the last .* 98% initial weights", warning)


def test_only_the_papers_own_profiles_are_as_published():
    methods = yaml_files.read(checkout.SHIPPED / params.FILES["methods"])
    methods["mine"] = {"short": {"training": {"inherits": "safmn.published", "iterations": 120}}}
    profiles = TypeAdapter(dict[str, dict[str, params.Profile]]).validate_python(
        inheritance.completed(methods)
    )
    assert profiles["mine"]["short"].training.warms_up_average
    assert not profiles["edvr_m"]["tuned"].training.as_published  # it copies by `<<`
    for method in profiles.values():
        published = method.get("published")
        assert not (published and published.training) or published.training.as_published


def test_a_perceptual_training_may_give_up_some_psnr():
    def warnings(loss, last):
        outcome = dict(steps=9, step=9, blend=1, initial_psnr=30, highest_psnr=30)
        evidence = {"last": {"psnr": last, "gain": last - 27}, "unaveraged": {}, "unmoved": []}
        recipe = training(losses=[{"kind": loss, "weight": 1}], ema=None)
        return failures.find(recipe, outcome | {"psnr": last, "last_psnr": last}, evidence)

    assert warnings("l1", 26.5) and warnings("texture", 20) and not warnings("texture", 26.5)


def test_timms_schedulers_move_or_are_refused(hr):
    _, _, logged = fit(hr, iterations=3, schedule=own("WarmUp", t_in_epochs=False))
    assert [logged[step]["rate"] for step in (1, 2, 3)] == [0.05, 0.01, 0.02]
    with pytest.raises(VSRError, match="needs `metric` for its steps"):
        fit(hr, schedule=own("Plateau"))


def test_a_black_frame_does_not_decide_the_validation(hr, tmp_path):
    faded = clips(tmp_path, validation=[BLACK, picture(0, 2)])
    _, state, logged = fit(faded, keep="best")
    _, without, expected = fit(hr, keep="best")
    assert state["selection"]["outcome"] == without["selection"]["outcome"]
    assert (logged[20]["flat_frames"], logged[20]["gain"]) == (1, expected[20]["gain"])
    with pytest.raises(VSRError, match="the validated frames have no detail"):
        fit(clips(tmp_path / "night", validation=[BLACK]), keep="best")


def test_keep_best_goes_by_the_metric_of_the_recipe(hr):
    warnings, state, logged = fit(hr, keep="best", validate_by="ssim")
    metric = state["selection"]["outcome"]["metric"]
    assert metric["kept"] >= max(logged[step]["ssim"] for step in (10, 20)) > metric["initial"]
    assert logged[0]["ssim"] == logged[20]["ssim_bicubic"] and not warnings
    assert final_weights(state)["amount"] > 0
    (warning,), _, _ = fit(hr, validate_by="ssim", rate=30, iterations=1)
    assert "worse than bicubic in ssim" in warning


def test_a_metric_that_falls_overrules_psnr_also_after_a_resume():
    network = nn.Linear(1, 1)
    selection = Selection(network, True, 2, "lpips", higher_is_better=False)
    for step, lpips in enumerate([0.5, 0.2, 0.3, 0.4]):
        assert not selection.exhausted
        selection.add(step, {"psnr": 20 + step, "lpips": lpips})
        state, selection = selection.state(), Selection(network, True, 2, "lpips", False)
        selection.restore(state)
    selection.finish(lambda: {"psnr": 99, "lpips": 0.25})
    outcome = selection.state()["outcome"]
    assert selection.exhausted
    assert (outcome["step"], outcome["psnr"], outcome["metric"]["kept"]) == (1, 21, 0.2)


def test_a_loss_that_is_not_finite_names_its_term_its_clip_and_a_remedy(hr, tmp_path):
    def message(*arguments, **changes):
        with pytest.raises(VSRError) as raised:
            fit(*arguments, clip_gradients=1, **changes)
        assert "clip_gradients" not in str(raised.value)
        return str(raised.value)

    dark = clips(tmp_path, train=[BLACK])
    losses = [{"kind": "l1", "weight": 1}, {"kind": "own", "weight": 1, **own("distance")}]
    said = message(dark, losses=losses)
    assert "term distance has no finite gradient on a sample of clip 'b': guard" in said
    said = message(dark, Sharpener(normalises=True))
    assert "term charbonnier is nan on a sample of clip 'b': the network's output" in said
    assert message(hr, rate=1e30).endswith("the training has diverged, so lower `rate`.")
