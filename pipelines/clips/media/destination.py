"""The DST of a command: where and how a clip's new frames are written, in its source's format."""

from __future__ import annotations

import itertools
import json
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from fractions import Fraction
from pathlib import Path

import numpy as np

from pipelines.clips import video
from pipelines.clips.media.source import Footage
from pipelines.clips.video import image_metadata
from pipelines.clips.video.frames import subsampling
from pipelines.clips.video.images import PICTURES, check_writable, write_image, write_png
from pipelines.support.disk.atomic import atomic_folder, exists
from pipelines.support.errors import VSRError


@dataclass(frozen=True)
class Writing:
    """How to write clips.

    Attributes:
        lossless: write videos as PNG frames, unless DST is named like a video.
        codec, crf: the codec and constant rate factor of videos; None for the defaults.
        fps: the frame rate of videos that are made from a folder of frames.
        silent: leave out the audio.
    """

    lossless: bool = False
    codec: str | None = None
    crf: int | None = None
    fps: Fraction | None = None
    silent: bool = False


@dataclass(frozen=True)
class Target:
    """The output path of a clip, and the format that is written there.

    With `plan`, it is a video that keeps the other tracks of its source; with `coding`, a video
    encoded from frames alone; with neither, a folder of frames or an image.
    """

    path: Path
    plan: video.Plan | None = None
    coding: video.Coding | None = None

    @property
    def exists(self) -> bool:
        """Whether the path is taken. A folder that is empty or holds only `.partial` is not."""
        if self.path.is_dir():
            return any(entry.name != ".partial" for entry in self.path.iterdir())
        return exists(self.path) and self.path.is_file()


def check_destination(
    dst: Path,
    source: Mapping[str, Footage],
    writing: Writing = Writing(),  # noqa: B008
    sizes: Callable[[Footage], tuple[int, int]] | None = None,
    finished: frozenset[str] = frozenset(),
) -> dict[str, Target]:
    """Choose and check the `Target` of every clip of SRC before any work; keyed by clip name.

    Args:
        dst: DST as the user gave it.
        source: the clips, keyed by name.
        writing: the output options.
        sizes: returns the (height, width) of a clip's new frames. Without it, no target has a
            `plan`.
        finished: the names of the clips whose targets may exist already.

    Raises:
        VSRError: a target exists, DST names one video but SRC has several clips, or the options do
            not fit a video.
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
    """The numbers that a clip's output height and width must be multiples of.

    They come from the codec's chroma subsampling, and are (1, 1) if no video is written.
    """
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
    """Write a clip's new frames in its source's format. The output appears only when complete.

    A video becomes a video in which only the frames differ; frames become PNG frames with the same
    names. If DST has the suffix of a video or an image, that format is written instead. Clips of a
    folder, and a video whose DST is a folder, keep their names and go into DST.

    Args:
        dst: DST as the user gave it.
        footage: the source clip.
        frames: (H, W, 3) RGB or (H, W, 4) RGBA; or a function that yields them from a given index
            on, so that an interrupted clip can resume.
        kept: the indices of the source frames that the new ones correspond to; None for all.
        writing: the output options.
        size: (height, width) of the frames, if known.
        identity: the resume key: everything that the frames depend on, see `video.remake`.
        notify: receives lines for the user.
        time_scale: the factor by which interpolation raised the frame rate. Interpolated frames are
            numbered from 0.

    Returns:
        The file or folder, and for a video the result of `video.remake`.

    Raises:
        VSRError: the target exists, the number of frames is wrong, or the disk is full; or see
            `video.encode` and `video.remake`.
    """
    kept = kept or range(footage.count)
    if _target_path(dst, footage, writing).exists:  # check before the first frame is made
        check_destination(dst, {footage.name: footage}, writing)
    if footage.info and size is None and _is_video(dst, footage, writing):
        iterator = iter(frames(0) if callable(frames) else frames)
        first = next(iterator, None)
        if first is None:
            raise _wrong_count(footage, 0, len(kept))
        frames = itertools.chain([first], iterator)
        size = (first.shape[0], first.shape[1])
    footage = _retime(_subset(footage, kept), time_scale)
    output_size = size
    (target,) = check_destination(
        dst, {"": footage}, writing, (lambda clip: output_size) if output_size else None
    ).values()
    report: dict[str, object] = {}
    try:
        frames_from = frames if callable(frames) else lambda first: frames
        if target.plan:
            report = video.remake(target.plan, target.path, frames_from, identity, notify)
        elif target.coding:
            video.encode(
                frames_from(0),
                target.path,
                (writing.fps or footage.rate) * time_scale / kept.step,
                target.coding,
            )
        elif _names_image(dst) or _is_photograph(footage):
            target.path.parent.mkdir(parents=True, exist_ok=True)
            write_image(target.path, _only(footage, frames_from(0)), _profile(footage))
        else:
            files = [
                [file.name, file.stat().st_size, file.stat().st_mtime_ns] for file in footage.stored
            ]
            resume_key = json.dumps([identity, files], default=str) if callable(frames) else None
            _write_frames(target.path, footage, frames_from, kept, time_scale, resume_key, notify)
    except OSError as error:
        raise VSRError(
            f"{target.path} cannot be written ({error.strerror}): free some space or choose "
            "another place."
        ) from error
    return target.path, report


def _subset(footage: Footage, kept: range) -> Footage:
    """The clip with its video timing reduced to the frames `kept`; unchanged if it is no video."""
    info = footage.info
    if info is None or kept == range(footage.count):
        return footage
    ticks = info.ticks[kept.start : kept.stop : kept.step]
    start = info.times()[kept.start]
    ticks = ticks - ticks[0]
    extras = info.extras.without_timecode()
    subset_info = replace(
        info,
        fps=info.fps / kept.step,
        frames=len(kept),
        start=start,
        ticks=ticks,
        repeats=None,
        extras=extras,
    )
    return replace(footage, info=subset_info)


def _retime(footage: Footage, time_scale: int) -> Footage:
    """The clip with its video timing at `time_scale` times the frame rate.

    The added frames are evenly spaced between the original ones. A clip that is no video is
    unchanged.
    """
    info = footage.info
    if info is None or time_scale == 1:
        return footage
    steps = np.diff(info.ticks)[:, None] * np.arange(time_scale)
    ticks = np.append(
        (info.ticks[:-1, None] * time_scale + steps).ravel(), info.ticks[-1:] * time_scale
    )
    fps = info.fps * time_scale
    base = info.base / time_scale
    extras = info.extras.without_timecode()
    faster_info = replace(
        info, fps=fps, frames=len(ticks), base=base, ticks=ticks, repeats=None, extras=extras
    )
    return replace(footage, info=faster_info)


def _names_image(dst: Path) -> bool:
    return dst.suffix.lower() in PICTURES and not dst.is_dir()


def _is_photograph(footage: Footage) -> bool:
    """Whether a clip is one of the unrelated images of a folder, which stays a single file."""
    return footage.is_image and not footage.alone


def _profile(footage: Footage) -> bytes | None:
    """The ICC profile of a clip's first image; None for a video, or if the image has none."""
    return image_metadata.read(footage.files[0]).profile if footage.files else None


