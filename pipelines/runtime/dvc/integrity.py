"""Finds damaged outputs, and replaces them from DVC's cache or remote.

DVC remembers a file's MD5 while its size and modification time stay the same, so it misses what a
power cut or a failing disk does.
"""

from __future__ import annotations

import logging
import shutil
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from functools import cache, partial
from pathlib import Path
from typing import TYPE_CHECKING
from uuid import uuid4

from pipelines.runtime.dvc import lockfile
from pipelines.runtime.dvc.cache import Cache, has_md5, md5_of
from pipelines.support import atomic, checks
from pipelines.support.digests import files_below
from pipelines.support.errors import VSRError

if TYPE_CHECKING:
    from dvc.repo import Repo

log = logging.getLogger(__name__)

_REPAIRS = "repairs"
"""The file in a session's folder with the messages of workers, whose output is not shown."""


@cache
def repository(root: Path) -> Repo:
    """The DVC repository of a workspace, for its cache and its remembered hashes."""
    from dvc.repo import Repo

    return Repo(str(root))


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
    """Show a line about a repair, through the driver of the session `name` if one is given."""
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
    for path in (root / name for name in inputs if name.startswith(("data/", "results"))):
        for file in files_below(path) if path.is_dir() else [path]:
            md5 = None if file.suffix == ".arrow" else _remembered_md5(root, file)
            whole = not md5 or checks.passes(f"{file} {md5}", partial(has_md5, file, md5))
            if not whole and not repair(root, file):
                raise VSRError(f"{file} is damaged: {checks.REMEDY}")


def repair(root: Path, path: Path, session: str | None = None) -> bool:
    """Give a file of an output the bytes that DVC recorded, and return whether it has them now.

    A worker passes the name of its `session`, see `report`.

    Raises:
        VSRError: the remote fails.
    """
    if not (root / lockfile.LOCK).is_file():
        return False
    stored = Cache(repository(root))
    recorded = (
        (stored.files(output, md5) or {}).get(path)
        for _, output, md5 in _outputs(root)
        if path.is_relative_to(output)
    )
    if not (md5 := (path.is_file() and _remembered_md5(root, path)) or next(recorded, None)):
        return False
    if has_md5(path, md5):  # another worker was faster
        return True
    source = "DVC's cache" if stored.check(md5) else "the DVC remote"
    if not stored.fetch([md5]):
        return False
    draft = root / ".vsr" / f"{uuid4().hex}.tmp"  # DVC may be hashing the file's folder
    if not draft.parent.is_dir() or draft.parent.stat().st_dev != path.parent.stat().st_dev:
        draft = path.with_name(draft.name)
    try:
        shutil.copyfile(stored.path(md5), draft)
        atomic.replace(draft, path)
    finally:
        draft.unlink(missing_ok=True)
    report(session, f"{path} was damaged, and is restored from {source}.")
    return True


def _outputs(root: Path) -> Iterator[tuple[str, Path, str]]:
    """Yield (stage, path, MD5) for each output in dvc.lock."""
    for stage, entry in lockfile.read(root).items():
        for path, md5 in lockfile.hashes(entry, "outs").items():
            yield stage, root / path, md5


def verify(root: Path) -> tuple[int, dict[Path, str]]:
    """Check every output and every file of the cache, and repair those that have another copy.

    A file that was edited since DVC hashed it is left to `dvc status`. A damaged one without another
    copy gets a new modification time, so that DVC notices it and runs its stage again.

    Returns:
        The number of files checked, and the stage of each that is lost.

    Raises:
        VSRError: dvc.lock is damaged, or the remote fails.
    """
    stored = Cache(repository(root), pull=False)
    objects = {stored.path(md5): md5 for md5 in stored.all()}
    outputs = {
        file: stage
        for stage, path, _ in _outputs(root)
        for file in ([path] if path.is_file() else files_below(path))
    }
    removed = {
        objects[file]
        for file in _with_progress("cache", objects)
        if not stored.check(objects[file])
    }
    lost = {}
    for file in _with_progress("outputs", outputs):
        if not (md5 := _remembered_md5(root, file)):
            continue
        if not has_md5(file, md5) and not repair(root, file):
            lost[file.relative_to(root)] = outputs[file]
            file.touch()
        elif md5 in removed:
            stored.add(file, md5)
    return len(objects) + len(outputs), lost


def _with_progress(label: str, files: Iterable[Path]) -> Iterator[Path]:
    """Yield files, and show how many of their bytes are done."""
    from tqdm import tqdm

    sizes = {file: file.stat().st_size for file in files}
    with tqdm(
        desc=label, total=sum(sizes.values()), unit="B", unit_scale=True, mininterval=2
    ) as bar:
        for file, size in sizes.items():
            yield file
            bar.update(size)
