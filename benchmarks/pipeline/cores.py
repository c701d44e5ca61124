"""The stage `restore` on a test set of one clip, with the spare cores and without: BasicVSR on 10
frames of 160x90.
"""

from __future__ import annotations

import tempfile
from functools import partial
from pathlib import Path

import models
from benchmarks.support import restoring
from benchmarks.support.timing import best, table
from pipelines.clips.store import ClipAttributes, ClipWriter, Store, assemble
from pipelines.params import Passes
from pipelines.restoring.pair_worker import Restore
from pipelines.runtime.ray import store_builder
from pipelines.runtime.ray.cluster import connect

FRAMES, HEIGHT, WIDTH = 10, 90, 160


def main() -> dict[str, float]:
    """Print the milliseconds per frame, including the start of the worker, and return their ratio."""
    with tempfile.TemporaryDirectory() as folder, connect():
        root = Path(folder)
        models.save(restoring.network("basicvsr"), root / "network.safetensors")
        with ClipWriter(root / "parts", "clip") as writer:
            for frame in restoring.texture(FRAMES, HEIGHT, WIDTH):
                writer.append({"rgb": frame})
            writer.finish(ClipAttributes("test", 25, HEIGHT, WIDTH))
        assemble(root / "parts", ["clip"], root / "lr")
        factory = partial(
            Restore, root / "network.safetensors", root / "lr", Passes(window=100, overlap=10)
        )
        made = set()

        def restore(native: bool) -> None:
            with tempfile.TemporaryDirectory(dir=root) as work:
                out = Path(work, "restored")
                store_builder.build(
                    {"clip": "clip"},
                    factory,
                    {"sr": (out, None)},
                    Path(work),
                    label="restore",
                    native=native,
                )
                made.add(b"".join(frame.tobytes() for frame in Store(out).frames("clip")))

        seconds = best(
            {"all cores": partial(restore, True), "one core": partial(restore, False)}, rounds=2
        )
    assert len(made) == 1, "the frames differ"
    return table(seconds, "one core", FRAMES, of="frame")
