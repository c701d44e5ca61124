"""Finds the clips in a folder tree, for the commands and for users' own corpora.

A clip is a video or a folder of frames, at any depth, and is named by its path. A dataset may keep
two *sides*, ground truth and LR frames, next to each other (`GT/` and `LQ/`, or `<clip>/truth` and
`<clip>/blur4`). Then only the side that the caller needs is taken, and its folder is omitted from
the clip names. Warnings list everything that is skipped.
"""

from __future__ import annotations

import logging
import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase
from os.path import splitext
from pathlib import Path, PurePosixPath
from typing import Literal

from pipelines.clips import database, video
from pipelines.clips.corpora.source_clips import frame_names, is_sequence, listed
from pipelines.clips.places import Bucket, Entries, Folder, Place, natural
from pipelines.clips.side.paths import SidePaths
from pipelines.clips.video.images import PICTURES
from pipelines.support import settings
from pipelines.support.errors import VSRError, unknown

log = logging.getLogger(__name__)

Side = Literal["hr", "lr"]
Kind = Literal["frames", "videos"]

_PLAIN = {"hr": re.compile(r"gt|hr|hq|truth|ground[_ -]?truth"), "lr": re.compile(r"lq|lr")}
"""Folder names that identify ground truth or LR frames on their own."""

_SIDES: dict[Side, re.Pattern[str]] = {
    "lr": re.compile(
        r"(.*[_-])?l[qr]([_-].*)?|.*lrx\d|(b[id])?x\d|(blur|input)\d*|low_resolution"
        r"|(train|val|test)_(sharp_bicubic|blur).*"
    ),
    "hr": re.compile(
        r"(.*[_-])?(gt|hr|hq|truth)|ground[_ -]?truth|sharp|target|sequences"
        r"|(train|val|test)_sharp(_with_val)?"
    ),
}
"""Folder names that identify a side only if a folder of the other side is next to them."""

_NOT_TEXT = "names that are not UTF-8 are left out until you rename them"


@dataclass(frozen=True)
class Found:
    """The name and location of a discovered clip, none of whose files has been opened yet.

    Attributes:
        name: its path without a side's folder (such as `GT`) or a video's suffix; empty if the
            searched folder is the clip.
        path: the video or the folder of frames, relative to the searched folder.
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
    everywhere: bool = False,
    side_paths: SidePaths | None = None,
) -> dict[str, Found]:
    """Find the clips in a place, keyed by name, in natural order with videos first.

    The result is empty if there are none.

    Args:
        place: the folder to search.
        kind: whether a corpus consists of frames or videos; None for the source of a command, which
            may hold both.
        side: whether to take the ground truth or the LR frames of a dataset that has both; None for
            both.
        exclude: names of clips, or paths below `place`, to leave out; `*` and `?` are wildcards.
        separator: joins the folders in a name.
        everywhere: search a corpus's folders for videos even if it has videos at the top.
        side_paths: recognises a corpus's side information, such as depth, which is passed over.

    Raises:
        VSRError: the place is missing or nested too deeply, its layout is ambiguous, or an entry of
            a corpus's `exclude` matches nothing.
    """
    search = _Search(place, kind, side, exclude, everywhere, side_paths or SidePaths(place, None))
    named = [
        replace(clip, name=clip.name.replace("/", separator)) for clip in search.clips(place, "")
    ]
    clips: dict[str, Found] = {}
    for clip in named:
        if search.excludes(clip.name):
            continue
        if kind and not is_text(clip.path):  # no store could record it
            search.left_out.setdefault(_NOT_TEXT, []).append(ascii(clip.path))
            continue
        if clip.name in clips:
            raise VSRError(
                f"{place / clips[clip.name].path} and {clip.path} would both be the clip "
                f"{clip.name!r}: rename or exclude one."
            )
        clips[clip.name] = clip
    for pattern in exclude:
        if pattern in search.matched:
            continue
        error = unknown(f"clip to exclude from {place}", pattern, [clip.name for clip in named])
        # In a corpus, a typo could leave a test clip in unnoticed.
        if kind is not None:
            raise error
        log.warning("%s", error)  # one of two scored folders may lack the clip
    for reason, paths in search.left_out.items():
        if clips or reason == _NOT_TEXT:
            log.warning("%s: %s: %s.", place, reason, listed(paths))
    return clips


def is_text(name: str) -> bool:
    """Whether a file's name is UTF-8. Python gives other bytes as surrogates."""
    return not any("\ud800" <= character <= "\udfff" for character in name)


def is_video(name: str) -> bool:
    return PurePosixPath(name).suffix.lower() in video.READABLE


def _videos_among(files: Sequence[str]) -> list[str]:
    """The videos among a folder's files. Of `a.h264` and its copy `a.mp4`, only the copy counts."""
    videos = {name: splitext(name) for name in files if is_video(name)}
    common = {stem for stem, suffix in videos.values() if suffix.lower() not in video.UNCOMMON}
    taken = []
    for name, (stem, suffix) in videos.items():
        if suffix.lower() not in video.UNCOMMON or stem not in common:
            taken.append(name)
    return taken


