"""The SRC and DST of the command line: a video, an image, a folder of frames, or a folder with such clips at any depth."""

from __future__ import annotations

import itertools
import json
import logging
from collections.abc import Callable, Generator, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from fractions import Fraction
from pathlib import Path
from typing import Any, Literal

import numpy as np

from pipelines.clips import database, finding, video
from pipelines.clips.corpora import own
from pipelines.clips.corpora.clips import FRAMES_FPS, Frames
from pipelines.clips.images import PICTURES, check_writable, decode_picture, write_image, write_png
from pipelines.clips.places import Folder, Place
from pipelines.clips.read_ahead import read_ahead
from pipelines.clips.transparency import Alpha, grey_alpha
from pipelines.clips.video.fields import Fields
from pipelines.clips.video.frames import subsampling
from pipelines.support.atomic import atomic_folder
from pipelines.support.errors import VSRError

log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Reading:
    """What to read of a source.

    Attributes:
        deep, alpha: what to read besides 8-bit RGB: more than 8 bits per colour, and transparency.
        side, exclude: which clips of a folder, see `finding.find`.
        raw: the format of raw videos, instead of the one in their names.
        matrix, range: of videos without such tags, see `video.with_colours`.
        partial: accept gaps in the numbers of frames.
    """

    deep: bool = False
    alpha: Alpha = "refuse"
    side: finding.Side | None = None
    exclude: tuple[str, ...] = ()
    raw: video.Raw | None = None
    matrix: str | None = None
    range: str | None = None
    partial: bool = False


@dataclass(frozen=True)
class Footage:
    """A clip on disk.

    Attributes:
        name, path: of the clip.
        kind: whether it is a video, or a folder of frames or a single image.
        size: (height, width).
        count: the number of frames.
        fps: the frame rate of a video; None for frames, which have none.
        alone: whether SRC is the clip itself, not a folder that contains it.
        deep: whether frames have 16 bits.
        alpha: how to read transparency; "keep" only if the clip has some.
        info: the result of `video.probe`; None for frames.
        files: the picture files; none for a video.
        place: what holds them, if not the file system.
        whole, kept, fields: of a clip that `editing` has made, the `info` of its file, the frames of it that are read (None for all),
            and how they are made progressive.
    """

    name: str
    path: Path
    kind: Literal["video", "frames"]
    size: tuple[int, int]
    count: int
    fps: Fraction | None
    alone: bool
    deep: bool = False
    alpha: Alpha = "refuse"
    info: video.VideoInfo | None = None
    files: tuple[Path, ...] = ()
    place: Place | None = None
    whole: video.VideoInfo | None = None
    kept: range | None = None
    fields: Fields | None = None

    @property
    def is_image(self) -> bool:
        """Whether SRC is a single image."""
        return self.files == (self.path,)

    @property
    def stored(self) -> tuple[Path, ...]:
        """The files on disk that the clip is read from."""
        return (self.place.root / database.DATA,) if isinstance(self.place, database.Database) else self.files or (self.path,)

    @property
    def rate(self) -> Fraction:
        """Frames per second: the video's own, or the default for frames."""
        return self.fps or video.rational(FRAMES_FPS)

    @property
    def transparent(self) -> bool:
        """Whether the clip has transparency that is to be restored."""
        return self.alpha == "keep"

    @property
    def has_audio(self) -> bool:
        return self.info is not None and self.info.has_audio

    def frames(self) -> Iterator[np.ndarray]:
        """Yield the frames: (H, W, 3) RGB, uint8, or uint16 of full scale if `deep`.

        Raises:
            VSRError: a file is damaged.
        """
        return self._read("drop" if self.transparent else self.alpha)

    def alphas(self) -> Iterator[np.ndarray]:
        """Yield the alpha channel of every frame as a grey picture like those of `frames`.

        Raises:
            VSRError: a file is damaged.
        """
        return map(grey_alpha, self._read("keep"))

    def _read(self, alpha: Alpha) -> Iterator[np.ndarray]:
        if self.kind == "frames":
            return read_ahead(self._images(alpha))
        info = self.whole or self.info
        return read_ahead(video.decode(self.path, info, deep=self.deep, alpha=alpha, kept=self.kept, fields=self.fields))

    def _images(self, alpha: Alpha) -> Generator[np.ndarray, None, None]:
        images = (
            decode_picture((self.place or Folder(file.parent)).read(file.name), str(file), deep=self.deep, alpha=alpha)
            for file in self.files
        )
        # An alpha channel keeps its fields.
        yield from self.fields.undone_rgb(images) if self.fields and alpha != "keep" else images


