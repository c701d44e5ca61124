"""Reads `votes/`: the viewers' CSV files, and the keys that say which videos they saw."""

from __future__ import annotations

import csv
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from pydantic import TypeAdapter

from pipelines.results import Record
from pipelines.support import atomic, digests
from pipelines.support.checkout import VOTES
from pipelines.support.errors import VSRError

COLUMNS = ("viewer", "left", "right", "chosen")


class Stimulus(Record):
    """A restored clip in a suite's study. `sha256` is that of its frames, `store` DVC's of all."""

    suite: str
    method: str
    corpus: str
    degradation: str
    clip: str
    sha256: str
    store: str

    @property
    def code(self) -> str:
        """Its name in the page and the votes. The letter keeps spreadsheets from making it a number."""
        return f"s{digests.of_text(self.model_dump_json(exclude={'store'}))[:15]}"


@dataclass(frozen=True)
class Vote:
    """A viewer's choice between two restorations of one clip."""

    viewer: str
    winner: Stimulus
    loser: Stimulus


_KEY = TypeAdapter(list[Stimulus])


def write_key(root: Path, study: str, stimuli: list[Stimulus]) -> Path:
    """Save what a page shows, and return the file. The keys of earlier pages stay."""
    file = root / VOTES / "keys" / f"{study}.json"
    file.parent.mkdir(parents=True, exist_ok=True)
    atomic.write(file, _KEY.dump_json(stimuli, indent=1) + b"\n")
    return file


def read(root: Path) -> list[Vote]:
    """All votes of a workspace. One that is in several files counts once.

    Raises:
        VSRError: a file is damaged, names an unknown video, or contradicts another.
    """
    stimuli: dict[str, Stimulus] = {}
    for file in sorted((root / VOTES).glob("keys/[!.]*.json")):
        try:
            stimuli |= {each.code: each for each in _KEY.validate_json(file.read_bytes())}
        except ValueError as error:
            raise VSRError(f"{file} is damaged: restore it from git.") from error
    votes: dict[tuple[str, ...], Vote] = {}
    for file in digests.files_below(root / VOTES):
        if file.suffix.lower() in (".xlsx", ".xls", ".ods", ".numbers"):
            raise VSRError(f"{file} is a workbook: save it as CSV, and move it out of {VOTES}/.")
        for where, vote in (
            _read(file, stimuli) if file.suffix.lower() in (".csv", ".tsv", ".txt") else ()
        ):
            if (
                votes.setdefault((vote.viewer, *sorted([vote.winner.code, vote.loser.code])), vote)
                != vote
            ):
                raise VSRError(
                    f"{where} contradicts another vote of {vote.viewer}: keep only that viewer's last file."
                )
    return [votes[key] for key in sorted(votes)]


def _read(file: Path, stimuli: Mapping[str, Stimulus]) -> Iterator[tuple[str, Vote]]:
    """Yield a file's votes with their places, in any encoding and with any usual separator."""
    data = file.read_bytes()
    text = data.decode(
        "utf-16" if data[:2] in (b"\xff\xfe", b"\xfe\xff") else "utf-8-sig", "replace"
    )
    lines = text.lower().replace("\0", "?").splitlines()
    reader = csv.reader(lines, delimiter=max(",;\t", key=text.count), skipinitialspace=True)
    rows = ([cell.strip() for cell in row] for row in reader)
    header = next((row for row in rows if any(row) and not row[0].startswith("sep=")), [])
    if not {*COLUMNS} <= {*header}:
        raise VSRError(
            f"{file} lacks the columns {', '.join(COLUMNS)}: give the file that the page saved."
        )
    for row in (row for row in rows if any(row) and row != header):
        where = f"{file}, line {reader.line_num},"
        viewer, left, right, chosen = (
            dict(zip(header, row, strict=False)).get(key, "") for key in COLUMNS
        )
        if not viewer or chosen not in ("left", "right"):
            raise VSRError(f"{where} needs a viewer, and `left` or `right` as chosen: correct it.")
        if not {left, right} <= stimuli.keys():
            raise VSRError(
                f"{where} names a video that {VOTES}/keys lacks: add the key of its page, or remove the line."
            )
        pair = stimuli[left], stimuli[right]
        if (
            left == right
            or len({(each.suite, each.corpus, each.degradation, each.clip) for each in pair}) > 1
        ):
            raise VSRError(f"{where} compares videos that no page shows together: remove it.")
        yield where, Vote(viewer, *(pair if chosen == "left" else pair[::-1]))
