"""Gives the clips of a corpus their captions, from a table or from text files beside the clips."""

from __future__ import annotations

import logging
import os
import unicodedata
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import cache
from pathlib import Path, PurePosixPath
from typing import NamedTuple

from pipelines.clips import lists, places, video
from pipelines.clips.captions import table
from pipelines.clips.corpora.own_footage import SEPARATOR
from pipelines.clips.corpora.source_clips import SourceClip, for_each, listed
from pipelines.clips.video.images import PICTURES
from pipelines.params.corpora import BESIDE, Captioned, Corpus
from pipelines.support.errors import VSRError
from pipelines.support.text import decode, visible

log = logging.getLogger(__name__)


class _Match(NamedTuple):
    """A row that names a clip, if the first `skipped` folders of its path are ignored."""

    skipped: int
    row: table.Row


def with_captions(clips: Sequence[SourceClip], corpus: Corpus, root: Path) -> list[SourceClip]:
    """Return the `clips` of a corpus with the captions that its key `captions` names.

    A clip for which there is none keeps the `caption` that it has.

    Args:
        root: the folder that relative paths are resolved against.

    Raises:
        VSRError: a file cannot be read, a clip has two captions, or no clip has one.
    """
    if not isinstance(corpus, Captioned) or corpus.captions is None:
        return list(clips)
    if corpus.captions == BESIDE:
        captions = _from_files(clips, places.find(corpus.source, root))
    else:
        captions = _from_table(clips, corpus, root)
    return [replace(clip, caption=captions.get(clip.name) or clip.caption) for clip in clips]


def report(name: str, corpus: Corpus, clips: Sequence[SourceClip]) -> None:
    """Log how many `clips` of the corpus `name` have a caption, if any has, and name the others."""
    without = [clip.name for clip in clips if not clip.caption]
    if len(without) == len(clips) and not getattr(corpus, "captions", None):
        return
    if not without:
        log.info("ingest %s: all %d clips have a caption.", name, len(clips))
        return
    instead = "the corpus's `prompt`" if corpus.prompt else "no text"
    log.warning(
        f"{name} has no caption for {len(without):,} of its {len(clips):,} clips, which get "
        f"{instead}: {listed(without)}."
    )


def tidy(text: str) -> str:
    """A caption on one line, in one spelling whichever editor or system has saved it."""
    return unicodedata.normalize("NFC", " ".join(visible(text).split()))


def _from_files(clips: Sequence[SourceClip], place: places.Place) -> dict[str, str]:
    """Read `a.txt` or `a.mp4.txt` for the video `a.mp4`, and `a.txt` for the folder `a`."""

    def folder_at(path: PurePosixPath) -> places.Place:
        return place / str(path) if path.parts else place

    @cache
    def text_files(folder: PurePosixPath) -> dict[str, str]:
        files = folder_at(folder).entries().files
        return {_composed(file[:-4]): file for file in files if file.lower().endswith(".txt")}

    def caption_of(clip: SourceClip) -> str:
        path = PurePosixPath(clip.source)
        present = text_files(path.parent)
        for stem in map(_composed, (path.name, _without_suffix(path.name))):
            if stem in present:
                folder, file = folder_at(path.parent), present[stem]
                return tidy(decode(folder.read(file), str(folder / file)))
        return ""

    captions = for_each(caption_of, clips, concurrently=True)
    if not any(captions):
        raise VSRError(
            f"no clip of {place} has a caption beside it, such as "
            f"{_without_suffix(clips[0].source)}.txt: add these files, or remove `captions`."
        )
    return {clip.name: caption for clip, caption in zip(clips, captions, strict=True)}


def _from_table(clips: Sequence[SourceClip], corpus: Captioned, root: Path) -> dict[str, str]:
    """Take the caption of each clip from the row that names it most exactly."""
    assert corpus.captions
    parent, file = os.path.split(os.path.expanduser(corpus.captions))
    folder = places.find(parent, root)
    name = str(folder / file)
    clip_named = {_composed(_without_suffix(clip.source)): clip.name for clip in clips}
    clip_named |= {_composed(clip.name): clip.name for clip in clips}
    matches: defaultdict[str, list[_Match]] = defaultdict(list)
    example = None
    for row in table.rows(folder.read(file), name, corpus.caption_columns):
        example = example or row.clip
        for skipped, spelling in _spellings(row.clip):
            if spelling in clip_named:
                matches[clip_named[spelling]].append(_Match(skipped, row))
                break
    captions = {clip: _choose(clip, found, name) for clip, found in matches.items()}
    if not any(captions.values()):
        begins = f"its first row names {example!r}" if example else "it has no rows"
        raise VSRError(
            f"{name} has a caption for none of the clips, such as {clips[0].name!r} ({begins}): "
            "correct the table, `captions` or `caption_columns`."
        )
    return captions


def _spellings(cell: str) -> Iterator[tuple[int, str]]:
    """Yield the names and paths of clips that a cell may mean, the most exact first.

    A table may give a path from any folder above the corpus. So each spelling comes with the number
    of leading folders that it skips.
    """
    parts = lists.clean_path(_composed(visible(cell).strip())).split("/")
    for skipped in range(len(parts)):
        path = "/".join(parts[skipped:])
        for spelling in path, _without_suffix(path):
            yield skipped, spelling
            yield skipped, spelling.replace("/", SEPARATOR)


def _choose(clip: str, matches: Sequence[_Match], name: str) -> str:
    """The caption of a clip, given all rows of the table `name` that may mean it."""
    fewest = min(match.skipped for match in matches)
    line_of: dict[str, int] = {}
    for skipped, row in matches:
        if skipped == fewest and (caption := tidy(row.caption)):
            line_of.setdefault(caption, row.line)
    if len(line_of) > 1:
        first, second, *_ = line_of.values()
        raise VSRError(
            f"lines {first} and {second} of {name} give the clip {clip!r} different captions: "
            "remove one."
        )
    return next(iter(line_of), "")


def _without_suffix(path: str) -> str:
    """A path without the suffix of a video or image. Any other dot is a part of the name."""
    stem, suffix = os.path.splitext(path)
    return stem if suffix.lower() in video.READABLE or suffix.lower() in PICTURES else path


def _composed(name: str) -> str:
    """A name with composed accents, because macOS may store those of files decomposed."""
    return unicodedata.normalize("NFC", name)
