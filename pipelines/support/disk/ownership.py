"""Remembers which files of a folder we wrote, so that nobody else's file is deleted with it.

A command calls `reserve` before its work. From then on, `atomic.py` and `files.py` call
`before_replacing` when they publish that folder. The names are kept in `.vsr/written/`.
"""

from __future__ import annotations

import hashlib
import json
import os
import re
from collections.abc import Callable, Collection
from pathlib import Path
from uuid import uuid4

from pipelines.support.errors import VSRError

_RECORDS = Path(".vsr/written")
_SHOWN = 3

_LITTER = re.compile(r"\.DS_Store|\._.*|Thumbs\.db|desktop\.ini|(\..*)?\.partial|\.\w+\.tmp")
"""The files of file managers, and the drafts of our own and DVC's writers."""

_STALE = "stale"
"""The empty file by which an output is marked, so that DVC makes it again."""

_reserved: dict[Path, Path] = {}
"""The workspace of each folder that this process has reserved."""


def names_in(path: Path) -> set[str]:
    """The relative paths of the files and links below a folder; `.` if `path` itself is a file."""
    if not path.is_dir():
        return {"."} if os.path.lexists(path) else set()
    names = set()
    for entry in path.rglob("*"):
        name = entry.relative_to(path)
        is_litter = name == Path(_STALE) or any(map(_LITTER.fullmatch, name.parts))
        if (entry.is_symlink() or not entry.is_dir()) and not is_litter:
            names.add(name.as_posix())
    return names


def written(root: Path, path: Path) -> set[str]:
    """What was last recorded for a path of the workspace `root`; empty if nothing was."""
    try:
        return set(json.loads(_record_of(root, path).read_bytes()))
    except FileNotFoundError, ValueError:  # a power cut can leave an empty file
        return set()


def record(root: Path, path: Path, names: Collection[str]) -> None:
    """Replace the record of a path, usually by the names of our files in that folder."""
    if set(names) == written(root, path):
        return
    file = _record_of(root, path)
    file.parent.mkdir(parents=True, exist_ok=True)
    draft = file.with_name(f".{uuid4().hex}.tmp")  # several commands may write one record
    draft.write_text(json.dumps(sorted(names)))
    os.replace(draft, file)


def reserve(root: Path, path: Path, recognise: Callable[[set[str]], set[str]]) -> None:
    """Check that we wrote every file of a folder that is going to be replaced or deleted.

    Args:
        root: the workspace.
        path: the folder, which need not exist.
        recognise: is given the names that the record lacks, and returns those that are ours all
            the same, because DVC or an earlier release has put them there.

    Raises:
        VSRError: it has another file.
    """
    if unknown := names_in(path) - written(root, path):
        refuse(path, unknown - recognise(unknown))
        record(root, path, written(root, path) | unknown)
    _reserved[path] = root


def named_like(pattern: str, names: Collection[str]) -> set[str]:
    """The names that match a regular expression."""
    return {name for name in names if re.fullmatch(pattern, name)}


def before_replacing(path: Path, draft: Path) -> None:
    """If `path` is reserved, check it again, and record the files of the `draft` that replaces it.

    Raises:
        VSRError: somebody has put a file there since.
    """
    if root := _reserved.get(path):
        present = names_in(path)
        refuse(path, present - written(root, path))
        record(root, path, present | names_in(draft))  # a kill may leave either


def refuse(path: Path, foreign: Collection[str]) -> None:
    """Raise a `VSRError` that names these files of the folder `path`, unless there are none."""
    if not foreign:
        return
    shown = ", ".join(os.path.relpath(path / name) for name in sorted(foreign)[:_SHOWN])
    if len(foreign) > _SHOWN:
        shown += f" and {len(foreign) - _SHOWN:,} more files"
    them = "it" if len(foreign) == 1 else "them"
    raise VSRError(
        f"{shown} would be lost, and vsr did not write {them}: move {them} elsewhere, and run the "
        "same command again."
    )


def _record_of(root: Path, path: Path) -> Path:
    return root / _RECORDS / hashlib.sha256(os.fsencode(path.relative_to(root))).hexdigest()[:32]
