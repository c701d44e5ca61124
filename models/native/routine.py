"""Routines: functions that take tensors and run on PyTorch's threads.

They are written in the language of `models.native.code`.
"""

from __future__ import annotations

import ctypes
import struct
import warnings
from array import array
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from threading import Lock, local
from typing import Any

import torch
from llvmlite import ir
from torch import Tensor, nn

from models.native import compiler, private_torch
from models.native.code import BARRIER, COUNTERS, FLOAT, INTEGER, POINTER, Array, Code, Value
from models.native.recycling import recycled

LANES = {"AVX512": 16, "AVX2": 8}.get(torch.backends.cpu.get_cpu_capability(), 0)
"""Floats in a vector register; 0 on processors that the routines are not made for.

`ATEN_CPU_CAPABILITY` can lower it.
"""

_PROCESSORS = {16: "skylake-avx512", 8: "haswell"}
"""LLVM's names of the oldest processors with that many lanes."""


def _knows_torch() -> bool:
    """Whether `torch._C` has what the routines need. If not, it warns that they are off."""
    needed = "__file__", "_len_torch_dispatch_stack", "_are_functorch_transforms_active"
    known = private_torch.KNOWN and all(hasattr(torch._C, name) for name in needed)
    if not known:
        warnings.warn(
            f"the native CPU kernels are off under PyTorch {torch.__version__}: networks use its "
            "own operators, which are slower and round differently.",
            stacklevel=1,
        )
    return known


_OPENMP: Any = ctypes.CDLL(torch._C.__file__) if LANES and _knows_torch() else None
"""The library with the functions of the OpenMP runtime that PyTorch uses.

Threads of our own would compete with its threads, which spin between operators.

Threads of our own would compete with its threads, which spin between operators.
"""

Context = Any
"""What the two passes of a `torch.autograd.Function` share.

PyTorch's type for it lacks the attributes that they read.
"""

_AVAILABLE = hasattr(_OPENMP, BARRIER)
_compiling, _of_thread = Lock(), local()
_added = 0


def add_threads(count: int) -> None:
    """Give this process's routines and flow search `count` more threads than PyTorch has.

    PyTorch's operators get none, because their results would change with their threads.
    """
    global _added
    _added = count


@contextmanager
def disabled() -> Iterator[None]:
    """Leave all work to PyTorch's own operators during the block, in all threads."""
    global _AVAILABLE
    before, _AVAILABLE = _AVAILABLE, False
    try:
        yield
    finally:
        _AVAILABLE = before


def threads() -> int:
    """The number of threads that run a routine."""
    return torch.get_num_threads() + _added


def supported(*tensors: Tensor) -> bool:
    """Whether routines can work on these tensors.

    They must be float32 on a CPU with AVX2, and PyTorch must not be recording operators to compile,
    export or count them.
    """
    if (
        not _AVAILABLE
        or torch.compiler.is_compiling()
        or torch.jit.is_tracing()
        or torch._C._len_torch_dispatch_stack()
    ):
        return False
    for tensor in tensors:
        if (
            type(tensor) not in (Tensor, nn.Parameter)
            or not tensor.is_cpu
            or tensor.dtype != torch.float32
            or not tensor.numel()
        ):
            return False
    return not torch._C._are_functorch_transforms_active()


def in_float32(*tensors: Tensor) -> bool:
    """Whether the tensors are `supported`, and autocast is off."""
    return supported(*tensors) and not torch.is_autocast_enabled("cpu")


def inferring(*tensors: Tensor) -> bool:
    """Whether the tensors are `in_float32`, and gradients are off."""
    return in_float32(*tensors) and not torch.is_grad_enabled()


def channels_last(x: Tensor) -> Tensor:
    """(N, C, H, W) with the channels of a pixel next to each other; a copy only if they are not."""
    return x if x.stride(1) == 1 else x.contiguous(memory_format=torch.channels_last)


def empty_features(*shape: int) -> Tensor:
    """(N, C, H, W) float32, channels-last."""
    count, channels, height, width = shape
    if (memory := recycled(count * channels * height * width)) is not None:
        return memory.view(count, height, width, channels).permute(0, 3, 1, 2)
    return torch.empty(shape, dtype=torch.float32, device="cpu", memory_format=torch.channels_last)


def workspace(floats: int) -> Tensor:
    """At least that many floats, for the calling thread until its next call."""
    if getattr(_of_thread, "floats", 0) < floats:
        _of_thread.memory, _of_thread.floats = (
            torch.empty(floats, dtype=torch.float32, device="cpu"),
            floats,
        )
    return _of_thread.memory


class Routine:
    """Decorates a function `write(code, *arguments, **constants)` that writes a routine.

    The function gets tensors as `Array` and numbers as `Value`. Its code is compiled at the first
    call with these constants, for tensors of any size.
    """

    def __init__(self, write: Callable[..., None]) -> None:
        self._write = write
        self._compiled: dict[tuple[object, ...], ctypes.c_void_p] = {}

    def __call__(self, *arguments: Tensor | float, lanes: int = LANES, **constants: object) -> None:
        """Run the code on all threads.

        The tensors must be `supported`, and types and numbers of axes the same in every call.
        """
        key = (lanes, *constants.items())
        if key not in self._compiled:
            name = "-".join(
                [
                    self._write.__name__,
                    str(lanes),
                    *(f"{name}={value}" for name, value in constants.items()),
                ]
            )
            write = partial(self._source, lanes, arguments, constants)
            with _compiling:
                self._compiled[key] = compiler.load(
                    name, write, _PROCESSORS[LANES], {BARRIER: _OPENMP[BARRIER]}
                )
        words = [0] * COUNTERS
        for each in arguments:
            if isinstance(each, int):
                words.append(each)
            elif isinstance(each, float):
                words += struct.unpack("I", struct.pack("f", each))
            else:
                words += each.data_ptr(), *each.stride(), *each.shape
        shared = array("q", words)
        _OPENMP.GOMP_parallel(
            self._compiled[key], ctypes.c_void_p(shared.buffer_info()[0]), threads(), 0
        )

    def _source(
        self, lanes: int, arguments: Sequence[Tensor | float], constants: dict[str, object]
    ) -> str:
        code = Code(lanes)

        def read(kind: ir.Type = INTEGER) -> Value:
            return Value(code, code.builder.load(next(code.words), typ=kind))

        def read_like(argument: Tensor | float) -> Array | Value:
            if isinstance(argument, Tensor):
                return Array(
                    code,
                    read(POINTER).raw,
                    [read() for _ in argument.shape],
                    [read() for _ in argument.shape],
                )
            return read(FLOAT if isinstance(argument, float) else INTEGER)

        with code.flushing():
            self._write(code, *map(read_like, arguments), **constants)
        code.builder.ret_void()
        return str(code.builder.module)
