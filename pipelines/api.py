"""The functions of `import vsr` (docs/python.md). They run the code that the commands run.

Clips in memory are arrays (T, H, W, 3) of RGB, uint8. What the user can correct is a `VSRError`.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from pathlib import Path

import numpy as np
import pandas as pd

from pipelines import params
from pipelines import results as stored
from pipelines.clips.media import open_source
from pipelines.degradations import recipes
from pipelines.evaluation.score import ClipScore, score_clip, summarise
from pipelines.footage import score_command
from pipelines.footage.cost_estimate import announce
from pipelines.footage.degrade_command import degrade_files, steps_of
from pipelines.footage.folders import say
from pipelines.footage.guidance import InMemory
from pipelines.footage.model import Model, load
from pipelines.footage.options import FileOptions, Options
from pipelines.footage.restore_command import restore_files
from pipelines.footage.restorer import Restorer
from pipelines.networks import create
from pipelines.restoring.scenes import Cuts
from pipelines.support.errors import VSRError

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


def read(path: str | Path) -> np.ndarray:
    """The frames of a video, an image or a folder of frames, (T, H, W, 3).

    Raises:
        VSRError: the path cannot be read, or is a folder of several clips.
    """
    clips = open_source(Path(path))
    if len(clips) > 1:
        raise VSRError(
            f"{path} has {len(clips)} clips: give one of them, such as {next(iter(clips.values())).path}."
        )
    (clip,) = clips.values()
    return np.stack(list(clip.frames()))


def restore(
    model: Model, frames: Iterable[np.ndarray], options: Options | None = None
) -> np.ndarray:
    """Restore a clip (T, h, w, 3), uint8 or uint16, to (T, H, W, 3) of the same type, as `vsr restore` does.

    Raises:
        VSRError: the frames or the options do not fit the network.
    """
    clip, restorer = (
        _clip(frames, "restore", (np.uint8, np.uint16)),
        Restorer(model, options or Options()),
    )
    sizes = restorer.sizes(clip)
    for note in sizes.notes:
        say(f"{note}.")
    announce(model, [(clip.count, clip.size)], restorer.divider.asked)
    return np.stack(list(restorer.frames(clip, sizes, Cuts(), say)))


def degrade(
    frames: Iterable[np.ndarray], recipe: str, *, name: str = "clip", fps: float = 25
) -> np.ndarray:
    """Degrade a clip (T, H, W, 3) by a recipe, as `vsr degrade` does.

    Args:
        frames: the HR frames.
        recipe: one of the workspace that the working directory is in, or a shipped one.
        name: of the clip. It seeds the random values, so the same name gives the same frames.
        fps: frames per second, which matter to codecs.

    Raises:
        VSRError: the recipe is unknown or does not fit the clip.
    """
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


def score(
    restored: Iterable[np.ndarray],
    truth: Iterable[np.ndarray] | None = None,
    metrics: Sequence[str] | None = None,
    *,
    protocol: str | None = None,
    channel: str | None = None,
    crop: int | None = None,
    skip: int | None = None,
) -> dict[str, float]:
    """The metrics of a clip (T, H, W, 3) by name: PSNR and SSIM on Y by default, or NIQE without ground truth.

    The keywords are the options of `vsr score`.

    Raises:
        VSRError: the clips differ in size or length, or a metric cannot be computed.
    """
    clip = _clip(restored, "score")
    measured, skipped = score_command.computable(metrics, truth is not None)
    if skipped:
        raise VSRError(
            f"{'; '.join(f'{name} {reason}' for name, reason in skipped.items())}: leave it out."
        )
    other = clip if truth is None else _clip(truth, "score")
    chosen = score_command.protocol_of(protocol, channel, crop, skip)
    return summarise(
        [
            score_clip(
                clip.frames(), other.frames(), chosen, measured, clip="clip", frames=clip.count
            )
        ],
        {},
    ).metrics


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
) -> pd.DataFrame:
    """Score footage on disk as `vsr score` does: a row for each clip, with its number of `frames` and a column for each metric.

    A metric of the whole set, such as FID, has the same value in every row.

    Raises:
        VSRError: a clip cannot be scored.
    """
    chosen = score_command.protocol_of(protocol, channel, crop, skip)
    scored = score_command.score_files(
        Path(restored), Path(truth) if truth else None, chosen, metrics, common=common, align=align
    )
    scored.check()
    summary = summarise(scored.scores, scored.skipped, lenient=True)
    for line in (
        *scored.notes,
        *(f"skipped {name}: {reason}" for name, reason in summary.skipped.items()),
        *_left_out(scored.scores),
    ):
        say(line)
    table = pd.DataFrame(
        [{"clip": name, "frames": one.frames, **one.metrics} for name, one in summary.clips.items()]
    )
    return table.set_index("clip").assign(
        **{name: value for name, value in summary.metrics.items() if name not in table}
    )


def results(workspace: str | Path | None = None, *, by_clip: bool = False) -> pd.DataFrame:
    """The results of a workspace: a row for each method, corpus, degradation and protocol, or with `by_clip` for each clip of them.

    The further columns are `frames`, every metric, and the cost where it was measured: `parameters`, `gmacs` and `seconds_per_frame`.
    Methods have no rows for the pairs that they do not apply to.

    Args:
        workspace: its folder; by default the one that the working directory is in.
        by_clip: add the column `clip`, in place of the means over clips.

    Raises:
        VSRError: it has no results, or one is damaged.
    """
    folder = (params.workspace() if workspace is None else Path(workspace)) / "results"
    cells = stored.load(folder)
    if not cells:
        raise VSRError(f"{folder} has no results: run `dvc repro` or `dvc pull` in its workspace.")
    rows = []
    for cell in cells:
        cost = cell.cost.model_dump(include={"parameters", "gmacs"}) if cell.cost else {}
        cost |= cell.timing.model_dump(include={"seconds_per_frame"}) if cell.timing else {}
        for protocol, scores in cell.protocols.items():
            key = {
                "method": cell.method,
                "corpus": cell.corpus,
                "degradation": cell.degradation,
                "protocol": protocol,
            }
            parts = (
                [({"clip": name}, one) for name, one in scores.clips.items()]
                if by_clip
                else [({}, scores)]
            )
            rows += [
                {**key, **clip, "frames": one.frames, **one.metrics, **cost} for clip, one in parts
            ]
    return pd.DataFrame(rows)


def _left_out(scores: Sequence[ClipScore]) -> list[str]:
    return [
        f"{one.clip}: {metric} leaves out {left_out.frames} frames, first {left_out.reason}"
        for one in scores
        for metric, left_out in one.left_out.items()
    ]


def _clip(frames: Iterable[np.ndarray], verb: str, types: Sequence[type] = (np.uint8,)) -> InMemory:
    """Check the frames of a caller."""
    images = [np.ascontiguousarray(frame) for frame in frames]
    if not images:
        raise VSRError(f"the clip has no frames: there is nothing to {verb}.")
    for index, image in enumerate(images):
        if image.ndim != 3 or image.shape != (*images[0].shape[:2], 3) or image.dtype not in types:
            raise VSRError(
                f"frame {index} is {image.dtype} of shape {image.shape}: give a clip (T, H, W, 3) of uint8 RGB, such as `image[None]` "
                "for one image."
            )
    return InMemory(images)
