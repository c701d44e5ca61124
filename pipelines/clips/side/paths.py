"""Finds the files of a corpus's side information, and pairs them with the frames of each clip.

`{clip}` stands for a clip's name, its path, or a part of its path, so the frames in `rgb/beach`
find `depth/beach`. `{frame}` stands for any text. In folders of frames, forward flow needs no file
for the last frame, and backward flow and motion need none for the first.
"""

from __future__ import annotations

import os
import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import combinations
from pathlib import PurePosixPath

from pipelines.clips.corpora.source_clips import (
    Frames,
    SideFiles,
    SideLayout,
    SourceClip,
    for_each,
    frame_numbers,
    listed,
    numbering_fault,
)
from pipelines.clips.export import exported_names
from pipelines.clips.places import Entries, Place, natural
from pipelines.support.errors import VSRError

_TO_NEXT = ("flow_forward", "occlusion_forward")
_TO_PREVIOUS = ("flow_backward", "occlusion_backward", "motion")
"""The sides that may lack the file of a clip's last frame, and of its first."""

_WILDCARDS = {"{clip}": ".+", "{frame}": "[^/]+", "*": "[^/]*"}


class SidePaths:
    """Recognises the files and folders of side information, so that they are not taken for clips.

    Args:
        source: the corpus's folder.
        patterns: the corpus's key `side`.
    """

    def __init__(self, source: Place, patterns: Mapping[str, str] | None) -> None:
        self._source = f"{source}/"
        self._files: list[re.Pattern[str]] = []
        self._folders: list[re.Pattern[str]] = []
        for pattern in map(PurePosixPath, (patterns or {}).values()):
            self._files.append(_to_regex(pattern))
            for folder in pattern.parents[:-1]:
                if str(folder) != "{clip}":  # it would match every folder
                    self._folders.append(_to_regex(folder))

    def is_file(self, place: Place, name: str) -> bool:
        """Whether the file `name` in a folder of the corpus holds side information."""
        return self._matches(self._files, place, name)

    def is_folder(self, place: Place, name: str) -> bool:
        """Whether the folder `name` in a folder of the corpus leads to side information."""
        return self._matches(self._folders, place, name)

    def _matches(self, patterns: Sequence[re.Pattern[str]], place: Place, name: str) -> bool:
        if not patterns:
            return False
        path = str(place / name).replace(os.sep, "/").removeprefix(self._source)
        return any(pattern.fullmatch(path) for pattern in patterns)


def _to_regex(pattern: PurePosixPath) -> re.Pattern[str]:
    parts = re.split(r"(\{clip\}|\{frame\}|\*)", str(pattern))
    return re.compile("".join(_WILDCARDS.get(part, re.escape(part)) for part in parts))


def attach(
    clips: Sequence[SourceClip], source: Place, patterns: Mapping[str, str]
) -> list[SourceClip]:
    """Return the clips with the files of their side information. No file is opened.

    Args:
        source: the corpus's folder.
        patterns: the corpus's key `side`.

    Raises:
        VSRError: a clip has too few or too many files, or two clips would get the same ones.
    """
    for side, pattern in sorted(patterns.items()):
        search = _Search(source, side, PurePosixPath(pattern))
        found = for_each(search.find, clips, concurrently=True)
        owners: dict[str, str] = {}
        for clip, each in zip(clips, found, strict=True):
            if owners.setdefault(each.pattern, clip.name) != clip.name:
                raise VSRError(
                    f"the clips {owners[each.pattern]} and {clip.name} would both get "
                    f"{each}: give each its own files, with `{{clip}}` in `side.{side}`."
                )
        clips = [
            replace(clip, side=(*clip.side, each)) for clip, each in zip(clips, found, strict=True)
        ]
    return list(clips)


class _Search:
    """Finds the files of one side for each clip of a corpus."""

    def __init__(self, source: Place, side: str, pattern: PurePosixPath) -> None:
        self._source = source
        self._side = side
        self._pattern = str(pattern)
        self._has_mask_folders = pattern.stem == "*"
        self._entries: dict[PurePosixPath, Entries] = {}

    def find(self, clip: SourceClip) -> SideFiles:
        """Find a clip's files under the first spelling of `{clip}` that has any."""
        for spelling in _spellings(clip):
            pattern = PurePosixPath(self._pattern.replace("{clip}", spelling))
            if "{frame}" in self._pattern:
                found = self._of_frames(clip, pattern)
            else:
                found = self._of_whole_clip(pattern)
            if found:
                return found
        raise VSRError(
            f"{self._source} has no {self._pattern.replace('{clip}', clip.name)} for the clip "
            f"{clip.name}: add its {self._side}, correct `side.{self._side}`, or exclude the clip."
        )

    def _of_whole_clip(self, file: PurePosixPath) -> SideFiles | None:
        if file.name not in self._list(file.parent).files:
            return None
        layout: SideLayout = "clip" if file.suffix.lower() == ".npy" else "frame"
        return SideFiles(self._side, self._source, str(file), layout, ((str(file),),))

    def _of_frames(self, clip: SourceClip, pattern: PurePosixPath) -> SideFiles | None:
        of_frame = pattern.parent if self._has_mask_folders else pattern
        entries = self._list(of_frame.parent)
        before, _, after = of_frame.name.partition("{frame}")
        regex = re.compile(f"{re.escape(before)}(.+){re.escape(after)}")
        paths = {}  # by the text that stands for `{frame}`
        for name in entries.folders if self._has_mask_folders else entries.files:
            if match := regex.fullmatch(name):
                paths[match[1]] = of_frame.parent / name
        if not paths:
            return None
        where = str(self._source / str(pattern))
        labels = _pair(clip, sorted(paths, key=natural), self._side, where)
        by_frame = tuple(() if label is None else self._files(paths[label]) for label in labels)
        layout: SideLayout = "mask" if self._has_mask_folders else "frame"
        return SideFiles(self._side, self._source, str(pattern), layout, by_frame)

    def _files(self, path: PurePosixPath) -> tuple[str, ...]:
        """The file of a frame, or the files in its folder of masks."""
        if not self._has_mask_folders:
            return (str(path),)
        suffix = PurePosixPath(self._pattern).suffix
        return tuple(str(path / name) for name in self._list(path).files if name.endswith(suffix))

    def _list(self, folder: PurePosixPath) -> Entries:
        """List a folder of the corpus, once for all clips. A missing folder is empty."""
        if folder not in self._entries:
            place = self._source / str(folder) if folder.parts else self._source
            self._entries[folder] = place.entries() if place.exists() else Entries([], [])
        return self._entries[folder]


