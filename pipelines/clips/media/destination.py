"""The DST of a command: where and how the new frames of a clip are written, in the form of their source."""

from __future__ import annotations

import itertools
import json
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from fractions import Fraction
from pathlib import Path

import numpy as np

from pipelines.clips import image_metadata, video
from pipelines.clips.images import PICTURES, check_writable, write_image, write_png
from pipelines.clips.media.source import Footage
from pipelines.clips.video.frames import subsampling
from pipelines.support.atomic import atomic_folder
from pipelines.support.errors import VSRError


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
        return self.path.is_file() or (
            self.path.is_dir() and any(entry.name != ".partial" for entry in self.path.iterdir())
        )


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
) -> tuple[Path, dict[str, object]]:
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
    (target,) = check_destination(
        dst, {"": footage}, writing, (lambda clip: wanted) if wanted else None
    ).values()
    report: dict[str, object] = {}
    try:
        made = frames if callable(frames) else lambda first: frames
        if target.plan:
            report = video.remake(target.plan, target.path, made, identity, notify)
        elif target.coding:
            video.encode(
                made(0),
                target.path,
                (writing.fps or footage.rate) * time_scale / kept.step,
                target.coding,
            )
        elif _names_image(dst):
            write_image(target.path, _only(footage, made(0)), _profile(footage))
        else:
            files = [
                [file.name, file.stat().st_size, file.stat().st_mtime_ns] for file in footage.stored
            ]
            made_from = json.dumps([identity, files], default=str) if callable(frames) else None
            _write_frames(target.path, footage, made, kept, time_scale, made_from, notify)
    except OSError as error:
        raise VSRError(
            f"{target.path} cannot be written ({error.strerror}): free some space or choose another place."
        ) from error
    return target.path, report


def _subset(footage: Footage, kept: range) -> Footage:
    """The clip with these frames only."""
    info = footage.info
    if info is None or kept == range(footage.count):
        return footage
    ticks = info.ticks[kept.start : kept.stop : kept.step]
    start = info.times()[kept.start]
    ticks, extras = ticks - ticks[0], info.extras.without_timecode()
    less = replace(
        info,
        fps=info.fps / kept.step,
        frames=len(kept),
        start=start,
        ticks=ticks,
        repeats=None,
        extras=extras,
    )
    return replace(footage, info=less)


def _interpolated(footage: Footage, time_scale: int) -> Footage:
    """The clip with evenly spaced frames between those it has."""
    info = footage.info
    if info is None or time_scale == 1:
        return footage
    steps = np.diff(info.ticks)[:, None] * np.arange(time_scale)
    ticks = np.append(
        (info.ticks[:-1, None] * time_scale + steps).ravel(), info.ticks[-1:] * time_scale
    )
    fps, base, extras = (
        info.fps * time_scale,
        info.base / time_scale,
        info.extras.without_timecode(),
    )
    more = replace(
        info, fps=fps, frames=len(ticks), base=base, ticks=ticks, repeats=None, extras=extras
    )
    return replace(footage, info=more)


def _names_image(dst: Path) -> bool:
    return dst.suffix.lower() in PICTURES and not dst.is_dir()


def _profile(footage: Footage) -> bytes | None:
    """The ICC profile of a clip of images: that of its first."""
    return image_metadata.read(footage.files[0]).profile if footage.files else None


def lost_metadata(footage: Footage, target: Target) -> list[str]:
    """What the first image of a clip holds besides its pixels and its target will not, in words."""
    suffix = target.path.suffix if target.coding or _names_image(target.path) else ".png"
    return image_metadata.losses(footage.files[0], suffix) if footage.files else []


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
    return (dst.suffix.lower() in video.READABLE and not dst.is_dir()) or (
        footage.kind == "video" and not writing.lossless
    )


def _target_path(dst: Path, footage: Footage, writing: Writing) -> Target:
    """Where the clip is written, without how."""
    suffix = dst.suffix.lower()
    if _names_image(dst):
        if footage.count > 1 or not footage.alone:
            raise VSRError(
                f"{dst} names one image: give a folder for the frames, or the name of a video."
            )
        check_writable(dst, alpha=footage.transparent)
        return Target(dst)
    if suffix in video.READABLE and not dst.is_dir():
        if not footage.alone:
            raise VSRError(
                f"{dst} names one video but the source is a folder of clips: give a folder."
            )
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
    how = video.coding(
        target,
        footage.info,
        writing.codec,
        writing.crf,
        deep=footage.deep,
        alpha=footage.transparent,
    )
    if footage.info and size and not footage.info.raw:  # which has nothing but frames to keep
        return Target(
            target, video.plan(footage.path, footage.info, target, how, size, writing.silent)
        )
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
    profile = _profile(footage)
    with atomic_folder(target, made_from) as folder:
        found = sum(1 for _ in itertools.takewhile(lambda name: (folder / name).exists(), names))
        done = count = max(0, found - 1)
        if done:
            notify(f"resumes after frame {done} of {len(names)}, where an interrupted run ended")
        for count, frame in enumerate(frames(done), start=done + 1):
            if count <= len(names):
                write_png(folder / names[count - 1], frame, profile)
        if count != len(names):
            raise _wrong_count(footage, count, len(names))


def _wrong_count(footage: Footage, count: int, expected: int) -> VSRError:
    return VSRError(
        f"{footage.path}: {count} frames came out, not {expected}: run again, and report it if it happens again."
    )
