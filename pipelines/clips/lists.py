"""Reads text files that list one clip per line, as saved by any editor, shell or spreadsheet."""

from __future__ import annotations

import codecs
import logging
import re

from pipelines.clips.places import Place
from pipelines.support import limits

log = logging.getLogger(__name__)

_MARKS = (
    (codecs.BOM_UTF32_LE, "utf-32"),  # before UTF-16, whose mark is its first half
    (codecs.BOM_UTF32_BE, "utf-32"),
    (codecs.BOM_UTF16_LE, "utf-16"),
    (codecs.BOM_UTF16_BE, "utf-16"),
)
_INVISIBLE = re.compile("[\ufeff\u200b\x00\x1a]")
"""Byte order marks (also inside concatenated files), zero-width spaces, NULs and DOS's EOF."""


def numbered_clips(place: Place, name: str) -> list[str]:
    """Read the clip names, numeric paths such as `00001/0266`, from the list file `name`.

    The order is kept. A name is the first field of a line. Empty lines, comments and a heading are
    skipped; the separator of paths may be `\\`.

    Raises:
        VSRError: the file cannot be read, or is larger than `limits.LIST_BYTES`.
    """
    data = place.head(name, limits.LIST_BYTES.most + 1)
    limits.LIST_BYTES.check(len(data), f"the list {place / name} is too long")
    clips: list[str] = []
    for line in _INVISIBLE.sub("", _decode(data)).splitlines():
        fields = re.findall(r"""[^\s,;"']+""", line.partition("#")[0])
        if not fields:
            continue
        if not clips and not re.search(r"[\d/]", fields[0]):
            log.warning("%s: the line %r is taken for a heading.", place / name, line.strip())
            continue
        clips.append(re.sub(r"[\\/]+", "/", fields[0]).removeprefix("./").rstrip("/"))
    return clips


def _decode(data: bytes) -> str:
    encoding = next((encoding for mark, encoding in _MARKS if data.startswith(mark)), None)
    if encoding is None and b"\0" in data[:2]:  # UTF-16 without a mark
        encoding = "utf-16-be" if data[0] == 0 else "utf-16-le"
    return data.decode(encoding or "utf-8", "replace")