def lost_metadata(footage: Footage, target: Target) -> list[str]:
    """Name the kinds of metadata in a clip's first image that its target will not keep."""
    suffix = target.path.suffix if target.coding or _names_image(target.path) else ".png"
    return image_metadata.losses(footage.files[0], suffix) if footage.files else []


def _only(footage: Footage, frames: Iterable[np.ndarray]) -> np.ndarray:
    """Return the single frame in `frames`; raise `VSRError` if there are more or none."""
    images = list(frames)
    if len(images) != 1:
        raise _wrong_count(footage, len(images), 1)
    return images[0]


def _is_video(dst: Path, footage: Footage, writing: Writing) -> bool:
    """Whether the clip is written as a video."""
    if _names_image(dst):
        return False
    return (dst.suffix.lower() in video.READABLE and not dst.is_dir()) or (
        footage.kind == "video" and not writing.lossless
    )


def _target_path(dst: Path, footage: Footage, writing: Writing) -> Target:
    """A `Target` with only the clip's output path. Raises `VSRError` if DST cannot hold it."""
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
        container = footage.path.suffix if footage.path.suffix.lower() in video.WRITABLE else ".mp4"
        return Target(dst / (footage.name + container))
    if _is_photograph(footage):
        return Target(dst / f"{footage.name}.png")
    return Target(dst if footage.alone else dst / footage.name)


def _target(dst: Path, footage: Footage, writing: Writing, size: tuple[int, int] | None) -> Target:
    """The clip's output path, with the plan or the encoding settings if it is a video."""
    target = _target_path(dst, footage, writing).path
    if not _is_video(dst, footage, writing):
        return Target(target)
    coding = video.coding(
        target,
        footage.info,
        writing.codec,
        writing.crf,
        deep=footage.deep,
        alpha=footage.transparent,
    )
    if footage.info and size and not footage.info.raw:  # raw video has no other tracks to keep
        return Target(
            target, video.plan(footage.path, footage.info, target, coding, size, writing.silent)
        )
    if size:
        coding.check_size(size, f"{target.name} ({coding.codec})")
    return Target(target, coding=coding)


def _write_frames(
    target: Path,
    footage: Footage,
    frames: Callable[[int], Iterable[np.ndarray]],
    kept: range,
    time_scale: int,
    made_from: str | None,
    notify: Callable[[str], None],
) -> None:
    """Write a clip as a folder of PNG frames, which appears only when it is complete.

    If an interrupted run had the same resume key `made_from`, its frames are kept except for the
    last; see `atomic_folder`.
    """
    if time_scale > 1:
        names = [f"{index:08d}.png" for index in range(time_scale * (len(kept) - 1) + 1)]
    elif footage.kind == "frames":
        names = [f"{footage.files[index].stem}.png" for index in kept]
    else:
        names = [f"{index:08d}.png" for index in kept]
    profile = _profile(footage)
    with atomic_folder(target, made_from, is_new=True) as folder:
        existing = sum(1 for _ in itertools.takewhile(lambda name: (folder / name).exists(), names))
        done = count = max(0, existing - 1)
        if done:
            notify(f"resumes after frame {done} of {len(names)}, where an interrupted run ended")
        for count, frame in enumerate(frames(done), start=done + 1):
            if count <= len(names):
                write_png(folder / names[count - 1], frame, profile)
        if count != len(names):
            raise _wrong_count(footage, count, len(names))


def _wrong_count(footage: Footage, count: int, expected: int) -> VSRError:
    return VSRError(
        f"{footage.path}: {count} frames came out, not {expected}: run again, and report it if it "
        "happens again."
    )
