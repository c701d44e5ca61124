"""Downloads the outputs of single stages from the DVC remote, while other stages run.

`dvc repro --pull` downloads the whole run cache in every call. So this module calls DVC's internals
directly, if DVC has the expected version (`usable`). Otherwise `vsr repro` falls back on that
command. Uploads are in `uploads.py`.
"""

from __future__ import annotations

import hashlib
import logging
import threading
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import chdir, closing, contextmanager, suppress
from functools import partial
from graphlib import TopologicalSorter
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pipelines.graph.registry import kind_of, kind_writing
from pipelines.graph.study import checksum_file
from pipelines.runtime import shortcuts
from pipelines.runtime.dvc import dvc_lock, lockfile, sources
from pipelines.runtime.dvc.stage_graph import Graph, StageGraph, is_refreshed
from pipelines.runtime.storage import remote_config, user_files
from pipelines.runtime.storage.cache import Cache, remote_error, retry
from pipelines.support import layout
from pipelines.support.errors import VSRError

if TYPE_CHECKING:
    from dvc.repo import Repo
    from dvc.stage import PipelineStage

log = logging.getLogger(__name__)

READING = threading.Lock()
"""Held while a thread reads the stages: DVC can reject a valid dvc.yaml if two do so at once."""


def usable() -> bool:
    """Whether DVC has the version that this module was written for."""
    return shortcuts.is_known("dvc")


def pull(root: Path, graph: Graph, stages: Collection[str], *, first: bool = False) -> set[str]:
    """Download the stages that have run before with today's inputs, and run none.

    Args:
        graph: the dependencies of every stage.
        stages: stale stages. Their other dependencies must be up to date.
        first: also download the run cache. Later calls use that copy.

    Returns:
        Those of the stages that are up to date now.

    Raises:
        VSRError: there is no remote, or it does not answer.
    """
    from dvc.stage.cache import RunCacheNotSupported

    left = {name for name in stages if not is_refreshed(name)}
    order = [name for name in TopologicalSorter(graph).static_order() if name in left]
    # The run cache looks for dvc.yaml in the working directory.
    with READING, chdir(root), open_repo(root) as repo, dvc_lock.hold(repo):
        if first:
            with suppress(RunCacheNotSupported):  # as for a remote on HTTP; dvc.lock still serves
                retry(partial(_pull_run_cache, repo))
        known = {getattr(each, "name", None) or each.addressing: each for each in repo.index.stages}
        restored = []
        for name in order:
            if graph[name] & left:
                continue
            if not known[name].changed():
                left.remove(name)
                continue
            user_files.check(root, user_files.replaced_outputs(known[name]))
            if _pull_locked(repo, known[name]) or _pull_cached(repo, known[name]):
                print(f"[{name}] downloaded", flush=True)
                left.remove(name)
                restored.append(known[name])
        for path in {stage.path for stage in restored if stage.cmd}:
            own = [stage for stage in restored if stage.path == path]
            own[0].dvcfile.dump_stages(own, update_pipeline=False)
    return set(order) - left


def _pull_run_cache(repo: Repo) -> None:
    """Download the remote's run cache, and raise an error if an entry cannot be downloaded.

    DVC itself only logs such a failure, and the entry's stage would then run again.
    """
    for key, name in repo.stage_cache.pull(None):
        if not Path(repo.stage_cache.cache_dir, key[:2], key, name).is_file():
            raise ConnectionError("the download of the run cache broke off")


def _pull_locked(repo: Repo, stage: PipelineStage) -> bool:
    """Download the outputs that dvc.lock records, if the stage's inputs are the recorded ones."""
    if stage.changed_stage() or stage.changed_deps(allow_missing=True):
        return False
    if not _download(repo, stage):
        return False
    stage.checkout(force=bool(stage.cmd))  # a user's edits of `dvc add`ed files stay
    return True


def _pull_cached(repo: Repo, stage: PipelineStage) -> bool:
    """Download the outputs that the run cache has for the stage's inputs, if any."""
    from dvc.exceptions import ConfirmRemoveError
    from dvc.stage.cache import _can_hash

    if not all(dep.exists for dep in stage.deps) or not _can_hash(stage):
        return False
    stage.save_deps()
    if not (entry := repo.stage_cache._load(stage)):
        return False
    cached = repo.stage_cache._create_stage(entry, wdir=stage.wdir)
    with suppress(ConfirmRemoveError):  # `dvc repro` replaces edited outputs
        if _download(repo, cached):
            cached.checkout()
            stage.save()
            return True
    return False


