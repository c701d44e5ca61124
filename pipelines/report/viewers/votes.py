"""Reads `votes/`: the viewers' CSV files, and the keys that say which videos they saw."""

from __future__ import annotations

import csv
import re
import zipfile
import zlib
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path, PurePosixPath

from pydantic import TypeAdapter

from pipelines.evaluation.results import Record
from pipelines.support import spreadsheets
from pipelines.support.checkout import VOTES
from pipelines.support.disk import atomic, digests
from pipelines.support.errors import VSRError
from pipelines.support.text import decode, visible

COLUMNS = ("viewer", "left", "right", "chosen")

_TEXT = (".csv", ".tsv", ".txt")
_WORKBOOKS = (".xlsx", ".xls", ".ods", ".numbers")
_LARGEST = 10_000_000
"""The most bytes that are unpacked for one file of an archive. A vote takes about 55."""


class Stimulus(Record):
    """A video that viewers are shown: one clip of a suite, as one method restored it.

    `sha256` is the checksum of the clip's frames. `store` is DVC's digest of the store with all
    restored clips of that result. They show later whether a vote was cast on the current frames.
    """

    suite: str
    method: str
    corpus: str
    degradation: str
    clip: str
    sha256: str
    store: str

    @property
    def code(self) -> str:
        """The video's name in the page and the votes, which does not reveal the method.

        It begins with a letter, so that spreadsheets do not read it as a number.
        """
        return f"s{digests.of_text(self.model_dump_json(exclude={'store'}))[:15]}"


@dataclass(frozen=True)
class Vote:
    """A viewer's choice between two restorations of one clip."""

    viewer: str
    winner: Stimulus
    loser: Stimulus


_KEY = TypeAdapter(list[Stimulus])


def write_key(root: Path, study: str, stimuli: list[Stimulus]) -> Path:
    """Save the key that maps a page's codes to its videos, and return the file's path.

    `study` is the file's name without its suffix. The keys of earlier pages stay, so that their
    votes can still be read.
    """
    file = root / VOTES / "keys" / f"{study}.json"
    file.parent.mkdir(parents=True, exist_ok=True)
    atomic.write(file, _KEY.dump_json(stimuli, indent=1) + b"\n")
    return file


def read(root: Path) -> list[Vote]:
    """All votes of a workspace, also from ZIP archives. One that is in several files counts once.

    Raises:
        VSRError: a file is damaged, names an unknown video, or contradicts another.
    """
    stimuli = _read_keys(root)
    votes: dict[tuple[str, ...], Vote] = {}
    for file, content in _files(root):
        if content is None:
            continue
        for where, vote in _parse(file, content, stimuli):
            comparison = (vote.viewer, *sorted([vote.winner.code, vote.loser.code]))
            if votes.setdefault(comparison, vote) != vote:
                raise VSRError(
                    f"{where} contradicts another vote of {vote.viewer}: keep only that viewer's "
                    "last file."
                )
    return [votes[comparison] for comparison in sorted(votes)]


def unread(root: Path) -> list[str]:
    """The files in `votes/` that `read` skips because of their type, relative to the workspace."""
    return [file.relative_to(root).as_posix() for file, content in _files(root) if content is None]


def _key_files(root: Path) -> list[Path]:
    return sorted((root / VOTES).glob("keys/[!.]*.json"))


def _read_keys(root: Path) -> dict[str, Stimulus]:
    """The videos of all pages that were ever written, by their `code`."""
    stimuli: dict[str, Stimulus] = {}
    for file in _key_files(root):
        try:
            key = _KEY.validate_json(file.read_bytes())
        except ValueError as error:
            raise VSRError(f"{file} is damaged: restore it from git.") from error
        stimuli |= {stimulus.code: stimulus for stimulus in key}
    return stimuli


def _files(root: Path) -> Iterator[tuple[Path, bytes | None]]:
    """Yield each file in `votes/` but the keys, with its content; None if it is no file of votes.

    A ZIP archive counts as a folder.
    """
    keys = _key_files(root)
    for file in digests.files_below(root / VOTES):
        if file.suffix.lower() == ".zip":
            yield from _archived_files(file)
        elif _holds_votes(file):
            yield file, file.read_bytes()
        elif file not in keys:
            yield file, None


def _archived_files(archive: Path) -> Iterator[tuple[Path, bytes | None]]:
    """Like `_files`, for the files in a ZIP archive. Nothing is written to disk."""
    try:
        with zipfile.ZipFile(archive) as opened:
            for member in opened.infolist():
                name = PurePosixPath(member.filename.lstrip("/"))
                # macOS adds a hidden `._NAME` beside each file.
                if member.is_dir() or name.name.startswith("."):
                    continue
                file = archive / name
                if not _holds_votes(file):
                    yield file, None
                elif member.file_size > _LARGEST:
                    raise VSRError(f"{file} is too large for a file of votes: remove it.")
                else:
                    yield file, opened.read(member)
    except (zipfile.BadZipFile, zlib.error, RuntimeError, EOFError) as error:
        raise VSRError(
            f"{archive} is damaged or has a password: put its CSV files into {VOTES}/ in its place."
        ) from error


def _holds_votes(file: Path) -> bool:
    """Whether a file is read for votes, which it is if it ends in .csv, .tsv or .txt.

    Raises:
        VSRError: it is a workbook, which very likely holds votes but cannot be read.
    """
    if file.suffix.lower() in _WORKBOOKS:
        raise VSRError(f"{file} is a workbook: save it as CSV, and move it out of {VOTES}/.")
    return file.suffix.lower() in _TEXT


def _parse(
    file: Path, content: bytes, stimuli: Mapping[str, Stimulus]
) -> Iterator[tuple[str, Vote]]:
    """Yield (place, vote) for each vote in a file. The place names the file and line for errors.

    `stimuli` are the known videos by their `code`.
    """
    lines = decode(content, str(file), "replace").lower().splitlines()
    # Spreadsheets add empty rows, and Excel a hint at the separator.
    lines = ["" if re.fullmatch(r'[\s,;"]*(sep=.*)?', line) else visible(line) for line in lines]
    found = spreadsheets.header(next(filter(None, lines), ""), *([name] for name in COLUMNS))
    if found is None:
        raise VSRError(
            f"{file} lacks the columns {', '.join(COLUMNS)}: give the file that the page saved."
        )
    separator, header = found
    reader = csv.reader(lines, delimiter=separator, skipinitialspace=True)
    for cells in reader:
        row = [cell.strip() for cell in cells]
        if not any(row) or row == header:  # it comes again where files were joined
            continue
        where = f"{file}, line {reader.line_num},"
        by_column = dict(zip(header, row, strict=False))
        viewer, left, right, chosen = (by_column.get(column, "") for column in COLUMNS)
        if not viewer or chosen not in ("left", "right"):
            raise VSRError(f"{where} needs a viewer, and `left` or `right` as chosen: correct it.")
        if not {left, right} <= stimuli.keys():
            raise VSRError(
                f"{where} names a video that {VOTES}/keys lacks: add the key of its page, or "
                "remove the line."
            )
        pair = stimuli[left], stimuli[right]
        clips = {(each.suite, each.corpus, each.degradation, each.clip) for each in pair}
        if left == right or len(clips) > 1:
            raise VSRError(f"{where} compares videos that no page shows together: remove it.")
        winner, loser = pair if chosen == "left" else pair[::-1]
        yield where, Vote(viewer, winner, loser)
