"""Flow stays true where a network pads its frames, or a cascade its windows."""

from __future__ import annotations

import pytest
import torch

from models.cascade import Cascade
from models.common.registry import _call_padded
from pipelines.clips.levels import to_tensor
from tests.support.pans import Witness, pan


@pytest.mark.parametrize("axis", [0, 1])
def test_flow_is_reflected_with_its_frames(axis: int) -> None:
    frames, flow = pan(0, 3, *((33, 32), (32, 33))[axis])
    clip, network = to_tensor(frames)[None], Witness("flow")
    _call_padded(32, {}, network, clip, flow=torch.from_numpy(flow)[None])
    assert min(network.shares) > 0.9  # all but the pixels that cross the mirror


def test_flow_fits_the_windows_of_a_cascade() -> None:
    frames, flow = pan(0, 4, 12, 12)
    cascade, network = Cascade(order="upscale_first"), Witness("flow", window=3)
    cascade.restorer, cascade.priors = network, network.priors
    cascade(to_tensor(frames)[None], flow=torch.from_numpy(flow)[None])
    assert set(network.shares) == {1.0}
