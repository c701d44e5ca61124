"""Turns the bytes of a user's text file into text."""

from __future__ import annotations

import re
from json import detect_encoding

from pipelines.support.errors import VSRError


def decode(data: bytes, name: str, errors: str = "strict") -> str:
    """The text of the file `name`, given its bytes in UTF-8, UTF-16 or UTF-32.

    With `errors="replace"`, invalid bytes become U+FFFD. That suits a file in which only comments
    can have letters beyond ASCII.

    Raises:
        VSRError: it has another encoding. A guess at that could change a caption unnoticed.
    """
    try:
        return data.decode(detect_encoding(data), errors)
    except UnicodeDecodeError as error:
        before = error.object[: error.start].decode(error.encoding, "replace")
        line = len(f"{before}.".splitlines())
        raise VSRError(
            f"line {line} of {name} is not in {error.encoding.upper()}: save the file in UTF-8."
        ) from error


def visible(text: str) -> str:
    """A text without byte order marks, zero-width spaces, NULs and DOS's end of file.

    Editors leave these in a file, and so does joining several files.
    """
    return re.sub("[\ufeff\u200b\x00\x1a]", "", text)