class _Search:
    """The state of one recursive search for clips; see `find` for the arguments."""

    def __init__(
        self,
        root: Place,
        kind: Kind | None,
        side: Side | None,
        exclude: Sequence[str],
        everywhere: bool,
        side_paths: SidePaths,
    ) -> None:
        self._side_paths = side_paths
        self._everywhere = everywhere
        self._root, self._kind, self._side, self._exclude = root, kind, side, exclude
        # A bucket is listed once, because a request per folder would take minutes.
        self._listed = root.index() if isinstance(root, Bucket) else None
        self._entered: set[Path] = (
            set(root.path.resolve().parents) if isinstance(root, Folder) else set()
        )
        self.matched: set[str] = set()
        self.left_out: dict[str, list[str]] = {}

    def excludes(self, path: str) -> bool:
        """Whether an `exclude` pattern matches the path. Matching patterns go into `matched`."""
        patterns = {
            pattern
            for pattern in self._exclude
            if path == pattern.rstrip("/") or fnmatchcase(path, pattern)
        }
        self.matched |= patterns
        return bool(patterns)

    def clips(self, place: Place, path: str) -> list[Found]:
        """Find the clips in the folder `place` recursively, and name them relative to it.

        `path` is the folder's path relative to the root of the search.
        """
        depth = len(PurePosixPath(path).parts)
        settings.MAX_DEPTH.check(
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
        files = [name for name in entries.files if not self._side_paths.is_file(place, name)]
        entries = self._not_excluded(replace(entries, files=files), path)
        frames = frame_names(entries.files)[0] if self._kind != "videos" else ()
        video_names = _videos_among(entries.files) if self._kind != "frames" else []
        folders = entries.folders
        if path and is_sequence(frames):
            video_names, folders = [], []
        elif (
            not path
            and self._kind == "videos"
            and not self._everywhere
            and (containers := [name for name in video_names if not video.is_raw(name)])
        ):
            # Only these videos count, as in the first releases, whose stores must not change.
            video_names, folders = containers, []
        videos = [Found(PurePosixPath(name).stem, _join(path, name), place) for name in video_names]
        nested = self._below(place, path, folders)
        if not path and self._kind is None and is_sequence(frames):
            if nested or len(videos) > 1:
                raise VSRError(
                    f"{place} has frames, such as {frames[0]}, beside videos or folders, such as "
                    f"{[*nested, *videos][0].path}: "
                    "give a folder that holds one or the other, or exclude the rest."
                )
            # Skip a single video: it is the source of the frames, or was made from them.
            video_names, videos = [], []
        is_clip = bool(frames) and not (videos or nested)
        taken = {
            *video_names,
            *folders,
            *(name for name in entries.files if is_clip and _is_image(name, frames)),
        }
        # `vsr degrade` records the parameters that it drew for a clip in these files.
        records = {f"{name}.json" for name in (*entries.folders, *video_names)}
        # G-buffers belong to the frame of their name.
        if is_clip:
            taken |= {splitext(name)[0] + end for name in frames for end in (".exr", ".npz")}
        others = [
            name
            for name in (*entries.folders, *entries.files)
            if name not in taken and name not in records
        ]
        self._leave("not taken for clips or frames", path, others)
        return [Found("", path, place, tuple(entries.files))] if is_clip else [*videos, *nested]

    def _not_excluded(self, entries: Entries, path: str) -> Entries:
        if not self._exclude:
            return entries
        folders, files = (
            [name for name in names if not self.excludes(_join(path, name))]
            for names in (entries.folders, entries.files)
        )
        return Entries(folders, files)

    def _below(self, place: Place, path: str, folders: Sequence[str]) -> list[Found]:
        """Find the clips in the given subfolders of `place`, skipping the unwanted side."""
        # At the top, a folder of frames is a clip, whatever its name.
        all_frames = not path and all(frame_names(self._files(place, name))[0] for name in folders)
        wanted = list(folders) if all_frames else self._of_side(folders)
        side = "ground truth" if self._side == "hr" else "LR frames"
        self._leave(
            f"left out beside the {side}", path, sorted(set(folders) - set(wanted), key=natural)
        )
        by_folder = {name: self.clips(place / name, _join(path, name)) for name in wanted}
        self._leave(
            "folders without clips are left out",
            path,
            [name for name, clips in by_folder.items() if not clips],
        )
        by_folder = {name: clips for name, clips in by_folder.items() if clips}
        if len(by_folder) == 1 and _side_of(next(iter(by_folder))):
            (clips,) = by_folder.values()
            if path or clips[0].name:
                return clips
        return [
            replace(clip, name=_join(name.removesuffix(".lmdb"), clip.name))
            for name, clips in by_folder.items()
            for clip in clips
        ]

    def _files(self, place: Place, name: str) -> list[str]:
        """The files in a folder directly below the root."""
        return ((place / name).entries() if self._listed is None else self._listed[name]).files

    def _of_side(self, folders: Sequence[str]) -> list[str]:
        """Select the folders of the wanted side (HR or LR), or all if the names show no sides."""
        sides = {name: _side_of(name) for name in folders}
        ours = [name for name, side in sides.items() if side and side == self._side]
        if ours and (
            set(_SIDES) <= set(sides.values())
            or any(_PLAIN[str(self._side)].fullmatch(n.lower()) for n in ours)
        ):
            return ours
        return list(folders)

    def _leave(self, reason: str, path: str, names: Iterable[str]) -> None:
        """Record skipped entries of the folder `path`, for one warning per reason."""
        for name in names:
            if not self._side_paths.is_folder(self._root, _join(path, name)):
                self.left_out.setdefault(reason, []).append(_join(path, name))


def _side_of(folder: str) -> Side | None:
    name = folder.lower().removesuffix(".lmdb")
    return next((side for side, pattern in _SIDES.items() if pattern.fullmatch(name)), None)


def _is_image(name: str, frames: Sequence[str]) -> bool:
    """Whether a file is an image of a clip: a frame, or a stray that `own.frames` warns about.

    EXR files count only if the clip's `frames` are EXR files too.
    """
    suffix = splitext(name)[1].lower()
    return suffix in PICTURES and (suffix != ".exr" or frames[0].lower().endswith(".exr"))


def _join(*parts: str) -> str:
    return "/".join(part for part in parts if part)
