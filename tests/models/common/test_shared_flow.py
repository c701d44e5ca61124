"""Passes over a long clip estimate the flow that they share once, and restore the same frames."""

from __future__ import annotations

from collections.abc import Iterator

import numpy as np
import pytest
import torch
from hypothesis import given, settings
from hypothesis import strategies as st
from torch import Tensor

import models
from models.backbones.shared_flow import SharedFlow, estimate_once
from pipelines.clips.levels import to_frame, to_tensor
from pipelines.restoring.passes import windows
from pipelines.restoring.restore import restore

pytestmark = pytest.mark.usefixtures("one_thread", "narrow_flow_network")


def by_pass(
    clip: Tensor, window: int, overlap: int, skipped: int = 0
) -> Iterator[tuple[Tensor, tuple[Tensor, Tensor], int]]:
    """The frames of each pass, its flow, and the number of pairs that were estimated for it. The
    flow is the pair's first and second frame, and tells the length of its batch in its last
    decimals.
    """
    shared, pairs = SharedFlow(), []

    def estimate(frames: Tensor) -> tuple[Tensor, Tensor]:
        pairs.append(frames.shape[1] - 1)
        return frames[:, :-1] + pairs[-1] / 100, frames[:, 1:]

    for inputs, first, last in [*windows(clip.unbind(1), window, overlap)][skipped:]:
        frames = torch.stack(inputs, dim=1)
        with shared.around(2 * first, 2 * (len(inputs) - last)):
            flows = estimate_once(estimate, frames)
        yield frames, flows, sum(pairs)
        pairs.clear()


def test_every_pair_is_estimated_once() -> None:
    assert [pairs for *_, pairs in by_pass(torch.arange(90.0)[None], 30, 5)] == [29, 20, 20, 20]


@settings(max_examples=200)
@given(
    st.lists(st.integers(0, 2), min_size=2, max_size=40),
    st.integers(2, 12),
    st.integers(0, 5),
    st.integers(0, 3),
)
def test_flow_belongs_to_its_frames_and_is_the_same_after_an_interruption(
    values: list[int], window: int, overlap: int, skipped: int
) -> None:
    clip, overlap = torch.tensor([values]).float(), min(overlap, (window - 1) // 2)
    whole = [*by_pass(clip, window, overlap)]
    for frames, (earlier, later), _ in whole:
        assert torch.equal(earlier.floor(), frames[:, :-1]) and torch.equal(later, frames[:, 1:])
    for (_, flows, _), (_, resumed, _) in zip(
        whole[skipped:], by_pass(clip, window, overlap, skipped), strict=True
    ):
        assert torch.equal(flows[0], resumed[0])


@pytest.mark.slow
@pytest.mark.parametrize("flow, estimator", [("own", "spynet"), ("dis", "dis")])
def test_a_network_restores_what_it_does_pass_by_pass(flow: str, estimator: str) -> None:
    torch.manual_seed(0)
    network = models.create("basicvsr", channels=8, blocks=1, upsample_channels=8, flow=flow).eval()
    network.conv_last.weight.data *= 20
    texture = (
        np.random.default_rng(0).integers(0, 256, (12, 20, 3), np.uint8).repeat(2, 0).repeat(2, 1)
    )
    clip = [np.roll(texture, index**2 // 8, axis=1) for index in range(20)]
    estimated: list[int] = []
    getattr(network, estimator).register_forward_hook(
        lambda _, inputs, flows: estimated.append(sum(each.numel() for each in flows))
    )
    frames = np.stack([*restore(network, clip, window=8, overlap=2)])
    assert sum(estimated) == 19 * 2 * 2 * 24 * 40
    assert np.array_equal(frames[11:], [*restore(network, clip, window=8, overlap=2, begin=11)])
    with torch.inference_mode():
        passes = [
            network(to_tensor(inputs)[None])[0, first:last]
            for inputs, first, last in windows(clip, 8, 2)
        ]
    assert np.abs(frames.astype(int) - [*map(to_frame, torch.cat(passes))]).max() <= 1
