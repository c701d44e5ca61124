"""Moves single stages from and to the DVC remote, while others run.

`dvc repro --pull` downloads the whole run cache in every call, and `dvc push` locks out all stages
until it ends. This module calls the parts of DVC beneath them, if `usable`. Otherwise `vsr repro`
falls back on those two commands.
"""

from __future__ import annotations

import hashlib
import subprocess
import sys
import threading
from collections.abc import Callable, Collection, Iterator
from contextlib import chdir, closing, contextmanager, suppress
from graphlib import TopologicalSorter
from pathlib import Path
from typing import TYPE_CHECKING

import yaml

from pipelines.runtime import shortcuts
from pipelines.runtime.dvc import sources
from pipelines.runtime.dvc.plan import Graph, kind
from pipelines.runtime.dvc.stage_graph import REFRESHED, StageGraph
from pipelines.runtime.dvc.stage_name import StageName
from pipelines.runtime.migration import lockfile
from pipelines.runtime.ray.periodic import repeating
from pipelines.runtime.shortcuts.dvc_read_cache import cached_params
from pipelines.support.errors import VSRError

if TYPE_CHECKING:
    from dvc.repo import Repo
    from dvc.stage import PipelineStage

WITHOUT_FRAMES = ("start", "join", "adopt", "train", "score", "measure", "report")
"""The kinds of stages whose outputs are weights, scores and the report."""

_UPLOAD_SECONDS = 2.0
_pulling = threading.Lock()


def usable() -> bool:
    """Whether DVC has the version that this module was written for."""
    return shortcuts.is_known("dvc")


def pull(root: Path, graph: Graph, stages: Collection[str], *, first: bool = False) -> set[str]:
    """Download the stages that have run before with today's inputs, and run none.

    Args:
        graph: the dependencies of every stage.
        stages: outdated stages. Their other dependencies must be up to date.
        first: also download the run cache. Later calls use that copy.

    Returns:
        Those of the stages that are up to date now.

    Raises:
        VSRError: there is no remote, or it does not answer.
    """
    from dvc.stage.cache import RunCacheNotSupported

    left = {name for name in stages if StageName(name).group not in REFRESHED}
    order = [name for name in TopologicalSorter(graph).static_order() if name in left]
    # The run cache looks for dvc.yaml in the working directory.
    with _pulling, chdir(root), _opened(root) as repo, repo.lock, cached_params():
        if first:
            with suppress(RunCacheNotSupported):  # as for a remote on HTTP; dvc.lock still serves
                repo.stage_cache.pull(None)
        known = {getattr(each, "name", None) or each.addressing: each for each in repo.index.stages}
        restored = []
        for name in order:
            if graph[name] & left:
                continue
            if not known[name].changed():
                left.remove(name)
                continue
            _forget_folders(repo)
            if _pull_locked(repo, known[name]) or _pull_cached(repo, known[name]):
                print(f"[{name}] downloaded", flush=True)
                left.remove(name)
                restored.append(known[name])
        for path in {stage.path for stage in restored if stage.cmd}:
            own = [stage for stage in restored if stage.path == path]
            own[0].dvcfile.dump_stages(own, update_pipeline=False)
    return set(order) - left


def _pull_locked(repo: Repo, stage: PipelineStage) -> bool:
    """Download the outputs that dvc.lock records, if the stage's inputs are the recorded ones."""
    from dvc.exceptions import CollectCacheError

    if stage.changed_stage() or stage.changed_deps(allow_missing=True):
        return False
    with suppress(CollectCacheError):
        _download(repo, stage)
    if not stage.outs_cached():
        return False
    stage.checkout(force=bool(stage.cmd))  # a user's edits of `dvc add`ed files stay
    return True


def _pull_cached(repo: Repo, stage: PipelineStage) -> bool:
    """Download the outputs that the run cache has for the stage's inputs, if any."""
    from dvc.exceptions import ConfirmRemoveError
    from dvc.stage.cache import RunCacheNotFoundError

    if not stage.cmd or not all(dep.exists for dep in stage.deps):
        return False
    with suppress(RunCacheNotFoundError, ConfirmRemoveError):  # `dvc repro` replaces edited outputs
        repo.stage_cache.restore(stage, pull=True)
        stage.save()
        return True
    return False


def _forget_folders(repo: Repo) -> None:
    """Clear DVC's local list of the remote's folders: every transfer would ask for each of them."""
    from dvc_data.hashfile.db import get_index

    get_index(repo.cloud.get_remote_odb()).clear()


def _download(repo: Repo, stage: PipelineStage) -> None:
    for objects in stage.get_used_objs().values():
        if repo.cloud.pull(objects).failed:
            raise ConnectionError(f"the download of {stage.addressing} broke off")


