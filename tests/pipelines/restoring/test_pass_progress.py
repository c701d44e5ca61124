"""Frames are reported while a recurrent network makes them."""

from __future__ import annotations

from functools import partial

import numpy as np
import pytest

import models
from pipelines.restoring.pass_progress import reported
from pipelines.restoring.restore import restore
from pipelines.support.console import progress


@pytest.mark.parametrize(
    "window, mirrored, first_pass", [(6, False, 1), (6, True, 6), (4, False, 1)]
)
def test_every_frame_is_reported_before_its_pass_ends(
    window: int, mirrored: bool, first_pass: int
) -> None:
    network = models.create("basicvsr", channels=4, blocks=1, upsample_channels=4, flow="given")
    clip = np.random.default_rng(0).integers(0, 256, (6, 8, 8, 3), np.uint8)
    flow = np.zeros((6, 4, 8, 8), np.float32)
    restored = partial(
        restore, network, clip, window=window, overlap=1, mirrored=mirrored, priors={"flow": flow}
    )
    counts: list[int] = []
    with progress.listening(counts.append):
        frames = reported(network, restored(), mirrored)
        first = next(frames)
        assert counts[-1] == first_pass
        assert np.array_equal([first, *frames], list(restored()))
    assert sorted(counts) == counts and set(counts) - {0} == {1, 2, 3, 4, 5, 6}
    assert network.on_frame is None
