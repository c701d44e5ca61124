"""The flow that a network gets while it restores leads from each frame to the one beside it."""

from __future__ import annotations

import numpy as np
import torch
from hypothesis import given, settings
from hypothesis import strategies as st

from models.common.padded_priors import repeated, window_of
from models.common.window import neighbours
from pipelines.restoring.scenes import restore_scenes
from tests.support.pans import Witness, pan


@settings(max_examples=60)
@given(
    seed=st.integers(0, 1000),
    prior=st.sampled_from(["flow", "motion"]),
    window=st.sampled_from([None, 3, 5]),
    scenes=st.lists(st.integers(1, 11), min_size=2, max_size=3),
    length=st.integers(5, 9),
    mirrored=st.booleans(),
    tile=st.sampled_from([None, 12]),
)
def test_flow_finds_the_neighbour_in_any_pass_window_tile_and_scene(
    seed: int,
    prior: str,
    window: int | None,
    scenes: list[int],
    length: int,
    mirrored: bool,
    tile: int | None,
) -> None:
    pans = [pan(seed + number, count, 12, 18) for number, count in enumerate(scenes)]
    frames, flow = (np.concatenate(parts) for parts in zip(*pans, strict=True))
    starts = np.cumsum(scenes)[:-1]
    flow[starts - 1, :2] = flow[starts, 2:] = 3  # what an estimator makes up across a cut
    network = Witness(prior, window, min_frames=4)
    restored = restore_scenes(
        network,
        frames,
        starts.tolist(),
        priors={prior: flow if prior == "flow" else flow[:, 2:]},
        window=length,
        overlap=1,
        mirrored=mirrored and prior == "flow",
        tile=tile,
        tile_overlap=2,
    )
    assert np.array_equal(np.stack(list(restored))[:, ::2, ::2], frames)
    assert set(network.shares) == {1.0}


def test_nothing_is_occluded_between_copies_of_a_frame() -> None:
    occlusion = repeated("occlusion", torch.ones(1, 2, 2, 1, 1, dtype=torch.bool), [0, 0, 1])
    assert occlusion[0, :, :, 0, 0].tolist() == [[False, True], [True, False], [True, True]]


def test_other_priors_keep_the_published_windows() -> None:
    clip = torch.arange(6.0).view(1, 6, 1, 1, 1)
    frames, priors = window_of(clip, {"depth": clip}, 0, 5)
    assert frames.flatten().tolist() == priors["depth"].flatten().tolist() == neighbours(0, 5, 6)
