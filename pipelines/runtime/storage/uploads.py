"""Uploads the results of stages to the DVC remote, for `vsr repro --push`.

`dvc push` locks out all stages until it ends, and prints an error for every file that fails. This
module calls the parts of DVC beneath it, if `remote.usable`. Otherwise it runs that command last.
"""

from __future__ import annotations

import logging
import subprocess
import sys
from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol

import yaml

from pipelines.runtime.dvc import lockfile
from pipelines.runtime.periodic import Backoff, repeating
from pipelines.runtime.storage import remote
from pipelines.runtime.storage.cache import remote_error
from pipelines.support.errors import VSRError

if TYPE_CHECKING:
    from dvc.repo import Repo
    from dvc.stage import PipelineStage

log = logging.getLogger(__name__)

_PAUSE_SECONDS = 2.0
"""The pause between two looks at the queue of stages."""

_Outputs = frozenset[tuple[str, str]]
"""The path and the MD5 of each output of a stage."""


class Upload(Protocol):
    """A function that queues a finished stage for its upload.

    `ran` is False for a stage that did not run now. Its upload is then only announced if the remote
    lacked some of its files.
    """

    def __call__(self, stage: str, ran: bool = True) -> None: ...  # noqa: D102


def upload(root: Path, stages: Collection[str]) -> None:
    """Upload what the remote lacks of these finished stages. Raises like `uploading`."""
    with uploading(root, stages):
        pass


@contextmanager
def uploading(root: Path, finished: Collection[str] = ()) -> Iterator[Upload]:
    """Upload stages in the background, and yield the function that queues another one.

    An upload that fails is repeated after longer and longer pauses, and when the block ends. After
    the block, the remote has every output of these stages, and their entries of the run cache.

    Args:
        finished: stages of earlier runs, of which the remote may have all, some or no files.

    Raises:
        VSRError: there is no remote, or the last attempt failed too.
    """
    if not remote.usable():
        yield lambda stage, ran=True: None
        return _push_everything(root)
    queue = _Queue(root, finished)
    with repeating(queue.attempt, _PAUSE_SECONDS):
        yield queue.add
        queue.is_closed = True
    if queue.error:  # the block may have ended right after the first failure
        queue.attempt()
    if queue.error:
        raise queue.error


class _Queue:
    """The stages that wait for their upload.

    Attributes:
        error: why the last attempt failed, if it did.
        is_closed: whether all stages have ended, so that a failure is final and needs no warning.
    """

    def __init__(self, root: Path, finished: Collection[str]) -> None:
        self.error: VSRError | None = None
        self.is_closed = False
        self._root = root
        self._backoff = Backoff(_PAUSE_SECONDS)
        self._earlier = sorted(finished)
        self._new: list[str] = []
        self._outputs_of_run: dict[Path, _Outputs] = {}
        with remote.open_repo(root) as repo:
            repo.cloud.get_remote()  # fails before any work if there is none

    def add(self, stage: str, ran: bool = True) -> None:
        (self._new if ran else self._earlier).append(stage)

    def attempt(self) -> None:
        """Upload the waiting stages until one fails, unless the pause after a failure lasts."""
        if not (self.is_closed or self._backoff.is_due):
            return
        try:
            if earlier := list(self._earlier):
                if count := self._upload(earlier):
                    print(f"uploaded {count:,} file{'s' * (count > 1)} of earlier runs", flush=True)
                del self._earlier[: len(earlier)]
            while self._new:
                self._upload(self._new[:1])
                print(f"[{self._new.pop(0)}] uploaded", flush=True)
        except VSRError as error:
            if not self.error and not self.is_closed:
                log.warning(f"the uploads are delayed, and the stages go on: {error}")
            self.error = error
            self._backoff.note_failure()
        else:
            self.error = None
            self._backoff.reset()

    def _upload(self, names: Sequence[str]) -> int:
        """Upload the outputs of stages, then their run-cache entries; count the outputs' files."""
        with remote.open_repo(self._root) as repo:
            stages = _load(repo, names)
            count = _upload_outputs(repo, stages)
            self._upload_runs(repo, stages)
        return count

    def _upload_runs(self, repo: Repo, stages: Sequence[PipelineStage]) -> None:
        """Upload the entries of the run cache by which a clone without dvc.lock finds the stages."""
        wanted: set[_Outputs] = set()
        for stage in stages:
            if stage.outs:
                wanted.add(frozenset((out.def_path, out.hash_info.value) for out in stage.outs))
        store = repo.cloud.get_remote_odb(hash_name="md5-dos2unix")  # where DVC keeps `runs`
        if store.fs.protocol in ("http", "https"):  # DVC reads no run cache from there
            return
        # For a single stage, sending an entry again is cheaper than listing all of them.
        uploaded: set[tuple[str, ...]] = set()
        runs = store.fs.join(store.path, "runs")
        if len(stages) > 1 and store.fs.exists(runs):
            uploaded = {tuple(store.fs.parts(path)[-4:]) for path in store.fs.find(runs)}
        for file in Path(repo.stage_cache.cache_dir).glob("*/*/[!.]*"):
            if file not in self._outputs_of_run:
                self._outputs_of_run[file] = _recorded_outputs(file)
            parts = file.parts[-4:]
            if self._outputs_of_run[file] in wanted and parts not in uploaded:
                store.fs.put_file(str(file), store.fs.join(store.path, *parts))


