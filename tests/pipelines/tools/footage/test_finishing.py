"""What needs no restoring stays, with any network."""

import numpy as np
import pytest
import torch

from models import Network
from pipelines import api
from pipelines.restoring.speed import PLAIN
from pipelines.tools.footage import steadying
from pipelines.tools.footage.finishing import Finish, preserve
from tests.support.front_door import moving


class Tinting(Network):
    """Upscales by two, with less contrast and more red."""

    name = "tinting"
    scale = 2

    def forward(self, clip):
        large = clip.repeat_interleave(2, -1).repeat_interleave(2, -2)
        return 0.9 * large + torch.tensor([0.08, 0.03, 0.03])[:, None, None]


def restored(frames, **options):
    return api.restore(api.Model(Tinting(), None, "cpu", PLAIN), frames, api.Options(**options))


@pytest.mark.parametrize("dtype", [np.uint8, np.uint16])
@pytest.mark.parametrize("scale", [0.5, 1, 2, 2.5])
def test_black_white_and_grey_stay(dtype, scale):
    white = np.iinfo(dtype).max
    frames = np.stack(moving(2, 32, 24)).astype(dtype) * (white // 255)
    frames[:, :8] = 0
    frames[:, -8:] = white
    result = restored(frames, scale=scale)
    rows = int(6 * scale)
    assert (result[:, :rows] == 0).all() and (result[:, -rows:] == white).all()
    assert not np.ptp(restored(frames[..., [1, 1, 1]], scale=scale), axis=-1).any()


@pytest.mark.parametrize("size", [(1, 1), (3, 1), (8, 8)])
def test_a_frame_of_one_colour_stays_except_under_a_protocol(size):
    frames = np.full((2, *size, 3), (20, 90, 200), np.uint8)
    assert (restored(frames) == (20, 90, 200)).all()
    assert (restored(frames, protocol="vid4") == (38, 89, 188)).all()


def test_other_flat_areas_stay_only_in_an_alpha_channel():
    source = np.full((16, 16, 3), 128, np.uint8)
    source[8:] = 60
    assert (preserve(source + 2, [source]) == source + 2).all()
    assert (preserve(source + 2, [source], alpha=True)[:6] == 128).all()


def test_strength_zero_at_the_same_size_is_the_source():
    frames = moving(2, 16, 24)
    assert np.array_equal(restored(frames, scale=1, strength=0), frames)


@pytest.mark.parametrize("first", range(5))
def test_an_interpolated_frame_keeps_what_both_neighbours_have(first):
    network = Tinting()
    network.time_scale = 2
    sources = [np.full((8, 8, 3), level, np.uint8) for level in (0, 0, 255)]
    made = [sources[0] + 99] * (5 - first)
    frames = Finish(network).frames(made, iter(sources[first // 2 :]), first)
    assert [frame.max() for frame in frames] == [0, 0, 0, 99, 255][first:]


@pytest.mark.parametrize("time_scale", [1, 2])
@pytest.mark.parametrize("seed", range(3))
def test_still_regions_change_slowly_and_any_resumed_run_agrees(time_scale, seed, monkeypatch):
    monkeypatch.setattr(steadying, "PERIOD", 4)
    generator = np.random.default_rng(seed)
    sources = generator.integers(9, 200, (24, 16, 32, 3), np.uint8)
    sources[3:20, :, :12] = sources[3, :, :12]
    for t in range(1, 24):
        left = generator.choice([0, 20, 32], p=[0.15, 0.6, 0.25])
        sources[t, :, left:] = sources[t - 1, :, left:]
    network = Tinting()
    network.time_scale = time_scale
    made = generator.integers(100, 116, (network.output_frames(24), 32, 64, 3), np.uint8)
    finish = Finish(network, recurrent=True)

    def finished(first):
        begin = finish.begin(lambda: sources, first)
        frames = finish.frames(made[begin:], iter(sources[begin // time_scale :]), begin)
        return np.stack(list(frames)[first - begin :])

    whole = finished(0)
    for first in range(1, len(made)):
        assert np.array_equal(finished(first), whole[first:]), first
    logo = whole[4 * time_scale : 19 * time_scale, :, :16].astype(int)
    assert (
        np.abs(np.diff(logo, axis=0)).mean()
        < 0.3 * np.abs(np.diff(made.astype(int), axis=0)).mean()
    )
