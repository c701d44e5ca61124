"""Notes in DST how far `vsr restore` has come with a folder of clips, so that an interrupted run goes on."""

from __future__ import annotations

import contextlib
import hashlib
import json
from collections.abc import Iterator
from pathlib import Path
from typing import TypedDict

from pipelines.clips.media import Footage
from pipelines.support.atomic import write

MARK = ".unfinished"
"""A hidden file in DST until all clips of a folder are restored. It holds `Begun`."""

Comparison = dict[str, object]
"""How a new clip compares with its source and how it was restored, as `vsr restore --report` writes it."""


class Begun(TypedDict):
    """What each clip is made from, how the finished ones compare with their sources, and the path of the report."""

    made_from: dict[str, str]
    compared: dict[str, Comparison | None]
    report: str | None


def file_stamp(file: Path) -> list[str | int]:
    """The path, size and modification time of a file, which show whether it was replaced."""
    return [str(file.resolve()), file.stat().st_size, file.stat().st_mtime_ns]


def made_from(clip: Footage, options: list[object]) -> str:
    """A digest of a clip's files and of the options that it is restored with."""
    files = [file_stamp(file) for file in clip.stored]
    return hashlib.sha256(json.dumps([options, files]).encode()).hexdigest()


def begun_in(destination: Path) -> Begun:
    """What `MARK` holds after an interrupted run."""
    path = destination / MARK
    found: Begun = (
        json.loads(path.read_text())
        if path.is_file()
        else {"made_from": {}, "compared": {}, "report": None}
    )
    return found


def mark(destination: Path, begun: Begun) -> None:
    """Write `MARK`. An interruption leaves the old one."""
    write(destination / MARK, json.dumps(begun).encode())


@contextlib.contextmanager
def marked_unfinished(destination: Path, begun: Begun) -> Iterator[None]:
    """Keep `MARK` in DST until all clips of a folder are restored. If none is, DST is left as it was."""
    if not begun["made_from"]:
        yield
        return
    new = not destination.exists()
    destination.mkdir(parents=True, exist_ok=True)
    try:
        mark(destination, begun)
        yield
    except BaseException:
        if all(entry.name == MARK for entry in destination.iterdir()):
            (destination / MARK).unlink(missing_ok=True)
            if new:
                destination.rmdir()
        raise
    (destination / MARK).unlink()
