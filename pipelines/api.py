"""The functions of `import vsr` (docs/python.md). They run the code that the commands run.

Clips in memory are RGB arrays (T, H, W, 3): uint8, or uint16 with white at 65535. Errors that the
user can fix are raised as `VSRError`.
"""

from __future__ import annotations

import logging
from collections.abc import Iterable, Sequence
from pathlib import Path

import numpy as np
import pandas as pd

from pipelines import params
from pipelines.clips.cuts import Cuts
from pipelines.clips.media import Reading, open_source
from pipelines.clips.video.images import to_uint8
from pipelines.degradations import recipes
from pipelines.evaluation import flat_frames
from pipelines.evaluation.score import ClipScore, score_clip, summarise
from pipelines.networks import create
from pipelines.support import layout
from pipelines.support.arguments import converting
from pipelines.support.console import logs
from pipelines.support.errors import VSRError
from pipelines.tools.footage import degrade_command, restore_command, score_command
from pipelines.tools.footage import model as loading
from pipelines.tools.footage.degrade_command import steps_of
from pipelines.tools.footage.estimate import announce
from pipelines.tools.footage.guidance import InMemory
from pipelines.tools.footage.journal import Comparison
from pipelines.tools.footage.model import Model
from pipelines.tools.footage.options import FileOptions, Options
from pipelines.tools.footage.restorer import Restorer

log = logging.getLogger(__name__)

__all__ = [
    "FileOptions",
    "Model",
    "Options",
    "VSRError",
    "create",
    "degrade",
    "degrade_files",
    "load",
    "read",
    "restore",
    "restore_files",
    "results",
    "score",
    "score_files",
]

if not logging.root.handlers:  # otherwise the program has chosen where messages go
    logs.configure()

load = converting(loading.load)
degrade_files = converting(degrade_command.degrade_files)


@converting
def read(path: str | Path) -> np.ndarray:
    """Read a video, an image or a folder of frames into an array (T, H, W, 3).

    It is uint16 if the source has more than 8 bits per channel, else uint8.

    Raises:
        VSRError: the path cannot be read, or is a folder of several clips.
    """
    clips = open_source(Path(path), reading=Reading(deep=True))
    if len(clips) > 1:
        raise VSRError(
            f"{path} has {len(clips)} clips: give one of them, such as "
            f"{next(iter(clips.values())).path}."
        )
    (clip,) = clips.values()
    return np.stack(list(clip.frames()))


@converting
def restore(
    model: Model | str | Path, frames: Iterable[np.ndarray], options: Options | None = None
) -> np.ndarray:
    """Restore a clip in memory, as `vsr restore` does.

    The frames are (T, h, w, 3), uint8 or uint16; the result is (T, H, W, 3) of the same type.
    `model` is the result of `load`, or the weights to load.

    Raises:
        VSRError: the frames or the options do not fit the network.
    """
    model = model if isinstance(model, Model) else load(model)
    clip = _clip(frames, "restore", deep=not model.network.priors)
    restorer = Restorer(model, _check_options(options))
    sizes = restorer.sizes(clip)
    for note in sizes.notes:
        log.info(f"{note}.")
    announce(model, [(clip.count, clip.size)], restorer.divider.asked)
    return np.stack(list(restorer.frames(clip, sizes, Cuts(), log.info)))


@converting
def restore_files(
    model: Model | str | Path,
    source: str | Path,
    destination: str | Path,
    options: Options | None = None,
) -> dict[str, Comparison | None]:
    """Restore footage on disk, as `vsr restore` does. Repeating an interrupted call resumes it.

    `model` is as in `restore`, and `options` may be `FileOptions`. Returns what --report writes, by
    clip; None for a clip that an earlier call finished without a report.

    Raises:
        VSRError: the footage cannot be read, or does not fit the options or the network.
    """
    model = model if isinstance(model, Model) else load(model)
    return restore_command.restore_files(model, source, destination, _check_options(options))


@converting
def degrade(
    frames: Iterable[np.ndarray], recipe: str, *, name: str = "clip", fps: float = 25
) -> np.ndarray:
    """Degrade a clip (T, H, W, 3) by a recipe, as `vsr degrade` does.

    Args:
        frames: the HR frames.
        recipe: the name of a recipe of the current workspace, or of a shipped one.
        name: the clip's name. It seeds the random values, so the same name gives the same frames.
        fps: frames per second, which matter to codecs.

    Raises:
        VSRError: the recipe is unknown or does not fit the clip.
    """
    if fps <= 0:
        raise VSRError(f"`fps` is {fps:g}: give a number above 0.")
    clip = _clip(frames, "degrade")
    lr, _ = recipes.degrade(
        steps_of(recipe),
        clip.frames(),
        degradation=recipe,
        clip=name,
        count=clip.count,
        size=clip.size,
        fps=fps,
    )
    return np.stack(list(lr))


