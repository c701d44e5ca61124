"""Finds damaged outputs, and replaces them from DVC's cache or remote.

DVC remembers a file's MD5 while its size and modification time stay the same, so it misses what a
power cut or a failing disk does.
"""

from __future__ import annotations

import json
import logging
import os
import shutil
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING
from uuid import uuid4

from pipelines.graph.run import hashes
from pipelines.runtime.dvc import lockfile
from pipelines.runtime.repository import repository
from pipelines.runtime.storage.cache import Cache, has_md5, md5_of
from pipelines.support import layout
from pipelines.support.disk import atomic, checks
from pipelines.support.disk.digests import files_below
from pipelines.support.errors import VSRError

if TYPE_CHECKING:
    pass

log = logging.getLogger(__name__)

_REPAIRS = "repairs"
"""The file in a session's folder with the messages of workers, whose output is not shown."""


@contextmanager
def session(root: Path) -> Iterator[None]:
    """Run a stage in a `checks.Session`, and report its workers' repairs at the end."""
    name = uuid4().hex
    checks.join(checks.Session(name, partial(repair, root)))
    try:
        yield
    finally:
        checks.current = None
        with suppress(OSError):
            for line in dict.fromkeys((checks.folder(name) / _REPAIRS).read_text().splitlines()):
                log.warning(line)
        shutil.rmtree(checks.folder(name), ignore_errors=True)


def report(name: str | None, line: str) -> None:
    """Print a line about a repair. A worker passes its session's `name`, so that the driver prints
    it.
    """
    if name is None:
        return log.warning(line)
    checks.folder(name).mkdir(parents=True, exist_ok=True)
    with (checks.folder(name) / _REPAIRS).open("a") as file:
        file.write(f"{line}\n")


def expected_md5(root: Path, path: Path) -> str:
    """The MD5 that a file had when DVC hashed it; for any other file, that of its bytes."""
    return _remembered_md5(root, path) or md5_of(path)


def _remembered_md5(root: Path, path: Path) -> str | None:
    if not (root / ".dvc" / "cache").exists() and not (root / lockfile.LOCK).exists():
        return None
    repo = repository(root)
    _, digest = repo.state.get(str(path), repo.fs)
    return digest.value if digest and digest.name == "md5" else None


def check_inputs(root: Path, inputs: Iterable[str]) -> None:
    """Check and repair the stored inputs of a stage, except clips, which `Store` checks on reading.

    Raises:
        VSRError: a file is damaged, and there is no other copy.
    """
    for path in (
        root / name for name in inputs if name.startswith((f"{layout.DATA}/", layout.RESULTS))
    ):
        for file in files_below(path) if path.is_dir() else [path]:
            md5 = None if file.suffix == ".arrow" else _remembered_md5(root, file)
            whole = not md5 or checks.passes(f"{file} {md5}", partial(has_md5, file, md5))
            if not whole and not repair(root, file):
                raise VSRError(f"{file} is damaged: {checks.REMEDY}")


def discard_edited_links(root: Path) -> None:
    """Remove the files from DVC's cache that were edited through an output's link.

    Outputs are read-only, but that does not stop root or an editor's forced write. DVC would
    "restore" the output from the cache's file, which has the same edit, even after the output was
    deleted. Only files that have changed since they were hashed are read. Call this before DVC runs
    stages.
    """
    from dvc_data.hashfile.hash_info import HashInfo

    if not (root / lockfile.LOCK).is_file():
        return
    repo = repository(root)
    if not {"hardlink", "symlink"}.intersection(repo.cache.local.cache_types):
        return
    stored = Cache(repo, pull=False)
    md5s = {str(stored.path(md5)): md5 for md5 in stored.all()}
    for path, _, remembered in list(repo.state.get_many(md5s, repo.fs, {})):
        md5 = md5s[path]
        if (remembered is None or remembered.value != md5) and stored.check(md5):
            repo.state.save(path, repo.fs, HashInfo("md5", md5))


def repair(root: Path, path: Path, session: str | None = None) -> bool:
    """Give a file of an output the bytes that DVC recorded, and return whether it has them now.

    A worker passes the name of its `session`, see `report`.

    Raises:
        VSRError: the remote fails.
    """
    if not (root / lockfile.LOCK).is_file():
        return False
    stored = Cache(repository(root))
    if not (md5 := _recorded_md5(root, stored, path)):
        return False
    if has_md5(path, md5):  # another worker was faster
        return True
    source = "DVC's cache" if stored.check(md5) else "the DVC remote"
    if not stored.fetch([md5]):
        return False
    if not has_md5(path, md5):  # a symlink into the cache is whole again already
        _check_out(root, stored, md5, path)
    report(session, f"{path} was damaged, and is restored from {source}.")
    return True


