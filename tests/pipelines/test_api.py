"""The Python API gives what the commands give, and its page runs as typed."""

import json
import re

import numpy as np
import pytest

import models
from pipelines import api, params
from tests.support import fabricated
from tests.support.front_door import moving, pngs, put
from tests.support.networks.small_basicvsr import small


@pytest.fixture
def weights(tmp_path, narrow_flow_network):
    models.save(small(), tmp_path / "small.safetensors")
    return tmp_path / "small.safetensors"


def test_the_page_runs_and_gives_what_the_commands_give(tmp_path, weights, vsr, monkeypatch):
    (program,) = re.findall(
        r"```python\n(.*?)```", (params.ROOT / "docs/python.md").read_text(), re.S
    )
    put(tmp_path / "city", moving(3, 128, 160))
    fabricated.results(tmp_path / "results")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(params, "workspace", lambda: tmp_path)
    made = {}
    exec(program.replace("lite_clean", str(weights)), made)

    assert (
        vsr("degrade", "city", "a", "--recipe", "bi_x4").code
        == vsr("restore", "a", "b", "--weights", weights).code
        == 0
    )
    assert np.array_equal(made["lr"], pngs(tmp_path / "a")) and np.array_equal(
        made["restored"], pngs(tmp_path / "b")
    )
    assert np.array_equal(made["restored"], pngs(tmp_path / "restored"))
    printed = json.loads(vsr("score", "b", "city", "--json").out)
    scores = {name: printed[name] for name in ("psnr", "ssim")}
    assert api.score(made["restored"], made["truth"]) == scores
    assert list(api.score_files("b", "city").to_dict("index").values()) == [{"frames": 3, **scores}]


def test_a_name_seeds_a_recipe_as_a_folder_does(tmp_path, vsr):
    frames = moving(2, 64, 64)
    assert (
        vsr("degrade", put(tmp_path / "walk", frames), tmp_path / "lr", "--recipe", "aniso_x4").code
        == 0
    )
    assert np.array_equal(api.degrade(frames, "aniso_x4", name="walk"), pngs(tmp_path / "lr"))
    assert not np.array_equal(api.degrade(frames, "aniso_x4"), pngs(tmp_path / "lr"))


def test_results_are_those_of_the_files(tmp_path):
    fabricated.results(tmp_path / "results")
    stored = json.loads((tmp_path / "results/basicvsr_bi/parallax/bi_x4/metrics.json").read_text())
    protocol, scores = next(iter(stored["protocols"].items()))
    which = f"method == 'basicvsr_bi' and degradation == 'bi_x4' and protocol == '{protocol}'"
    (row,) = api.results(tmp_path).query(which).to_dict("records")
    timing = json.loads(
        (tmp_path / "results/basicvsr_bi/parallax/_measured/timing.json").read_text()
    )
    assert (
        row["psnr"] == scores["metrics"]["psnr"]
        and row["seconds_per_frame"] == timing["seconds_per_frame"]
    )
    by_clip = api.results(tmp_path, by_clip=True).query(which).set_index("clip")["ssim"].to_dict()
    assert by_clip == {clip: one["metrics"]["ssim"] for clip, one in scores["clips"].items()}
    with pytest.raises(api.VSRError, match="has no results"):
        api.results(tmp_path / "results")


def test_options_apply_and_16_bits_stay():
    grey = np.full((2, 8, 12, 3), 40_000, np.uint16)
    restored = api.restore(api.load(method="bicubic"), grey, api.Options(height=20))
    assert (
        restored.shape == (2, 20, 30, 3)
        and restored.dtype == np.uint16
        and (restored == 40_000).all()
    )


@pytest.mark.parametrize(
    ("frames", "told"),
    [
        ([], "no frames"),
        (np.zeros((8, 8, 3), np.uint8), r"uint8 of shape \(8, 3\).*image\[None\]"),
        (np.zeros((1, 8, 8, 3)), "float64"),
        (np.zeros((1, 3, 8, 8), np.uint8), r"shape \(3, 8, 8\)"),
        ([np.zeros((8, 8, 3), np.uint8), np.zeros((8, 9, 3), np.uint8)], "frame 1"),
    ],
)
def test_what_is_no_clip_is_refused(frames, told):
    for call in (
        lambda: api.restore(api.load(method="bicubic"), frames),
        lambda: api.degrade(frames, "bi_x4"),
        lambda: api.score(frames),
    ):
        with pytest.raises(api.VSRError, match=told):
            call()
