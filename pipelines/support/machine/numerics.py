"""The settings of a process that can change numbers. Every stage's fingerprint has this file."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

from pipelines.support.patching import with_items


def configure_inference() -> None:
    """Make a worker compute in full float32, on one thread, which fixes the order of summation."""
    import cv2
    import torch

    torch.set_num_threads(1)
    cv2.setNumThreads(1)
    torch.backends.cudnn.allow_tf32 = False  # see `cuda.without_tf32`


def configure_training(threads: int, precision: str, fixed_shapes: bool) -> None:
    """Set the threads of a training worker, and the algorithms that cuDNN may choose."""
    import torch

    torch.set_num_threads(threads)
    # In all other precisions, float32 convolutions may round to TF32, with a mantissa of ten bits.
    torch.backends.cudnn.allow_tf32 = precision != "float32"
    # cuDNN times its algorithms for every new shape, so this pays only if crops keep their size.
    torch.backends.cudnn.benchmark = fixed_shapes


@contextmanager
def one_thread() -> Iterator[None]:
    """Limit numerical libraries to one thread during the block, as in a Ray worker.

    This fixes the order of summation, also in libraries that are imported during the block.
    """
    import cv2

    with ExitStack() as stack:
        stack.callback(cv2.setNumThreads, cv2.getNumThreads())
        cv2.setNumThreads(1)
        if torch := sys.modules.get("torch"):
            stack.callback(torch.set_num_threads, torch.get_num_threads())
            torch.set_num_threads(1)
        if os.environ.get("OMP_NUM_THREADS") != "1":
            from threadpoolctl import threadpool_limits

            stack.enter_context(threadpool_limits(1, "blas"))
        variables = ("OMP_NUM_THREADS", "MKL_NUM_THREADS", "OPENBLAS_NUM_THREADS")
        stack.enter_context(with_items(os.environ, dict.fromkeys(variables, "1")))
        yield
