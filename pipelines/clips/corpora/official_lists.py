"""Checks a copy of a published corpus against the official clip names, lengths and sizes."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from pipelines.clips.corpora.source_clips import Frames, listed, numbering_fault, png_names
from pipelines.clips.places import Place
from pipelines.support.errors import VSRError


@dataclass(frozen=True)
class Shape:
    """The length and frame size of a clip: `frames` frames of `height` x `width` pixels."""

    frames: int
    height: int
    width: int


@dataclass(frozen=True)
class Uniform:
    """`count` clips of one shape, for datasets whose clip names vary between copies."""

    count: int
    shape: Shape


@dataclass(frozen=True)
class Release:
    """A corpus as published: its title, and the shapes of its clips by name or `Uniform`."""

    title: str
    clips: Mapping[str, Shape] | Uniform


def check(
    release: Release, found: Mapping[str, tuple[Place, Sequence[str]]], place: Place, subset: str
) -> dict[str, Frames]:
    """Check the names and frame counts of all clips, and return their frames.

    Args:
        release: the expected clips.
        found: the folder and the files of every clip.
        place: the corpus's location, named in errors.
        subset: the advice that errors give in case the corpus is incomplete on purpose.

    Raises:
        VSRError: clips are missing or additional, or have the wrong number of frames.
    """
    shapes = _shapes(release, found, place, subset)
    faults = []
    for name, shape in shapes.items():
        names = png_names(found[name][1])
        fault = numbering_fault(names)
        if not fault and len(names) != shape.frames:
            fault = f"has {len(names)} frames instead of {shape.frames}"
        if fault:
            faults.append(f"{name} {fault}")
    if faults:
        raise VSRError(
            f"{release.title} in {place} is not as published, {listed_clips(faults)}: "
            "unpack it again."
        )
    return {
        name: Frames(found[name][0], png_names(found[name][1]), (shape.height, shape.width))
        for name, shape in shapes.items()
    }


def listed_clips(clips: Sequence[str]) -> str:
    """Name clips in a message: `clip a`, or `clips a, b and 9 more`."""
    return f"{'clip' if len(clips) == 1 else 'clips'} {listed(clips)}"


def _shapes(
    release: Release, found: Mapping[str, tuple[Place, Sequence[str]]], place: Place, subset: str
) -> Mapping[str, Shape]:
    """Check that exactly the release's clips are present, and return the expected shape of each."""
    if isinstance(release.clips, Uniform):
        if len(found) != release.clips.count:
            raise VSRError(
                f"{release.title} in {place} has {len(found)} clips instead of "
                f"{release.clips.count}: unpack it again, or {subset}."
            )
        return dict.fromkeys(found, release.clips.shape)
    missing = [name for name in release.clips if name not in found]
    if missing:
        raise VSRError(
            f"{release.title} in {place} lacks the {listed_clips(missing)}: "
            f"unpack it again, or {subset}."
        )
    extra = [name for name in found if name not in release.clips]
    if extra:
        raise VSRError(
            f"{release.title} in {place} has the {listed_clips(extra)}, which the publisher does "
            f"not have: move them elsewhere, or {subset}."
        )
    return release.clips
