"""The driver process of a stage, as its workers see it.

Only the driver's node has to see the workspace. Workers on other nodes download its files from the
DVC remote (`dvc_remote.py`) or read them through Ray's object store, and cache them
(`file_cache.py`). To write a file, they call a function on the driver's node.
"""

from __future__ import annotations

import atexit
import os
import platform
import shutil
import tempfile
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cache, lru_cache, partial
from pathlib import Path
from typing import Any

import psutil
import ray
from ray.exceptions import RayActorError, RayError, RayTaskError
from ray.runtime_context import RuntimeContext
from ray.util.scheduling_strategies import NodeAffinitySchedulingStrategy

from pipelines import params
from pipelines.runtime.dependencies import our_code
from pipelines.runtime.ray import dvc_remote
from pipelines.runtime.ray.file_cache import (
    CHUNK_BYTES,
    Cache,
    DamagedCopy,
    Fetch,
    RemoteFiles,
    ahead,
)
from pipelines.runtime.storage import integrity, sent_files
from pipelines.runtime.storage.cache import has_md5, md5_of
from pipelines.support import checkout, settings
from pipelines.support.disk import atomic, checks, files
from pipelines.support.errors import VSRError
from pipelines.support.importing import snapshot
from pipelines.weights.files import VARIABLE, folders

_MAX_CHUNKS = 3
"""The maximum number of chunks of a file in transit to a worker at a time."""

_MAX_CALLS = 8
"""The maximum number of calls from other nodes that the driver's node serves at a time."""

_CLOCK_SECONDS = 1
"""The precision with which the system tells when a process was created."""

_joined_process: int | None = None
"""The id of the process that called `Driver.join`. Processes that it forks must not call Ray."""


@dataclass(frozen=True)
class Driver:
    """A handle through which workers reach the driver's node and its files.

    Args:
        node: Ray's id of the node; empty for work without Ray.
        root: the workspace; paths in params.yaml are relative to it.
        weights: the folders of published weights.
        session: the name of the stage's `checks.Session`, if this is a stage.
        shared: whether all nodes see the same disk.
        user_files: the snapshot that the stage runs from, if it has one.
        our_files: this project's code as the stage's key has it, if that can be edited.
    """

    node: str
    root: Path
    weights: tuple[Path, ...]
    session: str | None = None
    shared: bool = False
    user_files: snapshot.Snapshot | None = field(default=None, compare=False, repr=False)
    our_files: our_code.Expected | None = field(default=None, compare=False, repr=False)

    @staticmethod
    def this() -> Driver:
        """Create the handle with this process as the driver. Requires a connection to Ray."""
        if sum(node["Alive"] for node in ray.nodes()) > 1:
            _server(_job(), _node())  # starts while the workers do
        weights = tuple(folder.absolute() for folder in folders())
        return Driver(
            _node(),
            params.ROOT,
            weights,
            checks.current.name if checks.current else None,
            settings.SHARED_DISK.get(),
            snapshot.current,
            our_code.current,
        )

    @property
    def here(self) -> bool:
        """Whether the current process runs on the driver's node."""
        return not self.node or self.node == _node()

    def join(self) -> None:
        """Set up this worker process to use the driver's workspace, weights and user networks.

        Raises:
            VSRError: the process has other code of this project than the stage's key.
        """
        global _joined_process
        _joined_process = os.getpid()
        if self.session:
            checks.join(checks.Session(self.session, self.repair))
        if not (self.here or self.shared):
            files.use_remote(_DriverFiles(self, Cache.of_this_node()))
        elif self.session:  # a user's network may open files by relative paths
            os.chdir(self.root)
        params.ROOT = self.root
        checkout.use_networks(files.local(self.root / checkout.NETWORKS))
        os.environ[VARIABLE] = os.pathsep.join(map(str, self.weights))
        snapshot.use(self.user_files)
        if self.our_files:
            # Nobody edits a copy of the code that Ray has sent, and other nodes have their own clock.
            imported_since = None
            if self.here and self.our_files.folder == checkout.CODE:
                created = psutil.Process().create_time() - _CLOCK_SECONDS
                imported_since = max(created, self.our_files.started)
            our_code.guard(self.our_files, imported_since)

    def repair(self, path: Path) -> bool:
        """Have the driver's node restore a damaged file; return whether it is intact now.

        See `integrity.repair`.
        """
        return self.call(integrity.repair, self.root, path, self.session)

    def call[**P, T](self, function: Callable[P, T], *args: P.args, **named: P.kwargs) -> T:
        """Call a function on the driver's node, directly if this is that node.

        Raises:
            VSRError: raised by the function, or the node is lost.
        """
        return (
            function(*args, **named)
            if self.here
            else self._result(self._submit(function, *args, **named))
        )

    def read(self, path: Path, size: int, start: int = 0) -> Iterator[bytes]:
        """Yield the chunks of a file of `size` bytes on the driver's node, from byte `start`.

        Raises:
            VSRError: the node is lost.
            OSError: the file cannot be read.
        """
        calls = (
            self._submit(_read_chunk, path, position)
            for position in range(start, size, CHUNK_BYTES)
        )
        for call in ahead(calls, _MAX_CHUNKS):
            yield self._result(call)

    def write(self, source: Path, target: Path) -> None:
        """Copy the local file `source` to the path `target` on the driver's node.

        The file travels in chunks, so neither side holds all of it in memory.

        Raises:
            VSRError: the node is lost.
            OSError: the file cannot be read or written, or it arrived damaged.
        """
        starts = range(0, source.stat().st_size or 1, CHUNK_BYTES)
        calls = (
            self._submit(_write_chunk, target, start, _read_chunk(source, start))
            for start in starts
        )
        for call in ahead(calls, _MAX_CHUNKS):
            self._result(call)
        if not self.call(has_md5, target, md5_of(source)):
            raise OSError(f"{target} arrived damaged")

    def _submit(
        self, function: Callable[..., object], *args: object, **named: object
    ) -> ray.ObjectRef:
        return _server(_job(), self.node).call.remote(function, args, named)

    def _result(self, call: ray.ObjectRef) -> Any:
        try:
            return ray.get(call)
        except RayTaskError as error:
            raise error.cause from error
        except RayError as error:
            if isinstance(error, RayActorError):  # the next call starts a new server
                _server.cache_clear()
            raise VSRError(
                f"the node of the stage's driver does not answer ({type(error).__name__}): run the "
                "command again to resume; finished work is kept."
            ) from error


