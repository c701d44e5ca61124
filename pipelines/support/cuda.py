"""Whether PyTorch can really run on this machine's NVIDIA GPU. Ray and the driver also count GPUs that it cannot use."""

from __future__ import annotations

import re
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache

_OLDEST_DRIVER = {"12": 525, "13": 580}
"""The oldest driver of NVIDIA for each major version of CUDA."""
_OTHER_TORCH = "install a build of torch that fits, as in `make setup TORCH=cu126`"


def usable() -> bool:
    """Whether networks can run on `cuda`. If a GPU is there and cannot be used, one line on standard error says why. Imports torch."""
    import torch

    if reason := fault():
        _say_once(f"The GPU is not used, because {reason}.")
    return not reason and torch.cuda.is_available()


def fault() -> str | None:
    """Why PyTorch cannot use the NVIDIA GPU of this machine, and what to do; None if it can, or if there is none."""
    import torch

    if torch.cuda.is_available():
        gpus = range(torch.cuda.device_count())
        built = [
            divmod(int(number), 10)
            for number in re.findall(r"sm_(\d+)", " ".join(torch.cuda.get_arch_list()))
        ]
        for index in gpus:
            if built and (capability := torch.cuda.get_device_capability(index)) < min(built):
                has, needs = (".".join(map(str, each)) for each in (capability, min(built)))
                return f"{torch.cuda.get_device_name(index)} has compute capability {has}, but this torch needs {needs}: {_OTHER_TORCH}"
        return None
    driver, cuda = driver_version(), torch.version.cuda
    if driver is None:
        return None
    if cuda is None:
        return f"this torch is built without CUDA: {_OTHER_TORCH}"
    if int(driver.partition(".")[0]) < (oldest := _OLDEST_DRIVER.get(cuda.partition(".")[0], 0)):
        return f"the driver is {driver}, but CUDA {cuda} needs {oldest} or newer: update it, or {_OTHER_TORCH}"
    return None


@contextmanager
def without_tf32() -> Iterator[None]:
    """Context, or decorator, in which the convolutions of this process compute in full float32.

    By default, cuDNN rounds their inputs to TF32, which has a mantissa of 10 bits.
    """
    import torch

    cudnn = torch.backends.cudnn
    # Reading `allow_tf32` raises if the program has set `fp32_precision`.
    if cudnn.conv.fp32_precision != "tf32":  # type: ignore[attr-defined]
        yield
        return
    cudnn.allow_tf32 = False
    try:
        yield
    finally:
        cudnn.allow_tf32 = True


def driver_version() -> str | None:
    """The version of NVIDIA's driver, e.g. `580.65.06`; None if there is no driver with a GPU."""
    try:
        command = ["nvidia-smi", "--query-gpu=driver_version", "--format=csv,noheader"]
        listed = subprocess.run(
            command, capture_output=True, text=True, timeout=60, check=True
        ).stdout
    except (OSError, subprocess.SubprocessError):
        return None
    found = re.match(r"\d+\.[\d.]+", listed)
    return found[0] if found else None


@cache
def _say_once(line: str) -> None:
    print(line, file=sys.stderr, flush=True)
