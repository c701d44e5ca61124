"""Finds the clips in a folder as it lies on disk, for all commands and for corpora of your own.

A clip is a video or a folder of frames, at any depth, and is named by its path. Where a dataset keeps ground truth beside LR frames
(`GT/` and `LQ/`, or `<clip>/truth` and `<clip>/blur4`), only the side that the caller needs is taken, and its folder is no part of the
names. One warning names all that is not taken.
"""

from __future__ import annotations

import logging
import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase
from pathlib import Path, PurePosixPath
from typing import Literal

from pipelines.clips import database, limits, video
from pipelines.clips.corpora.clips import frame_names, is_sequence, listed
from pipelines.clips.images import PICTURES
from pipelines.clips.places import Bucket, Entries, Folder, Place, natural
from pipelines.support.errors import VSRError, unknown

log = logging.getLogger(__name__)

Side = Literal["hr", "lr"]
Kind = Literal["frames", "videos"]

_PLAIN = {"hr": re.compile(r"gt|hr|hq|truth|ground[_ -]?truth"), "lr": re.compile(r"lq|lr")}
"""Names of folders that tell their side by themselves."""

_SIDES: dict[Side, re.Pattern[str]] = {
    "lr": re.compile(
        r"(.*[_-])?l[qr]([_-].*)?|.*lrx\d|(b[id])?x\d|(blur|input)\d*|low_resolution|(train|val|test)_(sharp_bicubic|blur).*"
    ),
    "hr": re.compile(
        r"(.*[_-])?(gt|hr|hq|truth)|ground[_ -]?truth|sharp|target|sequences|(train|val|test)_sharp(_with_val)?"
    ),
}
"""Names that tell it beside a folder of the other side."""


@dataclass(frozen=True)
class Found:
    """A clip, before any of its files is opened.

    Attributes:
        name: its path without the folder of its side and the suffix of a video; empty if the searched folder is the clip.
        path: of the video or the folder of frames, below the searched folder.
        place: the folder that holds the video or the frames.
        files: the files of a folder of frames; None for a video.
    """

    name: str
    path: str
    place: Place
    files: tuple[str, ...] | None = None


def find(
    place: Place,
    kind: Kind | None = None,
    side: Side | None = None,
    exclude: Sequence[str] = (),
    separator: str = "/",
) -> dict[str, Found]:
    """The clips in a place by name, in natural order, videos first; empty if there are none.

    Args:
        place: the folder to search.
        kind: that of a corpus; None for the source of a command, which may hold both.
        side: what to take of a dataset that has ground truth and LR frames; None for all.
        exclude: names of clips, or paths below `place`, to leave out; `*` and `?` are wildcards.
        separator: joins the folders in a name.

    Raises:
        VSRError: the place is missing or too deep, it is not clear what the clips are, or an entry of a corpus's `exclude` matches nothing.
    """
    search = _Search(place, kind, side, exclude)
    named = [
        replace(clip, name=clip.name.replace("/", separator)) for clip in search.clips(place, "")
    ]
    clips: dict[str, Found] = {}
    for clip in named:
        if search.excludes(clip.name):
            continue
        if clip.name in clips:
            raise VSRError(
                f"{place / clips[clip.name].path} and {clip.path} would both be the clip {clip.name!r}: rename or exclude one."
            )
        clips[clip.name] = clip
    for pattern in exclude:
        if pattern in search.matched:
            continue
        error = unknown(f"clip to exclude from {place}", pattern, [clip.name for clip in named])
        if (
            kind is not None
        ):  # a test clip that stays in a corpus by a typing error would go unnoticed
            raise error
        log.warning("%s", error)  # of the two folders that are scored, one may lack it
    for reason, paths in search.left_out.items():
        if clips:
            log.warning("%s: %s: %s.", place, reason, listed(paths))
    return clips


def is_video(name: str) -> bool:
    return PurePosixPath(name).suffix.lower() in video.READABLE


