"""Networks of any kind are validated on the same frames, begin alike, and get fair samples."""

from __future__ import annotations

from pathlib import Path

import numpy as np
import pytest
import torch
from torch import nn
from torch.nn import functional as F

import models
from models.backbones.adapter import adapt
from pipelines import networks
from pipelines.clips.store import Store
from pipelines.training import tasks
from pipelines.training.batches.batch import CPU
from pipelines.training.tasks import Clips, restoration_task, task_on
from tests.support import moving
from tests.support.networks.tiny_networks import TINY

pytestmark = pytest.mark.usefixtures("one_thread")


def recipe(**changes: object):
    return moving.training(**{"groups": [], "ema": None, **changes})


def pair(folder: Path, split: str, lengths: dict[str, int], more: dict[str, int]) -> list[Path]:
    """HR and LR stores with training clips of these `lengths`, and `more` in `split`."""
    random = np.random.default_rng(0)
    hr, lr = {}, {}
    for name, count in (lengths | more).items():
        frames = random.integers(0, 256, (count, 8, 8, 3), np.uint8)
        of_clip = "train" if name in lengths else split
        hr[name] = of_clip, [{"rgb": frame.repeat(4, 0).repeat(4, 1)} for frame in frames]
        lr[name] = of_clip, [{"rgb": frame} for frame in frames]
    return [moving.store(folder / name, clips).path for name, clips in (("hr", hr), ("lr", lr))]


@pytest.mark.parametrize("frames", [4, 5])
@pytest.mark.parametrize("split", ["validation", "train"])
def test_bicubic_scores_the_same_in_all_validations(frames: int, split: str, tmp_path: Path):
    """Without a validation split, clips are held out; one of them fits only the window."""
    stores = pair(tmp_path, split, {"a": 7, "b": 7}, {"c": 1, "d": 4, "e": 7, "f": 3})
    common = {"validate_on": {"frames": frames, "crop": 8}, "keep": "best", "clip_length": frames}
    found = []
    for name, own in ("basicvsr", {}), ("edvr_m", {"clip_length": 3}), ("ada_vsr", {}):
        training = recipe(**common | own, drop_frames=name == "ada_vsr")
        task = restoration_task(name, TINY[name], training, *stores)
        with torch.no_grad():
            results = [task.validate(task.network.eval(), view, CPU)[1] for view in task.views]
        found.append({result.clip: result.bicubic for result in results})
    assert found[0] == found[1] == found[2]
    assert split == "train" or list(found[0]) == list("cdef")


def test_a_network_that_drops_frames_is_scored_on_the_frames_that_it_is_given(hr: Store, lr: Store):
    """Cross-fading before bicubic leaves the given frames alone, so it must equal bicubic."""
    training = recipe(drop_frames=True, clip_length=5)
    task = restoration_task("ada_vsr", TINY["ada_vsr"], training, hr.path, lr.path)
    _, compared = task.validate(models.create("cascade"), task.views[0], CPU)
    assert compared.restored == pytest.approx(compared.bicubic, abs=1e-3)


def test_clips_that_are_left_out_add_nothing_to_their_corpus(tmp_path: Path) -> None:
    short = {f"short{number}": 2 for number in range(14)}
    pairs = []
    for name, more in ("one", {}), ("two", short):
        hr, lr = pair(tmp_path / name, "train", {"usable": 7}, more)
        pairs.append((Clips(hr, lr, {}, prefix=f"{name}/"), recipe()))
    task = task_on(pairs, "basicvsr", TINY["basicvsr"])
    drawn = [task.clip_of(0, index) for index in range(400)]
    assert 170 < drawn.count("one/usable") == 400 - drawn.count("two/usable") < 230


class Plain(nn.Module):
    def __init__(self, sequential: bool) -> None:
        super().__init__()
        self.first, self.own, self.frozen = (nn.Conv2d(3, 3, 3, padding=1) for _ in range(3))
        nn.init.normal_(self.own.weight, std=0.02)
        last = nn.Conv2d(3, 48, 3, padding=1)
        self.last = nn.Sequential(last, nn.Identity()) if sequential else last

    def forward(self, frames):
        detail = F.pixel_shuffle(self.last(self.frozen(self.own(self.first(frames)))), 4)
        return F.interpolate(frames, scale_factor=4, mode="bicubic") + detail


@pytest.mark.parametrize("sequential", [False, True])
def test_a_plain_class_begins_at_its_base(sequential: bool, monkeypatch: pytest.MonkeyPatch):
    settings = dict.fromkeys(["frames", "pad_to", "output"]) | {"scale": 4, "takes": "image"}
    settings["options"] = {"sequential": sequential}
    monkeypatch.setattr(networks, "create", lambda name, **_: adapt(name, Plain, settings))
    frozen = [{"prefix": "frozen.", "rate": 0, "frozen": 0}]
    default, near = (
        tasks.initial_network("plain", {}, recipe(initial=initial, groups=frozen), None).network
        for initial in ("default", "near_base")
    )
    frames = torch.rand(1, 3, 8, 8)
    assert near(frames).equal(F.interpolate(frames, scale_factor=4, mode="bicubic"))
    assert not near.first.weight.equal(default.first.weight)
    assert near.own.weight.equal(default.own.weight)
    assert near.frozen.weight.equal(default.frozen.weight)
