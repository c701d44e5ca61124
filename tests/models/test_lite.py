"""The project's own network, and the weights that come with the package."""

from __future__ import annotations

import numpy as np
import pytest
import torch
from skimage import data
from torch.nn import functional as F

import models
from models.backbones.lite import pack, rehearsal, unpack
from models.backbones.lucas_kanade import lucas_kanade
from models.backbones.pyramid_flow import pyramid_flow
from models.common.resize import imresize
from pipelines import api, weights
from pipelines.clips import synthetic
from pipelines.clips.levels import to_tensor
from pipelines.params import Parallax
from pipelines.restoring.cost import cost
from pipelines.training import saved_network
from pipelines.training.starts.warm_start import begin_with
from tests.support.front_door import moving
from tests.support.networks.tiny_networks import small

SHIPPED = ("lite_clean", "lite_blind", "lite_video", "dap_lite")


@pytest.fixture(scope="module")
def truth():
    """A rendered clip, none of whose textures the weights were trained on."""
    spec = Parallax(
        kind="parallax", source="", seed=0, height=128, width=192, frames=8, clips={"test": 1}
    )
    return np.stack([frame["rgb"] for frame in synthetic.render(spec, synthetic.clips(spec)[0][0])])


def psnr(model, lr, truth):
    return api.score(api.restore(model, lr), truth, ["psnr"])["psnr"]


@pytest.mark.parametrize("name", SHIPPED)
def test_shipped_weights_are_small_and_need_no_download(name, monkeypatch, tmp_path):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    path = weights.checkpoint(name)
    counted = cost(models.load(path), 144, 180)
    assert (
        path.stat().st_size <= 2_000_000
        and counted["parameters"] <= 500_000
        and counted["gmacs"] <= 10
    )


def test_the_clean_weights_gain_from_other_frames(truth):
    lr, model = api.degrade(truth, "bi_x4"), api.load("lite_clean")
    alone = np.concatenate([api.restore(model, frame[None]) for frame in lr])
    assert (
        psnr(model, lr, truth) - 0.3
        > api.score(alone, truth, ["psnr"])["psnr"]
        > psnr(api.load(method="bicubic"), lr, truth) + 0.3
    )


@pytest.mark.parametrize("recipe", ["bi_x4", "crf25_x4", "crf35_x4", "realworld_x4"])
def test_the_blind_weights_are_above_bicubic(recipe, truth):
    lr = api.degrade(truth, recipe)
    assert psnr(api.load("lite_blind"), lr, truth) > psnr(api.load(method="bicubic"), lr, truth)


@pytest.mark.parametrize("name", SHIPPED)
def test_a_long_static_shot_does_not_diverge(name, truth):
    still = np.repeat(truth[:1, :64, :64], 100, axis=0)
    lr, model = api.degrade(still, "bi_x4"), api.load(name)
    assert psnr(model, lr, still) > psnr(model, lr[:5], still[:5]) - 0.3


def test_packing_is_pixel_unshuffle():
    plane = torch.rand(2, 1, 12, 20)
    assert torch.equal(pack(plane), F.pixel_unshuffle(plane, 4)) and torch.equal(
        unpack(pack(plane)), plane
    )


def test_the_fixed_convolution_downscales_like_bicubic():
    plane = imresize(torch.rand(1, 1, 12, 12, generator=torch.Generator().manual_seed(0)), 4)
    ours = models.create("lite").forward_trunk.downscale(pack(plane))
    assert (ours - imresize(plane, 0.25))[
        ..., 2:-2, 2:-2
    ].abs().max() < 0.03  # it lacks the outer two of 16 taps at each side


@pytest.mark.parametrize(("name", "last"), [("lite", "last."), ("realesr_animevideo", "body.34.")])
def test_from_another_scale_only_the_last_layer_is_new(name, last, tmp_path):
    source, network = models.create(name), models.create(name, scale=2)
    saved_network.write(tmp_path / "x4", source, {"name": "x4", "notes": ["random"]})
    beginning = begin_with(network, tmp_path / "x4")
    assert "last layer is new, for the scale 2 instead of 4" in beginning.note
    assert set(beginning.missing) == {f"{last}weight", f"{last}bias"}
    for key, value in network.state_dict().items():
        assert key.startswith(last) or torch.equal(value, source.state_dict()[key])


@pytest.mark.parametrize("kept", [None, range(1, 3)])
def test_a_training_step_restores_the_frames_of_inference(kept):
    network = api.load("lite_clean").network
    clips = torch.rand(2, 4, 3, 16, 20, generator=torch.Generator().manual_seed(0))
    with torch.no_grad():
        one_by_one = torch.cat([network.eval()(clip[None], kept=kept) for clip in clips])
    torch.testing.assert_close(network.train()(clips, kept=kept), one_by_one, atol=1e-4, rtol=0)


def gains(name, truth):
    """The gain in dB over bicubic of every frame, restored in one pass."""
    hr = torch.from_numpy(np.stack(truth)).permute(0, 3, 1, 2).float() / 255
    lr = (255 * imresize(hr, 0.25).clamp(0, 1)).round() / 255
    with torch.no_grad():
        restored = api.load(name).network.eval()(lr[None])[0].clamp(0, 1)
    plain, ours = ((x - hr).square().mean((1, 2, 3)) for x in (imresize(lr, 4), restored))
    return 10 * torch.log10(plain / ours)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "least"), [("lite_video_v2", 1), ("lite_video", 1), ("dap_lite", 0.5)]
)
def test_a_long_pan_by_whole_pixels_stays_above_bicubic(name, least):
    photo = np.dstack([data.camera()] * 3)
    assert gains(name, [photo[110:206, 150 + t : 246 + t] for t in range(90)]).min() > least