def _spellings(clip: SourceClip) -> list[str]:
    """What `{clip}` may stand for: the clip's name, its path, or a part of its path, longest first.

    For example, the frames in `rgb/beach` are the clip `rgb_beach`, whose depth is in `depth/beach`.
    """
    path = PurePosixPath(clip.source)
    is_folder = isinstance(clip.location, Frames) and clip.location.names != (path.name,)
    parts = path.parts if is_folder or not path.parts else path.with_suffix("").parts
    runs = [parts[start:stop] for start, stop in combinations(range(len(parts) + 1), 2)]
    runs.sort(key=len, reverse=True)
    return list(dict.fromkeys([clip.name, *exported_names(clip.name), *map("/".join, runs)]))


def _pair(clip: SourceClip, labels: list[str], side: str, where: str) -> Sequence[str | None]:
    """Pair a clip's frames with files: by their names, else by their numbers; a video's in order.

    Args:
        labels: what stands for `{frame}` in the name of each file, in natural order.
        where: the files' pattern, for messages.

    Returns:
        The label of each frame's file. It is None if the frame has no neighbour for this side to
        refer to, and no file.

    Raises:
        VSRError: files are missing or surplus, or are numbered unlike the frames.
    """
    as_files = [f"{label}.side" for label in labels]
    if not isinstance(clip.location, Frames):  # a video's frames are counted when they are read
        _check_no_gap(as_files, side, where)
        return labels
    frames = clip.location.names
    stems = [PurePosixPath(name).stem for name in frames]
    by_name = {label: label for label in labels}
    matched = [by_name.get(stem) for stem in stems]
    numbers, of_files = frame_numbers(frames), frame_numbers(as_files)
    if None in matched and numbers and of_files:
        by_number = dict(zip(of_files, labels, strict=True))
        matched = [by_number.get(number) for number in numbers]
    lacking = [frame for frame, label in zip(frames, matched, strict=True) if label is None]
    surplus = sorted(set(labels).difference(matched), key=natural)
    if not surplus and (not lacking or lacking == _frames_without_neighbour(frames, side)):
        return matched
    if len(labels) == len(frames) and (len(frames) == 1 or _are_exported(labels, stems)):
        return labels
    if len(labels) == len(frames):
        _check_no_gap(as_files, side, where)
        # Their order would pair them, but they may as well belong to other frames.
        raise VSRError(
            f"{where} is numbered unlike the frames of the clip {clip.name}, from {labels[0]} to "
            f"{labels[-1]} against {stems[0]} to {stems[-1]}: give each file of {side} the name or "
            "the number of its frame."
        )
    if len(labels) < len(frames):
        fault = f"none for {listed(lacking, 3)}"
    else:
        fault = f"no frame for {listed(surplus, 3)}"
    raise VSRError(
        f"{where} matches {len(labels)} files for the {len(frames)} frames of the clip {clip.name}, "
        f"with {fault}: supply one file of {side} for each frame."
    )


def _are_exported(labels: Sequence[str], stems: Sequence[str]) -> bool:
    """Whether files are numbered by their place in the clip, as `vsr export` does.

    If the frames, with these `stems`, have numbers of the same form, the files may be shifted.
    """
    places = [f"{index:08d}" for index in range(len(stems))]
    return list(labels) == places and not re.fullmatch(r"\d{8}", stems[0])


def _frames_without_neighbour(frames: Sequence[str], side: str) -> list[str]:
    if side in _TO_NEXT:
        return [frames[-1]]
    return [frames[0]] if side in _TO_PREVIOUS else []


def _check_no_gap(names: Sequence[str], side: str, where: str) -> None:
    """Check that files which are paired in order are numbered in equal steps."""
    if fault := numbering_fault(names):
        raise VSRError(
            f"{where} {fault.replace('.side', '')}: supply one file of {side} for each frame."
        )
