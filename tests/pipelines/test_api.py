"""The Python API gives what the commands give, and its page runs as typed."""

import json
import re
from functools import partial

import cv2
import numpy as np
import pytest
import safetensors.torch
import torch
from PIL import Image

import models
from pipelines import api, params
from pipelines.support.machine.cuda import without_tf32
from tests.support import fabricated
from tests.support.front_door import moving, pngs, put, run_ffmpeg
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
def test_an_array_that_is_no_clip_is_refused(frames, told):
    for call in (
        lambda: api.restore(api.load(method="bicubic"), frames),
        lambda: api.degrade(frames, "bi_x4"),
        lambda: api.score(frames),
    ):
        with pytest.raises(api.VSRError, match=told):
            call()


def test_a_reader_may_reuse_its_buffer():
    clip, model = np.stack(moving(3, 32, 32)), api.load(method="bicubic")

    def reader():
        buffer = np.empty_like(clip[0])
        for buffer[:] in clip:
            yield buffer

    assert np.array_equal(api.restore(model, reader()), api.restore(model, clip))
    assert np.array_equal(api.degrade(reader(), "bi_x4"), api.degrade(clip, "bi_x4"))
    assert api.score(reader(), clip // 2) == api.score(clip, clip // 2)


def test_plain_arguments_and_ten_bits(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    source = "-f lavfi -i testsrc2=s=32x24:r=10:d=0.4 -c:v ffv1 -pix_fmt yuv444p10le in.mkv"
    run_ffmpeg(*source.split())
    clip, model = api.read("in.mkv"), api.load(method="bicubic", device=torch.device("cpu"))
    assert clip.dtype == np.uint16 and len(np.unique(clip)) > 256
    assert api.restore(model, clip, api.Options(size=(36, np.int64(48)))).shape == (4, 36, 48, 3)
    api.restore_files(model, "in.mkv", "a", api.FileOptions(start=0.2, report="a.json"))
    assert api.score(api.read("a"), api.restore(model, clip[2:]))["psnr"] > 30
    assert (tmp_path / "a.json").is_file()
    api.restore_files("lite_clean", "in.mkv", "b", api.Options(scale=1))
    on_disk = api.score_files("b", "in.mkv", "psnr").psnr.item()
    assert api.score(api.read("b"), clip, "psnr") == {"psnr": on_disk}


@pytest.mark.parametrize(
    "call",
    [
        lambda model, clip: api.read(3),
        lambda model, clip: api.load(denoise="much"),
        lambda model, clip: api.restore(clip, model),
        lambda model, clip: api.restore(model.network, clip),
        lambda model, clip: api.restore(model, "in.mp4"),
        lambda model, clip: api.restore(model, Image.fromarray(clip[0])),
        lambda model, clip: api.restore(model, clip[:, :0]),
        lambda model, clip: api.restore(model, [clip[0], clip[1].astype(np.uint16)]),
        lambda model, clip: api.restore(model, clip, {"scale": 2}),
        lambda model, clip: api.restore(model, clip, api.Options(scale="2")),
        lambda model, clip: api.restore(model, clip, api.Options(height=-4)),
        lambda model, clip: api.restore(model, clip, api.Options(window=0)),
        lambda model, clip: api.degrade(clip, ["bi_x4"]),
        lambda model, clip: api.degrade_files(None, "out", "bi_x4"),
        lambda model, clip: api.score(clip, clip, crop=1.5),
        lambda model, clip: api.score(clip, clip, [1]),
    ],
)
def test_other_arguments_are_refused(call):
    with pytest.raises(api.VSRError):
        call(api.load(method="bicubic"), np.zeros((2, 16, 16, 3), np.uint8))


def test_restoring_leaves_the_threads_of_opencv(request):
    request.addfinalizer(partial(cv2.setNumThreads, cv2.getNumThreads()))
    cv2.setNumThreads(3)
    api.restore("lite_clean", moving(2, 16, 16))
    assert cv2.getNumThreads() == 3


def test_tf32_is_off_even_if_the_program_chose_it_for_all_backends():
    with torch.backends.flags(fp32_precision="tf32"):
        with without_tf32():
            assert torch.backends.cudnn.conv.fp32_precision == "ieee"
        assert torch.backends.cudnn.conv.fp32_precision == "tf32"


@pytest.mark.parametrize("save", [torch.save, safetensors.torch.save_file])
def test_the_state_dict_of_a_shipped_network_loads(save, tmp_path):
    model, clip = api.load("lite_blind"), moving(2, 16, 16)
    save(model.network.state_dict(), tmp_path / "mine.pth")
    assert np.array_equal(api.restore(tmp_path / "mine.pth", clip), api.restore(model, clip))
