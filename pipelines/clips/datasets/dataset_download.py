"""Downloads, unpacks and checks a data set. Its folder appears only once it passes the check."""

from __future__ import annotations

import logging
import shutil
import sys
from pathlib import Path

import filelock
from rich.console import Console

from pipelines.clips import readers
from pipelines.clips.datasets import archives, locations
from pipelines.clips.datasets.registry import Archive, Dataset
from pipelines.support.disk import atomic, digests, downloads
from pipelines.support.disk.atomic import temporary_path
from pipelines.support.errors import VSRError

log = logging.getLogger(__name__)


def check(dataset: Dataset, folder: Path) -> None:
    """Check that a folder holds the data set as published.

    Compares the number of clips and, where published, their names, lengths and sizes.

    Raises:
        VSRError: the folder differs from the published data set.
    """
    count = len(readers.list_clips(dataset.corpus(str(folder)), folder))
    if count != dataset.clips:
        raise VSRError(
            f"{folder} has {count:,} clips instead of {dataset.clips:,}: get all of it from "
            f"{dataset.page}."
        )


def fetch(dataset: Dataset, home: Path) -> Path:
    """Download and unpack a data set into a subfolder of `home`, and return that subfolder.

    Archives already in `home` or in `VSR_DATA` are used and kept. Downloaded archives are deleted
    once the data set is complete.

    Raises:
        VSRError: an archive cannot be downloaded or is not the published one, or see
            `archives.unpack`.
    """
    target = home / dataset.folder
    work = temporary_path(target, ".fetching")
    work.mkdir(parents=True, exist_ok=True)
    unpacked = work / "unpacked"
    try:
        lock = filelock.FileLock(work / "lock").acquire(blocking=False)
    except filelock.Timeout:
        raise VSRError(
            f"another command is fetching {target}: wait until it has finished."
        ) from None
    with lock:
        try:
            files = [_archive(dataset, archive, home, work) for archive in dataset.archives]
            shutil.rmtree(unpacked, ignore_errors=True)  # left by a killed command
            unpacked.mkdir()
            for file in files:
                _unpack(file, unpacked, downloaded=file.parent == work)
            _top(dataset, unpacked, files[0]).rename(target)
        finally:
            shutil.rmtree(unpacked, ignore_errors=True)
            if target.exists() or not any(file.stat().st_size for file in work.iterdir()):
                shutil.rmtree(work)
    return target


def _archive(dataset: Dataset, archive: Archive, home: Path, work: Path) -> Path:
    """Find or download an archive, verify its checksum if one is known, and return its path."""
    places = [folder / archive.file for folder in (*locations.folders(), home, work)]
    file = next(filter(Path.is_file, places), None)
    if file is None:
        file = work / archive.file
        partial = work / f"{archive.file}.partial"
        try:
            downloads.fetch(archive.url, partial)
        except downloads.Unreachable as error:
            raise VSRError(
                f"{archive.url} cannot be downloaded ({error}): run the command again to resume, "
                f"or get {dataset.folder} from {dataset.page} and put the archive at "
                f"{home / archive.file}, or the unpacked folder at $VSR_DATA/{dataset.folder}."
            ) from error
        atomic.replace(partial, file)
    if archive.sha256:
        log.info(f"comparing the checksum of {archive.file}")
        if (actual := digests.sha256(file)) != archive.sha256:
            fault = (
                f"{file} is not the published archive (its sha256 starts with {actual[:12]}, not "
                f"{archive.sha256[:12]})"
            )
            raise _reject_archive(file, fault, downloaded=file.parent == work)
    return file


def _unpack(file: Path, folder: Path, downloaded: bool) -> None:
    log.info(f"unpacking {file.name}")
    count = 0
    with Console(file=sys.stderr, quiet=not sys.stderr.isatty()).status("") as status:

        def counted() -> None:
            nonlocal count
            count += 1
            status.update(f"{count:,} files")

        try:
            archives.unpack(file, folder, counted)
        except archives.Damaged as error:
            raise _reject_archive(file, str(error), downloaded) from error


def _reject_archive(file: Path, fault: str, downloaded: bool) -> VSRError:
    """Build the error for a bad archive, and delete the file if it was downloaded here."""
    if not downloaded:
        return VSRError(f"{fault}: replace it, or move it away to have it downloaded.")
    file.unlink()
    return VSRError(f"{fault}, so it was deleted: run the command again to download it anew.")


def _top(dataset: Dataset, unpacked: Path, archive: Path) -> Path:
    """Find the data set's own folder inside the wrapper folders of the unpacked archives."""
    nested = [unpacked]
    while True:
        inside = [
            path for path in nested[-1].iterdir() if path.name[0] != "." and path.name != "__MACOSX"
        ]
        if len(inside) != 1 or not inside[0].is_dir():
            break
        nested.append(inside[0])
    if dataset.part and (nested[-1] / dataset.part).is_dir():
        nested.append(nested[-1] / dataset.part)
    faults = {}
    for folder in reversed(nested):
        try:
            check(dataset, folder)
        except VSRError as error:
            faults[folder] = str(error).partition(": ")[0].replace(str(unpacked), archive.name)
        else:
            return folder
    fault = faults[
        next(
            (folder for folder in nested if folder.name.casefold() == dataset.folder.casefold()),
            nested[-1],
        )
    ]
    raise VSRError(
        f"{archive} does not hold {dataset.folder} as published ({fault}): get it from "
        f"{dataset.page}, and unpack it as $VSR_DATA/{dataset.folder}."
    )
