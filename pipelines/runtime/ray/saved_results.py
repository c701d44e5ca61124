"""Small results saved clip by clip, so that an interrupted stage resumes where it stopped."""

from __future__ import annotations

import hashlib
import logging
import pickle
from collections.abc import Callable, Iterable
from pathlib import Path

from pipelines.support.disk.atomic import file_name, write

log = logging.getLogger(__name__)


class SavedResults[T]:
    """Sink of a pool that saves one result per clip in the stage's work folder.

    Args:
        folder: part of the run's own work folder (`lineage.Stage.work`); results that it already
            contains count as finished.
        frames: returns the number of frames that a result covers.
    """

    def __init__(self, folder: Path, frames: Callable[[T], int]) -> None:
        folder.mkdir(parents=True, exist_ok=True)
        self._folder, self._frames = folder, frames
        self._received: dict[str, T] = {}

    def has(self, clip: str) -> bool:
        """Whether the result of a clip is saved. A damaged one is deleted, with a message."""
        path = self._path(clip)
        if path.exists() and (data := path.read_bytes()) != _append_digest(data[:-32]):
            log.warning("the saved result of clip %r was damaged, and is computed again.", clip)
            path.unlink()
        return path.exists()

    def results(self, clips: Iterable[str]) -> list[T]:
        """The saved results of these clips, in their order; clips without one are left out."""
        return [pickle.loads(self._path(clip).read_bytes()) for clip in clips if self.has(clip)]

    def keep_only(self, clips: Iterable[str]) -> None:
        """Delete the saved results of all other clips than these."""
        for path in set(self._folder.glob("*.pickle")) - set(map(self._path, clips)):
            path.unlink(missing_ok=True)

    def receive(self, clip: str, value: T) -> int:
        """Hold a clip's result in memory until `done`, and return its number of frames."""
        self._received[clip] = value
        return self._frames(value)

    def done(self, clip: str) -> None:
        """Save the received result of a finished clip."""
        write(
            self._path(clip), _append_digest(pickle.dumps(self._received.pop(clip))), durable=False
        )

    def drop(self, clip: str) -> None:
        """Forget the unsaved result of a clip that failed or will be retried."""
        self._received.pop(clip, None)

    def _path(self, clip: str) -> Path:
        return self._folder / f"{file_name(clip)}.pickle"


def _append_digest(data: bytes) -> bytes:
    """Append the 32 bytes of the SHA-256 to a pickle, which `pickle.loads` ignores."""
    return data + hashlib.sha256(data).digest()
