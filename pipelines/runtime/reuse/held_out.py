"""Chooses the clips of a corpus's `hold_out`, and keeps them in their splits from then on.

The stage `split` records the choice in `splits/<corpus>.json`. That file is committed, and it is an
input of the stage `ingest`. A clone therefore makes the same splits, and an edit of the file counts
like any other. The file also keeps the choices for earlier values of `hold_out`, so that undoing an
edit of that key brings the same clips back. For a corpus with `excerpts`, it lists these too.
"""

from __future__ import annotations

import json
import logging
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Annotated

from pydantic import BaseModel, Field, ValidationError

from pipelines.clips import readers
from pipelines.clips.corpora.source_clips import SourceClip
from pipelines.clips.excerpts import reading, splits
from pipelines.clips.excerpts.record import Chosen
from pipelines.graph.registry import kind_writing
from pipelines.params import Corpus, Footage, Split
from pipelines.support import layout
from pipelines.support.console.notes import briefly
from pipelines.support.disk import atomic
from pipelines.support.errors import VSRError
from pipelines.support.excerpt_names import clip_name

log = logging.getLogger(__name__)


class Choice(BaseModel):
    """The `clips` that one value of `hold_out` chose, each with its split."""

    clips: dict[str, Split]
    hold_out: dict[Split, int]


class Record(Choice):
    """The content of a file in `splits/`: the present choice, and those for other values.

    `contents` has the digest of each clip or video that the file names; see `renames`.
    """

    contents: Annotated[dict[str, str], Field(exclude_if=lambda contents: not contents)] = {}
    earlier: Annotated[list[Choice], Field(exclude_if=lambda choices: not choices)] = []
    videos: Annotated[list[Chosen], Field(exclude_if=lambda videos: not videos)] = []


def file_of(name: str) -> Path:
    """The path of a corpus's record in the workspace."""
    return Path(layout.SPLITS, f"{name}.json")


def read(root: Path, name: str) -> list[Choice]:
    """The recorded choices of a corpus, the present one first; empty if there is no record.

    Raises:
        VSRError: the record is damaged.
    """
    record = read_record(root, name)
    return [Choice(clips=record.clips, hold_out=record.hold_out), *record.earlier] if record else []


def videos(root: Path, name: str) -> list[Chosen]:
    """The recorded excerpts of each video of a corpus, oldest video first. Raises like `read`."""
    record = read_record(root, name)
    return record.videos if record else []


def read_record(root: Path, name: str) -> Record | None:
    """The record of a corpus; None if there is none. Raises like `read`."""
    file = root / file_of(name)
    try:
        return Record.model_validate(json.loads(file.read_bytes()))
    except FileNotFoundError:
        return None
    except ValueError as error:
        fault = error.errors()[0]["msg"] if isinstance(error, ValidationError) else error
        raise VSRError(
            f"{file} is damaged ({fault}): correct it, restore it from git, or delete it."
        ) from error


def recorded(corpus: Footage, choices: Iterable[Choice]) -> Choice | None:
    """The first of the `choices` that was made for a corpus's present `hold_out`, if any."""
    return next((choice for choice in choices if choice.hold_out == (corpus.hold_out or {})), None)


def choose(corpus: Footage, drawn: Mapping[str, Split], choices: Iterable[Choice]) -> Choice:
    """Decide which clips of a corpus are held out.

    If one of the earlier `choices` was made for the corpus's present `hold_out`, it is kept. The
    choice in `drawn` is taken if there is none, or if all clips of one of its splits are gone.

    Args:
        drawn: the split of each present clip if `hold_out` chooses anew, from `readers.list_clips`.
    """
    assert corpus.hold_out
    if earlier := recorded(corpus, choices):
        filled = {_split_of(clip, corpus, earlier) for clip in drawn}
        if filled.issuperset(corpus.hold_out):
            return earlier
    return choice_in(drawn, corpus)


