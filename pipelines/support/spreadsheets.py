"""Keeps names in CSV files from being formulas in a spreadsheet."""

from __future__ import annotations

import re
from typing import TypeVar

T = TypeVar("T")

_FORMULA = re.compile(r"\s*[=+\-@＝＋－＠]|[\t\r\n]")
_NUMBER = re.compile(r"[+-]?\d+(\.\d*)?([eE][+-]?\d+)?")


def as_text(value: T) -> T | str:
    """A value for a cell: text that would be read as a formula gets an apostrophe in front (OWASP, "CSV Injection"); all else stays."""
    return (
        f"'{value}"
        if isinstance(value, str) and _FORMULA.match(value) and not _NUMBER.fullmatch(value)
        else value
    )
