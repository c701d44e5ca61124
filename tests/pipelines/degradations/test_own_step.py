"""The step `own`, against what the user's code gives when it is called by hand."""

import json
import random

import numpy as np
import pytest
import torch
from PIL import Image
from pydantic import TypeAdapter, ValidationError

from pipelines import params
from pipelines.degradations import recipes
from pipelines.degradations.draw import draw, rng
from pipelines.own_code import trials
from pipelines.support.errors import VSRError
from pipelines.training.batches.samplers import Degraded
from tests.support import moving
from tests.support.own_inputs import enter_workspace

SOURCE = """
    import random
    import numpy as np, torch

    def darken(frames, by):
        return frames - by / 255

    def halve(frames):
        return frames[..., ::2, ::2]

    def backwards(clip):
        return clip.flip(1)

    def noise(frames):
        offset = random.random() + np.random.rand()
        return frames + 0.1 * (torch.randn_like(frames) + offset)

    class Echo:
        def __init__(self, by=0):
            self.by, self.last = by, None
        def __call__(self, frame):
            last, self.last = self.last, frame
            return (frame if last is None else last) - self.by / 255

    def levels(frames):
        return frames * 255

    def broken(frames):
        return frames[0, 5]
"""
CLIP = np.random.default_rng(0).integers(60, 200, (4, 16, 24, 3), np.uint8)
BICUBIC = {"op": "bicubic", "scale": 4}


def own(name, takes="frame", **keys):
    return {"op": "own", "code": f"networks/mine.py:{name}", "takes": takes, **keys}


@pytest.fixture(scope="module", autouse=True)
def root(tmp_path_factory):
    def edit(tree):
        tree["recipes"]["dark"] = [own("darken", options={"by": {"low": 5, "high": 50}})]

    folder = tmp_path_factory.mktemp("workspace")
    with pytest.MonkeyPatch.context() as patch:
        enter_workspace(folder, patch, SOURCE, edit)
        yield folder


def recipe(*steps):
    return TypeAdapter(params.Recipe).validate_python(steps)


def degrade(*steps, clip="a", frames=CLIP):
    lr, drawn = recipes.degrade(
        recipe(*steps), frames, degradation="x", clip=clip, count=4, size=(16, 24), fps=25
    )
    return np.stack(list(lr)), drawn


def test_it_downscales_and_mixes_with_our_steps():
    lr, drawn = degrade(own("halve", scale=2), {"op": "bicubic", "scale": 2})
    expected, _ = recipes.degrade(
        recipe({"op": "bicubic", "scale": 2}),
        CLIP[:, ::2, ::2],
        degradation="x",
        clip="a",
        count=4,
        size=(8, 12),
        fps=25,
    )
    assert drawn["scale"] == [4, 4]
    assert np.abs(lr - np.stack(list(expected)).astype(int)).max() <= 1


def test_a_clip_comes_whole():
    assert np.array_equal(degrade(own("backwards", "clip"))[0], CLIP[::-1])


@pytest.mark.parametrize("name", ["darken", "Echo"])
def test_the_manifest_has_the_values_that_the_code_got(name):
    step = own(name, options={"by": {"low": 1, "high": 50, "integer": True}})
    drawn_values = set()
    for clip in "abc":
        lr, drawn = degrade(step, clip=clip)
        by = drawn["steps"][0]["drawn"]["by"]
        drawn_values.add(by)
        assert isinstance(by, int) and np.array_equal(lr[0], CLIP[0] - by)
    assert len(drawn_values) == 3


@pytest.mark.parametrize("name", ["darken", "Echo"])
def test_a_range_may_walk(name):
    lr, drawn = degrade(own(name, options={"by": {"low": 1, "high": 50, "walk": 20}}))
    values = [each["by"] for each in drawn["steps"][0]["frames"]["drawn"]]
    assert len(set(values)) > 1
    assert np.abs(CLIP - lr - np.reshape(values, (4, 1, 1, 1))).max() <= 0.501


def test_state_lasts_for_one_clip_and_one_place_in_the_recipe():
    degrade(own("Echo"), frames=CLIP[::-1])
    assert np.array_equal(degrade(own("Echo"))[0], CLIP[[0, 0, 1, 2]])
    assert np.array_equal(degrade(own("Echo"), own("Echo"))[0], CLIP[[0, 0, 0, 1]])


def test_global_draws_depend_only_on_the_clip_and_are_in_the_manifest():
    first, drawn = degrade(own("noise"))
    other, _ = degrade(own("noise"), clip="b")
    random.seed(1), np.random.seed(1), torch.manual_seed(1)
    assert np.array_equal(degrade(own("noise"))[0], first) and not np.array_equal(first, other)
    assert random.random() == random.Random(1).random()
    assert not np.array_equal(first[0] - CLIP[0], first[1] - CLIP[1])
    assert np.array_equal(recipes.remake_frame(json.loads(json.dumps(drawn)), CLIP, 2), first[2])


def test_a_training_gets_what_a_stage_would(hr):
    steps = [own("noise"), BICUBIC]
    drawn = draw(recipe(*steps), rng("x", "a"), 4, (16, 24), 25)
    in_step = recipes.apply(drawn, torch.from_numpy(CLIP).permute(0, 3, 1, 2).double())
    assert np.abs(in_step.permute(0, 2, 3, 1).numpy() - degrade(*steps)[0]).max() <= 1
    source = Degraded(moving.training(degradation=steps), hr)
    assert torch.equal(source.batch(3, [0, 1])["lr"][1], source.batch(3, [1])["lr"][0])


def test_vsr_degrade_runs_it(vsr, tmp_path):
    (tmp_path / "hr").mkdir()
    for index, frame in enumerate(CLIP):
        Image.fromarray(frame).save(tmp_path / f"hr/{index}.png")
    assert vsr("degrade", tmp_path / "hr", tmp_path / "lr", "--recipe", "dark").code == 0
    by = json.loads((tmp_path / "lr.json").read_text())["steps"][0]["drawn"]["by"]
    assert np.array_equal(Image.open(min((tmp_path / "lr").iterdir())), CLIP[0] - round(by))
    sheet = tmp_path / "sheet.png"
    assert vsr("degrade", tmp_path / "hr", sheet, "--recipe", "dark", "--preview").code == 0


@pytest.mark.parametrize(
    "name, message",
    [
        ("halve", r"\(1, 3, 24, 32\) instead of \(1, 3, 48, 64\) \(.*mine.py, line 8\).*`scale`"),
        ("levels", r"values from 0 to 255 instead of RGB in \[0, 1\] \(.*mine.py, line 25\)"),
        ("broken", r"IndexError.*mine.py, line 28"),
    ],
)
def test_check_names_a_fault(name, message):
    with pytest.raises(VSRError, match=message):
        trials.try_all(recipe(own(name), BICUBIC))


@pytest.mark.parametrize(
    "takes, by, message",
    [
        ("frame", {"low": 2, "high": 1}, "low is 2"),
        ("frame", {"low": 0.5, "high": 1, "integer": True}, "integer ends"),
        ("clip", {"low": 0, "high": 1, "walk": 1}, "once per clip"),
    ],
)
def test_a_wrong_range_is_refused(takes, by, message):
    with pytest.raises(ValidationError, match=message):
        recipe(own("darken", takes, options={"by": by}))