@dataclass
class _DriverFiles:
    """Gives a worker on another node access to the driver's files; see `files.Remote`."""

    driver: Driver
    cache: Cache
    download: bool = True
    """Whether to try the DVC remote first. Becomes False once it refuses or does not answer."""
    entered: bool = False

    def local(self, path: Path) -> Path:
        path = Path(os.path.abspath(path))
        with suppress(DamagedCopy):
            return self._copy(path, self._fetch)
        # The damage may be in this node's cache, in the bucket, or on the driver's disk.
        self.driver.repair(path)
        copy = self._copy(path, self.driver.read)
        line = f"the copy of {path} on {platform.node()} was damaged, and is fetched again."
        self.driver.call(integrity.report, self.driver.session, line)
        return copy

    def _copy(self, path: Path, fetch: Fetch) -> Path:
        remote = self.driver.call(inspect, path, self.driver.root)
        return (
            path
            if remote is None
            else self.cache.get(remote, fetch, partial(self._is_whole, remote))
        )

    def _is_whole(self, remote: RemoteFiles, copy: Path) -> bool:
        def check() -> bool:
            return all(has_md5(copy / name, md5) for name, (_, md5) in remote.files.items())

        return copy.exists() and checks.passes(f"{copy} {_state(copy)}", check)

    def head(self, path: Path, count: int) -> bytes:
        return self.driver.call(files.head, path, count)

    def send(self, source: Path, target: Path, previous: Path | None = None) -> None:
        draft = atomic.temporary_path(target, ".partial")
        self.driver.call(files.remove, draft)
        for file in sorted(source.iterdir()) if source.is_dir() else [source]:
            self.driver.write(file, draft / file.relative_to(source))
        self.driver.call(files.publish, draft, target, previous)

    def call(self, function: Callable[..., object], *arguments: object) -> None:
        self.driver.call(function, *arguments)

    def enter_workspace(self) -> None:
        if self.entered or not self.driver.session:
            return
        folder = Path(tempfile.mkdtemp(prefix="vsr-workspace-"))
        atexit.register(shutil.rmtree, folder, ignore_errors=True)
        needed = self.driver.call(sent_files.needed, self.driver.root).topmost()
        outside_networks = [path for path in needed if not path.is_relative_to(checkout.NETWORKS)]
        for path in checkout.NETWORKS, *outside_networks:
            (folder / path).parent.mkdir(parents=True, exist_ok=True)
            (folder / path).symlink_to(self.local(self.driver.root / path))
        os.chdir(folder)
        self.entered = True

    def _fetch(self, path: Path, size: int) -> Iterator[bytes]:
        """Yield a file's chunks from the DVC remote, falling back to the driver's node."""
        received = 0
        if self.download and size > CHUNK_BYTES:
            address = self.driver.call(dvc_remote.signed_address, path, self.driver.root)
            try:
                for chunk in dvc_remote.download(address, size) if address else ():
                    received += len(chunk)
                    yield chunk
            except OSError as error:
                if not dvc_remote.is_missing(error):
                    self.download = False
                    line = (
                        f"{platform.node()} cannot download from the DVC remote ({error}), so its "
                        "files came through the driver, which is slower: `vsr doctor --cluster` "
                        "tests the access."
                    )
                    self.driver.call(integrity.report, self.driver.session, line)
        yield from self.driver.read(path, size, received)


