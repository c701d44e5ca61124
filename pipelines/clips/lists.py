"""Reads text files that list one clip per line, as saved by any editor, shell or spreadsheet."""

from __future__ import annotations

import logging
import re

from pipelines.clips.places import Place
from pipelines.support import settings
from pipelines.support.text import decode, visible

log = logging.getLogger(__name__)


def numbered_clips(place: Place, name: str) -> list[str]:
    """Read the clip names, numeric paths such as `00001/0266`, from the list file `name`.

    The order is kept. A name is the first field of a line. Empty lines, comments and a heading are
    skipped; the separator of paths may be `\\`.

    Raises:
        VSRError: the file cannot be read, or is larger than `settings.MAX_LIST_BYTES`.
    """
    clips: list[str] = []
    for line in _lines(place, name):
        fields = re.findall(r"""[^\s,;"']+""", line.partition("#")[0])
        if not fields:
            continue
        if not clips and not re.search(r"[\d/]", fields[0]):
            log.warning("%s: the line %r is taken for a heading.", place / name, line.strip())
            continue
        clips.append(clean_path(fields[0]))
    return clips


def paths(place: Place, name: str) -> list[str]:
    """Read the first word of each line of the list file `name`: the path of a clip or an image.

    Empty lines and comments are skipped. Raises like `numbered_clips`.
    """
    found = []
    for line in _lines(place, name):
        words = line.split()
        if words and not words[0].startswith("#"):
            found.append(clean_path(words[0]))
    return found


def _lines(place: Place, name: str) -> list[str]:
    data = place.head(name, settings.MAX_LIST_BYTES.most + 1)
    settings.MAX_LIST_BYTES.check(len(data), f"the list {place / name} is too long")
    return visible(decode(data, name, "replace")).splitlines()


def clean_path(text: str) -> str:
    """A path with single forward slashes, and without `./` before it or a slash after it."""
    return re.sub(r"[\\/]+", "/", text).removeprefix("./").rstrip("/")
