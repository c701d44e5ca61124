"""Identifies each clip of a corpus by the files that it is read from.

DVC records only one checksum of all footage, and a store does not say which files a clip came
from. So each run of `ingest` or `given` leaves a note of that in `.vsr/ingested/`. The notes only
save time: without them, all clips are read again.
"""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, replace
from functools import cache, partial
from pathlib import Path
from typing import TYPE_CHECKING

from pipelines import params
from pipelines.runtime.hooks import experiments, sources
from pipelines.runtime.reuse.contents import Clips, StoredClip
from pipelines.runtime.reuse.key import Key
from pipelines.runtime.reuse.run import Run
from pipelines.support.disk import atomic, digests

if TYPE_CHECKING:  # the readers import OpenCV, which only a changed corpus needs
    from pipelines.clips.corpora.clips import SourceClip
    from pipelines.runtime.reuse.index import Index

Listing = Mapping[str, Clips]
"""A corpus's clips by the folder of their store, `data/hr` or `data/lr`.

The digest of each is that of its source files, or `UNKNOWN`.
"""

UNKNOWN = ""
"""The digest of a clip in a bucket, an archive or a database. Such a clip is always read again."""

STORE_OF_FRAMES = {"data/truth": "data/hr", "data/priors": "data/lr"}
"""For the folders of exact flow and buffers, the folder with the frames that they belong to."""


def list_sources(root: Path, name: str, corpus: params.Corpus, kind: str) -> Listing:
    """List and identify the clips that the stage `kind`, `ingest` or `given`, would read now.

    Raises:
        VSRError: the footage cannot be read.
    """
    from pipelines.clips import readers
    from pipelines.runtime.reuse import held_out

    if kind == "given":
        return identify(root, corpus, {"data/lr": readers.list_given_with_truth(corpus, root)})
    return identify_ingested(root, corpus, *held_out.list_clips(root, name, corpus))


def identify_ingested(
    root: Path, corpus: params.Corpus, hr: Sequence[SourceClip], lr: Sequence[SourceClip]
) -> Listing:
    """`identify` a corpus's HR clips and its rendered LR clips."""
    # Each ingested clip is made from a single source clip.
    hr_sources = [(clip,) for clip in hr]
    lr_sources = [(clip,) for clip in lr]
    return identify(root, corpus, {"data/hr": hr_sources, "data/lr": lr_sources})


def identify(
    root: Path, corpus: params.Corpus, clips: Mapping[str, Sequence[Sequence[SourceClip | None]]]
) -> Listing:
    """Give clips the digests of their sources.

    Args:
        clips: by the folder of their store. Each clip is followed by any others that reading it
            opens too, such as its ground truth.

    Raises:
        VSRError: a file cannot be read.
    """
    folder = root.resolve() / corpus.source
    checksums = cache(partial(sources.file_checksums, root, folder))
    listing: dict[str, dict[str, StoredClip]] = {}
    for store, groups in clips.items():
        listing[store] = {}
        for group in groups:
            opened = [clip for clip in group if clip is not None]
            parts = [_describe(clip, folder, checksums) for clip in opened]
            digest = UNKNOWN if None in parts else digests.of_text(ascii(parts))[:32]
            listing[store][opened[0].name] = StoredClip(opened[0].split, digest)
    return listing


def _describe(clip: SourceClip, folder: Path, checksums: Callable[[], Mapping[str, str]]) -> object:
    """All that decides a clip's frames and attributes, without absolute paths; None if unknown."""
    from pipelines.clips.corpora.clips import Frames, LrRender, Video
    from pipelines.clips.places import Folder

    attributes = [clip.name, clip.split, clip.source, clip.fps, clip.parameters, clip.region]
    location = clip.location
    rendered = location.corpus if isinstance(location, LrRender) else location
    if isinstance(rendered, params.Parallax | params.Collage):
        # A rendered clip does not depend on how many others there are.
        return attributes, rendered.model_dump(exclude={"clips", "prompt"}, exclude_defaults=True)
    if type(location) not in (Frames, Video):
        return None
    assert isinstance(location, Frames | Video)
    if type(location.place) is not Folder:
        return None
    names = [location.name] if isinstance(location, Video) else location.names + location.buffers
    inside = os.path.relpath(location.place.path, folder)
    md5s = [checksums().get(os.path.normpath(f"{inside}/{name}")) for name in names]
    if None in md5s:  # a file lies outside the corpus's folder
        return None
    return attributes, asdict(replace(location, place=Folder(Path(inside)))), md5s


def note(root: Path, key: Key, listing: Listing) -> None:
    """Record the sources of the clips that the run with this key has read."""
    file = _note_file(root, key)
    file.parent.mkdir(parents=True, exist_ok=True)
    atomic.write(file, json.dumps(listing).encode(), durable=False)


def noted(root: Path, key: Key) -> Listing:
    """What `note` has recorded for a key; empty if nothing."""
    listing = {}
    with suppress(OSError, ValueError, TypeError, AttributeError):
        for store, clips in json.loads(_note_file(root, key).read_bytes()).items():
            listing[store] = {name: StoredClip(*clip) for name, clip in clips.items()}
    return listing


def _note_file(root: Path, key: Key) -> Path:
    return experiments.original(root) / ".vsr" / "ingested" / f"{key.digest[:32]}.json"


def runs_with_clips(
    index: Index, notes: Callable[[Key], Listing], key: Key, store: str, clips: Clips
) -> Iterator[tuple[Run, list[str]]]:
    """Like `Index.with_clips`, for a stage that reads footage.

    A corpus's settings count only by their effect on each clip, which its source's digest covers.

    Args:
        notes: returns what is `noted` for a key.
        store: the folder of the store that gets the `clips`.
    """
    for run in index.with_code_of(key):
        earlier = notes(index.keys.of(run)).get(store, {})
        same = []
        for name, clip in clips.items():
            if clip.digest != UNKNOWN and earlier.get(name) == clip:
                same.append(name)
        if same:
            yield run, same
