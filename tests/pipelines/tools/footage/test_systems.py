"""The shipped weights of each system do their job, outside any workspace."""

import subprocess
from contextlib import nullcontext

import av
import numpy as np
import pytest
import torch
from PIL import Image, ImageDraw, ImageFont
from skimage import data

import models
from benchmarks.quality import knockouts
from models.common import registry
from pipelines import api, params
from pipelines.clips import synthetic
from pipelines.clips.cuts import Cuts
from pipelines.clips.media import open_source
from pipelines.clips.video.process import find_binary
from pipelines.params import Parallax, Rendered
from pipelines.tools.footage import guidance
from pipelines.tools.footage.on_cluster import ClusterRestorer
from pipelines.tools.footage.restorer import Restorer
from pipelines.training.objectives.losses import texture
from pipelines.workspace import studies
from tests.pipelines.tools.footage.test_on_cluster import InProcess
from tests.support.front_door import error, put

DCGU = "basicvsr_plusplus_dcgu_collage"
DCGU_V2 = f"{DCGU}_v2"


@pytest.fixture(autouse=True)
def elsewhere(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def pan(side=144):
    """A photograph that no weights were trained on."""
    photo = np.dstack([data.camera()] * 3)
    return np.stack([photo[60 + t :, 110 + 3 * t :][:side, :side] for t in range(5)])


def psnr(restored, truth):
    return api.score(restored, truth, ["psnr"])["psnr"]


@pytest.mark.parametrize(
    ("name", "recipe", "scale", "least"),
    [
        ("dcgu_lite", "bi_x1_5", 1.5, 2),
        ("dcgu_lite", "bi_x3", 3, 2),
        (DCGU, "bi_x3", 3, 1.5),
        (DCGU_V2, "bi_x3", 3, 1.5),
        (DCGU_V2, "bi_x8", 8, 1),
        ("dap_64_collage", "bi_x4", 4, 1.5),
        ("lite_fast", "bi_x2", 2, 1),
        ("lite_fast_v2", "bi_x2", 2, 1),
        ("sdatc_lite", "crf25_x4", 4, 0.3),
        ("star_lite", "realworld_x4", 4, 0.3),
    ],
)
def test_gain_over_bicubic(name, recipe, scale, least):
    lr = api.degrade(pan(), recipe)
    ours, bicubic = (
        psnr(api.restore(model, lr, options=api.Options(scale=scale)), pan())
        for model in (api.load(name), api.load(method="bicubic"))
    )
    assert ours > bicubic + least


@pytest.mark.slow
@pytest.mark.parametrize("name", ["ada_lite", "lite_clean"])
def test_adapting_to_blur_and_to_nothing_else(name):
    truth, model = pan(384), api.load(name)

    def both(recipe):
        lr = api.degrade(truth, recipe)
        return [api.restore(model, lr, api.Options(adapt=count)) for count in (20, None)]

    assert np.array_equal(*both("bi_x4_t2"))
    adapted, fixed = both("iso24_x4_t2")
    kept = truth[:: 2 // model.network.time_scale]
    assert psnr(adapted, kept) > psnr(fixed, kept) + 0.6


@pytest.mark.slow
def test_ada_vsr_loses_without_its_adaptation():
    truth, model = pan(384), api.load("ada_vsr_collage")
    lr = api.degrade(truth, "aniso_x4_t2")
    adapted, fixed = (api.restore(model, lr, api.Options(adapt=count)) for count in (5, None))
    bicubic = knockouts.bicubic(knockouts.Case("ada_vsr_collage", lr, {}, truth.shape[1:3]))
    assert psnr(adapted, truth) - 0.1 > psnr(fixed, truth) > psnr(bicubic, truth) + 1


def test_dcgu_loses_without_each_of_its_parts():
    ((case, truth),) = knockouts.degraded_cases(DCGU_V2, "bi_x4", [pan()])
    whole = psnr(knockouts.shipped(case), truth)
    for part, without in knockouts.PARTS[DCGU_V2, "bi_x4"].items():
        assert psnr(without(case), truth) < whole - 0.1, part


def test_dap_loses_without_its_offsets_but_not_with_uniform_attention():
    ((case, truth),) = knockouts.degraded_cases("dap_64_collage", "bi_x4", [pan()])
    variants = knockouts.shipped, *knockouts.PARTS["dap_64_collage", "bi_x4"].values()
    whole, unaligned, uniform = (psnr(variant(case), truth) for variant in variants)
    assert unaligned < whole - 0.2 and 0 < abs(whole - uniform) < 0.05


def test_dcgu_restores_footage_in_the_passes_of_its_study():
    passes = studies.shipped()["claims_dcgu"].tree["tests"]["corpora"]["vid4"]["passes"]
    model, lr = api.load(DCGU), np.concatenate([pan(16), pan(16)[::-1]])
    default, studied, whole = (
        api.restore(model, lr, api.Options(**options)) for options in ({}, passes, {"window": 10})
    )
    assert np.array_equal(default, studied) and not np.array_equal(default, whole)


def test_ada_vsr_adapts_to_footage_as_in_its_study():
    profile = params.load(params.ROOT / "params.yaml").methods["ada_vsr"]["claims_internal"]
    registered = registry.weights("ada_vsr")["ada_vsr_collage"]
    assert params.Adaptation(**registered.adaptation) == profile.adaptation


def test_shipped_weights_adapt_only_on_request():
    model, blurred = api.load("ada_lite"), api.degrade(pan(), "iso24_x4_t2")
    fixed = api.restore(model, blurred, api.Options(adapt=0))
    assert np.array_equal(api.restore(model, blurred), fixed)


def test_a_clip_too_small_to_adapt_to_is_restored(capsys):
    model, tiny = api.load("ada_lite"), np.asarray(pan())[:3, :12, :12]
    restored = api.restore(model, tiny, api.Options(adapt=2))
    assert "as they are, because the clip's frames are 12x12" in capsys.readouterr().err
    assert np.array_equal(restored, api.restore(model, tiny))


def logo_over_a_pan():
    """The LR frames, and the mask of the logo in the HR frames."""
    photo = np.array(Image.fromarray(data.astronaut()).resize((1024, 1024)))
    truth = np.stack([photo[300:492, 200 + 12 * t : 584 + 12 * t] for t in range(5)])
    drawn = Image.new("RGBA", (384, 192))
    style = {"font": ImageFont.load_default(40), "stroke_width": 3, "stroke_fill": "black"}
    ImageDraw.Draw(drawn).text((90, 90), "Channel", "white", **style)
    colours, logo = np.array(drawn)[..., :3], np.array(drawn)[..., 3] > 127
    truth[:, logo] = colours[logo]
    return api.degrade(truth, "bi_x4_t2"), logo


def test_a_logo_stays_still_in_interpolated_frames():
    (lr, logo), model = logo_over_a_pan(), api.load("ada_lite")
    ours, torn = (
        np.abs(np.diff(api.restore(model, lr, options)[:, logo].astype(int), axis=0))[::2].mean()
        for options in (api.Options(), api.Options(protocol="vid4"))
    )
    assert ours < torn / 3


@pytest.mark.parametrize("name", ["lite_video_v2", "lite_video", "dap_lite", "ada_lite"])
def test_a_freeze_frame_stays_still_where_passes_meet(name):
    lr = api.degrade(pan(), "bi_x4")[[0, 1, 2, *[3] * 9]]
    restored = api.restore(model := api.load(name), lr, api.Options(window=5, overlap=1))
    frozen = restored[3 * model.network.time_scale :]
    assert (frozen == frozen[0]).all() and (frozen[0] != restored[0]).any()


def badge_over_a_pan(frames):
    """LR frames whose top left 14×14 pixels stand still."""
    photo = np.dstack([data.camera()[::3, ::3]] * 3)
    lr = np.stack([photo[30:54, t : t + 32] for t in range(frames)])
    lr[:, :14, :14] = data.astronaut()[100:156:4, 200:256:4]
    return lr


@pytest.mark.parametrize("name", ["lite_clean", "dap_lite", "ada_lite"])
def test_a_logo_stays_still_where_passes_meet(name, monkeypatch):
    model, lr = api.load(name), badge_over_a_pan(10)
    options = api.Options(window=5, overlap=1)

    def jump(frames):
        return np.abs(np.diff(frames[:, :40, :40].astype(int), axis=0)).max()

    assert jump(api.restore(model, lr, options)) <= 1
    monkeypatch.setattr("pipelines.tools.footage.restorer.is_recurrent", lambda _: False)
    assert jump(api.restore(model, lr, options)) > 4


@pytest.mark.parametrize("remote", [False, True])
def test_resuming_at_an_interpolated_or_frozen_frame_gives_the_same_frames(remote, tmp_path):
    (clip,) = open_source(put(tmp_path / "in", logo_over_a_pan()[0][[0, 1, 1, 1, 2]])).values()
    model, options = api.load("ada_lite"), api.Options()
    work = ClusterRestorer(model, options, InProcess()) if remote else Restorer(model, options)
    sizes = work.sizes(clip)
    with work.expecting([(clip, sizes)]) if remote else nullcontext():
        whole = list(work.frames(clip, sizes, Cuts(), print))
        for first in 1, 6, 7:
            assert np.array_equal([*work.frames(clip, sizes, Cuts(), print, first)], whole[first:])


def test_ada_doubles_the_frame_rate_under_the_same_audio(vsr):
    sources = "-f lavfi -i testsrc2=32x24:r=10:d=1 -f lavfi -i sine=d=1"
    subprocess.run([find_binary(), "-v", "error", *sources.split(), "in.mp4"], check=True)
    assert vsr("restore", "in.mp4", "out.mp4", "--weights", "ada_lite").code == 0
    with av.open("out.mp4") as file:
        audio = file.streams.audio[0]
        assert float(audio.duration * audio.time_base) == pytest.approx(1, abs=0.03)
        times = [frame.time for frame in file.decode(video=0)]
    assert times[:19] == pytest.approx(np.arange(19) / 20)


@pytest.mark.slow
def test_rdg_s_beats_bicubic_on_another_renderer(vsr, shared_data):
    lr, truth = shared_data / "blender/lr", api.read(shared_data / "blender/hr")
    assert vsr("restore", lr, "large", "--weights", "rdg_s_parallax").code == 0
    bicubic = api.restore(api.load(method="bicubic"), api.read(lr))
    assert psnr(api.read("large"), truth) > psnr(bicubic, truth) + 0.5


@pytest.mark.slow
def test_rdg_reads_the_buffers_beside_the_frames(vsr, tmp_path):
    sizes = {"height": 128, "width": 192, "frames": 5, "rendered": Rendered(scale=4)}
    spec = Parallax(kind="parallax", source="", seed=0, clips={"test": 1}, **sizes)
    ((name, _),) = synthetic.clips(spec)
    (tmp_path / "shot").mkdir()
    for t, frame in enumerate(synthetic.rendered(spec, name)):
        Image.fromarray(frame["rgb"]).save(f"shot/{t}.png")
        buffers = {key: frame[key] for key in ("depth", "normals", "albedo")}
        np.savez(f"shot/{t}.npz", motion=frame["flow_backward"] * [1, -1], **buffers)
    assert vsr("restore", "shot", "large", "--weights", "rdg_lite").code == 0
    truth = np.stack([frame["rgb"] for frame in synthetic.render(spec, name)])
    bicubic = api.restore(api.load(method="bicubic"), api.read("shot"))
    assert psnr(api.read("large"), truth) > psnr(bicubic, truth) + 1
    (tmp_path / "shot/3.npz").unlink()
    assert "3.png has no G-buffer" in error(vsr("restore", "shot", "b", "--weights", "rdg_lite"))
    assert not (tmp_path / "b").exists()


def test_seem_says_that_its_masks_do_not_help_and_gets_those_of_its_training(monkeypatch, capsys):
    made = []

    def worker(model, device):
        assert "give no measurable gain" in capsys.readouterr().err
        made.append(model)

    monkeypatch.setattr("pipelines.priors.computed.worker", worker)
    model = api.load("seem_lite")
    guidance.guiding(model.network, model.checkpoint, None, "cpu")
    trained = studies.shipped()["shipped"].tree["priors"]["sam_lite"]
    assert made[0].model_dump(exclude_unset=True) == trained


@pytest.mark.parametrize("name", ["sdatc_lite", "star_lite"])
def test_an_untrained_denoiser_keeps_the_frames_of_lite(name):
    lite, network = api.load("lite_video").network, models.create(name).eval()
    assert not network.load_state_dict(lite.state_dict(), strict=False).unexpected_keys
    clip = torch.rand(1, 14, 3, 9, 11, generator=torch.Generator().manual_seed(0))
    with torch.no_grad():
        assert torch.allclose(network(clip), lite(clip), atol=1e-5)


@pytest.mark.slow
def test_lucas_kanade_does_the_work_in_dap_lite_as_the_manual_says():
    parts = {"shipped": knockouts.shipped, **knockouts.PARTS["dap_lite", "bi_x4"]}
    scores = knockouts.scores(
        knockouts.degraded_cases("dap_lite", "bi_x4", [pan()]), parts, ["psnr"]
    )
    whole, without_dap, without_lucas_kanade = (clips["0"] for clips in scores.values())
    assert 0 < abs(whole - without_dap) < 0.1 and whole - without_lucas_kanade > 0.5


def test_the_texture_loss_prefers_shifted_stripes_to_blur():
    stripes = (torch.arange(32.0) % 2).expand(1, 3, 32, 32)
    assert texture(1 - stripes, stripes) == pytest.approx(0, abs=1e-6)
    # Of six differences, three are 1 and one is 2; at half the resolution all are 0.
    assert texture(torch.full_like(stripes, 0.5), stripes) == pytest.approx(5 / 12, abs=0.002)


@pytest.mark.slow
def test_lite_fast_exports_by_its_name(vsr, tmp_path):
    assert vsr("export-network", "lite_fast", "fast.onnx", "--lr", "17x24").code == 0
    assert (tmp_path / "fast.onnx").stat().st_size > 4 * 70_000
