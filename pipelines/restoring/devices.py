"""The devices that restore footage: the CPU, a CUDA GPU, and Apple's GPU, which PyTorch calls `mps`."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

import torch

from pipelines.support import cuda
from pipelines.support.errors import VSRError, unknown

DEVICES = ("cpu", "cuda", "mps")


def choose(name: str | None) -> str:
    """The device of this name; for None the GPU, if PyTorch can use it.

    Raises:
        VSRError: there is no such device, or this machine lacks it.
    """
    if name is None:
        return "cuda" if cuda.usable() else "mps" if torch.backends.mps.is_available() else "cpu"
    if name not in DEVICES:
        raise unknown("device", name, DEVICES)
    if name == "cuda" and (fault := cuda.fault()):
        raise VSRError(f"the GPU cannot be used, because {fault}.")
    if name == "cuda" and not torch.cuda.is_available():
        raise VSRError("this machine has no CUDA device: leave --device out.")
    if name == "mps" and not torch.backends.mps.is_available():
        raise VSRError("this machine has no Apple GPU that PyTorch can use: leave --device out.")
    return name


@contextmanager
def apple_errors() -> Iterator[None]:
    """Context in which to call a network that may be on Apple's GPU. PyTorch tells its errors apart only by their words.

    Raises:
        torch.OutOfMemoryError: its memory ran out.
        VSRError: it lacks an operator or a type that the network uses, as one of spandrel or of the user may.
    """
    try:
        yield
    except (RuntimeError, TypeError) as error:
        said = " ".join(str(error).split())
        if "MPS backend out of memory" in said:
            raise torch.OutOfMemoryError(said) from error
        if "MPS" not in said:
            raise
        reason = said.partition(". ")[0].rstrip(".")
        raise VSRError(
            f"Apple's GPU cannot run this network ({reason}): restore with --device cpu."
        ) from error