@converting
def score(
    restored: Iterable[np.ndarray],
    truth: Iterable[np.ndarray] | None = None,
    metrics: Sequence[str] | None = None,
    *,
    protocol: str | None = None,
    channel: str | None = None,
    crop: int | None = None,
    skip: int | None = None,
    time_scale: int = 2,
) -> dict[str, float]:
    """Score a restored clip (T, H, W, 3) against its ground truth; returns the metrics by name.

    The default metrics are PSNR and SSIM on Y, or NIQE without ground truth. The keyword arguments
    are the options of `vsr score`, which also rounds deeper frames to 8 bits.

    Raises:
        VSRError: the clips differ in size or length, or a metric cannot be computed.
    """
    clip = _clip(restored, "score", deep=True)
    computable, skipped = score_command.computable(metrics, truth is not None)
    if skipped:
        raise VSRError(
            f"{'; '.join(f'{name} {reason}' for name, reason in skipped.items())}: leave it out."
        )
    reference = clip if truth is None else _clip(truth, "score", deep=True)
    scoring_protocol = score_command.protocol_of(protocol, channel, crop, skip)
    return summarise(
        [
            score_clip(
                map(to_uint8, clip.frames()),
                map(to_uint8, reference.frames()),
                scoring_protocol,
                computable,
                clip="clip",
                frames=clip.count,
                has_truth=truth is not None,
                time_scale=time_scale,
            )
        ],
        {},
    ).metrics


@converting
def score_files(
    restored: str | Path,
    truth: str | Path | None = None,
    metrics: Sequence[str] | None = None,
    *,
    protocol: str | None = None,
    channel: str | None = None,
    crop: int | None = None,
    skip: int | None = None,
    common: bool = False,
    align: bool = False,
    time_scale: int = 2,
) -> pd.DataFrame:
    """Score footage on disk, as `vsr score` does.

    The table has a row per clip, with its number of `frames` and a column per metric. A metric of
    the whole set, such as FID, has the same value in every row.

    Raises:
        VSRError: a clip cannot be scored.
    """
    scoring_protocol = score_command.protocol_of(protocol, channel, crop, skip)
    scored = score_command.score_files(
        Path(restored),
        Path(truth) if truth else None,
        scoring_protocol,
        metrics,
        common=common,
        align=align,
        time_scale=time_scale,
    )
    scored.check()
    summary = summarise(scored.scores, scored.skipped, lenient=True)
    for line in (
        *scored.notes,
        *(f"skipped {name}: {reason}" for name, reason in summary.skipped.items()),
        *_left_out(scored.scores),
        *flat_frames.notes(summary),
    ):
        log.info(line)
    table = pd.DataFrame(
        [
            {"clip": name, "frames": scores.frames, **scores.metrics}
            for name, scores in summary.clips.items()
        ]
    )
    return table.set_index("clip").assign(
        **{name: value for name, value in summary.metrics.items() if name not in table}
    )


