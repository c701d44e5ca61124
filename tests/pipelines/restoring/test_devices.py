"""The choice of a device, TF32, and the ways that Apple's GPU takes. `test_pretend_device.py` runs
the networks under its limits.
"""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import numpy as np
import pytest
import torch
from PIL import Image
from torch.nn import functional as F

import models
from models.common.pooling import adaptive_max_pool
from models.common.warp import flow_warp
from pipelines.restoring import adaptation as adapting
from pipelines.restoring import devices, speed
from pipelines.restoring.restore import restore
from pipelines.restoring.runners import TooLarge
from pipelines.restoring.speed import (
    Speed,
    check_precision,
    fastest_precision,
    is_emulated,
    running,
)
from pipelines.support.errors import VSRError
from pipelines.tools.footage import guidance
from pipelines.training import loop
from pipelines.training.monitoring.reporter import TrainingLog
from tests.support.front_door import Vsr, error
from tests.support.moving import picture, schedule
from tests.support.networks.toys import Gan


def uses_tf32() -> tuple[bool, bool]:
    return torch.backends.cudnn.allow_tf32, torch.backends.cuda.matmul.allow_tf32


@pytest.mark.parametrize(
    ("cuda", "mps", "chosen"), [(True, False, "cuda"), (False, True, "mps"), (False, False, "cpu")]
)
def test_the_gpu_is_the_default(
    cuda: bool, mps: bool, chosen: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(torch.cuda, "is_available", lambda: cuda)
    monkeypatch.setattr(torch.backends.mps, "is_available", lambda: mps)
    assert (devices.choose(None), devices.choose(chosen), devices.choose("cpu")) == (
        chosen,
        chosen,
        "cpu",
    )
    with pytest.raises(VSRError, match="this machine has no (Apple GPU|CUDA device)"):
        devices.choose("cuda" if mps else "mps")


def test_the_command_records_its_precision_and_refuses_one_that_the_device_lacks(
    vsr: Vsr, tmp_path: Path
) -> None:
    Image.fromarray(picture(0, 0, 8, 8)).save(tmp_path / "lr.png")
    command = (
        "restore",
        tmp_path / "lr.png",
        tmp_path / "sr.png",
        "--method",
        "bicubic",
        "--device",
        "cpu",
    )
    assert (
        "tf32 needs an NVIDIA GPU" in error(vsr(*command, "--precision", "tf32"))
        and not (tmp_path / "sr.png").exists()
    )
    assert vsr(*command, "--precision", "bfloat16", "--report", tmp_path / "report.json").code == 0
    (report,) = json.loads((tmp_path / "report.json").read_text()).values()
    assert (report["device"], report["precision"]) == ("cpu", "bfloat16")


def test_tf32_needs_ampere(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(torch.cuda, "get_device_name", lambda device: "Tesla T4")
    monkeypatch.setattr(
        torch.cuda, "get_device_capability", lambda device: (8, 0) if device.index else (7, 5)
    )
    check_precision("tf32", "cuda:1")
    for device, name in ("cuda:0", "Tesla T4"), ("mps", "mps"):
        with pytest.raises(VSRError, match=f"the device is {name}: choose float32"):
            check_precision("tf32", device)
    with pytest.raises(VSRError, match="the device is cpu"):
        loop.fit(Gan(Path()), schedule(precision="tf32"))


@pytest.mark.parametrize("precision", ["float32", "torch_default", "tf32"])
def test_tf32_is_on_only_while_it_is_the_precision(
    precision: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(speed, "check_precision", lambda precision, device: None)
    monkeypatch.setattr(torch.backends.cudnn, "allow_tf32", True)  # the default of PyTorch
    seen = []
    with running(Speed(precision="tf32" if precision == "tf32" else "float32"), "cpu"):
        assert uses_tf32() == (precision == "tf32",) * 2
    task = Gan(Path())
    task.generator[0].weight.register_hook(lambda gradient: seen.append(uses_tf32()))
    loop.fit(
        task,
        schedule(precision=precision, iterations=1),
        on_validate=lambda *_: seen.append(uses_tf32()),
    )
    assert seen == [(precision != "float32", precision == "tf32")] * 3 and uses_tf32() == (
        True,
        False,
    )


def test_the_log_has_samples_waiting_and_memory() -> None:
    class Kept:
        points: dict[int, dict[str, float]] = {}

        def curves(self, points: dict[int, dict[str, float]]) -> None:
            self.points = points

    lines: list[str] = []
    tracker: Any = Kept()
    TrainingLog(1, lines.append, tracker, batch=8).log(
        1, {"loss": 1.0, "waiting": 0.25, "gpu_memory": 4.21}
    )
    point = tracker.points[1]
    assert (
        point["samples_per_second"] == 8 * point["steps_per_second"] and point["gpu_memory"] == 4.21
    )
    assert lines[0].endswith(" samples/s  25% waiting  4.2 GB  0:00 left")


@pytest.mark.parametrize("padding", ["zeros", "border"])
@pytest.mark.parametrize("size", [(5, 7), (1, 4)])
def test_apples_warping_and_its_gradients(
    padding: str, size: tuple[int, int], monkeypatch: pytest.MonkeyPatch
) -> None:
    torch.manual_seed(0)
    x, flow = (
        3 * torch.randn(2, channels, *size, dtype=torch.float64, requires_grad=True)
        for channels in (3, 2)
    )

    def results() -> list[torch.Tensor]:
        with torch.no_grad():
            plain = flow_warp(x, flow, padding)
        warped = flow_warp(x, flow, padding)
        return [plain, warped, *torch.autograd.grad(warped.square().sum(), (x, flow))]

    expected = results()
    monkeypatch.setattr(torch.Tensor, "is_mps", True)
    torch.testing.assert_close(results(), expected)


@pytest.mark.parametrize("size", [(3, 3), (1, 5), (11, 2), (5, 6)])
def test_apples_pooling(size: tuple[int, int], monkeypatch: pytest.MonkeyPatch) -> None:
    x = torch.randn(2, 3, 11, 13)
    monkeypatch.setattr(torch.Tensor, "is_mps", True)
    assert torch.equal(adaptive_max_pool(x, size), F.adaptive_max_pool2d(x, size))


@pytest.mark.parametrize(
    ("raised", "expected", "message"),
    [
        (
            RuntimeError("MPS backend out of memory (MPS allocated: 5.56 GB). Tried to allocate"),
            TooLarge,
            "do not fit",
        ),
        (
            NotImplementedError(
                "The operator 'aten::frexp' is not currently implemented for the MPS device. If you want"
            ),
            VSRError,
            r"cannot run this network \(The operator 'aten::frexp' .* device\): restore with --device cpu\.$",
        ),
        (RuntimeError("another fault"), RuntimeError, "another fault"),
    ],
)
def test_errors_of_apples_gpu(
    raised: Exception, expected: type[Exception], message: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(clip: torch.Tensor) -> None:
        raise raised

    network = models.create("bicubic")
    monkeypatch.setattr(network, "forward", fail)
    with pytest.raises(expected, match=message):
        next(restore(network, [picture(0, 0, 8, 8)], window=1, overlap=0))


def test_apples_gpu_restores_in_float32_and_leaves_adapting_to_the_cpu(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    class Clip:
        count = 1

        def frames(self) -> list[np.ndarray]:
            return [picture(0, 0, 8, 8)]

    assert fastest_precision("mps")[0] == "float32" and not is_emulated(
        Speed(precision="bfloat16"), "mps"
    )
    monkeypatch.setattr(adapting, "adapted", lambda network, frames, adaptation, device: device)
    assert (
        guidance.adapting(None, None, 2, "mps")(Clip(), 1) == "cpu"
        and "adapting on the CPU" in capsys.readouterr().err
    )
