"""A training leaves out exactly the flips that would turn the blur of its stored LR clips."""

from __future__ import annotations

import math

import cv2
import numpy as np
import pytest
import torch
from pydantic import TypeAdapter
from skimage import data

from pipelines import params
from pipelines.degradations import filtering
from pipelines.training.batches import symmetry
from pipelines.training.experiment import Setup
from tests.support import choices
from tests.support.moving import store, training

MIRRORS = {"horizontal", "vertical"}
ALL = MIRRORS | {"transpose"}
TURNS = {"horizontal": np.fliplr, "vertical": np.flipud, "transpose": np.transpose}


def anisotropic(sigma_x, sigma_y, theta):
    step = {"op": "anisotropic", "sigma_x": sigma_x, "sigma_y": sigma_y, "theta": theta}
    return TypeAdapter(params.Recipe).validate_python([step | {"size": 21, "scale": 4}])


def between(low, high):
    return {"low": low, "high": high}


@pytest.mark.parametrize("theta", [0, 0.4, math.pi / 4, math.pi / 2, -math.pi / 4, math.pi])
@pytest.mark.parametrize("sigma_y", [1, 3])
def test_a_flip_is_left_out_if_it_changes_a_fixed_kernel(sigma_y, theta):
    kernel = np.asarray(filtering.block_kernel(21, 3, sigma_y, theta, scale=3))
    changing = {flip for flip, turn in TURNS.items() if not np.allclose(turn(kernel), kernel)}
    assert symmetry.turning_steps(anisotropic(3, sigma_y, theta)) == changing


@pytest.mark.parametrize(
    ("sigma_x", "sigma_y", "theta", "turning"),
    [
        (4, 1, between(0, 3.14), set()),
        (4, 1, between(-0.3, 0.3), {"transpose"}),
        (4, 1, between(0, 0.3), ALL),
        (between(1, 4), between(1, 4), 0, set()),
        (between(1, 4), between(1, 4), 0.3, ALL),
        (between(3, 4), between(1, 2), 0, {"transpose"}),
    ],
)
def test_a_drawn_kernel_keeps_the_flips_of_its_distribution(sigma_x, sigma_y, theta, turning):
    assert symmetry.turning_steps(anisotropic(sigma_x, sigma_y, theta)) == turning


def test_the_shipped_degradations_keep_all_flips():
    assert not any(map(symmetry.turning_steps, params.load().recipes.values()))


def pairs(folder, kernel, degradation="given"):
    """Stores of photographs, and of these blurred by a kernel and downscaled. One shows only sky."""
    photos = data.chelsea(), data.coffee(), data.astronaut(), data.rocket()
    hr, lr = {}, {}
    for index, photo in enumerate(photos):
        frame = np.ascontiguousarray(photo[80:208, 150:278])
        blurred = cv2.filter2D(frame, -1, kernel / kernel.sum())
        small = cv2.resize(blurred, (32, 32), interpolation=cv2.INTER_AREA)
        hr[f"c{index}"] = "train", [{"rgb": frame}]
        lr[f"c{index}"] = "train", [{"rgb": small}]
    hr["v"], lr["v"] = ("validation", hr["c0"][1]), ("validation", lr["c0"][1])
    return store(folder / "hr/own", hr), store(folder / "lr/own" / degradation, lr)


@pytest.mark.parametrize(
    ("kernel", "turning"),
    [(np.ones((3, 3)), set()), (np.ones((1, 9)), {"transpose"}), (np.eye(7), MIRRORS)],
)
def test_the_blur_of_supplied_pairs_is_measured(kernel, turning, tmp_path):
    assert symmetry.turning_measured(*pairs(tmp_path, kernel)) == turning


@pytest.mark.parametrize(
    ("degradation", "keys", "is_kept"),
    [
        ("streak", {}, True),
        ("given", {}, True),
        ("streak", {"as_published": True}, False),
        ("given", {"keep_misregistration": True}, False),
    ],
)
def test_an_experiment_trains_on_its_own_blur(degradation, keys, is_kept, tmp_path):
    pairs(tmp_path / "data", np.ones((1, 15)), degradation)
    recipe = training(
        crop=32, clip_length=1, groups=[], keep_misregistration=keys.get("keep_misregistration")
    )
    profile = params.Profile(
        options={"channels": 4, "blocks": 1}, as_published=keys.get("as_published"), training=recipe
    )
    experiment = params.Experiment(
        method="safmn", profile="mine", corpus="own", degradation=degradation
    )
    changes = {
        "methods": {"safmn": {"mine": profile}},
        "experiments": {"mine": experiment},
        "recipes": {"streak": anisotropic(4, 0.8, 0)},
    }
    setup = Setup(choices.systems().model_copy(update=changes), "mine", tmp_path)
    build, record = setup.plan(profile.training, None, [])
    lr = build().batch(0, range(24), torch.device("cpu"))["lr"]
    # A horizontal blur leaves less detail along the rows than along the columns.
    across, down = (lr.diff(n=2, dim=axis).abs().mean((1, 2, 3, 4)) for axis in (-1, -2))
    assert bool((across < down).all()) == is_kept
    assert any("left out: transpose" in note for note in record["notes"]) == is_kept
