"""SAM 2.1 tiny in the stage `masks`, with two workers on two cores over one worker on one core.

The clips are those of a small comparison. The times include the start of the workers, but not Ray's.
"""

from __future__ import annotations

import os
import tempfile
import time
from functools import partial
from pathlib import Path
from unittest.mock import patch

from benchmarks.support import restoring
from benchmarks.workers import limit_cores
from pipelines import params, weights
from pipelines.clips.store import ClipAttributes, ClipWriter, assemble
from pipelines.params.prior_presets import PRESETS
from pipelines.priors.masks import Masks
from pipelines.runtime.ray import store_builder
from pipelines.runtime.ray.cluster import connect
from pipelines.support.errors import VSRError

CLIPS, FRAMES, HEIGHT, WIDTH = 8, 15, 64, 96
MODEL = params.Sam.model_validate(PRESETS["sam2_tiny"])


def main(clips: int = CLIPS, frames: int = FRAMES) -> dict[str, float]:
    """Print the frames per second, and return the time of two workers relative to that of one."""
    try:
        weights.resolve(MODEL.weights)
    except VSRError as error:
        print(f"  skipped: {error}")
        return {}
    seconds, stored = {}, {}
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder)
        jobs = {f"copy{index}": (root / "lr", "clip") for index in range(clips)}
        _write_clip(root, frames)
        for workers in 1, 2:
            made = root / f"masks{workers}"
            with limit_cores(workers), patch.dict(os.environ, VSR_WORKERS=str(workers)), connect():
                start = time.perf_counter()
                store_builder.build(
                    jobs,
                    partial(Masks, MODEL, "cpu"),
                    {"masks": (made, None)},
                    root / f"work{workers}",
                    label="masks",
                )
                seconds[workers] = time.perf_counter() - start
            stored[workers] = {file.name: file.read_bytes() for file in made.iterdir()}
            print(f"  on {workers} of 2 cores: {clips * frames / seconds[workers]:.2f} frames/s")
    assert stored[1] == stored[2], "the masks depend on the number of workers"
    print(f"  two workers are {seconds[1] / seconds[2]:.2f} times as fast, with the same bytes")
    return {"two workers": seconds[2] / seconds[1]}


def _write_clip(root: Path, frames: int) -> None:
    with ClipWriter(root / "parts", "clip") as writer:
        for frame in restoring.clip(frames, HEIGHT, WIDTH):
            writer.append({"rgb": frame})
        writer.finish(ClipAttributes("train", 25, HEIGHT, WIDTH))
    assemble(root / "parts", ["clip"], root / "lr")
