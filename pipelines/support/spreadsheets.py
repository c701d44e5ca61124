"""Keeps spreadsheets from interpreting names in CSV files as formulas."""

from __future__ import annotations

import re
from typing import TypeVar

T = TypeVar("T")

_FORMULA = re.compile(r"\s*[=+\-@＝＋－＠]|[\t\r\n]")
_NUMBER = re.compile(r"[+-]?\d+(\.\d*)?([eE][+-]?\d+)?")


def as_text(value: T) -> T | str:
    """Prefix an apostrophe to text that a spreadsheet would read as a formula.

    Numbers and all other values are returned unchanged. See OWASP, "CSV Injection".
    """
    return (
        f"'{value}"
        if isinstance(value, str) and _FORMULA.match(value) and not _NUMBER.fullmatch(value)
        else value
    )