@dataclass(frozen=True)
class Writing:
    """How to write clips.

    Attributes:
        lossless: write videos as PNG frames, unless DST is named like a video.
        codec, crf: of videos.
        fps: of videos that are made from frames.
        silent: leave out sound.
    """

    lossless: bool = False
    codec: str | None = None
    crf: int | None = None
    fps: Fraction | None = None
    silent: bool = False


def open_source(path: Path, failures: dict[str, str] | None = None, reading: Reading = Reading()) -> dict[str, Footage]:  # noqa: B008
    """The clips of SRC by name, in natural order. A warning names what a folder holds besides; see `finding`.

    Args:
        path: a video, an image, a folder of frames, or a folder with such clips at any depth.
        failures: receives the reason for every clip of a folder that cannot be opened, by name; without it, the first is raised.
        reading: what to read of the clips.

    Raises:
        VSRError: the path is missing, empty, or something else; a clip is damaged, or its frames have a gap or different sizes.
    """
    if path.is_file():
        if path.suffix.lower() in PICTURES:
            return {path.stem: _open_frames(path.stem, path, Frames(Folder(path.parent), (path.name,)), True, reading)}
        if not finding.is_video(path.name):
            raise VSRError(f"{path} does not have the suffix of a video or an image: give one of them, or a folder of clips.")
        return {path.stem: _open_video(path.stem, path, True, reading)}
    if not path.exists():
        raise VSRError(f"{path} does not exist: give a video, a folder of frames, or a folder of either.")
    if not path.is_dir():
        raise VSRError(f"{path} is neither a file nor a folder: restore a pipe as a stream, with `vsr restore - -`.")
    found = finding.find(Folder(path), side=reading.side, exclude=reading.exclude)
    if not found:
        raise VSRError(
            f"{path} has neither frames ({', '.join(sorted(PICTURES))}) nor videos nor folders of frames: give another path."
        )
    clips = {}
    for clip in found.values():
        name, alone = clip.name or path.resolve().name, not clip.name
        try:
            if clip.files is None:
                clips[name] = _open_video(name, path / clip.path, alone, reading)
            else:
                frames = own.frames(clip.place, list(clip.files), reading.partial)
                clips[name] = _open_frames(name, path / clip.path, frames, alone, reading)
        except VSRError as error:
            if failures is None or alone:
                raise
            failures.setdefault(name, str(error))
    return clips


@dataclass(frozen=True)
class Target:
    """Where a clip is written: as a remade video (`plan`), a video made from frames (`coding`), or a folder of frames
    or an image (neither)."""

    path: Path
    plan: video.Plan | None = None
    coding: video.Coding | None = None

    @property
    def exists(self) -> bool:
        """Whether the path is taken; an empty folder is not."""
        return self.path.is_file() or (self.path.is_dir() and any(entry.name != ".partial" for entry in self.path.iterdir()))


def check_destination(
    dst: Path,
    source: Mapping[str, Footage],
    writing: Writing = Writing(),  # noqa: B008
    sizes: Callable[[Footage], tuple[int, int]] | None = None,
    finished: frozenset[str] = frozenset(),
) -> dict[str, Target]:
    """Decide where and how to write every clip of SRC, and check it before the work.

    Args:
        dst: DST as the user gave it.
        source: the clips.
        writing: how to write them.
        sizes: (height, width) of a clip's new frames; without it, no video is planned.
        finished: clips that may exist already.

    Raises:
        VSRError: a target exists, DST names one video but SRC has several clips, or the options do not fit a video.
    """
    targets = {}
    for name, clip in source.items():
        target = _target(dst, clip, writing, sizes(clip) if sizes else None)
        if target.exists and name not in finished:
            raise VSRError(f"{target.path} already exists: choose another name.")
        if target.path.is_symlink() and not target.path.exists():
            raise VSRError(f"{target.path} is a broken link: choose another name.")
        targets[name] = target
    return targets


def side_multiples(dst: Path, footage: Footage, writing: Writing) -> tuple[int, int]:
    """The numbers that the height and the width of a clip's new frames must be multiples of."""
    codec = video.CODECS.get(writing.codec or "h264")
    return subsampling(codec.pixels[0]) if codec and _is_video(dst, footage, writing) else (1, 1)