@converting
def results(workspace: str | Path | None = None, *, by_clip: bool = False) -> pd.DataFrame:
    """Load the results of a workspace as a table.

    It has a row per method, corpus, degradation and protocol. The further columns are `frames`,
    every metric, and the cost where it was measured: `parameters`, `gmacs` and `seconds_per_frame`.
    Methods have no rows for the pairs that they do not apply to. If results are outdated, a warning
    says so, and the column `outdated` has their reasons. A metric is NaN where a method has no value
    on frames on which another has one. If another tool has restored only a part of the ground truth,
    the column `partial` says so. If a network may have been trained on its test clips, the column
    `leaked` says so.

    Where any result has them, two more columns have the marks of `report/results.csv`.
    `other_budget` names the respects in which a method was not trained like the others on its pair.
    `caveats` has its warnings, such as that another of its seeds diverged. A seed that diverged has
    rows with 0 `frames`, whose metrics are NaN.

    Args:
        workspace: the workspace's folder; by default the one around the working directory.
        by_clip: give one row per clip, with a column `clip`, instead of the means over clips.

    Raises:
        VSRError: the workspace has no results, or one is damaged.
    """
    from pipelines.evaluation.results import DIVERGED, LEAKED
    from pipelines.evaluation.same_frames import on_same_frames
    from pipelines.report.analysis import marks
    from pipelines.report.analysis.lineup import Lineup
    from pipelines.runtime.reuse import freshness

    folder = (params.workspace() if workspace is None else Path(workspace)) / layout.RESULTS
    cells = freshness.load_results(folder.parent)
    if not cells:
        raise VSRError(f"{folder} has no results: run `dvc repro` or `dvc pull` in its workspace.")
    cells = on_same_frames(cells)
    stale = any(cell.outdated for cell in cells)
    file = folder.parent / "params.yaml"
    loaded = params.load(file) if file.is_file() else None  # the results may be a copy
    if stale and loaded:  # it warns only of those that a run would renew, not of a former name's
        freshness.without_outdated(cells, loaded)
    marked = marks.of_results(Lineup(loaded), cells) if loaded else {}
    any_budget = any(each.other_budget for each in marked.values())
    any_caveat = any(each.caveats for each in marked.values())
    any_partial = any(cell.partial for cell in cells)
    any_leaked = any(LEAKED in cell.caveats for cell in cells)
    rows = []
    for cell in cells:
        mark: dict[str, object] = {"outdated": cell.outdated} if stale else {}
        if any_partial:
            mark["partial"] = cell.partial
        if any_leaked:
            mark["leaked"] = LEAKED in cell.caveats
        own = marked.get((cell.method, cell.corpus, cell.degradation), marks.Marks())
        if any_budget:
            mark["other_budget"] = ", ".join(own.other_budget)
        if any_caveat:
            mark["caveats"] = "; ".join(own.caveats)
        key = {"method": cell.method, "corpus": cell.corpus, "degradation": cell.degradation}
        if loaded and cell.reason == DIVERGED:
            protocols = loaded.tests.corpora[cell.corpus].protocols
            rows += [{**key, "protocol": name, "frames": 0, **mark} for name in protocols]
        cost = cell.cost.model_dump(include={"parameters", "gmacs"}) if cell.cost else {}
        cost |= cell.timing.model_dump(include={"seconds_per_frame"}) if cell.timing else {}
        for protocol, scores in cell.protocols.items():
            key["protocol"] = protocol
            parts = (
                [({"clip": name}, part) for name, part in scores.clips.items()]
                if by_clip
                else [({}, scores)]
            )
            rows += [
                {**key, **clip, "frames": part.frames, **part.metrics, **cost, **mark}
                for clip, part in parts
            ]
    return pd.DataFrame(rows)


def _left_out(scores: Sequence[ClipScore]) -> list[str]:
    return [
        f"{clip_score.clip}: {metric} leaves out {left_out.frames} frames, first {left_out.reason}"
        for clip_score in scores
        for metric, left_out in clip_score.left_out.items()
    ]


def _check_options(options: Options | None) -> FileOptions:
    """A caller's options, with the lower bounds that the command line enforces."""
    given = vars(options or Options())
    checked = FileOptions(**{name: given[name] for name in given.keys() & vars(FileOptions())})
    for name, least in {"height": 1, "width": 1, "window": 1, "tile": 4}.items():
        if (value := getattr(checked, name)) is not None and value < least:
            raise VSRError(f"`{name}` is {value}: give at least {least}, or leave it out.")
    return checked


def _clip(frames: Iterable[np.ndarray], verb: str, deep: bool = False) -> InMemory:
    """Validate a caller's frames and wrap them as a clip.

    `verb` is for the error message, and `deep` admits uint16.
    """
    types = ("uint8", "uint16") if deep else ("uint8",)
    advice = f"give a clip (T, H, W, 3) of {' or '.join(types)} RGB, such as `image[None]` for one image."
    if isinstance(frames, str | Path):
        raise VSRError(f"{frames} is a path: use `vsr.{verb}_files`, or `vsr.read` it first.")
    try:
        stream = iter(frames)
    except TypeError:
        raise VSRError(f"the frames are of type {type(frames).__name__}: {advice}") from None
    images: list[np.ndarray] = []
    for index, frame in enumerate(stream):
        try:
            image = np.ascontiguousarray(frame)
        except (TypeError, ValueError, RuntimeError) as error:  # ragged, or a tensor on a GPU
            raise VSRError(f"frame {index} cannot be read as an array: {advice}") from error
        first = images[0] if images else image
        alike = image.shape == (*first.shape[:2], 3) and image.dtype == first.dtype
        if not (alike and image.size and image.dtype in types):
            raise VSRError(f"frame {index} is {image.dtype} of shape {image.shape}: {advice}")
        # A reader may fill the same buffer with its next frame.
        images.append(image if isinstance(frames, np.ndarray | list | tuple) else image.copy())
    if not images:
        raise VSRError(f"the clip has no frames: there is nothing to {verb}.")
    if images[0].dtype == np.uint16 and 0 < max(image.max() for image in images) < 1024:
        log.info("The frames are nearly black, as white is 65535: multiply 10-bit values by 64.")
    return InMemory(images)
