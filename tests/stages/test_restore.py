"""The stage `restore` decides from records and manifests alone whether a method can restore a pair."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import numpy as np
import pytest

from pipelines.clips import fit
from pipelines.training import saved_network
from stages import restore
from tests.support import choices
from tests.support.moving import black_store, store
from tests.support.stage_stubs import job


def test_a_method_has_its_prior_only_where_that_can_exist(tmp_path: Path) -> None:
    def priors(method, degradation, keyword):
        cell = job(f"restore@{method}-parallax-{degradation}", tmp_path, choices.systems())
        return restore._priors(cell, {"priors": [keyword]})

    masks = tmp_path / "data/priors/segments/lr/parallax/bi_x4"
    assert priors("seem_lite_segments", "bi_x4", "masks") == {"masks": masks}
    assert priors("rdg_lite", "rendered", "depth") and not priors("rdg_lite", "bi_x4", "depth")


@pytest.mark.parametrize("count", [0, 1])
def test_a_network_that_reads_masks_is_not_tested_without_any(
    count: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for folder, frame in {
        "hr/parallax": {"rgb": np.zeros((32, 32, 3), np.uint8)},
        "lr/parallax/bi_x4": {"rgb": np.zeros((8, 8, 3), np.uint8)},
        "priors/segments/lr/parallax/bi_x4": {"masks": np.ones((count, 8, 8), bool)},
    }.items():
        store(tmp_path / "data" / folder, {"clip": ("test", [frame] * 2)})
    record = {"network": "seem_lite", "priors": ["masks"], "notes": [], "params": {}}
    record |= {"scale": 4, "any_scale": False, "time_scale": 1, "trained_on": None, "run_key": ""}
    monkeypatch.setattr(saved_network, "read", lambda folder: record)
    cell = job("restore@seem_lite_segments-parallax-bi_x4", tmp_path, choices.systems())
    about = restore._about(cell)
    assert about.applicable if count else "no frame has a mask" in about.reason


@pytest.mark.parametrize(
    ("scale", "lr", "reason"),
    [
        (4, (4, 6), None),
        (4, (8, 12), "the network upscales 4 times and the LR clips are 12x8 for 25x17"),
        (4, (4, 7), "the network upscales 4 times and the LR clips are 7x4 for 25x17"),
        (2.5, (6, 10), None),
        (None, (6, 10), None),
        (None, (1, 2), None),
    ],
)
def test_networks_are_tested_at_their_scale(
    tmp_path: Path, scale: float | None, lr: tuple[int, int], reason: str | None
) -> None:
    hr, small, fewer = (
        each.clip("clip")
        for each in (
            black_store(tmp_path / "hr", 17, 25),
            black_store(tmp_path / "lr", *lr),
            black_store(tmp_path / "fewer", *lr, frames=1),
        )
    )
    assert fit.misfit(hr, small, scale) == reason
    assert (
        fit.misfit(hr, fewer, scale)
        == "HR has 2 frames, the LR clips have 1, and the network does not interpolate frames"
    )


@pytest.mark.parametrize("scale", [1, 1.5, 2, 2.5, 3, 3.5, 4, 8, 12])
def test_lr_clips_of_a_degradation_fit(scale: float) -> None:
    """LR has floor(HR / scale) pixels. One more or one fewer does not fit."""
    for whole in range(int(12 * scale), int(14 * scale)):
        lr = int(whole / scale)
        assert fit.fits((whole, whole), (lr, lr), scale)
        assert not fit.fits((whole, whole), (lr, lr + 2), scale) and not fit.fits(
            (whole, whole), (lr - 2, lr), scale
        )
        assert fit.whole_scale((whole, whole), (lr, lr)) == (scale if scale == int(scale) else None)


def test_the_decision_needs_neither_torch_nor_ray() -> None:
    program = (
        "import sys; import stages.restore, stages.score; "
        "print([name for name in ('torch', 'ray', 'mlflow', 'pandas', 'torchvision') if name in sys.modules])"
    )
    assert (
        subprocess.run(
            [sys.executable, "-c", program], capture_output=True, text=True, check=True
        ).stdout
        == "[]\n"
    )
