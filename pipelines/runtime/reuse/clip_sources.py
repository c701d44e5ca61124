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
from pipelines.clips.captions import stored
from pipelines.graph.contents import Clips, StoredClip
from pipelines.graph.key import CAPTIONS, Key
from pipelines.graph.kind import StageKind
from pipelines.graph.run import Run
from pipelines.runtime import experiments
from pipelines.runtime.dvc import sources
from pipelines.support import layout
from pipelines.support.disk import atomic, digests

if TYPE_CHECKING:  # the readers import OpenCV, which only a changed corpus needs
    from pipelines.clips.corpora.source_clips import SourceClip
    from pipelines.runtime.reuse.index import Index

Listing = Mapping[str, Clips]
"""A corpus's clips by the folder of their store, `data/hr` or `data/lr`.

The digest of each is that of its source files, or `UNKNOWN`. Under `CAPTIONS` are the HR clips
that have a caption, if any has, with the digests of their captions.
"""

UNKNOWN = ""
"""The digest of a clip in a bucket, an archive or a database. Such a clip is always read again."""

SIDE = layout.TRUTH
"""The store of side information. A listing has it only if the corpus has files of that."""

STORE_OF_FRAMES = {layout.TRUTH: layout.HR, layout.PRIORS: layout.LR}
"""For the folders of exact flow and buffers, the folder with the frames that they belong to."""


def list_sources(root: Path, name: str, corpus: params.Corpus, kind: StageKind) -> Listing:
    """List and identify the clips that the stage `kind`, `ingest` or `given`, would read now.

    Raises:
        VSRError: the footage cannot be read.
    """
    from pipelines.clips import readers
    from pipelines.runtime.reuse import held_out

    if not kind.writes(layout.HR):
        return identify(root, corpus, {layout.LR: readers.list_given_with_truth(corpus, root)})
    return identify_ingested(root, corpus, *held_out.list_clips(root, name, corpus))


def identify_ingested(
    root: Path, corpus: params.Corpus, hr: Sequence[SourceClip], lr: Sequence[SourceClip]
) -> Listing:
    """Like `identify`, for the stage `ingest`: `hr` go to `data/hr`, and `lr` to `data/lr`.

    `lr` are the LR clips that a renderer made, which most corpora lack.
    """
    # Each ingested clip is made from a single source clip.
    hr_sources = [(clip,) for clip in hr]
    lr_sources = [(clip,) for clip in lr]
    listing = identify(root, corpus, {layout.HR: hr_sources, layout.LR: lr_sources})
    captions = {
        clip.name: StoredClip(clip.split, stored.digest(clip.caption))
        for clip in hr
        if clip.caption
    }
    if captions:
        listing = {**listing, CAPTIONS: captions}
    if not any(clip.side for clip in hr):
        return listing
    # Apart from the frames, so that a plan keeps the work that reads no side information.
    checksums = cache(partial(sources.file_checksums, root, root.resolve() / corpus.source))
    side = {clip.name: _with_side(listing[layout.HR][clip.name], clip, checksums) for clip in hr}
    return {**listing, SIDE: side}


def _with_side(
    frames: StoredClip, clip: SourceClip, checksums: Callable[[], Mapping[str, str]]
) -> StoredClip:
    """Add a clip's files of side information to the digest of its `frames`."""
    if frames.digest == UNKNOWN:
        return frames
    parts: list[object] = [frames.digest]
    for files in clip.side:
        md5s = [checksums().get(os.path.normpath(name)) for name in files.names]
        if None in md5s:
            return StoredClip(frames.split, UNKNOWN)
        parts.append([files.side, files.layout, files.by_frame, md5s])
    return StoredClip(frames.split, digests.of_text(ascii(parts))[:32])


def has_same_side(earlier: Listing, today: Listing, clip: str) -> bool:
    """Whether a clip has the same files of side information in two listings, or none in both."""
    before, now = earlier.get(SIDE, {}).get(clip), today.get(SIDE, {}).get(clip)
    return before == now and (now is None or now.digest != UNKNOWN)


def identify(
    root: Path, corpus: params.Corpus, clips: Mapping[str, Sequence[Sequence[SourceClip | None]]]
) -> Listing:
    """Compute a digest of each clip's source files and attributes.

    Args:
        clips: for the folder of each store, such as `data/hr`, one group per clip that it gets. A
            group is the clip itself, followed by any other clips that are opened to read it, such
            as its ground truth. None in a group is ignored.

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
    from pipelines.clips.corpora.source_clips import Frames, LrRender, OwnFiles, Video
    from pipelines.clips.places import Folder

    attributes = [clip.name, clip.split, clip.source, clip.fps, clip.parameters, clip.region]
    location = clip.location
    rendered = location.corpus if isinstance(location, LrRender) else location
    if isinstance(rendered, params.Parallax | params.Collage):
        # A rendered clip does not depend on how many others there are.
        return attributes, rendered.model_dump(exclude={"clips", "prompt"}, exclude_defaults=True)
    if isinstance(location, OwnFiles):
        of_files = [checksums().get(os.path.normpath(name)) for name in location.names]
        if None in of_files:
            return None
        return attributes, location.paths, location.names, location.keywords, of_files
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
    """The clips and source digests that `note` has recorded for the run with this key.

    The result is empty if there is no such note, or it cannot be read.
    """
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
    """Yield each earlier run that read some of the `clips` from the same source files.

    Each run comes with the names of those clips, and the newest run comes first. This is
    `Index.with_clips` for the stages `ingest` and `given`. The corpus's settings are not compared,
    because a clip's digest already covers their effect on that clip.

    Args:
        notes: returns the clips that the run with a given key has read; see `noted`.
        key: the key of the stage that is to read the clips. A run must have the same code.
        store: the folder of the store that gets the `clips`, such as `data/hr`.
        clips: the clips with today's digests of their sources.
    """
    for run in index.with_code_of(key):
        earlier = notes(index.keys.of(run)).get(store, {})
        same = []
        for name, clip in clips.items():
            if clip.digest != UNKNOWN and earlier.get(name) == clip:
                same.append(name)
        if same:
            yield run, same