def _load(repo: Repo, names: Sequence[str]) -> list[PipelineStage]:
    """DVC's stages of these names, with the hashes that dvc.lock records."""
    with remote.READING:
        if len(names) > 1:
            known = {
                getattr(each, "name", None) or each.addressing: each for each in repo.index.stages
            }
            return [known[name] for name in names]
        target = names[0] if names[0].endswith(".dvc") else f"{lockfile.GRAPH}:{names[0]}"
        return [repo.stage.get_target(str(Path(repo.root_dir, target)))]


def _upload_outputs(repo: Repo, stages: Sequence[PipelineStage]) -> int:
    """Upload the files of the stages' outputs that the remote lacks, and return their number."""
    groups: dict[tuple[str | None, str], set[Any]] = defaultdict(set)
    for stage in stages:
        for out in stage.outs:
            if not (out.use_cache and out.can_push) or stage.is_repo_import:
                continue
            objects: set[Any] = set().union(*out.get_used_objs(force=True).values())
            if not objects:
                raise VSRError(f"DVC's cache lacks {out}: run `vsr repro` to make it again.")
            # Files that DVC 2 has hashed are kept in another folder, here and on the remote.
            groups[out.remote, out.hash_name] |= objects
    count = 0
    for (remote_name, hash_name), objects in groups.items():
        cache = repo.cache.local if hash_name == "md5" else repo.cache.legacy
        store = repo.cloud.get_remote_odb(remote_name, hash_name=hash_name)
        # Every file is looked up. DVC would assume that a folder's list implies all its files.
        present = set(store.oids_exist({each.value for each in objects}))
        absent = [each for each in objects if each.value not in present]
        if lost := remote.repair_cache(repo, absent, stages):
            raise VSRError(
                f"{min(lost)} is damaged, and so is its copy in DVC's cache: run "
                "`vsr doctor --verify`."
            )
        # For that same reason, the lists of folders go last.
        _send(cache, store, [each.value for each in absent if not each.isdir])
        _send(cache, store, [each.value for each in absent if each.isdir])
        count += len(absent)
    return count


def _send(cache: Any, store: Any, md5s: list[str]) -> None:
    """Copy files of the cache to the remote's store. If any fail, raise the error of the first."""
    if not md5s:
        return
    errors: list[BaseException] = []
    paths = [cache.oid_to_path(md5) for md5 in md5s]
    store.add(
        paths,
        cache.fs,
        md5s,
        check_exists=False,
        verify=False,  # it would download every file again
        batch_size=store.fs.jobs,
        on_error=lambda md5, error: errors.append(error),
    )
    if errors:
        raise errors[0]


def _recorded_outputs(file: Path) -> _Outputs:
    """The outputs in an entry of the run cache; none if a power cut has damaged it."""
    try:
        entry = yaml.load(file.read_bytes(), yaml.CSafeLoader)
        return frozenset((out["path"], out.get("md5")) for out in entry["outs"])
    except yaml.YAMLError, TypeError, KeyError:
        return frozenset()


def _push_everything(root: Path) -> None:
    command = [sys.executable, "-P", "-m", "dvc", "--wait-for-lock", "push", "--run-cache"]
    process = subprocess.run(command, cwd=root, capture_output=True, text=True)
    if process.returncode:
        raise remote_error(process.stderr.replace("ERROR: ", ""))
