"""Restricts a corpus to the clips that its list file (`listed_in`) names."""

from __future__ import annotations

import fnmatch
from collections.abc import Collection
from pathlib import Path, PurePosixPath

from pipelines.clips import lists, video
from pipelines.clips.corpora.source_clips import listed
from pipelines.clips.places import Folder, Place
from pipelines.clips.video.images import PICTURES
from pipelines.params.corpora import Described, OwnClips
from pipelines.support.errors import VSRError


def list_file(corpus: Described, root: Path) -> Path | None:
    """Return the path of a corpus's list file, from the workspace `root`; None if it has none."""
    if isinstance(corpus, OwnClips) and corpus.listed_in:
        return root / Path(corpus.listed_in).expanduser()
    return None


def located[AnyCorpus: Described](corpus: AnyCorpus, root: Path) -> AnyCorpus:
    """Return the corpus with the path of its list file resolved against the workspace `root`."""
    file = list_file(corpus, root)
    return corpus.model_copy(update={"listed_in": str(file)}) if file else corpus


def listed_clips(
    names: Collection[str], file: str, place: Place, separator: str, exclude: Collection[str]
) -> list[str]:
    """Return those of the clip `names` that a list file has.

    Args:
        names: the clips that `place` holds.
        file: the list. Its lines begin with paths such as `00001/0266` or `0001_s001.png`.
        place: the corpus's folder, for messages.
        separator: joins the folders in the name of a clip.
        exclude: the names, paths or wildcards of the clips that may be missing.

    Raises:
        VSRError: the list cannot be read, or names a missing clip, or none of the clips.
    """
    paths = lists.paths(Folder(Path(file).parent), Path(file).name)
    wanted = {_name_of(path, separator) for path in paths}
    kept = [name for name in names if name in wanted]
    if not kept:
        raise VSRError(
            f"{file} names none of the clips of {place}, such as {next(iter(names))!r}: correct "
            "`listed_in`, or remove it to take all clips."
        )
    missing = wanted.difference(kept)
    for path in exclude:
        pattern = _name_of(path.rstrip("/"), separator)
        missing -= {
            *fnmatch.filter(missing, pattern),
            *fnmatch.filter(missing, f"{pattern}{separator}*"),
        }
    if missing:
        raise VSRError(
            f"{place} lacks {len(missing)} of the {len(wanted)} clips that {file} names, "
            f"{listed(sorted(missing))}: add them, or remove their lines."
        )
    return kept


def _name_of(path: str, separator: str) -> str:
    """The name of the clip at a path below the corpus's folder."""
    suffix = PurePosixPath(path).suffix
    is_file = suffix.lower() in PICTURES or suffix.lower() in video.READABLE
    return (path.removesuffix(suffix) if is_file else path).replace("/", separator)
