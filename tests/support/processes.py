"""Other processes of a test, forked from one that has imported what they need."""

from __future__ import annotations

from collections.abc import Callable
from multiprocessing import get_context
from pathlib import Path

from pipelines.runtime.shortcuts.fork_server import TRAINING_MODULES

context = get_context("forkserver")
_OURS = ("pipelines.runtime.tracking", "pipelines.training.tasks", "tests.support.networks.toys")
context.set_forkserver_preload(["hypothesis", "pytest", *_OURS, *TRAINING_MODULES])


def run_ranks(train: Callable[..., None], folder: Path, *arguments: object, world: int = 2) -> None:
    """Call `train(rank, folder, *arguments)` in a process for each of `world` ranks."""
    ranks = [
        context.Process(target=train, args=(rank, folder, *arguments)) for rank in range(world)
    ]
    for process in ranks:
        process.start()
    for process in ranks:
        process.join()
        assert process.exitcode == 0
