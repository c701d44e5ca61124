"""STAR in half precision."""

from __future__ import annotations

from pathlib import Path

import numpy as np
import pytest
import torch

from pipelines.restoring.restore import restore
from pipelines.restoring.speed import Speed
from tests.support.moving import picture
from tests.support.networks.tiny_star import lively, save_parts

pytest.importorskip("transformers")

CLIP = [picture(t, 0, 4, 6) for t in range(2)]


@pytest.fixture(scope="module")
def parts(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("parts")
    save_parts(folder)
    return folder


@pytest.mark.slow
def test_half_precision_keeps_to_the_picture_and_learns(parts: Path) -> None:
    network = lively(parts)
    exact, rough = (
        np.stack(
            list(restore(network, CLIP, window=4, overlap=1, speed=Speed(precision=precision)))
        ).astype(int)
        for precision in ("float32", "bfloat16")
    )
    assert 0 < np.abs(rough - exact).mean() < 0.1 * exact.std()
    with torch.autocast("cpu", torch.bfloat16):
        losses = network.train().learn(torch.rand(1, 2, 3, 4, 4), truth=torch.rand(1, 2, 3, 16, 16))
    (losses["velocity"] + losses["frequency"]).backward()
    gradient = network.VideoControlNet.input_hint_block.weight.grad
    assert gradient.any() and gradient.isfinite().all()
