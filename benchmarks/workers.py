"""The degrade stage with 2 workers on 2 cores, compared with 1 worker on 1 core.

The driver and ffmpeg are processes of their own, so a single worker gains from a second core, too.
The last column compares with that.
"""

from __future__ import annotations

import os
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from unittest.mock import patch

import numpy as np

from pipelines.clips.store import ClipAttributes, ClipWriter, Store, assemble
from pipelines.degradations import recipes
from pipelines.degradations.steps.bicubic import Bicubic
from pipelines.degradations.steps.x264 import X264
from pipelines.runtime.ray import store_builder
from pipelines.runtime.ray.cluster import connect

CLIPS, FRAMES, HEIGHT, WIDTH = 8, 300, 720, 1280
BICUBIC = Bicubic(op="bicubic", scale=4)
RECIPES = {"bi_x4": [BICUBIC], "crf25_x4": [BICUBIC, X264(op="x264", crf=25, preset="medium")]}


def main() -> dict[str, float]:
    """Print the seconds, including the start of the workers, and the efficiency T1 / (2 T2). Return
    T2 / T1.
    """
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder)
        hr = _clip(root)
        jobs = {f"copy{index}": recipes.ClipJob(hr.path, "clip") for index in range(CLIPS)}
        seconds: dict[str, list[float]] = {name: [] for name in RECIPES}
        for workers, cores in (1, 1), (1, 2), (2, 2):
            with limit_cores(cores), patch.dict(os.environ, VSR_WORKERS=str(workers)), connect():
                for name, recipe in RECIPES.items():
                    start = time.perf_counter()
                    made, work = (
                        root / f"{kind}-{name}-{workers}-{cores}" for kind in ("made", "work")
                    )
                    store_builder.build(
                        jobs,
                        partial(recipes.Degrade, recipe, name),
                        {"lr": (made, None)},
                        work,
                        label=name,
                    )
                    seconds[name].append(time.perf_counter() - start)
    for name, (one, helped, two) in seconds.items():
        print(
            f"  {name:<10} 1 worker {one:5.1f} s   2 workers {two:5.1f} s   efficiency {one / (2 * two):.2f}",
            end="",
        )
        print(f"   1 worker on 2 cores {helped:5.1f} s, {helped / (2 * two):.2f}")
    return {name: two / one for name, (one, _, two) in seconds.items()}


@contextmanager
def limit_cores(count: int) -> Iterator[None]:
    """Confine this thread, and the threads and processes that it starts, to some cores."""
    before = os.sched_getaffinity(0)
    os.sched_setaffinity(0, sorted(before)[:count])
    try:
        yield
    finally:
        os.sched_setaffinity(0, before)


def _clip(root: Path) -> Store:
    """A clip of scrolling noise, in the page cache."""
    noise = np.random.default_rng(0).integers(0, 256, (HEIGHT + FRAMES, WIDTH, 3), np.uint8)
    with ClipWriter(root / "parts", "clip") as writer:
        for frame in range(FRAMES):
            writer.append({"rgb": noise[frame : frame + HEIGHT]})
        writer.finish(ClipAttributes("train", 25, HEIGHT, WIDTH))
    assemble(root / "parts", ["clip"], root / "hr")
    store = Store(root / "hr")
    assert sum(int(frame[0, 0, 0]) for frame in store.frames("clip")) >= 0
    return store