def inspect(path: Path, root: Path | None = None) -> RemoteFiles | None:
    """List the size and MD5 of a file or of all files in a folder; None if the path does not exist.

    With the workspace `root`, the MD5s are those that DVC has recorded, as far as it has, and
    the files that must stay on this machine are left out.
    """
    if path.is_dir():
        inside = [
            each for each in sorted(path.rglob("*")) if each.is_file() and each.suffix != ".pyc"
        ]
        if root:
            inside = sent_files.for_worker(path, inside, root)
        named = {str(each.relative_to(path)): each for each in inside}
    elif path.is_file():
        named = {"": path}
    else:
        return None
    listed = {name: _size_and_md5(root, file, _state(file)) for name, file in named.items()}
    return RemoteFiles(path, listed, root)


@lru_cache(maxsize=2**16)
def _size_and_md5(root: Path | None, file: Path, state: tuple[int, int, int]) -> tuple[int, str]:
    """A file's size in bytes and its MD5, which is looked up again only if its `_state` changes."""
    return state[0], integrity.expected_md5(root, file) if root else md5_of(file)


def _state(path: Path) -> tuple[int, int, int]:
    status = path.stat()
    return status.st_size, status.st_mtime_ns, status.st_ino


def _read_chunk(path: Path, start: int) -> bytes:
    with path.open("rb") as file:
        file.seek(start)
        return file.read(CHUNK_BYTES)


def _write_chunk(path: Path, start: int, chunk: bytes) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.touch()
    with path.open("r+b") as file:
        file.seek(start)
        file.write(chunk)


class _Server:
    """Actor on the driver's node that runs functions for workers on other nodes."""

    def call[T](
        self, function: Callable[..., T], args: tuple[object, ...], named: dict[str, object]
    ) -> T:
        return function(*args, **named)


@cache
def _server(job: str, node: str) -> Any:
    """Get the `_Server` actor of a Ray job, starting it on `node` if it does not exist yet."""
    server: Any = ray.remote(_Server).options(
        name=f"driver-{job}",
        get_if_exists=True,
        num_cpus=0,
        max_concurrency=_MAX_CALLS,
        max_restarts=-1,
        scheduling_strategy=NodeAffinitySchedulingStrategy(node, soft=False),
    )
    return server.remote()


def _job() -> str:
    return _context().get_job_id()


def _node() -> str:
    return _context().get_node_id()


def _context() -> RuntimeContext:
    """Ray's context of this process. Every call to the driver's node begins here.

    Raises:
        VSRError: a worker has forked this process, so a call through Ray would never return.
    """
    if _joined_process not in (None, os.getpid()):
        raise VSRError(
            "a process that a worker has forked cannot reach the files of the driver's node: load "
            "them before the fork, or use threads."
        )
    return ray.get_runtime_context()
