"""Knows the clips in `splits/<corpus>.json` by their content, so that they may get other names."""

from __future__ import annotations

import logging
import os
from collections.abc import Mapping, Sequence
from functools import cached_property
from pathlib import Path

from pipelines.clips.corpora.source_clips import Frames, SourceClip, Video
from pipelines.clips.places import Folder
from pipelines.params import Footage, Split
from pipelines.runtime.dvc import sources
from pipelines.runtime.reuse import held_out
from pipelines.support.console.notes import briefly
from pipelines.support.disk import digests
from pipelines.support.excerpt_names import clip_name, video_and_frame

log = logging.getLogger(__name__)

_HEAD_BYTES = 2**20
"""So much of a file in a bucket or a database stands for its content."""


class Contents:
    """The digests of the whole `clips` of a corpus. They depend on no name of a file or folder."""

    def __init__(self, root: Path, corpus: Footage, clips: Sequence[SourceClip]) -> None:
        self._root, self._folder = root, root.resolve() / corpus.source
        self.clips = {clip.name: clip for clip in clips}

    def of(self, name: str) -> str:
        """The digest of the clip with this name."""
        location = self.clips[name].location
        assert isinstance(location, Video | Frames)
        files = (location.name,) if isinstance(location, Video) else location.names
        if type(location.place) is Folder:
            inside = os.path.relpath(location.place.path, self._folder)
            md5s = [self._md5s.get(os.path.normpath(f"{inside}/{file}"), "") for file in files]
            if all(md5s):
                return digests.md5(" ".join(md5s).encode())
        ends = dict.fromkeys([files[0], files[-1]])
        return digests.md5(b"".join(location.place.head(file, _HEAD_BYTES) for file in ends))

    @cached_property
    def _md5s(self) -> Mapping[str, str]:
        return sources.file_checksums(self._root, self._folder)


def follow(root: Path, name: str, today: Contents) -> None:
    """Give the clips in the record of the corpus `name` the names that their contents have `today`.

    Raises:
        VSRError: the record is damaged, or a file cannot be read.
    """
    record = held_out.read_record(root, name)
    new_names = _new_names(record.contents, today) if record else {}
    if not record or not new_names:
        return
    for choice in record, *record.earlier:
        choice.clips = _renamed(choice.clips, new_names)
    # An entry is void if another clip has taken its name.
    void = set(new_names.values()) - new_names.keys()
    record.videos = [video for video in record.videos if video.name not in void]
    for video in record.videos:
        video.name = new_names.get(video.name, video.name)
    record.contents = {
        new_names.get(old, old): digest
        for old, digest in record.contents.items()
        if old not in void
    }
    held_out.write_record(root, name, record)
    moves = briefly([f"{old} (as {new})" for old, new in new_names.items()])
    log.info("%s: renamed clips keep their splits: %s.", name, moves)


def note(root: Path, name: str, today: Contents) -> None:
    """Add the digests of its clips to the record of the corpus `name`. Raises like `follow`.

    A held-out clip that is gone keeps its digest, so that it is recognised if it comes back.
    """
    record = held_out.read_record(root, name)
    if record is None:
        return
    named = {video.name for video in record.videos}
    for choice in record, *record.earlier:
        named |= choice.clips.keys()
    contents = {clip: digest for clip, digest in record.contents.items() if clip in named}
    contents |= {clip: today.of(clip) for clip in named & today.clips.keys()}
    if contents != record.contents:
        record.contents = contents
        held_out.write_record(root, name, record)


def _new_names(recorded: Mapping[str, str], today: Contents) -> dict[str, str]:
    """Map the name of each `recorded` digest to the other name under which it is found today."""
    same = {
        name for name in recorded.keys() & today.clips.keys() if today.of(name) == recorded[name]
    }
    if len(same) == len(recorded):
        return {}
    by_digest = {today.of(name): name for name in sorted(today.clips.keys() - same, reverse=True)}
    new_names = {}
    for old, digest in recorded.items():
        if old not in same and digest in by_digest:
            new_names[old] = by_digest.pop(digest)
    return new_names


def _renamed(held: Mapping[str, Split], new_names: Mapping[str, str]) -> dict[str, Split]:
    """Rename what is held out: whole clips, and excerpts from which on a video is held out."""
    renamed = {}
    for old, split in held.items():
        video, frame = video_and_frame(old)
        if old in new_names:
            renamed[new_names[old]] = split
        elif video in new_names:
            renamed[clip_name(new_names[video], frame)] = split
        elif old not in new_names.values():
            renamed[old] = split
    return renamed
