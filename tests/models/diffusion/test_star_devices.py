"""STAR in half precision, and on a device that has the rules of a GPU, see `pretend_device.py`."""

from __future__ import annotations

from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

import numpy as np
import pytest
import torch

from pipelines import params
from pipelines.restoring.restore import restore
from pipelines.restoring.speed import Speed
from pipelines.training.restoration import Restoration
from tests.support.moving import picture, training
from tests.support.networks.tiny_star import lively, save_parts
from tests.support.processes import context

pytest.importorskip("diffusers")
pytest.importorskip("transformers")

CLIP = [picture(t, 0, 4, 6) for t in range(2)]


@pytest.fixture(scope="module")
def parts(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("parts")
    save_parts(folder)
    return folder


def on_device(parts: Path) -> tuple[int, int, int, float]:
    """The largest difference to the CPU's frames; the syncs of restoring and of a training step; the difference after resuming."""
    from tests.support.devices import on_pretend_device
    from tests.support.devices.pretend_device import DEVICE, syncs

    network = lively(parts)
    expected = np.stack(list(restore(network, CLIP, window=4, overlap=1))).astype(int)
    list(restore(network, CLIP, window=4, overlap=1, device=DEVICE))  # which embeds the prompts
    syncs.clear()
    found = np.stack(list(restore(network, CLIP, window=4, overlap=1, device=DEVICE)))
    waited = len(syncs)
    published = params.load().methods["star"]["published"].training
    assert published is not None
    chosen = training(groups=(), losses=published.losses, clip_length=1, recompute=True, **on_pretend_device.TWO_STEPS)
    source = on_pretend_device.Noise(network, 1)
    trained = on_pretend_device._train_and_resume(lambda: Restoration(lively(parts), chosen, source), chosen)  # type: ignore[arg-type]
    return int(np.abs(found - expected).max()), waited, *trained


@pytest.mark.long
def test_it_restores_trains_and_resumes_on_a_device(parts: Path) -> None:
    """Only frames and logged values are fetched from it."""
    from tests.support.devices.sync_budgets import FRAME_SYNCS, STEP_SYNCS

    with ProcessPoolExecutor(1, mp_context=context) as process:
        levels, restoring, learning, resumed = process.submit(on_device, parts).result()
    assert levels <= 1 and restoring <= FRAME_SYNCS * len(CLIP) and learning <= STEP_SYNCS + 2 and resumed == 0


def test_half_precision_keeps_to_the_picture_and_learns(parts: Path) -> None:
    network = lively(parts)
    exact, rough = (
        np.stack(list(restore(network, CLIP, window=4, overlap=1, speed=Speed(precision=precision)))).astype(int)
        for precision in ("float32", "bfloat16")
    )
    assert 0 < np.abs(rough - exact).mean() < 0.1 * exact.std()
    with torch.autocast("cpu", torch.bfloat16):
        losses = network.train().learn(torch.rand(1, 2, 3, 4, 4), truth=torch.rand(1, 2, 3, 16, 16))
    (losses["velocity"] + losses["frequency"]).backward()
    gradient = network.VideoControlNet.input_hint_block.weight.grad
    assert gradient.any() and gradient.isfinite().all()