def _recorded_md5(root: Path, stored: Cache, path: Path) -> str | None:
    """The MD5 that a file of an output should have, even if the file is gone."""
    if md5 := _known_md5(root, stored, path):
        return md5
    for _, output, output_md5 in _outputs(root):
        if path.is_relative_to(output):
            return (stored.files(output, output_md5) or {}).get(path)
    return None


def _known_md5(root: Path, stored: Cache, path: Path) -> str | None:
    """Return the MD5 that DVC remembers for a file; None if it is missing, or was edited since."""
    if path.is_symlink():  # under `cache.type symlink`, the target's path spells it
        target = path.resolve()
        md5 = target.parent.name + target.name
        if stored.path(md5).resolve() == target:
            return md5
    return _remembered_md5(root, path) if path.is_file() else None


def _check_out(root: Path, stored: Cache, md5: str, path: Path) -> None:
    """Replace a file by a copy of the cache's, or by a link under `cache.type hardlink`."""
    cached = stored.path(md5)
    draft = root / ".vsr" / f"{uuid4().hex}.tmp"  # DVC may be hashing the file's folder
    if not draft.parent.is_dir() or draft.parent.stat().st_dev != path.parent.stat().st_dev:
        draft = path.with_name(draft.name)
    try:
        if stored.prefers_hard_links:
            with suppress(OSError):  # the cache is on another disk
                os.link(cached, draft)
        if not draft.exists():
            shutil.copyfile(cached, draft)
        atomic.replace(draft, path)
    finally:
        draft.unlink(missing_ok=True)


def _outputs(root: Path) -> Iterator[tuple[str, Path, str]]:
    """Yield (stage, path, MD5) for each output in dvc.lock."""
    for stage, entry in lockfile.read(root).items():
        for path, md5 in hashes(entry, "outs").items():
            yield stage, root / path, md5


def verify(root: Path) -> tuple[int, dict[Path, str]]:
    """Check every output and every file of the cache, and repair those that have another copy.

    A file that was edited since DVC hashed it is left to `dvc status`. A damaged one without another
    copy gets a new modification time, or is deleted if it is a symlink into the cache, so that DVC
    notices it and runs its stage again.

    Returns:
        The number of files checked, and the stage of each that is lost.

    Raises:
        VSRError: dvc.lock is damaged, or the remote fails.
    """
    stored = Cache(repository(root), pull=False)
    objects = {stored.path(md5): md5 for md5 in stored.all()}
    for file in _with_progress("cache", objects):
        stored.check(objects[file])
    stage_of_file: dict[Path, str] = {}
    for stage, output, _ in _outputs(root):
        stage_of_file |= dict.fromkeys(_files_of(output), stage)
    was_cached = set(objects.values())
    lost = {}
    for file in _with_progress("outputs", stage_of_file):
        if not (md5 := _known_md5(root, stored, file)):
            continue
        if not has_md5(file, md5) and not repair(root, file):
            lost[file.relative_to(root)] = stage_of_file[file]
            if file.exists():
                file.touch()
            else:
                file.unlink()  # touching a dangling link would create an empty file in the cache
        elif md5 in was_cached and not stored.path(md5).exists():
            stored.add(file, md5)
    for _, output, md5 in _outputs(root):
        if md5 in was_cached and not stored.path(md5).exists() and output.is_dir():
            _restore_listing(root, stored, output, md5)
    return len(objects) + len(stage_of_file), lost


def _files_of(output: Path) -> list[Path]:
    """The files of an output in the workspace, with symlinks whose target is gone."""
    paths = sorted(output.rglob("[!.]*")) if output.is_dir() else [output]
    return [path for path in paths if path.is_file() or (path.is_symlink() and not path.exists())]


def _restore_listing(root: Path, stored: Cache, folder: Path, md5: str) -> None:
    """Write the cache's list of a folder's files again. Without it, DVC would rerun the stage."""
    names = sorted(file.relative_to(folder).as_posix() for file in files_below(folder))
    listing = [{"md5": expected_md5(root, folder / name), "relpath": name} for name in names]
    stored.add_bytes(json.dumps(listing).encode(), md5)


def _with_progress(label: str, files: Iterable[Path]) -> Iterator[Path]:
    """Yield files, and show how many of their bytes are done."""
    from tqdm import tqdm

    sizes = {}
    for file in files:
        sizes[file] = file.stat().st_size if file.exists() else 0  # a symlink may dangle
    with tqdm(
        desc=label, total=sum(sizes.values()), unit="B", unit_scale=True, mininterval=2
    ) as bar:
        for file, size in sizes.items():
            yield file
            bar.update(size)