def choice_in(split_of: Mapping[str, Split], corpus: Footage) -> Choice:
    """Work out which clips `hold_out` chose, given the split of each clip of the corpus."""
    if corpus.excerpts:
        return Choice(clips=splits.recover(corpus, split_of), hold_out=corpus.hold_out or {})
    held_out = {}
    for clip, split in split_of.items():
        if split != corpus.split and clip not in corpus.splits:
            held_out[clip] = split
    return Choice(clips=held_out, hold_out=corpus.hold_out or {})


def list_clips(root: Path, name: str, corpus: Corpus) -> tuple[list[SourceClip], list[SourceClip]]:
    """List a corpus's HR clips and its rendered LR clips, as two lists.

    Held-out clips get the splits that the file `splits/<name>.json` records.

    Raises:
        VSRError: the record is damaged, or the footage cannot be listed.
    """
    hr, lr = readers.list_clips(corpus, root), readers.list_rendered(corpus, root)
    if isinstance(corpus, Footage) and corpus.excerpts:
        return _list_excerpts(root, name, corpus, hr), lr
    if not isinstance(corpus, Footage) or not corpus.hold_out:
        return hr, lr
    choice = choose(corpus, {clip.name: clip.split for clip in hr}, read(root, name))

    def with_splits(clips: list[SourceClip]) -> list[SourceClip]:
        return [replace(clip, split=_split_of(clip.name, corpus, choice)) for clip in clips]

    return with_splits(hr), with_splits(lr)


def _list_excerpts(
    root: Path, name: str, corpus: Footage, wholes: Sequence[SourceClip]
) -> list[SourceClip]:
    """The recorded excerpts of a corpus whose videos are `wholes`, sorted by name."""
    assert corpus.excerpts
    record = read_record(root, name)
    by_name = {clip.name: clip for clip in wholes}
    if record is None or by_name.keys() != {video.name for video in record.videos}:
        raise VSRError(
            f"{file_of(name)} does not list the videos in {corpus.source}: run the stage "
            f"{kind_writing('splits').stage(name)} first."
        )
    assigned = splits.assign(corpus, record.videos, record.clips)
    clips = []
    for video in record.videos:
        for start in video.excerpts:
            split = assigned[clip_name(video.name, start.frame)]
            clips.append(reading.source_clip(by_name[video.name], start, corpus.excerpts, split))
    return sorted(clips, key=lambda clip: clip.name)


def write(root: Path, name: str, choice: Choice, excerpts: Sequence[Chosen] = ()) -> None:
    """Record `choice` as the present one in `splits/<name>.json`, with a corpus's `excerpts`.

    The file keeps its choices for other values of `hold_out`.

    Raises:
        VSRError: the existing file is damaged.
    """
    choices = read(root, name)
    if choices[:1] == [choice] and videos(root, name) == list(excerpts):
        return  # the file stays as its user has formatted it
    earlier = [each for each in choices if each.hold_out != choice.hold_out]
    before = read_record(root, name)
    record = Record(
        clips=choice.clips,
        hold_out=choice.hold_out,
        contents=before.contents if before else {},
        earlier=earlier,
        videos=list(excerpts),
    )
    write_record(root, name, record)


def write_record(root: Path, name: str, record: Record) -> None:
    """Replace the file `splits/<name>.json`."""
    text = json.dumps(record.model_dump(exclude_none=True), indent=2, sort_keys=True)
    (root / file_of(name)).parent.mkdir(exist_ok=True)
    atomic.write(root / file_of(name), f"{text}\n".encode())


def update(
    root: Path, name: str, corpus: Footage, drawn: Mapping[str, Split], choices: list[Choice]
) -> None:
    """`choose` and `write` the held-out clips of a corpus, and tell the user what has changed."""
    choice = choose(corpus, drawn, choices)
    if choice not in choices:
        chosen = briefly([*choice.clips]) if choice.clips else "no clip"
        log.info("`hold_out` of %s chose %s; commit %s.", name, chosen, file_of(name))
    elif gone := sorted(choice.clips.keys() - drawn.keys()):
        log.warning(
            "%s has lost the held-out clips %s; no others replace them.", name, briefly(gone)
        )
    write(root, name, choice)


def _split_of(clip: str, corpus: Footage, choice: Choice) -> Split:
    return corpus.splits.get(clip) or choice.clips.get(clip, corpus.split)
