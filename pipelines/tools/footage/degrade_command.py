"""Degrades footage on disk by a recipe."""

from __future__ import annotations

import itertools
import json
from collections.abc import Iterable
from pathlib import Path

from pipelines import params
from pipelines.clips import combing, media
from pipelines.clips.video.images import write_png
from pipelines.degradations import recipes
from pipelines.degradations.draw import draw, rng
from pipelines.support.console.progress import Progress
from pipelines.support.errors import VSRError
from pipelines.tools.footage.folders import each_clip
from pipelines.tools.footage.inputs import check_apart, check_name, reading

PREVIEWED = 9
"""Number of frames that a preview degrades: compression and varying parameters need several."""


def steps_of(recipe: str) -> params.Recipe:
    """Look up a recipe's steps in the workspace, or among the shipped recipes outside one.

    Raises:
        VSRError: there is no such recipe, or this machine lacks a codec that it needs.
    """
    steps = params.entry("recipe", params.load().recipes, recipe)
    recipes.check(steps)
    return steps


def degrade_files(
    source: str | Path,
    destination: str | Path,
    recipe: str,
    *,
    exclude: Iterable[str] | None = None,
    raw: str | None = None,
    keep_fields: bool = False,
) -> None:
    """Degrade footage by a recipe, as `vsr degrade` does. The arguments are its options.

    The randomly drawn parameters are saved in a JSON file beside each degraded clip.

    Raises:
        VSRError: the recipe is unknown or does not fit a clip, SRC cannot be read or is an
            interlaced video, or DST exists.
    """
    source, destination = Path(source), Path(destination)
    steps = steps_of(recipe)
    lossless = media.Writing(
        lossless=True, codec="ffv1" if destination.suffix.lower() == ".mkv" else None
    )

    def work(clip: media.Footage, progress: Progress) -> None:
        frames, drawn = recipes.degrade(
            steps,
            clip.frames(),
            degradation=recipe,
            clip=clip.name,
            count=clip.count,
            size=clip.size,
            fps=clip.rate,
        )
        target, _ = media.write_like(
            destination, clip, progress.counted(frames), recipes.hr_indices(drawn), lossless
        )
        _record_of(target).write_text(json.dumps({"degradation": recipe, **drawn}) + "\n")

    check_name(destination)
    clips = _open_hr(source, exclude, raw, keep_fields)
    check_apart(source, destination)
    for target in media.check_destination(destination, clips, lossless).values():
        if _record_of(target.path).exists():
            raise VSRError(f"{_record_of(target.path)} already exists: choose another name.")
    each_clip(clips, destination, work)


def _open_hr(
    source: Path, exclude: Iterable[str] | None, raw: str | None, keep_fields: bool
) -> dict[str, media.Footage]:
    clips = media.open_source(source, reading=reading("hr", exclude, raw, photographs=True))
    for clip in clips.values():
        if clip.info and not keep_fields:
            combing.check_video(clip.path, clip.info, "give --keep-fields")
    return clips


def _record_of(target: Path) -> Path:
    """The path of the JSON file with a degraded clip's drawn parameters.

    It lies beside the clip, because a folder of frames must hold only frames.
    """
    return target.with_name(f"{target.name}.json")


def preview_file(
    source: Path,
    destination: Path,
    recipe: str,
    *,
    exclude: Iterable[str] | None = None,
    raw: str | None = None,
    keep_fields: bool = False,
) -> None:
    """Write a PNG contact sheet of one frame of SRC's first clip after each step of a recipe.

    Raises:
        VSRError: DST does not end in .png; or see `degrade_files`.
    """
    from pipelines.tools.footage.preview import caption, sheet  # matplotlib is slow to import

    steps = steps_of(recipe)
    if destination.suffix.lower() != ".png":
        raise VSRError(
            f"--preview writes one image, and DST is {str(destination)!r}: give a name that ends "
            "in .png."
        )
    if destination.exists():
        raise VSRError(f"{destination} already exists: choose another name.")
    clip = next(iter(_open_hr(source, exclude, raw, keep_fields).values()))
    frames = list(itertools.islice(clip.frames(), PREVIEWED))
    drawn = draw(steps, rng(recipe, clip.name), len(frames), clip.size, float(clip.rate))
    middle = len(frames) // 2
    stages = [
        (caption(entry), frame)
        for entry, frame in recipes.intermediate_frames(drawn, frames, middle)
    ]
    height, width = drawn["crop"]
    destination.parent.mkdir(parents=True, exist_ok=True)
    write_png(
        destination,
        sheet([("HR", frames[middle][:height, :width]), *stages], f"{recipe} · {clip.name}"),
    )