@pytest.mark.parametrize("name", ["lite_video_v2", "lite_video"])
def test_a_fade_stays_above_bicubic(name):
    photo = data.chelsea()
    fade = [photo[70:166, 100 + 3 * t : 196 + 3 * t] * (1 - t / 26) for t in range(20)]
    assert gains(name, fade).min() > 0


def test_equal_frames_stay_equal_across_passes(truth):
    lr = api.degrade(np.repeat(truth[:1, :64, :64], 70, axis=0), "bi_x4")
    restored = api.restore(api.load("lite_video"), lr)
    assert np.ptp(restored, axis=0).max() <= 1


def test_a_rehearsal_leads_frame_by_frame_to_the_first():
    torch.manual_seed(0)
    paths = [path for _ in range(30) if (path := rehearsal(5))]
    assert 0 < len(paths) < 30
    for path in paths:
        assert set(np.abs(np.diff([*path, 0]))) == {1} and set(path) == set(range(5))


def test_lucas_kanade_finds_a_known_shift():
    y, x = torch.meshgrid(torch.arange(32.0), torch.arange(32.0), indexing="ij")
    current, previous = (
        (((x + right) / 2).sin() + ((y + down) / 2).cos())[None, None] / 4
        for right, down in ((0.3, -0.2), (0, 0))
    )
    found = lucas_kanade(current, previous, torch.zeros(1, 2, 32, 32))[0, :, 8:-8, 8:-8]
    assert torch.allclose(found, torch.tensor([0.3, -0.2])[:, None, None], atol=0.03)


def test_lite_video_restores_x2_directly_and_as_well(truth, capsys):
    lr, model = api.degrade(truth, "bi_x2"), api.load("lite_video")
    direct = api.restore(model, lr, api.Options(height=128))
    assert "resized" not in capsys.readouterr().err
    shrunk = api.restore(model, lr, api.Options(height=128, protocol="y"))
    assert "resized" in capsys.readouterr().err
    ours, theirs = (api.score(each, truth, ["psnr"])["psnr"] for each in (direct, shrunk))
    assert ours > theirs - 0.2


@pytest.mark.parametrize(("right", "down"), [(0, 0), (1, -3), (-22, 13)])
def test_pyramid_flow_finds_a_known_shift(right, down):
    """The shifts are in HR pixels, so quarters of an LR pixel."""
    picture = torch.from_numpy(data.astronaut()).permute(2, 0, 1) / 255
    hr = torch.stack([picture, picture.roll((-down, -right), (1, 2))])
    flow = pyramid_flow(imresize(hr, 1 / 4)[None])[0, 0, :, 16:-16, 16:-16]
    error = (flow - torch.tensor([right, down])[:, None, None] / 4).norm(dim=0)
    assert error.median() < 0.1


def test_the_fast_network_gains_by_its_memory(truth):
    lr, model = api.degrade(truth, "bi_x2"), api.load("lite_fast_v2")
    remembering = psnr(model, lr, truth)
    alone = np.concatenate([api.restore(model, frame[None]) for frame in lr])
    assert remembering > api.score(alone, truth, ["psnr"])["psnr"] + 0.2


def v2():
    return small("lite_video_v2").float()


def test_v2_recovers_from_a_memory_far_beyond_its_range():
    wall = np.stack([np.dstack([data.brick()[100:196, t : 96 + t]] * 3) for t in range(16)])
    network, clip = api.load("lite_video_v2").network, to_tensor(api.degrade(wall, "bi_x4"))[None]

    @torch.no_grad()
    def last(frames, state):
        return list(network.advance(frames, 8, state, None))[-1]

    estimate, memory, *rest = last(clip[:, :10], None)[1]
    usual, upset = (last(clip[:, 8:], (estimate, memory * k, *rest))[0] for k in (1, 1000))
    # Without the bound, they are still 1,000 levels apart.
    assert (usual - upset).abs().max() < 8 / 255


@pytest.mark.slow
def test_v2_sees_two_frames_beyond_its_chunk_and_all_before():
    network, clip = v2(), to_tensor(moving(18, 12, 16))[None]

    def reached(changed):
        other = clip.clone()
        other[:, changed] = other[:, changed].flip(-1)
        with torch.no_grad():
            return (network(clip) != network(other)).flatten(2).any(2)[0].tolist()

    assert reached(9)[7] and not any(reached(10)[:8]) and all(reached(7)[7:9])


@pytest.mark.slow
@pytest.mark.parametrize("size", [(24, 32), (27, 36), (48, 64), (61, 70)])
def test_v2_keeps_the_result_of_a_repeated_frame_at_any_size(size):
    clip = to_tensor(moving(3, 12, 16))[[0, 1, 1, 1, 1, 1, 1, 1, 1, 1, 2]][None]
    with torch.no_grad():
        restored = v2()(clip, size)[0]
    assert restored.shape == (11, 3, *size)
    assert torch.allclose(restored[1], restored[9], atol=1e-6)
    assert not torch.allclose(restored[9], restored[10], atol=1e-2)


def test_v2_starts_from_the_trunks_of_lite_video(tmp_path):
    source = api.load(weights="lite_video").network
    record = {"name": "start", "method": "lite_video", "random": [], "notes": ["a"], "params": {}}
    saved_network.write(tmp_path / "start", source, record)
    network = models.create("lite_video_v2")
    begin_with(network, tmp_path / "start")
    theirs = source.state_dict()
    trunks = {name: value for name, value in network.state_dict().items() if "_trunk." in name}
    assert trunks and all(torch.equal(value, theirs[name]) for name, value in trunks.items())
