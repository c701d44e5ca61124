"""`vsr restore --strength` and `--denoise`."""

from __future__ import annotations

import numpy as np
import pytest
import torch

import models
from pipelines import api
from tests.support.front_door import error, moving, pngs, put


def test_strength_blends_with_the_plain_resize(vsr, tmp_path):
    frames = moving(3, 16, 24)
    plain, full = (
        api.restore(model, frames).astype(float)
        for model in (api.load(method="bicubic"), api.load("lite_clean"))
    )
    source = put(tmp_path / "lr", frames)
    for strength in (0, 0.3, 1):
        assert (
            vsr(
                "restore",
                source,
                tmp_path / f"out{strength * 10:.0f}",
                "--weights",
                "lite_clean",
                "--strength",
                strength,
            ).code
            == 0
        )
        difference = np.stack(pngs(tmp_path / f"out{strength * 10:.0f}")) - (
            plain + strength * (full - plain)
        )
        assert np.abs(difference).max() <= (0.9 if 0 < strength < 1 else 0)  # two roundings
    assert "from 0" in error(
        vsr("restore", source, tmp_path / "bad", "--weights", "lite_clean", "--strength", 1.5)
    )


def test_denoise_blends_the_weights_of_the_two_general_networks(tmp_path):
    strong, weak = (models.create("realesr_general", channels=4, layers=1) for _ in range(2))
    models.save(strong, path := tmp_path / "realesr-general-x4v3.safetensors")
    models.save(weak, tmp_path / "realesr-general-wdn-x4v3.safetensors")
    for name, value in api.load(path, denoise=0.25).network.state_dict().items():
        assert torch.allclose(
            value, 0.25 * strong.state_dict()[name] + 0.75 * weak.state_dict()[name], atol=1e-7
        )
    with pytest.raises(api.VSRError, match="applies only to the weights realesr_general_x4v3"):
        api.load("lite_clean", denoise=0.5)
    with pytest.raises(api.VSRError, match="from 0"):
        api.load(path, denoise=-1)
