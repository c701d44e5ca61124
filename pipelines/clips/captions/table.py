"""Reads a table of captions, such as `OpenVid-1M.csv`, as a script or a spreadsheet has saved it.

The table is CSV with a header, separated by commas, semicolons, tabs or bars. A cell of the column
of clips has the clip's name or path, with or without the suffix. Rows for other clips are ignored.
"""

from __future__ import annotations

import csv
import io
from collections.abc import Iterator, Sequence
from itertools import islice
from json import detect_encoding
from typing import NamedTuple

from pipelines.params.corpora import CaptionColumns
from pipelines.support import spreadsheets
from pipelines.support.errors import VSRError
from pipelines.support.text import decode, visible

CLIP_COLUMNS = ("video", "clip", "file", "filename", "file_name", "path", "image", "name")
CAPTION_COLUMNS = ("caption", "text", "prompt", "description")
"""The headings that are looked for, in this order, unless a corpus has `caption_columns`."""

_HEADER_LINES = 20
"""The header is looked for in this many lines, because a title may stand above it."""

_WORKBOOKS = (b"PK\x03\x04", b"\xd0\xcf\x11\xe0", b"PAR1")
"""The first bytes of XLSX and ODS, of XLS, and of Parquet."""


class Row(NamedTuple):
    """A row of a table as it is written. `line` is where it begins in the file, from 1."""

    line: int
    clip: str
    caption: str


class _Header(NamedTuple):
    """The header's line from 1, its number of columns, and the places of two of them from 0."""

    line: int
    delimiter: str
    columns: int
    clip: int
    caption: int


def rows(data: bytes, name: str, columns: CaptionColumns | None) -> Iterator[Row]:
    """Yield the rows of a table that name a clip.

    Args:
        data: the bytes of the file.
        name: the file, for messages.
        columns: the headings of the two columns; None for the usual ones.

    Raises:
        VSRError: the file is not a table in Unicode, lacks one of the columns, or has a row whose
            cells cannot be told apart.
    """
    if data.startswith(_WORKBOOKS):
        raise VSRError(f"{name} is not a text file: save the table as CSV in UTF-8.")
    # Decoded line by line, so that a large table is not in memory twice.
    lines = io.TextIOWrapper(io.BytesIO(data), detect_encoding(data), newline="")
    try:
        header = _find_header(list(islice(lines, _HEADER_LINES)), name, columns)
        lines.seek(0)
        yield from _below(header, islice(lines, header.line, None), name)
    except UnicodeError:
        decode(data, name)  # it finds the line
        raise


def _find_header(lines: Sequence[str], name: str, columns: CaptionColumns | None) -> _Header:
    of_clip = (columns.clip.casefold(),) if columns else CLIP_COLUMNS
    of_caption = (columns.caption.casefold(),) if columns else CAPTION_COLUMNS
    for number, line in enumerate(lines, 1):
        if found := spreadsheets.header(line, of_clip, of_caption):
            delimiter, headings = found
            clip, caption = _place(of_clip, headings, name), _place(of_caption, headings, name)
            return _Header(number, delimiter, len(_filled(headings)), clip, caption)
    first = visible(lines[0]).strip()[:60] if lines else ""
    raise VSRError(
        f"{name} begins with {first!r}, and has no header with the columns {of_clip[0]!r} and "
        f"{of_caption[0]!r}: add one, or give its headings in `caption_columns`."
    )


def _place(wanted: Sequence[str], headings: list[str], name: str) -> int:
    """The place among the `headings` of the first of the `wanted` ones that is there."""
    heading = next(heading for heading in wanted if heading in headings)
    if headings.count(heading) > 1:
        raise VSRError(f"{name} has two columns {heading!r}: remove one.")
    return headings.index(heading)


def _below(header: _Header, lines: Iterator[str], name: str) -> Iterator[Row]:
    """Yield the rows in the `lines` that follow the header."""
    # Without `strict`, a quotation mark that is never closed would swallow the following rows.
    reader = csv.reader(lines, delimiter=header.delimiter, skipinitialspace=True, strict=True)
    line = header.line + 1
    try:
        for cells in map(_filled, reader):
            if len(cells) > header.columns:
                raise VSRError(
                    f"line {line} of {name} has {len(cells)} cells, but the header has "
                    f"{header.columns}: put a caption that contains {header.delimiter!r} in "
                    "double quotes."
                )
            cells += [""] * (header.columns - len(cells))
            if cells[header.clip].strip():
                yield Row(line, cells[header.clip], cells[header.caption])
            line = header.line + reader.line_num + 1
    except csv.Error as error:
        raise VSRError(
            f"line {line} of {name} has a misplaced quotation mark ({error}): put the whole "
            "caption in double quotes, and write those inside it twice."
        ) from error


def _filled(cells: list[str]) -> list[str]:
    """The cells of a row up to the last one that is not empty."""
    while cells and not cells[-1].strip():
        cells = cells[:-1]
    return cells
