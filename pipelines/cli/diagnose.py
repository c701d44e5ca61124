"""Commands that find out what degraded a clip and which method restores it best: diagnose, pick."""

from __future__ import annotations

import json
import shlex
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from pipelines.support.errors import VSRError
from pipelines.support.machine.cpu import prepare_process

if TYPE_CHECKING:
    from pipelines.clips.media import Footage
    from pipelines.tools.diagnosis.diagnose import Diagnosis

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
            help="Add a recipe that degrades clean footage in the same way, and a suite that "
            "compares the methods on it: pretrained networks, which are downloaded, and the best "
            "of them fine-tuned.",
        ),
    ] = None,
    scale: Annotated[
        int, typer.Option(min=1, help="The factor by which the recipe downscales HR.")
    ] = 4,
) -> None:
    """Estimate what degraded a clip.

    It reports blur, noise, compression, upscaling, interlacing, duplicate frames and cuts. Each
    estimate has an interval that covers the true value in nine of ten clips.
    """
    prepare_process()
    from pipelines import params
    from pipelines.tools.diagnosis import recipe as recipes

    _check_picture(picture)
    if recipe is not None:
        recipes.check_new(params.workspace() / "params.yaml", recipe, scale)
    opened = _open_clips(clips)
    if picture is not None and len(opened) > 1:
        raise VSRError(f"--picture takes a single clip, not {len(opened)}: give one.")
    diagnoses = _diagnose_clips(opened)
    if as_json:
        typer.echo(
            json.dumps(
                {"clips": {name: diagnosis.as_json() for name, diagnosis in diagnoses.items()}},
                ensure_ascii=False,
            )
        )
    else:
        typer.echo("\n\n".join(_lines(diagnosis) for diagnosis in diagnoses.values()))
    if picture is not None:
        from pipelines.tools.diagnosis.picture import draw

        draw(picture, next(iter(diagnoses.values())))
    if recipe is not None:
        typer.echo(_add_recipe(recipe, list(diagnoses.values()), scale), err=True)


def _add_recipe(name: str, diagnoses: list[Diagnosis], scale: int) -> str:
    """Add a diagnosed recipe and a suite of pretrained networks; return a message for the user."""
    from pipelines import params
    from pipelines.runtime.reuse import freshness
    from pipelines.tools.diagnosis import pick as picking
    from pipelines.tools.diagnosis import recipe
    from pipelines.tools.diagnosis.candidates import candidates

    root = params.workspace()
    loaded = params.load()
    cells = freshness.current_results(root, loaded)
    ranked = []
    # If no result ranks the methods for this clip, the note of `candidates` says how they were
    # ranked instead.
    with suppress(VSRError):
        answer = picking.pick(diagnoses[0], loaded, cells, "psnr", "", scale)
        ranked = [entry.method for entry in answer.found[0].ranked]
    return recipe.add(
        root / "params.yaml", name, diagnoses, scale, candidates(loaded, name, scale, ranked)
    )


def _check_picture(path: Path | None) -> None:
    """Check that the path of `--picture`, if given, ends in .png and does not exist yet."""
    if path is not None and path.suffix.lower() != ".png":
        raise VSRError(f"{path} does not end in .png: choose a name that does.")
    if path is not None and path.exists():
        raise VSRError(f"{path} already exists: choose another name.")


def _open_clips(clips: list[Path]) -> dict[str, Footage]:
    """Open the clips at these paths, keyed by clip name. Single images are rejected."""
    from pipelines.clips import media
    from pipelines.clips.video.images import PICTURES

    opened: dict[str, Footage] = {}
    for path in clips:
        if path.is_file() and path.suffix.lower() in PICTURES:
            raise VSRError(
                f"{path} is an image: give a video or a folder of frames, since compression and "
                "noise show between frames."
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


def _diagnose_clips(opened: dict[str, Footage]) -> dict[str, Diagnosis]:
    """Diagnose each clip while showing progress; return the diagnoses by clip name."""
    from pipelines.support.console.progress import Progress
    from pipelines.tools.diagnosis.diagnose import diagnose as look

    diagnoses = {}
    with Progress("diagnose", len(opened), sum(clip.count for clip in opened.values())) as progress:
        for name, clip in opened.items():
            diagnoses[name] = look(clip, progress.counted)
            progress.clip()
    return diagnoses


def _lines(diagnosis: Diagnosis) -> str:
    """Format a diagnosis for the terminal: the clip's name, then aligned labels and values."""
    from pipelines.tools.diagnosis.words import rows

    table = rows(diagnosis)
    width = max(len(label) for label, _ in table)
    return "\n".join([diagnosis.name, *(f"  {label:<{width}}  {text}" for label, text in table)])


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
            help="Restore a part of the clip with the first three methods, and show it side by "
            "side.",
        ),
    ] = None,
    as_json: Annotated[bool, typer.Option("--json", help="Print JSON.")] = False,
) -> None:
    """Pick the best method for a clip from existing results.

    Methods are ranked on the tested degradation that is nearest to the clip's. If none is near, it
    recommends `vsr tune` instead.
    """
    prepare_process()
    from pipelines import params
    from pipelines.runtime.reuse import freshness
    from pipelines.tools.diagnosis import pick as picking

    _check_picture(picture)
    loaded = params.load()
    cells = freshness.current_results(params.workspace(), loaded)
    if not cells:
        raise VSRError(
            "there are no results to pick a method from: run "
            f"`vsr tune {shlex.quote(str(clip))} tuned`, or "
            f"`vsr diagnose {shlex.quote(str(clip))} --recipe mine` and `vsr repro --suite mine`."
        )
    opened = _open_clips([clip])
    if len(opened) > 1:
        raise VSRError(f"{clip} contains {len(opened)} clips: give one of them.")
    (diagnosis,) = _diagnose_clips(opened).values()
    answer: Any = picking.pick(diagnosis, loaded, cells, metric, str(clip), scale)
    record = answer.as_json()
    if not as_json:
        typer.echo(answer.text())
    if picture is not None:
        from pipelines.tools.footage import trial

        ranked = [entry.method for entry in answer.found[0].ranked]
        trials = trial.compare(picture, opened[diagnosis.name], diagnosis, ranked, scale)
        record["restored"] = {
            entry.method: {"consistency": entry.consistency, "niqe": entry.niqe} for entry in trials
        }
        if not as_json:
            trial.show(trials)
    if as_json:
        typer.echo(json.dumps(record, ensure_ascii=False))
