"""Restoring, compared with ONNX Runtime and OpenVINO on the same parameters in float32.

`runtimes` has that comparison and its options, and `official` the one with BasicSR.
"""

from __future__ import annotations

import os
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from unittest import mock

from pipelines.support.errors import VSRError

AVX2 = {
    "ATEN_CPU_CAPABILITY": "avx2",
    "ONEDNN_MAX_CPU_ISA": "AVX2",
    "MKL_ENABLE_INSTRUCTIONS": "AVX2",
}
"""Holds our code, PyTorch and OpenVINO to AVX2. ONNX Runtime has no such switch, and keeps the
advantage of AVX-512.
"""


def main() -> dict[str, float]:
    """Print a table for each instruction set of this processor. Return our times relative to that
    of the faster engine.
    """
    import torch

    from benchmarks.engines import (
        runtimes,  # `official` also runs where the packages for this are missing
    )

    try:
        ratios = runtimes.main()
        if torch.backends.cpu.get_cpu_capability() == "AVX512":
            with (
                mock.patch.dict(os.environ, AVX2),
                ProcessPoolExecutor(1, get_context("spawn")) as process,
            ):
                ratios |= process.submit(runtimes.main, threads=[1]).result()
    except VSRError as error:  # the other benchmarks go on
        print(f"  not measured: {error}")
        return {}
    return ratios
