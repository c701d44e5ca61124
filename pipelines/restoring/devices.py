"""Selects the device for restoring: the CPU, a CUDA GPU, or Apple's GPU (`mps` in PyTorch)."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

import torch

from pipelines.support import settings
from pipelines.support.errors import VSRError, unknown
from pipelines.support.machine import cuda
from pipelines.support.machine.memory import is_out_of_memory

DEVICES = ("cpu", "cuda", "mps")


def choose(name: str | None) -> str:
    """Check and return the named device; for None, return a usable GPU, or else the CPU.

    Raises:
        VSRError: there is no such device, or this machine lacks it.
    """
    if name is None:
        if cuda.usable():
            return "cuda"
        return "mps" if torch.backends.mps.is_available() else "cpu"
    if name not in DEVICES:
        raise unknown("device", name, DEVICES)
    if name == "cuda" and (fault := cuda.fault()):
        raise VSRError(f"the GPU cannot be used, because {fault}.")
    if name == "cuda" and not torch.cuda.is_available():
        raise VSRError("this machine has no CUDA device: leave --device out.")
    if name == "mps" and not torch.backends.mps.is_available():
        raise VSRError("this machine has no Apple GPU that PyTorch can use: leave --device out.")
    return name


def gpu_allowed() -> bool:
    """Whether this process has a usable CUDA GPU, and `VSR_GPUS=0` does not forbid it."""
    return settings.GPUS.get() != 0 and cuda.usable()


@contextmanager
def apple_errors() -> Iterator[None]:
    """Translate errors of Apple's GPU (MPS) within the block.

    PyTorch has no exception types for them, so they are recognised by their messages.

    Raises:
        VSRError: the GPU lacks an operator or dtype that the network uses, which can happen with a
            network from spandrel or from the user.
    """
    try:
        yield
    except (RuntimeError, TypeError) as error:
        message = " ".join(str(error).split())
        if "MPS" not in message or is_out_of_memory(error):
            raise
        reason = message.partition(". ")[0].rstrip(".")
        raise VSRError(
            f"Apple's GPU cannot run this network ({reason}): restore with --device cpu."
        ) from error
