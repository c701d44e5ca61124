"""The flow that a network gets in a training leads to the neighbouring frames, or it is refused."""

from __future__ import annotations

import random
from pathlib import Path
from typing import Any

import numpy as np
import pytest
import torch
from hypothesis import example, given, settings
from hypothesis import strategies as st

from pipelines.clips.store import Store
from pipelines.params.augmentation import Augmentation
from pipelines.support.errors import VSRError
from pipelines.training.batches.augmentation import Augmentations
from pipelines.training.batches.batch import CPU
from pipelines.training.batches.dropped_frames import as_fed
from pipelines.training.batches.samplers import Stored
from pipelines.training.preflight import trials
from pipelines.training.restoration import Restoration, check_recipe
from tests.support import moving
from tests.support.pans import Witness, pan

pytestmark = pytest.mark.usefixtures("one_thread")

HERE = f"{__name__}:"
FRAMES, WITH_PRIORS = ["lr", "hr"], ["lr", "hr", "priors"]


def recipe(**changes: object):
    return moving.training(**{"groups": [], "ema": None, "crop": 12, **changes})


@pytest.fixture(scope="module")
def pans(tmp_path_factory: pytest.TempPathFactory) -> list[Store]:
    """Stores of HR, LR and flow. One validation clip is shorter than any window."""
    clips: dict[str, dict[str, Any]] = {"hr": {}, "lr": {}, "flow": {}}
    for seed, (split, count) in enumerate([("train", 12), ("validation", 7), ("validation", 2)]):
        frames, flow = pan(seed, count, 16, 20)
        vectors = np.moveaxis(flow, 1, -1)
        columns = {
            "hr": [{"rgb": frame.repeat(2, 0).repeat(2, 1)} for frame in frames],
            "lr": [{"rgb": frame} for frame in frames],
            "flow": [{"flow_forward": v[..., :2], "flow_backward": v[..., 2:]} for v in vectors],
        }
        for name, of_clip in columns.items():
            clips[name][f"clip{seed}"] = split, of_clip
    folder = tmp_path_factory.mktemp("pans")
    return [moving.store(folder / name, of_store) for name, of_store in clips.items()]


@settings(max_examples=50)
@given(
    seed=st.integers(0, 1000),
    prior=st.sampled_from(["flow", "motion"]),
    window=st.sampled_from([None, 3, 5]),
    keys=st.lists(st.sampled_from(["reverse", "mirror", "intervals", "drop_frames"]), max_size=2),
)
@example(seed=0, prior="flow", window=None, keys=["reverse", "mirror"])
def test_flow_finds_the_neighbour_in_any_sample_and_validation(
    pans: list[Store], seed: int, prior: str, window: int | None, keys: list[str]
) -> None:
    changes = {key: [1, 2] if key == "intervals" else True for key in keys}
    training = recipe(
        seed=seed, clip_length=window or 5, validate_on={"frames": 6, "crop": 16}, **changes
    )
    network = Witness(prior, window, min_frames=3)
    network.time_scale = 2 if training.drop_frames else 1
    skips = training.intervals or training.drop_frames
    turns = training.reverse or training.mirror
    if skips or (turns and prior == "motion") or (training.mirror and window):
        with pytest.raises(VSRError, match="|".join(f"`{key}`" for key in keys)):
            check_recipe(network, training)
        return
    hr, lr, flow = pans
    source = as_fed(Stored(training, hr, lr, {prior: flow}), network, training)
    task = Restoration(network, training, source)
    task.outputs(task.batch(0, range(4)))
    assert len(task.views) == 2
    for view in task.views:
        task.validate(network, view, CPU)
    assert set(network.shares) == {1.0}


def backwards(clip):
    return clip.flip(1)


def darker_and_backwards(clip):
    return 0.7 * clip.flip(1) if random.random() < 0.3 else clip


def turned_and_backwards(clip):
    return clip.flip(1, -1)


def shifted_and_backwards(clip):
    return clip.flip(1).roll(8, -1)


def darker_and_mirrored(clip):
    return 0.7 * clip.flip(-1)


def mirrored(clip):
    return clip.flip(-1)


def noisy(clip):
    return 0.8 * clip + 0.05 * torch.randn_like(clip)


def pair_backwards(lr, hr, **priors):
    return lr.flip(0), hr.flip(0), *(prior.flip(0) for prior in priors.values())


def pair_upside_down(lr, hr, **priors):
    return lr.flip(-2), hr.flip(-2), *(prior.flip(-2) for prior in priors.values())


def pair_backwards_with_flow(lr, hr, flow):
    return lr.flip(0), hr.flip(0), flow.flip(0).roll(2, 1)


def pair_noisy(lr, hr, **priors):
    return noisy(lr), 0.8 * hr, *priors.values()


@pytest.mark.parametrize(
    ("code", "takes", "changes", "words"),
    [
        ("backwards", "clip", FRAMES, "changes the order of the frames.*`reverse: true`"),
        ("backwards", "clip", WITH_PRIORS, "changes the order"),
        ("darker_and_backwards", "clip", FRAMES, "changes the order"),
        ("turned_and_backwards", "clip", WITH_PRIORS, "changes the order"),
        ("shifted_and_backwards", "clip", FRAMES, "changes the order"),
        ("darker_and_mirrored", "frame", FRAMES, "add `priors` to `changes`"),
        ("pair_backwards", "pair", FRAMES, "changes the order"),
        ("pair_upside_down", "pair", FRAMES, "add `priors` to `changes`"),
        ("pair_backwards", "pair", WITH_PRIORS, "does not lead from its frames"),
        ("pair_upside_down", "pair", WITH_PRIORS, "does not lead from its frames"),
        ("mirrored", "clip", WITH_PRIORS, None),
        ("noisy", "clip", FRAMES, None),
        ("pair_noisy", "pair", FRAMES, None),
        ("pair_noisy", "pair", WITH_PRIORS, None),
        ("pair_backwards_with_flow", "pair", WITH_PRIORS, None),
    ],
)
def test_an_augmentation_is_refused_if_it_parts_flow_from_its_frames(
    code: str, takes: str, changes: list[str], words: str | None
) -> None:
    training = recipe(augment=[{"code": HERE + code, "takes": takes, "changes": changes}])
    if words is None:
        trials.try_on_samples(Witness("flow"), training)
        return
    with pytest.raises(VSRError, match=words):
        trials.try_on_samples(Witness("flow"), training)


def test_a_reordering_that_the_trial_missed_stops_the_training(pans: list[Store]) -> None:
    hr, lr, flow = pans
    batch = Stored(recipe(), hr, lr, {"flow": flow}).batch(0, [0])
    sample = {name: clips[0] for name, clips in batch.items()}
    augment = Augmentations([Augmentation(code=f"{HERE}backwards", takes="clip", changes=FRAMES)])
    with pytest.raises(VSRError, match="changes the order"):
        augment.after(sample, [0])
    del sample["flow"]
    assert augment.after(sample, [0])["hr"].equal(sample["hr"].flip(0))


def test_a_network_is_not_trained_on_masks_that_are_all_empty(
    hr: Store, lr: Store, tmp_path: Path
) -> None:
    clips = {}
    for name, clip in lr.clips.items():
        split = clip.attributes.split
        masks = np.ones((int(split != "train"), 16, 24), bool)
        clips[name] = split, [{"masks": masks}] * clip.frames
    with pytest.raises(VSRError, match="training clips of .*masks, no frame has a mask"):
        Stored(recipe(), hr, lr, {"masks": moving.store(tmp_path / "masks", clips)})
