"""Builds clip stores in parallel, clip by clip, so that an interrupted stage can resume.

Workers with access to the work folder write their clips and then the shards; the others stream
their frames to the driver. A worker writes only drafts, under names that no other process uses, and
only the driver renames them into place. So an abandoned worker that is still running cannot affect
the result.
"""

from __future__ import annotations

import logging
import shutil
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from uuid import uuid4

from pipelines.clips.storage import writer as writing
from pipelines.clips.storage.spans import Span
from pipelines.clips.store import ClipAttributes, ClipWriter, Frame
from pipelines.runtime.workers import Worker, run_here
from pipelines.support.console import progress

log = logging.getLogger(__name__)

Output = tuple[Path, Sequence[str] | None]
"""A store's path and its columns; None stands for all columns that no other output lists."""

Part = Sequence[Frame] | ClipAttributes
"""What a worker yields: lists of frames, then the attributes of their clip."""

_DRAFTS = ".drafts"

_MANY_CLIPS = 5_000
"""Joining this many clips takes long enough to be announced."""


def build[Job](
    jobs: Mapping[str, Job],
    factory: Callable[[], Worker[Job, Part]],
    outputs: Mapping[str, Output],
    work: Path,
    *,
    label: str,
    lengths: Mapping[str, int] | None = None,
    scales: Mapping[str, float] | None = None,
    gpus: float = 0.0,
    compress: bool = False,
    about: Mapping[str, object] | None = None,
    verify: Callable[[], None] | None = None,
    here: bool = False,
    native: bool = False,
    reused: Mapping[str, Mapping[str, Span]] | None = None,
) -> None:
    """Process every clip and assemble the results into clip stores, in the order of `jobs`.

    Args:
        jobs: the worker's argument for each clip. Clips already finished in `work` are skipped.
        factory: builds a worker that yields lists of frames, then a `ClipAttributes`.
        outputs: the stores by short names, which are also their folders in `work`.
        work: the run's own work folder, see `lineage.Stage.work`.
        label: the prefix of the progress lines.
        lengths: the frame count of every clip, if known; see `pool.run`.
        scales: columns stored as scaled integers, see `ClipWriter`.
        gpus: the share of a GPU that each worker takes.
        compress: see `ClipWriter`.
        about: metadata of the stores, see `assemble`.
        verify: called before the stores are published; raises if they are outdated, see
            `lineage.verify`.
        here: process the clips in this process, without a connection to Ray; see `placement`.
        native: see `pool.run`.
        reused: by output, the clips that earlier runs made; see `earlier.find_clips`.

    Raises:
        VSRError: a clip failed; the others stay in `work`.
        OSError: a file cannot be written, by the driver or by a worker.
    """
    work = work.absolute()  # workers have another working directory
    stores = _Stores(
        {name: columns for name, (_, columns) in outputs.items()}, scales or {}, compress
    )
    for clip in jobs if (work / stores.main).is_dir() else ():
        if any(writing.is_damaged(work / name, clip) for name in outputs):
            log.warning("%s: the saved clip %r was damaged, and is made again.", label, clip)
            for name in outputs:
                writing.forget(work / name, clip)
    spans = {name: (reused or {}).get(name, {}) for name in outputs}
    todo = {
        clip: job
        for clip, job in jobs.items()
        if clip not in spans[stores.main] and not writing.is_finished(work / stores.main, clip)
    }
    drafts = work / _DRAFTS / uuid4().hex
    sink = _StoreSink(stores, work, drafts)
    shutil.rmtree(drafts.parent, ignore_errors=True)  # left by a killed run
    try:
        for folder in (drafts, *(work / name for name in outputs)):
            folder.mkdir(parents=True, exist_ok=True)
        join: Callable[[writing.Shards], None] = writing.join
        if here:
            run_here(todo, factory, sink, label=label, lengths=lengths, native=native)
        else:
            from pipelines.runtime.ray import pool, shard_assembly  # Ray takes a second to import

            direct = pool.Direct[Job, Part | _Draft | OSError](
                drafts, partial(_Drafter, factory, stores, drafts)
            )
            pool.run(
                todo,
                factory,
                sink,
                label=label,
                gpus=gpus,
                lengths=lengths,
                direct=direct,
                native=native,
            )
            nodes = (
                [] if spans[stores.main] else [*sink.nodes.values()]
            )  # they may not see the cache
            join = partial(shard_assembly.join, nodes=nodes, drafts=drafts, label=label)
        if verify is not None:
            verify()
        if len(jobs) >= _MANY_CLIPS:
            log.info(f"{label}: joining {len(jobs):,} clips into shards")
        for name, (out, _) in outputs.items():
            folder = work / name
            clips = [
                clip
                for clip in jobs
                if name == stores.main or clip in spans[name] or writing.is_finished(folder, clip)
            ]
            writing.assemble(folder, clips, out, about, join=join, reused=spans[name])
    finally:
        sink.close()
        shutil.rmtree(drafts.parent, ignore_errors=True)


