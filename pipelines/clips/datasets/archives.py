"""Unpacks ZIP and TAR files safely: no links, no paths outside the target, and a size limit."""

from __future__ import annotations

import gzip
import lzma
import shutil
import stat
import tarfile
import zipfile
import zlib
from collections.abc import Callable
from pathlib import Path, PurePosixPath, PureWindowsPath
from typing import IO

from humanize import naturalsize

from pipelines.support import settings
from pipelines.support.disk.downloads import check_room
from pipelines.support.errors import VSRError

LIMIT = settings.MAX_UNPACKED_GB.name


class Damaged(VSRError):
    """A file is not an intact ZIP or TAR archive."""


def unpack(archive: Path, folder: Path, unpacked: Callable[[], None] = lambda: None) -> None:
    """Unpack an archive into a folder, calling `unpacked` after every file.

    After an error, the files unpacked so far remain in the folder.

    Raises:
        Damaged: the file is not an archive, or is truncated or corrupt.
        VSRError: a member is a link or a device or points outside the folder, or the content is too
            large.
    """
    try:
        (_unzip if zipfile.is_zipfile(archive) else _untar)(archive, folder, unpacked)
    except (
        zipfile.BadZipFile,
        tarfile.TarError,
        gzip.BadGzipFile,
        lzma.LZMAError,
        zlib.error,
        EOFError,
    ) as error:
        raise Damaged(
            f"{archive} is not a whole ZIP or TAR file ({str(error).splitlines()[0].rstrip(':')})"
        ) from error


def _unzip(archive: Path, folder: Path, unpacked: Callable[[], None]) -> None:
    with zipfile.ZipFile(archive) as opened:
        members = [member for member in opened.infolist() if not member.is_dir()]
        targets = [
            _target(archive, folder, entry.filename, not stat.S_ISLNK(entry.external_attr >> 16))
            for entry in members
        ]
        total = sum(member.file_size for member in members)
        _check_size(archive, total)
        check_room(folder, total, f"unpacking {archive.name}")
        for member, target in zip(members, targets, strict=True):
            _write(opened.open(member), target)
            unpacked()


def _untar(archive: Path, folder: Path, unpacked: Callable[[], None]) -> None:
    total = 0
    with tarfile.open(archive) as opened:
        # A TAR file has no index, so each member is checked when it is reached.
        for member in opened:
            if member.isdir():
                continue
            target = _target(archive, folder, member.name, member.isfile())
            _check_size(archive, total := total + member.size)
            content = opened.extractfile(member)
            assert content is not None
            _write(content, target)
            unpacked()
        while opened.fileobj.read(2**20):  # gzip compares its checksum at the end
            pass


def _target(archive: Path, folder: Path, name: str, regular: bool) -> Path:
    path = PurePosixPath(name.replace("\\", "/"))
    if (
        path.is_absolute()
        or PureWindowsPath(name).drive
        or ".." in path.parts
        or not path.parts
        or not regular
    ):
        fault = "would lie outside its folder" if regular else "is a link or a device"
        raise VSRError(
            f"{archive} was not unpacked, since its member {name!r} {fault}: get the archive from "
            "its publisher."
        )
    return folder / path


def _check_size(archive: Path, total: int) -> None:
    limit = settings.MAX_UNPACKED_GB.get()
    if total > limit * 1e9:
        raise VSRError(
            f"{archive} would unpack to at least {naturalsize(total)}, more than the limit of "
            f"{limit:g} GB: if that is right, raise {LIMIT}."
        )


def _write(content: IO[bytes], target: Path) -> None:
    target.parent.mkdir(parents=True, exist_ok=True)
    with content, target.open("wb") as file:
        shutil.copyfileobj(content, file)
