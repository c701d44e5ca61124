"""The commands degrade and export, and what all commands share that write footage."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Callable, Iterable, Iterator, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from pipelines.support.computing import prepare_process
from pipelines.support.errors import VSRError

if TYPE_CHECKING:
    from pipelines.clips.finding import Side
    from pipelines.clips.footage import Reading

Source = Annotated[Path, typer.Argument(metavar="SRC", help="A video, an image, a folder of frames, or a folder of clips.")]
Destination = Annotated[Path, typer.Argument(metavar="DST", help="Where to write; must not exist yet.")]
Exclude = Annotated[
    list[str] | None,
    typer.Option(metavar="NAME", help="Leave out this clip, or this path in a folder; * is a wildcard. May be repeated."),
]
Range = Annotated[str | None, typer.Option("--range", help="Range of videos without such a tag: limited (default) or full.")]
Raw = Annotated[
    str | None,
    typer.Option(
        metavar="WxH:FORMAT@FPS", help="Size, format and rate of frames without a header (.yuv), e.g. 320x180:yuv420p@24."
    ),
]


def degrade(
    source: Source,
    destination: Destination,
    recipe: Annotated[str, typer.Option(help="A recipe of params.yaml, e.g. bi_x4.")],
    preview: Annotated[
        bool, typer.Option("--preview", help="Only write a picture of a frame after each step, to DST, which ends in .png.")
    ] = False,
    exclude: Exclude = None,
    raw: Raw = None,
) -> None:
    """Degrade footage to LR: to PNG frames, or to a video if DST is named like one (.mkv is lossless, .mp4 is not)."""
    prepare_process()
    from pipelines import params
    from pipelines.clips import footage
    from pipelines.degradations import recipes
    from pipelines.support.progress import Progress

    steps = params.entry("recipe", params.load().recipes, recipe)
    recipes.check(steps)
    ground_truth = reading("hr", exclude, raw)
    if preview:
        return _preview(source, destination, recipe, steps, ground_truth)

    lossless = footage.Writing(lossless=True, codec="ffv1" if destination.suffix.lower() == ".mkv" else None)

    def work(clip: footage.Footage, progress: Progress) -> None:
        frames, drawn = recipes.degrade(
            steps, clip.frames(), degradation=recipe, clip=clip.name, count=clip.count, size=clip.size, fps=clip.rate
        )
        target, _ = footage.write_like(destination, clip, progress.counted(frames), recipes.hr_indices(drawn), lossless)
        _record_of(target).write_text(json.dumps({"degradation": recipe, **drawn}) + "\n")

    check_name(destination)
    clips = footage.open_source(source, reading=ground_truth)
    check_apart(source, destination)
    for target in footage.check_destination(destination, clips, lossless).values():
        if _record_of(target.path).exists():
            raise VSRError(f"{_record_of(target.path)} already exists: choose another name.")
    each_clip(clips, destination, work)


def export(
    store: Annotated[Path, typer.Argument(metavar="STORE", help="A clip store, e.g. data/lr/parallax/bi_x4.")],
    destination: Destination,
    clip: Annotated[list[str] | None, typer.Option(help="Only this clip; may be repeated.")] = None,
    video: Annotated[bool, typer.Option("--video", help="Write <clip>.mp4 instead of PNG frames.")] = False,
    lossless: Annotated[bool, typer.Option("--lossless", help="Write <clip>.mkv in FFV1, which keeps every pixel.")] = False,
) -> None:
    """Write the clips of a store as folders of PNG frames or as videos."""
    from pipelines.clips.export import export as write
    from pipelines.clips.store import Store
    from pipelines.support.progress import Progress

    opened = Store(store)
    names = list(dict.fromkeys(clip or opened.clips))
    with Progress("export", len(names)) as progress:

        def counted(frames: Iterable[Any]) -> Iterator[Any]:
            yield from progress.counted(frames)
            progress.clip()

        write(opened, names, destination, video, counted, lossless)


def reading(side: Side | None, exclude: list[str] | None, raw: str | None, **more: Any) -> Reading:
    """What to read of a source, by the options --exclude and --raw and further fields of `Reading`."""
    from pipelines.clips import footage, video

    return footage.Reading(side=side, exclude=tuple(exclude or ()), raw=video.raw_format_of(raw) if raw else None, **more)


def check_apart(source: Path, destination: Path) -> None:
    """Check that DST is not in SRC."""
    if source.is_dir() and source.resolve() in destination.resolve().parents:
        raise VSRError(
            f"DST {destination} lies in SRC {source}, and would be read as a part of it next time: choose another place."
        )


def check_name(destination: Path) -> None:
    """Check that DST has a name of its own, unlike `.` and `..`, which cannot be replaced by a finished folder."""
    if destination.name in ("", ".."):
        raise VSRError(f"DST is {str(destination)!r}: give the name of a new folder or video.")


def each_clip(clips: Mapping[str, Any], destination: Path, work: Callable[[Any, Any], None], frames: int | None = None) -> None:
    """Call `work` for every clip, which will write `frames` in total, if that is known. If some fail, the others still finish, and one error
    lists the failures."""
    from pipelines.support.progress import Progress

    new = not destination.exists()
    failures = {}
    try:
        with Progress(destination.name, len(clips), frames) as progress:
            for name, clip in clips.items():
                try:
                    work(clip, progress)
                    progress.clip()
                except VSRError as error:
                    for folder in Path(name).parents[:-1]:  # of a nested clip, unless they hold others
                        with contextlib.suppress(OSError):
                            (destination / folder).rmdir()
                    if len(clips) == 1:
                        raise
                    failures[name] = str(error)
    finally:
        if new:
            with contextlib.suppress(OSError):  # it fails if DST holds a finished clip, or is one
                destination.rmdir()
    if failures:
        reasons = "".join(f"\n  {name}: {reason}" for name, reason in failures.items())
        others = f", the others are in {destination}" if len(failures) < len(clips) else ""
        raise VSRError(f"{len(failures)} of {len(clips)} clips failed{others}:{reasons}")


def _record_of(target: Path) -> Path:
    """The path of a degraded clip's record: beside the clip, because a folder of frames must hold only frames."""
    return target.with_name(f"{target.name}.json")


PREVIEWED = 9
"""Number of frames that a preview degrades. The effects of compression and of changing parameters need several frames."""


def _preview(source: Path, destination: Path, name: str, recipe: Any, ground_truth: Reading) -> None:
    """Write a picture of a frame of the first clip of SRC after each step of a recipe."""
    import itertools

    from pipelines.cli.preview import caption, sheet
    from pipelines.clips import footage
    from pipelines.clips.images import write_png
    from pipelines.degradations import recipes
    from pipelines.degradations.draw import draw, rng

    if destination.suffix.lower() != ".png":
        raise VSRError(f"--preview writes one picture, and DST is {str(destination)!r}: give a name that ends in .png.")
    if destination.exists():
        raise VSRError(f"{destination} already exists: choose another name.")
    clip = next(iter(footage.open_source(source, reading=ground_truth).values()))
    frames = list(itertools.islice(clip.frames(), PREVIEWED))
    drawn = draw(recipe, rng(name, clip.name), len(frames), clip.size, float(clip.rate))
    shown = len(frames) // 2
    after = [(caption(entry), frame) for entry, frame in recipes.intermediate_frames(drawn, frames, shown)]
    height, width = drawn["crop"]
    destination.parent.mkdir(parents=True, exist_ok=True)
    write_png(destination, sheet([("HR", frames[shown][:height, :width]), *after], f"{name} · {clip.name}"))