def _download(repo: Repo, stage: PipelineStage) -> bool:
    """Download a stage's outputs into the cache. Returns False only if the remote lacks some."""
    from dvc.exceptions import CollectCacheError

    if stage.cmd:
        cache = Cache(repo)
        if not all(cache.fetch_output(md5) for md5 in _outputs(stage).values()):
            return False
    else:  # `dvc add`ed files may have the hashes of DVC 2
        with suppress(CollectCacheError):
            for objects in stage.get_used_objs().values():
                retry(partial(_transfer, repo.cloud.pull, objects, stage))
    return bool(stage.outs_cached())


def _transfer(move: Callable[[object], Any], objects: object, stage: PipelineStage) -> None:
    if move(objects).failed:
        raise ConnectionError(f"the transfer of {stage.addressing} broke off")


def _outputs(stage: PipelineStage) -> dict[Path, str]:
    """The MD5 that dvc.lock records for each cached output of a stage."""
    return {
        Path(out.fs_path): out.hash_info.value
        for out in stage.outs
        if out.use_cache and out.hash_info.name == "md5" and out.hash_info.value
    }


def check_push(root: Path, words: Sequence[str]) -> None:
    """Repair or remove the damaged files of the cache that `dvc push WORDS` would upload.

    Raises:
        VSRError: DVC cannot read the stages, or the remote does not answer.
    """
    from dvc.cli.parser import get_main_parser

    with open_repo(root) as repo:
        given, _ = get_main_parser().parse_known_args(["push", *words])
        options = ("all_branches", "all_tags", "all_commits", "with_deps", "recursive", "remote")
        with chdir(Path.cwd() if Path.cwd().is_relative_to(root) else root):  # as under `--cd`
            used = repo.used_objs(
                given.targets, force=True, **{name: getattr(given, name) for name in options}
            )
        new = repo.cloud.status(used.get(None, ()), remote=given.remote).new
        repair_cache(repo, new, repo.index.stages)


def repair_cache(repo: Repo, objects: Iterable[Any], stages: Iterable[PipelineStage]) -> set[Path]:
    """Replace damaged `objects` of the cache by the workspace's copies in the stages' outputs.

    Returns:
        The workspace's files that are damaged or missing too.
    """
    cache = Cache(repo, pull=False)
    damaged = {each.value for each in objects if each.name == "md5" and not cache.check(each.value)}
    if not damaged:
        return set()
    lost = set()
    for stage in stages:
        for output, output_md5 in _outputs(stage).items():
            files = cache.files(output, output_md5) or {output: output_md5}
            for path, md5 in files.items():
                if md5 in damaged and not cache.add(path, md5):
                    lost.add(path)
    return lost


def pull_results(root: Path) -> list[str]:
    """Download the finished stages that write weights, scores or the report, and name them.

    Raises:
        VSRError: the download failed.
    """
    with closing(StageGraph(root)) as graph:
        finished = lockfile.read(root).keys() & graph.needs.keys()
        stages = sorted(name for name in finished if kind_of(name).is_result)
        for stage in map(graph.stage, stages):
            user_files.check(root, user_files.replaced_outputs(stage))
    if stages:
        with chdir(root), open_repo(root) as repo:
            retry(partial(repo.pull, stages, force=True))
    return stages


def recall_source(root: Path, corpus: str, source: str) -> bool:
    """Put back the checksum with which a corpus was ingested, for footage that is not here.

    It comes from DVC's cache or remote. Returns False if neither has it, or if the corpus was not
    ingested from this `source`.
    """
    file = checksum_file(corpus)
    entry = lockfile.read(root).get(kind_writing(layout.HR).stage(corpus), {})
    md5 = lockfile.by_path(entry, "deps").get(file.as_posix(), {}).get("md5")
    same = any(value.get("source") == source for _, _, value in lockfile.values(entry))
    data = (root / file).read_bytes() if (root / file).is_file() else b""
    if not same or hashlib.md5(data, usedforsecurity=False).hexdigest() != md5:
        (root / file).unlink(missing_ok=True)
        if not (same and md5):
            return False
        with open_repo(root) as repo:
            cache = Cache(repo)
            if cache.fetch([str(md5)]):
                sources.write(root, corpus, cache.path(str(md5)).read_bytes())
    if (root / file).is_file():
        log.info(f"{source} is not on this machine, so {corpus} stays as it was ingested.")
    return (root / file).is_file()


@contextmanager
def open_repo(root: Path) -> Iterator[Repo]:
    """Open a repository that verifies its downloads; any error in the block becomes a `VSRError`."""
    from dvc.repo import Repo

    try:
        remotes = {name: {"verify": True} for name in remote_config.unverified(root)}
        with Repo(str(root), config={"remote": remotes}, _wait_for_lock=True) as repo:
            yield repo
    except VSRError:
        raise
    except Exception as error:  # each kind of remote has errors of its own
        raise remote_error(error) from error
