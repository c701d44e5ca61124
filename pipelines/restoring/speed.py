"""Speeds networks up by compilation and reduced precision; results change only by rounding."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass
from functools import cache
from typing import Any, Literal, get_args

import torch
from torch import Tensor

from models import Network
from models.backbones.online import OnlineNetwork, State, Step
from models.common.registry import takes_shortcuts
from models.native import filtering, phases, routine, sampling, winograd
from models.native.convolution import use_native
from pipelines import networks
from pipelines.restoring.compilation import RECOMPILE_LIMIT, compile_parts, compiler_errors
from pipelines.restoring.devices import apple_errors
from pipelines.support.errors import VSRError, unknown
from pipelines.support.machine.cuda import without_tf32

Precision = Literal["float32", "tf32", "bfloat16", "float16"]
AUTOCAST = {"bfloat16": torch.bfloat16, "float16": torch.float16}
"""The dtype of each precision that runs under autocast."""


@dataclass(frozen=True)
class Speed:
    """How to run a network; by default in eager mode and single precision.

    Args:
        compile: compile the network for every new frame size, which takes a minute and needs a C++
            compiler.
        precision: that of convolutions and matrix products. "bfloat16" has 8 significant bits; flow
            and sampling positions stay in single precision. "tf32" rounds their inputs to 11 bits
            and keeps all tensors in single precision; see `check_precision`. "float16" is for a
            GPU, and has 11 bits: like "bfloat16", with "tf32" for the remaining convolutions.
        channels_last: use the channels-last memory layout also on Apple's GPU, and on CUDA in
            float32. All other cases always use it.

    Raises:
        VSRError: there is no such precision.
    """

    compile: bool = False
    precision: Precision = "float32"
    channels_last: bool = False

    def __post_init__(self) -> None:
        if self.precision not in get_args(Precision):
            raise unknown("precision", self.precision, get_args(Precision))


PLAIN = Speed()


def accelerate(network: Network, speed: Speed) -> Network:
    """Prepare a network for fast inference on its current device, in place, and return it.

    Sets the memory layout, and enables native code on a CPU unless compiling. With `speed.compile`,
    the larger submodules are compiled; on CUDA, the step of an online network is instead compiled
    as a whole and replayed as a CUDA graph. A compiled network stays compiled. Layout and native
    code apply only to a network that `takes_shortcuts`.
    """
    on_gpu = any(parameter.is_cuda for parameter in network.parameters())
    on_apple = any(parameter.is_mps for parameter in network.parameters())
    planar = (on_apple or on_gpu and speed.precision == "float32") and not speed.channels_last
    is_safe = takes_shortcuts(network)
    if is_safe or speed.channels_last:
        networks.set_layout(network, torch.contiguous_format if planar else torch.channels_last)
    if is_safe and not (on_gpu or on_apple or speed.compile):
        networks.set_layout(network, torch.channels_last_3d)
        use_native(network)
        load_native()
    if speed.compile and isinstance(network, OnlineNetwork) and on_gpu and network.pad_to == 1:
        if "step" not in vars(network):
            network.step = replayed(network.step)
    elif speed.compile:
        compile_parts(network)
    return network


@cache
def load_native() -> None:
    """Load all native CPU routines that restoring uses, ahead of time.

    LLVM ends the process if memory runs out, so it should not run in the middle of a pass.
    """
    if routine.supported():
        x = torch.zeros(1, sampling.LANES, 1, 1)
        for size in winograd.TILE:
            winograd.convolve(x, x.expand(-1, -1, size, size))
        for size, border in (1, False), (1, True), (3, False):
            sampling.sample(
                x, torch.zeros(1, 2 * size**2, 1, 1), size=size, border=border, flow=size == 1
            )
        phases.warp(torch.zeros(1, phases.SIDE**2, 1, 1), x[:, :2])
        one = torch.zeros(1, 1, 1)
        filtering.filter_candidates(one, one[0], one, one, one[0].long(), [[0]])


def is_emulated(speed: Speed, device: str) -> bool:
    """Return whether the device is known to emulate the precision, which is slower than float32."""
    return speed.precision == "bfloat16" and device != "mps" and not _has_bfloat16(device)


def fastest_precision(device: str) -> tuple[Precision, str]:
    """Return the precision that should be fastest on a device, and the reason.

    The choice follows from the hardware's features and not from timing, so a machine always gives
    the same frames.
    """
    if device == "mps":
        return "float32", "bfloat16 is not known to be faster on Apple's GPU"
    name = "this GPU" if device == "cuda" else "this processor"
    if not _has_bfloat16(device):
        return "float32", f"{name} has no instructions for bfloat16"
    # AVX-512 multiplies at most twice as fast in bfloat16. Native convolutions gain that much in
    # float32.
    if device == "cpu" and routine.supported() and not torch.cpu.get_capabilities().get("amx_bf16"):
        return "float32", f"{name} has no matrix unit (AMX) for bfloat16"
    return "bfloat16", f"{name} has instructions for it"


def _has_bfloat16(device: str) -> bool:
    if device == "cuda":
        return bool(torch.cuda.is_bf16_supported(including_emulation=False))
    # oneDNN would report bfloat16 support for every processor with AVX-512.
    return any(map(torch.cpu.get_capabilities().get, ("avx512_bf16", "amx_bf16", "bf16")))


def check_precision(precision: str, device: torch.device | str) -> None:
    """Check that a device supports a precision.

    Without this check, PyTorch would silently compute in float32 instead of TF32.

    Raises:
        VSRError: the precision is "float16" or "tf32", and the device is not a CUDA GPU; for
            "tf32", one of compute capability 8.0 or higher.
    """
    place = torch.device(device)
    if precision == "float16" and place.type != "cuda":
        raise VSRError(
            f"the precision float16 needs an NVIDIA GPU, and the device is {place.type}: choose "
            "float32 or bfloat16."
        )
    if (
        precision != "tf32"
        or place.type == "cuda"
        and torch.cuda.get_device_capability(place) >= (8, 0)
    ):
        return
    name = torch.cuda.get_device_name(place) if place.type == "cuda" else place.type
    raise VSRError(
        "the precision tf32 needs an NVIDIA GPU from Ampere (A100, RTX 30) on, and the device is "
        f"{name}: choose float32."
    )


@contextmanager
def tensor_float(precision: str, device: torch.device | str) -> Iterator[None]:
    """Enable TF32 within the block if `precision` is "tf32".

    The setting applies to the convolutions and matrix products of the whole process. With
    "float32", TF32 is disabled for convolutions.

    Raises:
        VSRError: as `check_precision`.
    """
    if precision != "tf32":
        with without_tf32() if precision == "float32" else nullcontext():
            yield
        return
    check_precision(precision, device)
    convolutions, products = torch.backends.cudnn, torch.backends.cuda.matmul
    previous = convolutions.allow_tf32, products.allow_tf32
    convolutions.allow_tf32 = products.allow_tf32 = True
    try:
        yield
    finally:
        convolutions.allow_tf32, products.allow_tf32 = previous


@contextmanager
def with_tf32_convolutions() -> Iterator[None]:
    """Let convolutions in float32 round their inputs to TF32, on a GPU that has it."""
    before = torch.backends.cudnn.allow_tf32
    torch.backends.cudnn.allow_tf32 = True
    try:
        yield
    finally:
        torch.backends.cudnn.allow_tf32 = before


@contextmanager
def running(speed: Speed, device: torch.device | str) -> Iterator[None]:
    """Apply the precision and translate backend errors while a network runs in the block.

    The network must have been prepared by `accelerate`.

    Raises:
        VSRError: this machine cannot compile the network, or the device lacks the precision or an
            operator.
    """
    dtype = AUTOCAST.get(speed.precision)
    autocast = torch.autocast(torch.device(device).type, dtype, enabled=dtype is not None)
    with (
        apple_errors(),
        compiler_errors(),
        without_tf32(),
        with_tf32_convolutions() if speed.precision == "float16" else nullcontext(),
        tensor_float(speed.precision, device),
        autocast,
    ):
        yield


def replayed(step: Step) -> Step:
    """Compile an online network's step as a CUDA graph, which launches all its kernels at once."""
    # The type hints of torch.compile lack this option.
    options: dict[str, Any] = {"recompile_limit": RECOMPILE_LIMIT}
    compiled = torch.compile(step, mode="reduce-overhead", dynamic=False, **options)

    def run(*inputs: Tensor | State | None, **priors: Tensor) -> tuple[Tensor, State]:
        restored, state = compiled(*inputs, **priors)
        # The next replay overwrites the outputs of this one.
        return restored.clone(), tuple(part.clone() for part in state)

    return run