def write_like(
    dst: Path,
    footage: Footage,
    frames: Iterable[np.ndarray] | Callable[[int], Iterable[np.ndarray]],
    kept: range | None = None,
    writing: Writing = Writing(),  # noqa: B008
    size: tuple[int, int] | None = None,
    identity: object = None,
    notify: Callable[[str], None] = lambda line: None,
    time_scale: int = 1,
) -> tuple[Path, dict[str, Any]]:
    """Write new frames of a clip in the form of their source. The result appears only when it is complete.

    A video becomes a video in which only the frames differ; frames become PNG frames with the same names. If DST has the suffix
    of a video or an image, it becomes that. Clips of a folder, and a video whose DST is a folder, keep their names and go into DST.

    Args:
        dst: DST as the user gave it.
        footage: the source.
        frames: (H, W, 3) RGB or (H, W, 4) RGBA; or a function that yields them from a given index on, so that an interrupted
            clip can resume.
        kept: the frames of the source that they belong to; None for all.
        writing: how to write them.
        size: (height, width) of the frames, if known.
        identity: everything that the frames depend on, see `video.remake`.
        notify: receives lines for the user.
        time_scale: the factor between the frame rates, for frames that were interpolated; these are numbered from 0.

    Returns:
        The file or folder, and for a video the result of `video.remake`.

    Raises:
        VSRError: the target exists, the number of frames is wrong, or the disk is full; or see `video.encode` and `video.remake`.
    """
    kept = kept or range(footage.count)
    if _target_path(dst, footage, writing).exists:  # check before the first frame is made
        check_destination(dst, {footage.name: footage}, writing)
    if footage.info and size is None and _is_video(dst, footage, writing):
        given = iter(frames(0) if callable(frames) else frames)
        first = next(given, None)
        if first is None:
            raise _wrong_count(footage, 0, len(kept))
        frames, size = itertools.chain([first], given), (first.shape[0], first.shape[1])
    footage = _interpolated(_subset(footage, kept), time_scale)
    wanted = size
    (target,) = check_destination(dst, {"": footage}, writing, (lambda clip: wanted) if wanted else None).values()
    report: dict[str, Any] = {}
    try:
        made = frames if callable(frames) else lambda first: frames
        if target.plan:
            report = video.remake(target.plan, target.path, made, identity, notify)
        elif target.coding:
            video.encode(made(0), target.path, (writing.fps or footage.rate) * time_scale / kept.step, target.coding)
        elif _names_image(dst):
            write_image(target.path, _only(footage, made(0)))
        else:
            files = [[file.name, file.stat().st_size, file.stat().st_mtime_ns] for file in footage.stored]
            made_from = json.dumps([identity, files], default=str) if callable(frames) else None
            _write_frames(target.path, footage, made, kept, time_scale, made_from, notify)
    except OSError as error:
        raise VSRError(f"{target.path} cannot be written ({error.strerror}): free some space or choose another place.") from error
    return target.path, report


def _subset(footage: Footage, kept: range) -> Footage:
    """The clip with these frames only."""
    info = footage.info
    if info is None or kept == range(footage.count):
        return footage
    ticks = info.ticks[kept.start : kept.stop : kept.step]
    start = info.times()[kept.start]
    ticks, extras = ticks - ticks[0], info.extras.without_timecode()
    less = replace(info, fps=info.fps / kept.step, frames=len(kept), start=start, ticks=ticks, repeats=None, extras=extras)
    return replace(footage, info=less)


def _interpolated(footage: Footage, time_scale: int) -> Footage:
    """The clip with evenly spaced frames between those it has."""
    info = footage.info
    if info is None or time_scale == 1:
        return footage
    steps = np.diff(info.ticks)[:, None] * np.arange(time_scale)
    ticks = np.append((info.ticks[:-1, None] * time_scale + steps).ravel(), info.ticks[-1:] * time_scale)
    fps, base, extras = info.fps * time_scale, info.base / time_scale, info.extras.without_timecode()
    more = replace(info, fps=fps, frames=len(ticks), base=base, ticks=ticks, repeats=None, extras=extras)
    return replace(footage, info=more)


def _names_image(dst: Path) -> bool:
    return dst.suffix.lower() in PICTURES and not dst.is_dir()


def _only(footage: Footage, frames: Iterable[np.ndarray]) -> np.ndarray:
    """The frame of a clip that has one."""
    made = list(frames)
    if len(made) != 1:
        raise _wrong_count(footage, len(made), 1)
    return made[0]


