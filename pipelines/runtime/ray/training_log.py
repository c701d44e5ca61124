"""Carries a training's progress lines and curves from its workers to the driver."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from pipelines.runtime.periodic import repeating
from pipelines.runtime.ray.driver import Driver
from pipelines.runtime.ray.outbox import Outbox
from pipelines.training.monitoring import Images, Points, system


@dataclass
class DriverTracker:
    """Sends a training worker's curves and images to MLflow by way of the driver's node.

    The `outbox` is called on that node, because its folder of unsent data is there.
    """

    driver: Driver
    outbox: Outbox

    def curves(self, points: Points) -> None:
        """Pass metric points to the outbox. The last step also gets the load of this machine."""
        last = max(points)
        points = {**points, last: points[last] | system.load()}
        self.outbox = self.driver.call(_forward, self.outbox, "curves", points)

    def images(self, step: int, images: Images) -> None:
        """Pass a step's images to the outbox."""
        self.outbox = self.driver.call(_forward, self.outbox, "images", step, images)


def _forward(outbox: Outbox, kind: str, *arguments: object) -> Outbox:
    """Call the outbox's method `kind`, and return the outbox with its updated retry time."""
    getattr(outbox, kind)(*arguments)
    return outbox


def append_line(path: Path, line: str) -> None:
    with path.open("a") as file:
        file.write(line + "\n")


@contextmanager
def tail_log(path: Path, say: Callable[[str], None]) -> Iterator[None]:
    """Pass the lines that are appended to a file during the block to `say`."""
    path.touch()
    with path.open() as file:
        file.seek(0, os.SEEK_END)

        def read() -> None:
            for line in file:
                say(line.rstrip("\n"))

        with repeating(read, 0.5):
            yield
