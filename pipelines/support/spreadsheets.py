"""Reads the header of CSV files from spreadsheets, and writes CSV files that are safe to open."""

from __future__ import annotations

import csv
import io
import re
from collections.abc import Collection, Iterable

from pipelines.support.text import visible

_FORMULA = re.compile(r"\s*[=+\-@＝＋－＠]|[\t\r\n]")
_NUMBER = re.compile(r"[+-]?\d+(\.\d*)?([eE][+-]?\d+)?")


def header(line: str, *columns: Collection[str]) -> tuple[str, list[str]] | None:
    """The separator and the headings, in lower case, of a CSV line that names all the `columns`.

    Each column is given by the headings that it may have. Returns None for any other line. The
    separator is the one that gives these headings. pandas guesses it from the first line, and so
    fails on a table with metadata or with Excel's `sep=;` above its header.
    """
    # The slice keeps a long line of another format within the limit of `csv`.
    text = visible(line[: csv.field_size_limit()]).casefold()
    for separator in ",;\t|":
        cells = next(csv.reader([text], delimiter=separator, skipinitialspace=True), [])
        headings = [cell.strip() for cell in cells]
        if not any(set(column).isdisjoint(headings) for column in columns):
            return separator, headings
    return None


def to_csv(rows: Iterable[Iterable[object]]) -> str:
    """The text of a CSV file with these rows, in which no cell is a formula."""
    text = io.StringIO()
    csv.writer(text, lineterminator="\n").writerows(map(as_text, row) for row in rows)
    return text.getvalue()


def as_text[T](value: T) -> T | str:
    """Prefix an apostrophe to text that a spreadsheet would read as a formula.

    Numbers and all other values are returned unchanged. See OWASP, "CSV Injection".
    """
    return (
        f"'{value}"
        if isinstance(value, str) and _FORMULA.match(value) and not _NUMBER.fullmatch(value)
        else value
    )