def _is_video(dst: Path, footage: Footage, writing: Writing) -> bool:
    """Whether the clip is written as a video."""
    if _names_image(dst):
        return False
    return (dst.suffix.lower() in video.READABLE and not dst.is_dir()) or (footage.kind == "video" and not writing.lossless)


def _target_path(dst: Path, footage: Footage, writing: Writing) -> Target:
    """Where the clip is written, without how."""
    suffix = dst.suffix.lower()
    if _names_image(dst):
        if footage.count > 1 or not footage.alone:
            raise VSRError(f"{dst} names one image: give a folder for the frames, or the name of a video.")
        check_writable(dst, alpha=footage.transparent)
        return Target(dst)
    if suffix in video.READABLE and not dst.is_dir():
        if not footage.alone:
            raise VSRError(f"{dst} names one video but the source is a folder of clips: give a folder.")
        return Target(dst)
    if _is_video(dst, footage, writing):
        own = footage.path.suffix if footage.path.suffix.lower() in video.WRITABLE else ".mp4"
        return Target(dst / (footage.name + own))
    return Target(dst if footage.alone else dst / footage.name)


def _target(dst: Path, footage: Footage, writing: Writing, size: tuple[int, int] | None) -> Target:
    """Where and how the clip is written."""
    target = _target_path(dst, footage, writing).path
    if not _is_video(dst, footage, writing):
        return Target(target)
    how = video.coding(target, footage.info, writing.codec, writing.crf, deep=footage.deep, alpha=footage.transparent)
    if footage.info and size and not footage.info.raw:  # which has nothing but frames to keep
        return Target(target, video.plan(footage.path, footage.info, target, how, size, writing.silent))
    if size:
        how.check_size(size, f"{target.name} ({how.codec})")
    return Target(target, coding=how)


def _write_frames(
    target: Path,
    footage: Footage,
    frames: Callable[[int], Iterable[np.ndarray]],
    kept: range,
    time_scale: int,
    made_from: str | None,
    notify: Callable[[str], None],
) -> None:
    """Write PNG frames; with `made_from`, after those of an interrupted run, see `atomic_folder`."""
    if time_scale > 1:
        names = [f"{index:08d}.png" for index in range(time_scale * (len(kept) - 1) + 1)]
    elif footage.kind == "frames":
        names = [f"{footage.files[index].stem}.png" for index in kept]
    else:
        names = [f"{index:08d}.png" for index in kept]
    with atomic_folder(target, made_from) as folder:
        found = sum(1 for _ in itertools.takewhile(lambda name: (folder / name).exists(), names))
        done = count = max(0, found - 1)
        if done:
            notify(f"resumes after frame {done} of {len(names)}, where an interrupted run ended")
        for count, frame in enumerate(frames(done), start=done + 1):
            if count <= len(names):
                write_png(folder / names[count - 1], frame)
        if count != len(names):
            raise _wrong_count(footage, count, len(names))


def _wrong_count(footage: Footage, count: int, expected: int) -> VSRError:
    return VSRError(f"{footage.path}: {count} frames came out, not {expected}: run again, and report it if it happens again.")


def _open_video(name: str, path: Path, alone: bool, reading: Reading) -> Footage:
    info = video.with_colours(video.probe(path, raw=reading.raw), reading.matrix, reading.range)
    fields = ["it is interlaced, and both fields are read as one image, except by `vsr restore --deinterlace`"] * info.interlaced
    for note in (*video.notes_of(replace(info, interlaced=False)), *fields):
        log.warning("%s: %s.", path, note)
    video.check_pixels(path, info, deep=reading.deep, alpha=reading.alpha)
    alpha: Alpha = "drop" if reading.alpha == "keep" and not info.alpha else reading.alpha
    size = (info.height, info.width)
    return Footage(name, path, "video", size, info.frames, info.fps, alone, info.depth > 8, alpha, info)


def _open_frames(name: str, path: Path, frames: Frames, alone: bool, reading: Reading) -> Footage:
    headers = frames.headers(deep=reading.deep)
    files = tuple(Path(str(frames.place)) / file for file in frames.names)
    deep = reading.deep and any(header.deep for header in headers)
    place = frames.place if isinstance(frames.place, database.Database) else None
    clip = Footage(name, path, "frames", headers[0].size, len(files), None, alone, deep, reading.alpha, None, files, place)
    if clip.transparent and all(alpha.min() == np.iinfo(alpha.dtype).max for alpha in clip.alphas()):
        return replace(clip, alpha="drop")
    return clip