def pull_results(root: Path) -> list[str]:
    """Download the finished stages that are `WITHOUT_FRAMES`, and return their names.

    Raises:
        VSRError: the download failed.
    """
    with closing(StageGraph(root)) as graph:
        finished = lockfile.read(root).keys() & graph.needs.keys()
    stages = sorted(name for name in finished if kind(name) in WITHOUT_FRAMES)
    if stages:
        _dvc(root, "pull", "--force", *stages)
    return stages


def recall_source(root: Path, corpus: str, source: str) -> bool:
    """Put back the checksum with which a corpus was ingested, for footage that is not here.

    It comes from DVC's cache or remote. Returns False if neither has it, or if the corpus was not
    ingested from this `source`.
    """
    import dvc.api
    from dvc.exceptions import DvcException

    file = sources.checksum_file(corpus)
    entry = lockfile.read(root).get(f"ingest@{corpus}", {})
    md5 = lockfile.by_path(entry, "deps").get(file.as_posix(), {}).get("md5")
    same = any(value.get("source") == source for _, _, value in lockfile.values(entry))
    data = (root / file).read_bytes() if (root / file).is_file() else b""
    if not same or hashlib.md5(data, usedforsecurity=False).hexdigest() != md5:
        (root / file).unlink(missing_ok=True)  # DVC would read it instead of its cache
        if not (same and md5):
            return False
        with _translated(), suppress(FileNotFoundError, DvcException):
            sources.write(root, corpus, dvc.api.read(file.as_posix(), repo=str(root), mode="rb"))
    if (root / file).is_file():
        print(f"{source} is not on this machine, so {corpus} stays as it was ingested.", flush=True)
    return (root / file).is_file()


@contextmanager
def uploading(root: Path) -> Iterator[Callable[[str], None]]:
    """Yield a function that has a finished stage uploaded in the background.

    An upload that fails is repeated until the block ends.

    Raises:
        VSRError: the last attempt failed too.
    """
    if not usable():
        yield lambda stage: None
        return _dvc(root, "push", "--run-cache")
    uploads = _Uploads(root)
    with repeating(uploads.attempt, _UPLOAD_SECONDS):
        yield uploads.waiting.append
    if uploads.error:
        raise uploads.error


class _Uploads:
    """Uploads the `waiting` stages in order. `error` is that of the last attempt, if it failed."""

    def __init__(self, root: Path) -> None:
        self.waiting: list[str] = []
        self.error: VSRError | None = None
        self._root = root
        with _opened(root) as repo:
            repo.cloud.get_remote()  # fails before any work if there is none
            self._runs = Path(repo.stage_cache.cache_dir)
        self._outputs: dict[Path, dict[str, str]] = {}

    def attempt(self) -> None:
        try:
            while self.waiting:
                with _opened(self._root) as repo:
                    self._upload(repo, self.waiting[0])
                print(f"[{self.waiting.pop(0)}] uploaded", flush=True)
        except VSRError as error:
            if not self.error:
                print(f"the uploads are delayed, and the stages go on: {error}", flush=True)
            self.error = error
        else:
            self.error = None

    def _upload(self, repo: Repo, name: str) -> None:
        """Upload a stage's outputs, and then the entries of the run cache that lead to them."""
        target = name if name.endswith(".dvc") else f"{lockfile.GRAPH}:{name}"
        stage = repo.stage.get_target(str(self._root / target))
        _forget_folders(repo)
        for objects in stage.get_used_objs().values():
            if repo.cloud.push(objects).failed:
                raise ConnectionError(f"the upload of {name} broke off")
        outputs = {out.def_path: out.hash_info.value for out in stage.outs}
        store = repo.cloud.get_remote_odb(hash_name="md5-dos2unix")  # where DVC keeps `runs`
        for file in self._runs.glob("*/*/[!.]*"):
            if file not in self._outputs:
                entry = yaml.load(file.read_bytes(), yaml.CSafeLoader)
                self._outputs[file] = {out["path"]: out.get("md5") for out in entry["outs"]}
            if self._outputs[file] == outputs:
                store.fs.put_file(str(file), store.fs.join(store.path, *file.parts[-4:]))


@contextmanager
def _opened(root: Path) -> Iterator[Repo]:
    from dvc.repo import Repo

    with _translated(), Repo(str(root), _wait_for_lock=True) as repo:
        yield repo


@contextmanager
def _translated() -> Iterator[None]:
    try:
        yield
    except Exception as error:  # each kind of remote has errors of its own
        raise _failed(str(error) or type(error).__name__) from error


def _dvc(root: Path, *words: str) -> None:
    command = [sys.executable, "-P", "-m", "dvc", "--wait-for-lock", *words]
    process = subprocess.run(command, cwd=root, capture_output=True, text=True)
    if process.returncode:
        raise _failed(process.stderr.replace("ERROR: ", ""))


def _failed(reason: str) -> VSRError:
    return VSRError(
        f"the DVC remote cannot be used ({' '.join(reason.split())[:300]}): check its address and "
        "keys, and run the same command again."
    )