@dataclass(frozen=True)
class _Stores:
    """The columns of each output, see `Output`, and how `ClipWriter` stores them."""

    columns: Mapping[str, Sequence[str] | None]
    scales: Mapping[str, float]
    compress: bool

    @property
    def main(self) -> str:
        """The name of the first output, which contains every clip.

        It is written last, so a clip that is finished there is finished in all outputs.
        """
        return next(iter(self.columns))


class _Writers:
    """Writes each column of one clip to the output that it belongs to, in `folder/<output>`.

    `finished` lists the outputs that have received the whole clip, the main one last.
    """

    def __init__(self, stores: _Stores, folder: Path, clip: str) -> None:
        self.finished: list[str] = []
        self._stores = stores
        self._named: set[str] = set()
        for columns in stores.columns.values():
            self._named.update(columns or ())
        self._writers = {
            name: ClipWriter(folder / name, clip, stores.scales, compress=stores.compress)
            for name in stores.columns
        }

    def take(self, part: Part) -> int:
        """Write a list of frames, or finish the clip on its attributes; return the frame count."""
        if isinstance(part, ClipAttributes):
            for name, writer in reversed(self._writers.items()):
                if writer.frames or name == self._stores.main:
                    writer.finish(part)
                    self.finished.append(name)
            return 0
        for frame in part:
            for name, columns in self._stores.columns.items():
                keys = columns or frame.keys() - self._named
                own = {key: array for key, array in frame.items() if key in keys}
                if own:
                    self._writers[name].append(own)
        return len(part)

    def discard(self) -> None:
        """Delete the clip's unfinished files in all outputs."""
        for writer in self._writers.values():
            writer.discard()


@dataclass(frozen=True)
class _Draft:
    """A clip that a worker on `node` finished in `<drafts>/<worker>/<output>` for each output."""

    worker: str
    node: str
    outputs: Sequence[str]
    frames: int


class _Drafter[Job]:
    """Runs a worker and writes its clips to a folder of its own in `drafts`."""

    def __init__(
        self, factory: Callable[[], Worker[Job, Part]], stores: _Stores, drafts: Path
    ) -> None:
        import ray

        self._worker, self._stores, self._drafts = factory(), stores, drafts
        self._name, self._node = uuid4().hex, ray.get_runtime_context().get_node_id()

    def __call__(self, clip: str, job: Job) -> _Draft | OSError:
        """Process a clip and write it as a draft.

        A write error is returned, not raised: a full disk must end the stage, whereas a raised
        error fails only one clip.
        """
        try:
            writers = _Writers(self._stores, self._drafts / self._name, clip)
        except OSError as error:
            return error
        frames = 0
        try:
            for part in self._worker(job):
                try:
                    frames += writers.take(part)
                except OSError as error:
                    return error
                progress.made(frames)
        finally:
            writers.discard()
        return _Draft(self._name, self._node, writers.finished, frames)


class _StoreSink:
    """A pool's sink that moves drafts, or writes streamed frames, into the work folder.

    `nodes` maps each worker that has written a draft to its node.
    """

    def __init__(self, stores: _Stores, work: Path, drafts: Path) -> None:
        self.nodes: dict[str, str] = {}
        self._stores, self._work, self._drafts = stores, work, drafts
        self._streamed: dict[str, _Writers] = {}

    def receive(self, clip: str, value: Part | _Draft | OSError) -> int:
        if isinstance(value, OSError):
            raise value
        if isinstance(value, _Draft):
            self.nodes[value.worker] = value.node
            for name in value.outputs:
                writing.move(self._drafts.joinpath(value.worker, name), self._work / name, clip)
            return value.frames
        if clip not in self._streamed:
            self._streamed[clip] = _Writers(self._stores, self._work, clip)
        return self._streamed[clip].take(value)

    def done(self, clip: str) -> None:
        self._streamed.pop(clip, None)

    def drop(self, clip: str) -> None:
        if clip in self._streamed:
            self._streamed.pop(clip).discard()
        for folder in self._drafts.glob("*/*"):  # frees the space that a dead worker has taken
            ClipWriter(folder, clip).discard()

    def close(self) -> None:
        """Discard unfinished clips."""
        while self._streamed:
            self._streamed.popitem()[1].discard()
