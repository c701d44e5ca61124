"""Reduced precision and compilation: their effect on results, and their errors."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import Any

import numpy as np
import pytest
import torch
from torch import Tensor, nn
from torch._inductor.exc import InductorError, InvalidCxxCompiler

import models
from models import Network
from models.backbones.online import OnlineNetwork
from models.common import deform
from models.common.window import neighbours
from models.native import sampling
from pipelines.clips.levels import to_frame, to_tensor
from pipelines.evaluation.metrics import psnr
from pipelines.restoring.restore import restore
from pipelines.restoring.speed import (
    Precision,
    Speed,
    accelerate,
    fastest_precision,
    is_emulated,
    replayed,
    running,
)
from pipelines.support.errors import VSRError

torch.set_num_threads(1)  # tiny tensors; more threads only wait for each other


def clip(count: int = 5) -> list[np.ndarray]:
    """Waves that move."""
    y, x = np.mgrid[:16, :24].astype(float)
    return [
        np.stack(
            [
                128 + 90 * np.sin(a * (x + t) + b * y)
                for a, b in ((0.5, 0.2), (0.3, -0.4), (0.1, 0.7))
            ],
            -1,
        ).astype(np.uint8)
        for t in range(count)
    ]


def network(name: str) -> Network:
    torch.manual_seed(0)
    small: dict[str, dict[str, Any]] = {
        "basicvsr": {"channels": 8, "blocks": 1},
        "basicvsr_plusplus": {"channels": 8, "blocks": 1, "outer_blocks": 1, "groups": 2},
        "edvr_m": {"channels": 8, "extraction_blocks": 1, "reconstruction_blocks": 1, "groups": 2},
        "basicvsr_liif": {"channels": 8, "blocks": 1, "hidden": 16},
        "dap_64": {"channels": 8, "encoder_channels": 8, "levels": 2, "samples": 2, "blocks": 1},
    }
    found = models.create(name, **small[name])
    for module in found.modules():  # samples move, as they do after training
        if isinstance(module, nn.Conv2d) and not module.weight.any():
            nn.init.normal_(module.weight, std=0.02)
    return found


def restored(name: str, speed: Speed, device: str = "cpu") -> np.ndarray:
    return np.stack(
        list(restore(network(name), clip(), window=5, overlap=0, speed=speed, device=device))
    )


def as_defined(name: str) -> np.ndarray:
    """The output of the unmodified network, with PyTorch's warping and torchvision's deformable
    convolution.
    """
    made, seen = network(name).eval(), to_tensor(clip())[None]
    if made.window:
        seen = torch.stack(
            [seen[0, neighbours(t, made.window, len(clip()))] for t in range(len(clip()))]
        )
    with torch.inference_mode(), pytest.MonkeyPatch.context() as patch:
        patch.setattr(sampling, "fits", lambda *tensors, groups=1: False)
        patch.setattr(deform, "by_grid", deform.by_operator)
        patch.setattr(deform, "by_padded_gather", deform.by_operator)
        return np.stack([to_frame(frame) for frame in made(seen).view(len(clip()), 3, 64, 96)])


@pytest.mark.slow
@pytest.mark.parametrize("name", ["basicvsr", "basicvsr_plusplus", "edvr_m", "basicvsr_liif"])
def test_results_differ_by_rounding(name: str) -> None:
    plain = as_defined(name)
    found = restored(name, Speed())
    off = np.abs(found.astype(int) - plain)
    assert off.max() <= 1 and np.mean(off > 0) < 1e-3
    half = restored(name, Speed(precision="bfloat16"))
    assert not np.array_equal(half, plain) and psnr(half.astype(float), plain.astype(float)) > 45


class Spy(Network):
    """Records the precision of its convolution."""

    name = "spy"

    def __init__(self) -> None:
        super().__init__()
        self.conv = nn.Conv2d(3, 3, 3, padding=1)
        self.seen: list[tuple[torch.dtype, bool]] = []

    def forward(self, x: Tensor) -> Tensor:
        made = self.conv(x.flatten(0, 1))
        self.seen.append(
            (made.dtype, self.conv.weight.is_contiguous(memory_format=torch.channels_last))
        )
        return made.unflatten(0, x.shape[:2])


def test_a_network_runs_in_the_chosen_precision() -> None:
    spy = Spy()
    spy.allows_shortcuts = True
    for speed, expected in (
        (Speed(precision="bfloat16"), (torch.bfloat16, True)),
        (Speed(), (torch.float32, True)),
    ):
        (frame,) = restore(spy, clip(1), window=2, overlap=0, speed=speed)
        assert spy.seen.pop() == expected and frame.dtype == np.uint8
        assert not torch.is_autocast_enabled("cpu")


@pytest.mark.parametrize(
    "instructions, native, emulated, fastest",
    [
        pytest.param(["avx512_f"], True, True, "float32", id="Skylake"),
        pytest.param(["avx512_f", "avx512_bf16"], True, False, "float32", id="Zen 4"),
        pytest.param(
            ["avx512_f", "avx512_bf16", "amx_bf16"], True, False, "bfloat16", id="Sapphire Rapids"
        ),
        pytest.param(["neon"], False, True, "float32", id="Graviton 2"),
        pytest.param(["neon", "bf16"], False, False, "bfloat16", id="Graviton 3"),
    ],
)
def test_the_precisions_of_a_processor(
    monkeypatch: pytest.MonkeyPatch,
    instructions: list[str],
    native: bool,
    emulated: bool,
    fastest: str,
) -> None:
    monkeypatch.setattr(torch.cpu, "get_capabilities", lambda: dict.fromkeys(instructions, True))
    monkeypatch.setattr("models.native.routine._AVAILABLE", native)
    assert is_emulated(Speed(precision="bfloat16"), "cpu") == emulated and not is_emulated(
        Speed(), "cpu"
    )
    assert fastest_precision("cpu")[0] == fastest


def test_bfloat16_is_emulated_unless_linux_lists_it() -> None:
    assert is_emulated(Speed(precision="bfloat16"), "cpu") == (
        "bf16" not in Path("/proc/cpuinfo").read_text()
    )


def test_an_unknown_precision() -> None:
    with pytest.raises(VSRError, match="unknown precision 'bfloat': did you mean 'bfloat16'"):
        Speed(precision="bfloat")  # type: ignore[arg-type]


def test_parts_are_compiled_once(monkeypatch: pytest.MonkeyPatch) -> None:
    asked: list[nn.Module] = []

    def compile_module(module: nn.Module, **how: Any) -> None:
        asked.append(module)
        module._compiled_call_impl = module._call_impl

    monkeypatch.setattr(nn.Module, "compile", compile_module)
    plus = network("basicvsr_plusplus")
    accelerate(plus, Speed())
    assert not asked
    accelerate(accelerate(plus, Speed(compile=True)), Speed(compile=True))
    names = {name for name, module in plus.named_modules() if module in asked}
    branches = ("backward_1", "forward_1", "backward_2", "forward_2")
    aligned = {f"{part}.{branch}" for part in ("deform_align", "backbone") for branch in branches}
    assert names == {"spynet", "feat_extract", "reconstruction", *aligned} and len(asked) == len(
        names
    )


def test_3d_convolutions_run_channels_last_with_the_same_result():
    torch.manual_seed(0)
    temporal = models.create("ada_tsr", channels=8, blocks=1)
    nn.init.normal_(temporal.last.weight, std=0.1)
    frames = to_tensor(clip())[None]
    plain = temporal(frames)
    torch.testing.assert_close(accelerate(temporal, Speed())(frames), plain)
    assert temporal.last.weight.is_contiguous(memory_format=torch.channels_last_3d)


def test_a_missing_compiler() -> None:
    told = r"^this machine cannot compile the network \(InvalidCxxCompiler: No working C\+\+ compiler.*\): install a C\+\+ compiler"
    with pytest.raises(VSRError, match=told), running(Speed(compile=True), "cpu"):
        raise InductorError(InvalidCxxCompiler(), None)
    with pytest.raises(ZeroDivisionError), running(Speed(compile=True), "cpu"):
        raise ZeroDivisionError


needs_compiler = pytest.mark.skipif(shutil.which("g++") is None, reason="needs a C++ compiler")


@pytest.mark.long
@needs_compiler
def test_a_compiled_network() -> None:
    plain = restored("basicvsr", Speed())
    off = np.abs(restored("basicvsr", Speed(compile=True)).astype(int) - plain)
    assert off.max() <= 1 and np.mean(off > 0) < 1e-3


@pytest.mark.long
@needs_compiler
def test_a_compiled_step() -> None:
    """Compiled as for a GPU, where alone it becomes a CUDA graph."""
    dap, frames = network("dap_64"), to_tensor(clip())[None]
    assert isinstance(dap, OnlineNetwork)
    with torch.inference_mode():
        expected = dap(frames)
        dap.step = replayed(dap.step)
        assert torch.allclose(dap(frames), expected, atol=1e-4)


@pytest.mark.gpu
@pytest.mark.skipif(not torch.cuda.is_available(), reason="needs a CUDA device")
@pytest.mark.parametrize(("precision", "least"), [("float32", 60), ("bfloat16", 45)])
def test_an_online_network_replays_its_step_on_a_gpu(precision: Precision, least: float) -> None:
    plain = restored("dap_64", Speed(), "cuda").astype(float)
    assert (
        psnr(
            restored("dap_64", Speed(compile=True, precision=precision), "cuda").astype(float),
            plain,
        )
        > least
    )
