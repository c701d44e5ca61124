"""Buffers a training's metrics and images in a folder while MLflow does not answer."""

from __future__ import annotations

import pickle
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

import numpy as np

from pipelines.support.disk.atomic import write
from pipelines.support.errors import VSRError
from pipelines.training.monitoring import Points
from pipelines.training.monitoring.reporter import Tracker

Kind = Literal["curves", "images"]
RETRY_SECONDS = 60.0
"""The minimum pause after a failed request.

The pause is also at least ten times the request's duration, so that a training hardly waits for the
server.
"""


@dataclass
class Outbox:
    """A tracker that forwards data to another tracker, and queues it on disk while that one fails.

    Only one process at a time may use the folder.

    Args:
        tracker: receives the metrics and images.
        folder: holds the unsent data, in order.
        say: prints a message when the tracker stops answering and when it answers again.
    """

    tracker: Tracker
    folder: Path
    say: Callable[[str], None] = print
    _retry_at: float | None = None

    def curves(self, points: Points) -> None:
        """Send metric points to the tracker, or queue them if it does not answer."""
        self._send("curves", points)

    def images(self, step: int, images: dict[str, np.ndarray]) -> None:
        """Send a step's images to the tracker, or queue them if it does not answer."""
        self._send("images", step, images)

    def flush(self) -> None:
        """Send all queued metrics and images to the tracker.

        Raises:
            VSRError: the tracker still does not answer.
        """
        stored = len(self._stored_files())
        try:
            self._send_stored()
        except VSRError as error:
            left = len(self._stored_files())
            raise VSRError(
                f"{left} metrics and images are stored in {self.folder}, as they cannot be sent: "
                f"{error}"
            ) from error
        if stored:
            self.say(f"MLflow answers again: sent {stored} stored metrics and images")

    def _send(self, kind: Kind, *arguments: object) -> None:
        began = time.monotonic()
        if self._retry_at is not None and began < self._retry_at:
            return self._store(kind, arguments)
        try:
            self.flush()
            getattr(self.tracker, kind)(*arguments)
            self._retry_at = None
        except VSRError as error:
            if self._retry_at is None:
                self.say(f"metrics and images are stored until MLflow answers: {error}")
            now = time.monotonic()
            self._retry_at = now + max(RETRY_SECONDS, 10 * (now - began))
            self._store(kind, arguments)

    def _send_stored(self) -> None:
        for path in self._stored_files():
            kind, *arguments = pickle.loads(path.read_bytes())
            getattr(self.tracker, kind)(*arguments)
            path.unlink()

    def _store(self, kind: Kind, arguments: tuple[object, ...]) -> None:
        self.folder.mkdir(parents=True, exist_ok=True)
        stored = self._stored_files()
        number = int(stored[-1].stem) + 1 if stored else 0
        write(self.folder / f"{number:08}.pkl", pickle.dumps((kind, *arguments)))

    def _stored_files(self) -> list[Path]:
        return sorted(self.folder.glob("*.pkl"))
