"""Built-in and a user's augmentations: alignment, and the same samples in any process."""

from __future__ import annotations

import os
import random
import threading

import numpy as np
import pytest
import torch

from pipelines.params.augmentation import Augmentation
from pipelines.priors import kinds
from pipelines.support.errors import VSRError
from pipelines.training import loop
from pipelines.training.batches import samplers
from pipelines.training.batches.augmentation import Augmentations
from pipelines.training.batches.crops import PairCrops
from pipelines.training.preflight import trials
from pipelines.training.restoration import Restoration
from pipelines.training.state import final_weights
from tests.pipelines.training.test_training import Small
from tests.support import moving
from tests.support.moving import training

pytestmark = pytest.mark.usefixtures("one_thread")

HERE = "tests.pipelines.training.test_augmentation:"
BICUBIC = [{"op": "bicubic", "scale": 4}]


def darken(lr, hr):
    factor = random.random() * np.random.rand() ** 0.1 * torch.rand(()) ** 0.1
    return lr * factor, hr * factor


def quarter_turn(frames):
    return frames.transpose(-1, -2).flip(-1)


def shift(frames):
    """Draws its distance in pixels of the image that it gets, as libraries do."""
    return frames.roll(4 * random.randrange(frames.shape[-1] // 4), -1)


def invert(frames):
    return 1 - frames


def noise(frames):
    return frames + 0.1 * torch.randn_like(frames)


def halve(frames):
    return frames[..., ::2, ::2]


def levels(frames):
    return frames * 255


def note_place(frames):
    os.environ["PLACE"] = f"{os.getpid()} {threading.current_thread().name}"
    return frames


def die(frames):
    os._exit(1)


def entry(code, **keys):
    return {"code": code if "." in code else HERE + code, "takes": "frame", **keys}


def augmented(sample, seed=0, **keys):
    return Augmentations([Augmentation(**entry(**keys))]).after(sample, [seed])


@pytest.fixture
def sample():
    generator = torch.Generator().manual_seed(0)
    lr = torch.randint(256, (3, 3, 8, 8), generator=generator, dtype=torch.uint8)
    return {"lr": lr, "hr": lr.repeat_interleave(4, -1).repeat_interleave(4, -2)}


@pytest.fixture
def numbered(tmp_path):
    """HR and LR stores whose red is the frame's number, green the column and blue the row."""
    rows, columns = np.mgrid[:32, :32]
    frames = [np.dstack([0 * rows + t, columns, rows]).astype(np.uint8) for t in range(7)]
    stores = []
    for name, step in ("hr", 1), ("lr", 4):
        clip = [{"rgb": frame[::step, ::step].copy()} for frame in frames]
        stores.append(moving.store(tmp_path / name, {"a": ("train", clip)}))
    return stores


def test_intervals_reversal_and_horizontal_flips(numbered):
    options = {"flips": ["horizontal"], "reverse": True, "intervals": [1, 3]}
    crops = PairCrops(*numbered, split="train", crop=4, clip_length=3, seed=0, **options)
    seen = set()
    for step in range(64):
        found = crops.compact(step, 0)
        lr, hr = found["lr"].int(), found["hr"].int()
        assert lr[:, 0, 0, 0].equal(hr[:, 0, 0, 0])
        (interval,) = set(hr[:, 0, 0, 0].diff().tolist())
        across, down = hr[0, 1, 0, 1] - hr[0, 1, 0, 0], hr[0, 2, 1, 0] - hr[0, 2, 0, 0]
        assert down == 1 and lr[0, 1, 0, 1] - lr[0, 1, 0, 0] == 4 * across
        seen.add((interval, across.item()))
    assert seen == {(interval, across) for interval in (1, -1, 3, -3) for across in (1, -1)}
    with pytest.raises(VSRError, match="spans 9 frames"):
        PairCrops(*numbered, split="train", crop=4, clip_length=3, seed=0, intervals=[1, 4])


def test_a_reversed_flow_points_the_other_way(numbered, tmp_path):
    ahead = np.ones((8, 8, 2), np.float32)
    frames = [{"flow_forward": ahead, "flow_backward": -ahead}] * 7
    scales = dict.fromkeys(frames[0], 1 / 256)
    priors = {"flow": moving.store(tmp_path / "flow", {"a": ("train", frames)}, scales)}
    options = {"split": "train", "crop": 4, "clip_length": 3, "seed": 0, "priors": priors}
    crops = PairCrops(*numbered, **options, flips=(), reverse=True)
    directions = set()
    for step in range(8):
        found = crops.compact(step, 0)
        direction = found["lr"][1, 0, 0, 0].item() - found["lr"][0, 0, 0, 0].item()
        assert found["flow"][1, :, 0, 0].tolist() == [direction] * 2 + [-direction] * 2
        directions.add(direction)
    assert directions == {1, -1}
    with pytest.raises(VSRError, match="leave `intervals` out"):
        PairCrops(*numbered, **options, intervals=[2])


def test_lr_hr_and_priors_move_together(sample):
    sample["features"] = sample["lr"][:, :2].float()
    for seed in range(4):
        found = augmented(sample, seed, code="shift", changes=["lr", "hr", "priors"])
        assert found["lr"].equal(found["hr"][..., ::4, ::4])
        torch.testing.assert_close(found["features"], found["lr"][:, :2].float())
    assert not found["lr"].equal(sample["lr"])


def test_coarse_priors_and_vectors_follow_a_turn(sample):
    sample |= {"flow": torch.randn(3, 4, 8, 8), "features": torch.randn(3, 5, 2, 2)}
    found = augmented(sample, code="quarter_turn", changes=["lr", "hr", "priors"])
    torch.testing.assert_close(found["features"], quarter_turn(sample["features"]))
    turn = {"horizontal": False, "vertical": True, "transpose": True}
    expected = kinds.flip(kinds.get("flow"), sample["flow"].numpy(), **turn)
    np.testing.assert_allclose(found["flow"], expected, atol=1e-4)


def test_frames_share_their_draws_unless_told_otherwise(sample):
    grey = {name: torch.full_like(frames, 128) for name, frames in sample.items()}
    shared = augmented(grey, code="noise", changes="lr")
    assert shared["hr"].equal(grey["hr"]) and shared["lr"][0].equal(shared["lr"][1])
    apart = augmented(grey, code="noise", changes="lr", per_frame=True)
    assert not apart["lr"][0].equal(apart["lr"][1])


def test_before_and_after_the_degradation(hr):
    def batch(**changes):
        return samplers.source(training(degradation=BICUBIC, **changes), hr, None, {}).batch(0, [0])

    plain = batch()
    for when in "before", "after":
        found = batch(augment=[entry("invert", when=when)])
        torch.testing.assert_close(found["hr"], 1 - plain["hr"])
        torch.testing.assert_close(found["lr"], 1 - plain["lr"], atol=1.01 / 255, rtol=0)


def test_a_sample_depends_only_on_its_step_and_index(hr, lr, monkeypatch):
    recipe = training(augment=[entry("darken", takes="pair")])
    source = samplers.source(recipe, hr, lr, {})
    with source.processes:
        whole = source.batch(5, range(4))["hr"]
    factors = whole.mean((1, 2, 3, 4)) / samplers.source(training(), hr, lr, {}).batch(5, range(4))[
        "hr"
    ].mean((1, 2, 3, 4))
    assert len(set(factors.round(decimals=2).tolist())) == 4
    monkeypatch.setenv("VSR_DEBUG", "1")
    monkeypatch.setenv("VSR_IN_PROCESS", "1")
    random.seed(1)
    assert samplers.source(recipe, hr, lr, {}).batch(5, [3, 2])["hr"].equal(whole[[3, 2]])


def test_the_code_runs_in_other_processes_except_for_debugging(hr, lr, monkeypatch):
    def train():
        recipe = training(iterations=2, groups=[], augment=[entry("note_place")])
        torch.manual_seed(0)
        task = Restoration(Small(), recipe, samplers.source(recipe, hr, lr, {}))
        return final_weights(loop.fit(task, recipe))

    monkeypatch.setenv("PLACE", "elsewhere")
    weights = train()
    assert os.environ["PLACE"] == "elsewhere"
    monkeypatch.setenv("VSR_DEBUG", "1")
    monkeypatch.setenv("VSR_IN_PROCESS", "1")
    torch.testing.assert_close(train(), weights, rtol=0, atol=0)
    assert os.environ["PLACE"] == f"{os.getpid()} MainThread"


@pytest.mark.parametrize(("code", "words"), [("halve", "line \\d+"), ("die", "has died")])
def test_a_fault_in_a_process_reaches_the_training(code, words, hr, lr):
    source = samplers.source(training(augment=[entry(code)]), hr, lr, {})
    with source.processes, pytest.raises(VSRError, match=words):
        source.batch(0, [0])


class Guided(Small):
    priors = ("masks",)


@pytest.mark.parametrize(
    ("network", "keys", "words"),
    [
        (Small, entry("halve"), r"\(1, 3, 16, 16\) instead of .*\(1, 3, 32, 32\) .*line \d+"),
        (Small, entry("levels"), "instead of RGB from 0 to 1"),
        (Small, entry("invert", takes="pair"), "needs `takes: frame`"),
        (Small, entry("shift", changes="lr"), "add `hr` to `changes`"),
        (Guided, entry("shift"), "must say what happens to the network's priors"),
        (Guided, entry("shift", changes=["lr", "hr"]), "add `priors` to `changes`"),
        (Guided, entry("invert", changes=["lr", "hr", "priors"]), "does more than move pixels"),
    ],
)
def test_what_check_refuses(network, keys, words):
    with pytest.raises(VSRError, match=words):
        trials.try_on_samples(network(), training(augment=[keys]))


@pytest.mark.long
@pytest.mark.parametrize(
    ("code", "options", "moves"),
    [
        ("kornia.augmentation.ColorJiggle", {"brightness": 0.2, "hue": 0.1, "p": 1}, False),
        ("kornia.augmentation.RandomAffine", {"degrees": 30, "translate": [0.1, 0.1]}, True),
        ("kornia.augmentation.RandomVerticalFlip", {}, True),
        ("kornia.augmentation.RandomErasing", {}, False),
        ("torchvision.transforms.v2.ColorJitter", {"saturation": 0.5}, False),
        ("torchvision.transforms.v2.RandomResizedCrop", {"size": [32, 32]}, True),
        ("torchvision.transforms.v2.RandomRotation", {"degrees": 45}, True),
    ],
)
def test_transforms_of_libraries(code, options, moves, sample):
    keys = entry(code, options=options, changes=["lr", "hr", *["priors"] * moves])
    trials.try_on_samples(Guided(), training(augment=[keys]))
    sample["flow"] = torch.ones(3, 4, 8, 8)
    results = [augmented(sample, seed, **keys) for seed in range(6)]
    assert any(not found["hr"].equal(sample["hr"]) for found in results)
    for found in results:
        reduced = torch.nn.functional.avg_pool2d(found["hr"].float(), 4)
        torch.testing.assert_close(found["lr"].float(), reduced, atol=1, rtol=0)
