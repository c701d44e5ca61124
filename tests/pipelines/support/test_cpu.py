"""Settings of processes that run networks."""

from __future__ import annotations

import subprocess
import sys

import pytest

SCRIPT = """
import resource
from pipelines.support.machine.cpu import keep_freed_memory
keep_freed_memory()
import torch
torch.set_num_threads(1)
x = torch.rand(2**22)
def pages():
    before = resource.getrusage(resource.RUSAGE_SELF).ru_minflt
    for _ in range(10):
        y = x * 2
        z = y + 1
        del y
        y = z * 2
        del z, y
    return resource.getrusage(resource.RUSAGE_SELF).ru_minflt - before
pages()
print(pages())
"""


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="the setting is that of glibc")
def test_freed_memory_is_used_again(monkeypatch: pytest.MonkeyPatch) -> None:
    """Each of the 30 tensors has 4096 pages. By default, 10 to 30 of them usually get new ones."""
    monkeypatch.delenv("THP_MEM_ALLOC_ENABLE")
    assert int(subprocess.check_output([sys.executable, "-c", SCRIPT])) < 8 * 4096


PER_PIXEL = """
import sys
from pipelines.support.machine.cpu import prepare_process
prepare_process()
import torch
torch.set_num_threads(1)
import models
from pipelines.restoring.measure import memory_per_pixel
print(memory_per_pixel(models.create("basicvsr", flow="dis", channels=32, blocks=1), int(sys.argv[1]), 4, "cpu"))
"""


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="other systems do not tell the peak")
def test_memory_per_pixel() -> None:
    """On one thread, every frame keeps its features of one direction, 128 bytes, and its restored
    pixels, 192. The peak varies by 60 MB, or 16 kB per pixel.
    """
    short, long = (
        float(subprocess.check_output([sys.executable, "-c", PER_PIXEL, frames]))
        for frames in ("5", "205")
    )
    assert 200 * (128 + 192) < long - short < 200 * 4 * (128 + 192)


BEYOND_MEMORY = """
from collections import namedtuple
import psutil
from pipelines.support.machine.cpu import limit_memory
import numpy as np
import models
from pipelines.restoring.restore import restore
Memory = namedtuple("Memory", "available free")
psutil.virtual_memory = psutil.swap_memory = lambda: Memory(2**28, 0)
limit_memory()
clip = [np.zeros((160, 160, 3), np.uint8)] * 30
next(restore(models.create("basicvsr", flow="dis", blocks=1), clip, window=30, overlap=5))
"""


@pytest.mark.slow
@pytest.mark.skipif(
    sys.platform != "linux", reason="only Linux limits the memory that a process may allocate"
)
def test_too_large_frames_are_an_error_instead_of_the_end_of_the_process() -> None:
    ended = subprocess.run([sys.executable, "-c", BEYOND_MEMORY], capture_output=True, text=True)
    assert ended.stderr.endswith(
        "TooLarge: 30 frames of 160x160 at once do not fit into memory: use a smaller window or tile.\n"
    )
