"""Restricts a corpus to the clips that its list file (`listed_in`) names."""

from __future__ import annotations

import logging
from collections.abc import Collection
from pathlib import Path, PurePosixPath
from typing import TypeVar

from pipelines.clips import lists, video
from pipelines.clips.corpora.source_clips import listed
from pipelines.clips.places import Folder, Place
from pipelines.clips.video.images import PICTURES
from pipelines.params.corpora import Described, OwnClips
from pipelines.support.errors import VSRError

log = logging.getLogger(__name__)

AnyCorpus = TypeVar("AnyCorpus", bound=Described)


def list_file(corpus: Described, root: Path) -> Path | None:
    """Return the path of a corpus's list file, from the workspace `root`; None if it has none."""
    if isinstance(corpus, OwnClips) and corpus.listed_in:
        return root / Path(corpus.listed_in).expanduser()
    return None


def located(corpus: AnyCorpus, root: Path) -> AnyCorpus:
    """Return the corpus with the path of its list file resolved against the workspace `root`."""
    file = list_file(corpus, root)
    return corpus.model_copy(update={"listed_in": str(file)}) if file else corpus


def listed_clips(names: Collection[str], file: str, place: Place, separator: str) -> list[str]:
    """Return those of the clip `names` that a list file has, and warn about missing clips.

    Args:
        names: the clips that `place` holds.
        file: the list. Its lines begin with paths such as `00001/0266` or `0001_s001.png`.
        place: the corpus's folder, for messages.
        separator: joins the folders in the name of a clip.

    Raises:
        VSRError: the list cannot be read, or names none of the clips.
    """
    wanted = set()
    for text in lists.paths(Folder(Path(file).parent), Path(file).name):
        suffix = PurePosixPath(text).suffix
        is_file = suffix.lower() in PICTURES or suffix.lower() in video.READABLE
        wanted.add((text.removesuffix(suffix) if is_file else text).replace("/", separator))
    kept = [name for name in names if name in wanted]
    if not kept:
        raise VSRError(
            f"{file} names none of the clips of {place}, such as {next(iter(names))!r}: correct "
            "`listed_in`, or remove it to take all clips."
        )
    if missing := sorted(wanted.difference(kept)):
        log.warning(
            "%s lacks %d of the %d clips that %s names: %s.",
            place,
            len(missing),
            len(wanted),
            file,
            listed(missing),
        )
    return kept
