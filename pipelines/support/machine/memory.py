"""Recognises the errors by which PyTorch and its libraries report a lack of memory.

Only PyTorch's own allocator for GPUs has an exception type for it. All others have just a message.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager

from pipelines.support.errors import VSRError

_OF_GPUS = re.compile(
    r"""
    (CUDA|HIP|MPS).*out\ of\ memory
    | ALLOC(ATION)?_FAILED                # cuBLAS, cuFFT and cuDNN
    | NOT_INITIALIZED.*cublasCreate       # cuBLAS has no room for its handle
    | unable\ to\ find\ (an\ engine|a\ valid\ cuDNN\ algorithm)  # no convolution's workspace fits
    """,
    re.VERBOSE | re.IGNORECASE,
)
_OF_CPUS = re.compile(
    r"can't allocate memory|bad[_ ]alloc|"
    r"could not (create a memory|(create|execute) a primitive(?! descriptor))"
)


def is_out_of_gpu_memory(error: BaseException) -> bool:
    """Whether an exception, or the one that a `VSRError` explains, means that a GPU is full."""
    import torch

    error = _original(error)
    if isinstance(error, torch.OutOfMemoryError):
        return True
    return isinstance(error, RuntimeError) and bool(_OF_GPUS.search(str(error)))


def is_out_of_memory(error: BaseException) -> bool:
    """Like `is_out_of_gpu_memory`, but for the memory of the host too."""
    error = _original(error)
    of_host = isinstance(error, MemoryError) or bool(_OF_CPUS.search(str(error)))
    return of_host or is_out_of_gpu_memory(error)


@contextmanager
def if_out_of_memory(message: str) -> Iterator[None]:
    """Raise a `VSRError` with this message if the block runs out of memory."""
    try:
        yield
    except Exception as error:
        if is_out_of_memory(error):
            raise VSRError(message) from error
        raise


def _original(error: BaseException) -> BaseException:
    while isinstance(error, VSRError) and error.__cause__ is not None:
        error = error.__cause__
    return error
