"""Builds clip stores in parallel, clip by clip, so that an interrupted stage resumes where it stopped."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from pipelines.clips.store import ClipAttributes, ClipWriter, Frame, assemble, finished
from pipelines.runtime.ray import pool

Output = tuple[Path, Sequence[str] | None]
"""A store and its columns; None stands for all columns that no other output lists."""


def build(
    jobs: Mapping[str, Any],
    factory: Callable[[], pool.Worker],
    outputs: Mapping[str, Output],
    work: Path,
    *,
    label: str,
    scales: Mapping[str, float] | None = None,
    gpus: float = 0.0,
    compress: bool = False,
    about: Mapping[str, Any] | None = None,
    verify: Callable[[], None] | None = None,
) -> None:
    """Make every clip and assemble them into stores, in the order of `jobs`.

    Args:
        jobs: by clip; clips that are already finished in `work` are not made again.
        factory: builds a worker that yields lists of frames, then a `ClipAttributes`.
        outputs: the stores by short names, which are also their folders in `work`.
        work: the run's own work folder, see `lineage.Stage.work`.
        label: of the progress lines.
        scales: columns stored as scaled integers, see `ClipWriter`.
        gpus: the share of a GPU that each worker takes.
        compress: see `ClipWriter`.
        about: metadata of the stores, see `assemble`.
        verify: called before the stores are published; raises if they are outdated, see `lineage.verify`.

    Raises:
        VSRError: a clip failed; the others stay in `work`.
    """
    sink = _StoreSink(outputs, work, scales or {}, compress)
    todo = {clip: job for clip, job in jobs.items() if not sink.has(clip)}
    try:
        pool.run(todo, factory, sink, label=label, gpus=gpus)
        if verify is not None:
            verify()
        for name, (out, _) in outputs.items():
            clips = [clip for clip in jobs if finished(work / name, clip)]
            assemble(work / name, clips, out, about)
    finally:
        sink.close()


class _StoreSink:
    """Sink of a pool that writes each column of a clip to the output that it belongs to."""

    def __init__(self, outputs: Mapping[str, Output], work: Path, scales: Mapping[str, float], compress: bool) -> None:
        self._outputs, self._work, self._scales, self._compress = outputs, work, scales, compress
        self._named = {column for _, columns in outputs.values() if columns for column in columns}
        self._writers: dict[str, dict[str, ClipWriter]] = {}

    def has(self, clip: str) -> bool:
        # The first output is finished last (see `receive`), so all others are finished too.
        return finished(self._work / next(iter(self._outputs)), clip) is not None

    def receive(self, clip: str, value: list[Frame] | ClipAttributes) -> int:
        if clip not in self._writers:
            self._writers[clip] = {
                name: ClipWriter(self._work / name, clip, self._scales, compress=self._compress) for name in self._outputs
            }
        writers = self._writers[clip]
        if isinstance(value, ClipAttributes):
            first, *others = writers.values()
            for writer in [writer for writer in others if writer.frames] + [first]:
                writer.finish(value)
            return 0
        for frame in value:
            for name, part in self._parts(frame):
                writers[name].append(part)
        return len(value)

    def done(self, clip: str) -> None:
        self._writers.pop(clip)

    def drop(self, clip: str) -> None:
        for writer in self._writers.pop(clip, {}).values():
            writer.discard()

    def close(self) -> None:
        """Discard unfinished clips."""
        for clip in list(self._writers):
            self.drop(clip)

    def _parts(self, frame: Frame) -> Iterator[tuple[str, Frame]]:
        for name, (_, columns) in self._outputs.items():
            part = {key: array for key, array in frame.items() if (key in columns if columns else key not in self._named)}
            if part:
                yield name, part