class _Search:
    """One search; see `find` for the arguments."""

    def __init__(
        self, root: Place, kind: Kind | None, side: Side | None, exclude: Sequence[str]
    ) -> None:
        self._root, self._kind, self._side, self._exclude = root, kind, side, exclude
        self._listed = (
            root.index() if isinstance(root, Bucket) else None
        )  # a request per folder would take minutes
        self._entered: set[Path] = (
            set(root.path.resolve().parents) if isinstance(root, Folder) else set()
        )
        self.matched: set[str] = set()
        self.left_out: dict[str, list[str]] = {}

    def excludes(self, path: str) -> bool:
        found = {
            pattern
            for pattern in self._exclude
            if path == pattern.rstrip("/") or fnmatchcase(path, pattern)
        }
        self.matched |= found
        return bool(found)

    def clips(self, place: Place, path: str) -> list[Found]:
        """The clips in the folder `place`, which is `path` below the root. Their names start below it."""
        depth = len(PurePosixPath(path).parts)
        limits.DEPTH.check(
            depth, f"{self._root} has folders nested {depth} deep, in {path.partition('/')[0]}"
        )
        place = database.opened(place)
        entries = place.entries() if self._listed is None else self._listed[path]
        if entries.folders and type(place) is Folder:
            if place.path.resolve() in self._entered:
                self._leave("links to folders that are searched already are left out", "", [path])
                return []
            self._entered.add(place.path.resolve())
        self._leave("links that lead nowhere are left out", path, entries.broken)
        entries = self._not_excluded(entries, path)
        frames = frame_names(entries.files)[0] if self._kind != "videos" else ()
        names = [name for name in entries.files if is_video(name)] if self._kind != "frames" else []
        folders = entries.folders
        if path and is_sequence(frames):
            names, folders = [], []
        elif (
            not path
            and self._kind == "videos"
            and (plain := [name for name in names if not video.is_raw(name)])
        ):
            names, folders = (
                plain,
                [],
            )  # as in the first releases, whose stores must stay as they are
        videos = [Found(PurePosixPath(name).stem, _join(path, name), place) for name in names]
        below = self._below(place, path, folders)
        if not path and self._kind is None and is_sequence(frames):
            if below or len(videos) > 1:
                raise VSRError(
                    f"{place} has frames, such as {frames[0]}, beside videos or folders, such as {[*below, *videos][0].path}: "
                    "give a folder that holds one or the other, or exclude the rest."
                )
            names, videos = (
                [],
                [],
            )  # the video that the frames were taken from, or that was made of them
        is_clip = bool(frames) and not (videos or below)
        taken = {
            *names,
            *folders,
            *(name for name in entries.files if is_clip and _is_image(name, frames)),
        }
        records = {
            f"{name}.json" for name in (*entries.folders, *names)
        }  # what `vsr degrade` has drawn for a clip
        others = [
            name
            for name in (*entries.folders, *entries.files)
            if name not in taken and name not in records
        ]
        self._leave("not taken for clips or frames", path, others)
        return [Found("", path, place, tuple(entries.files))] if is_clip else [*videos, *below]

    def _not_excluded(self, entries: Entries, path: str) -> Entries:
        if not self._exclude:
            return entries
        folders, files = (
            [name for name in names if not self.excludes(_join(path, name))]
            for names in (entries.folders, entries.files)
        )
        return Entries(folders, files)

    def _below(self, place: Place, path: str, folders: Sequence[str]) -> list[Found]:
        """The clips in these subfolders."""
        # At the top, a folder of frames is a clip, whatever its name.
        plain = not path and all(frame_names(self._files(place, name))[0] for name in folders)
        wanted = list(folders) if plain else self._of_side(folders)
        side = "ground truth" if self._side == "hr" else "LR frames"
        self._leave(
            f"left out beside the {side}", path, sorted(set(folders) - set(wanted), key=natural)
        )
        found = {name: self.clips(place / name, _join(path, name)) for name in wanted}
        self._leave(
            "folders without clips are left out",
            path,
            [name for name, clips in found.items() if not clips],
        )
        found = {name: clips for name, clips in found.items() if clips}
        if len(found) == 1 and _side_of(next(iter(found))):
            (clips,) = found.values()
            if path or clips[0].name:
                return clips
        return [
            replace(clip, name=_join(name.removesuffix(".lmdb"), clip.name))
            for name, clips in found.items()
            for clip in clips
        ]

    def _files(self, place: Place, name: str) -> list[str]:
        """The files in a folder directly below the root."""
        return ((place / name).entries() if self._listed is None else self._listed[name]).files

    def _of_side(self, folders: Sequence[str]) -> list[str]:
        """The folders of the wanted side, or all if their names tell no sides."""
        sides = {name: _side_of(name) for name in folders}
        ours = [name for name, side in sides.items() if side and side == self._side]
        if ours and (
            set(_SIDES) <= set(sides.values())
            or any(_PLAIN[str(self._side)].fullmatch(n.lower()) for n in ours)
        ):
            return ours
        return list(folders)

    def _leave(self, reason: str, path: str, names: Iterable[str]) -> None:
        for name in names:
            self.left_out.setdefault(reason, []).append(_join(path, name))


def _side_of(folder: str) -> Side | None:
    name = folder.lower().removesuffix(".lmdb")
    return next((side for side, pattern in _SIDES.items() if pattern.fullmatch(name)), None)


def _is_image(name: str, frames: Sequence[str]) -> bool:
    """Whether a file is a frame or an image that `own.frames` reports. EXR files beside other frames are neither."""
    suffix = PurePosixPath(name).suffix.lower()
    return suffix in PICTURES and (suffix != ".exr" or frames[0].lower().endswith(".exr"))


def _join(*parts: str) -> str:
    return "/".join(part for part in parts if part)
