"""Checks whether PyTorch can use this machine's NVIDIA GPU.

Ray and the NVIDIA driver also count GPUs that PyTorch cannot use.
"""

from __future__ import annotations

import logging
import re
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from typing import Any

log = logging.getLogger(__name__)

_OLDEST_DRIVER = {"12": 525, "13": 580}
"""The oldest NVIDIA driver that supports each major version of CUDA."""


def usable() -> bool:
    """Whether networks can run on `cuda`. Imports torch.

    If a GPU is present but unusable, the reason is printed once to standard error.
    """
    import torch

    if reason := fault():
        _say_once(f"The GPU is not used, because {reason}.")
    return not reason and torch.cuda.is_available()


def fault() -> str | None:
    """Explain why PyTorch cannot use this machine's NVIDIA GPU, and what to do about it.

    Returns None if the GPU is usable, or if there is none.
    """
    import torch

    if torch.cuda.is_available():
        gpus = range(torch.cuda.device_count())
        supported = [
            divmod(int(number), 10)
            for number in re.findall(r"sm_(\d+)", " ".join(torch.cuda.get_arch_list()))
        ]
        for index in gpus:
            if supported and (capability := torch.cuda.get_device_capability(index)) < min(
                supported
            ):
                actual, required = (
                    ".".join(map(str, each)) for each in (capability, min(supported))
                )
                return (
                    f"{torch.cuda.get_device_name(index)} has compute capability {actual}, but "
                    f"this torch needs {required}: use a newer GPU"
                )
        return None
    driver = driver_version()
    cuda = torch.version.cuda
    if driver is None:
        return None
    if cuda is None:
        return (
            "this torch is built without CUDA: install one with it, as by `make setup TORCH=auto`"
        )
    if int(driver.partition(".")[0]) < (oldest := _OLDEST_DRIVER.get(cuda.partition(".")[0], 0)):
        return f"the driver is {driver}, but CUDA {cuda} needs {oldest} or newer: update it"
    return None


@contextmanager
def without_tf32() -> Iterator[None]:
    """Make convolutions compute in full float32; use as a context manager or a decorator.

    By default, cuDNN rounds their inputs to TF32, which has a mantissa of 10 bits.
    """
    import torch

    cudnn: Any = torch.backends.cudnn
    # Reading `allow_tf32` raises if the program has set `fp32_precision`.
    if cudnn.conv.fp32_precision != "tf32":
        yield
        return
    recurrent = cudnn.rnn.fp32_precision
    cudnn.allow_tf32 = False
    if cudnn.conv.fp32_precision == "tf32":  # inherited from `torch.backends.fp32_precision`
        cudnn.conv.fp32_precision = cudnn.rnn.fp32_precision = "ieee"
    try:
        yield
    finally:
        cudnn.allow_tf32 = True
        cudnn.rnn.fp32_precision = recurrent


def driver_version() -> str | None:
    """The version of NVIDIA's driver, e.g. `580.65.06`; None if there is no driver with a GPU."""
    version = re.match(r"\d+\.[\d.]+", _query("driver_version"))
    return version[0] if version else None


def shareable_memory() -> list[int]:
    """The free bytes of each NVIDIA GPU of this machine, without importing torch.

    Empty if there is no GPU, or one of them admits only one process or does not tell its memory.
    """
    lines = _query("memory.free,compute_mode").splitlines()
    found = [re.fullmatch(r"(\d+) MiB, Default", line.strip()) for line in lines]
    return [int(each[1]) * 2**20 for each in found if each] if all(found) else []


def _query(fields: str) -> str:
    """Ask NVIDIA's driver for these fields, one line for each GPU; empty if it does not answer."""
    command = ["nvidia-smi", f"--query-gpu={fields}", "--format=csv,noheader"]
    try:
        answer = subprocess.run(command, capture_output=True, text=True, timeout=60, check=True)
    except OSError, subprocess.SubprocessError:
        return ""
    return answer.stdout


@cache
def _say_once(line: str) -> None:
    log.warning(line)
