"""Commands that find out what degraded a clip and which method restores it best: diagnose, pick."""

from __future__ import annotations

import json
import shlex
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from pipelines.support.cpu import prepare_process
from pipelines.support.errors import VSRError

if TYPE_CHECKING:
    from pipelines.clips.media import Footage
    from pipelines.diagnosis.diagnose import Diagnosis

Clips = Annotated[
    list[Path],
    typer.Argument(
        metavar="CLIP…",
        help="Video files, folders of frames, or folders of these.",
        show_default=False,
    ),
]


def diagnose(
    clips: Clips,
    as_json: Annotated[bool, typer.Option("--json", help="Print JSON.")] = False,
    picture: Annotated[
        Path | None,
        typer.Option(
            metavar="FILE.png",
            help="Plot the spectrum, blur kernel, noise, quantisers and cuts of the clip.",
        ),
    ] = None,
    recipe: Annotated[
        str | None,
        typer.Option(
            metavar="NAME",
            help="Add a recipe that degrades clean footage in the same way, and a suite that compares the methods on it: pretrained "
            "networks, which are downloaded, and the best of them fine-tuned.",
        ),
    ] = None,
    scale: Annotated[
        int, typer.Option(min=1, help="The factor by which the recipe downscales HR.")
    ] = 4,
) -> None:
    """Find out what degraded a clip: blur, noise, coding, enlargement, fields, doubled frames and cuts.

    Estimates have an interval that covers nine of ten clips."""
    prepare_process()
    from pipelines import params
    from pipelines.diagnosis import recipe as recipes

    _check_picture(picture)
    if recipe is not None:
        recipes.check_new(params.workspace() / "params.yaml", recipe, scale)
    opened = _opened(clips)
    if picture is not None and len(opened) > 1:
        raise VSRError(f"--picture takes a single clip, not {len(opened)}: give one.")
    found = _diagnosed(opened)
    if as_json:
        typer.echo(
            json.dumps(
                {"clips": {name: one.as_json() for name, one in found.items()}}, ensure_ascii=False
            )
        )
    else:
        typer.echo("\n\n".join(_lines(one) for one in found.values()))
    if picture is not None:
        from pipelines.diagnosis.picture import draw

        draw(picture, next(iter(found.values())))
    if recipe is not None:
        typer.echo(_add_recipe(recipe, list(found.values()), scale), err=True)


def _add_recipe(name: str, found: list[Diagnosis], scale: int) -> str:
    """Add a recipe with a suite of the pretrained networks; returns what to tell the user."""
    from pipelines import params, results
    from pipelines.diagnosis import recipe
    from pipelines.diagnosis.candidates import candidates
    from pipelines.report.analysis import pick as picking

    root, known = params.workspace(), params.load()
    cells, ranked = results.load(root / "results"), []
    with suppress(
        VSRError
    ):  # no result says which is best for the clip, and the candidates' note tells what counts instead
        ranked = [
            one.method
            for one in picking.pick(found[0], known, cells, "psnr", "", scale).found[0].ranked
        ]
    return recipe.add(
        root / "params.yaml", name, found, scale, candidates(known, name, scale, ranked)
    )


def _check_picture(path: Path | None) -> None:
    """Check the name of a new picture."""
    if path is not None and path.suffix.lower() != ".png":
        raise VSRError(f"{path} does not end in .png: choose a name that does.")
    if path is not None and path.exists():
        raise VSRError(f"{path} already exists: choose another name.")


def _opened(clips: list[Path]) -> dict[str, Footage]:
    """Open clips, by name."""
    from pipelines.clips import media
    from pipelines.clips.images import PICTURES

    opened: dict[str, Footage] = {}
    for path in clips:
        if path.is_file() and path.suffix.lower() in PICTURES:
            raise VSRError(
                f"{path} is an image: give a video or a folder of frames, since coding and noise show between frames."
            )
        if path.is_file() and not path.stat().st_size:
            raise VSRError(f"{path} is empty: give a video file.")
        for name, clip in media.open_source(
            path, reading=media.Reading(deep=True, alpha="drop", side="lr")
        ).items():
            if name in opened:
                raise VSRError(
                    f"{opened[name].path} and {clip.path} are both called {name!r}: rename one."
                )
            opened[name] = clip
    return opened


def _diagnosed(opened: dict[str, Footage]) -> dict[str, Diagnosis]:
    """Diagnose clips, by name."""
    from pipelines.diagnosis.diagnose import diagnose as look
    from pipelines.support.progress import Progress

    found = {}
    with Progress("diagnose", len(opened), sum(clip.count for clip in opened.values())) as progress:
        for name, clip in opened.items():
            found[name] = look(clip, progress.counted)
            progress.clip()
    return found


def _lines(one: Diagnosis) -> str:
    """A diagnosis for a terminal."""
    from pipelines.diagnosis.words import rows

    told = rows(one)
    width = max(len(label) for label, _ in told)
    return "\n".join([one.name, *(f"  {label:<{width}}  {text}" for label, text in told)])


def pick(
    clip: Annotated[
        Path, typer.Argument(metavar="CLIP", help="A video file or a folder of frames.")
    ],
    metric: Annotated[str, typer.Option(help="The metric that ranks the methods.")] = "psnr",
    scale: Annotated[int, typer.Option(min=1, help="The factor to upscale by.")] = 4,
    picture: Annotated[
        Path | None,
        typer.Option(
            metavar="FILE.png",
            help="Restore a part of the clip with the first three methods, and show it side by side.",
        ),
    ] = None,
    as_json: Annotated[bool, typer.Option("--json", help="Print JSON.")] = False,
) -> None:
    """Pick the best method for a clip from existing results, on the tested degradation that is nearest to the clip's.

    If none is near, it recommends `vsr tune` instead."""
    prepare_process()
    from pipelines import params, results
    from pipelines.report.analysis import pick as picking

    _check_picture(picture)
    chosen = params.load()
    cells = results.load(params.workspace() / "results")
    if not cells:
        raise VSRError(
            f"there are no results to pick a method from: run `vsr tune {shlex.quote(str(clip))} tuned`, or `vsr diagnose {shlex.quote(str(clip))} --recipe mine` and `vsr repro --suite mine`."
        )
    opened = _opened([clip])
    if len(opened) > 1:
        raise VSRError(f"{clip} contains {len(opened)} clips: give one of them.")
    (found,) = _diagnosed(opened).values()
    answer: Any = picking.pick(found, chosen, cells, metric, str(clip), scale)
    told = answer.as_json()
    if not as_json:
        typer.echo(answer.text())
    if picture is not None:
        from pipelines.footage import trial

        ranked = [one.method for one in answer.found[0].ranked]
        trials = trial.compare(picture, opened[found.name], found, ranked, scale)
        told["restored"] = {
            one.method: {"consistency": one.consistency, "niqe": one.niqe} for one in trials
        }
        if not as_json:
            trial.show(trials)
    if as_json:
        typer.echo(json.dumps(told, ensure_ascii=False))
