"""Validates a network during training: PSNR on Y against bicubic, and frames to look at.

Read this file first. `clips` chooses the clips to validate on, and `compare` scores one that a task
has restored. `metrics` and `images` turn those comparisons into what is logged.

`by_metric.py` adds the metric that a recipe names as `validate_by`.

`long_clip.py` is a separate test for recurrent networks. It finds out whether their output degrades
on a clip that is much longer than those of the training.

These scores use centre crops, so they are not comparable with those of `pipelines/evaluation/`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any

import numpy as np
from torch import Tensor

from pipelines import networks
from pipelines.clips.levels import to_frame
from pipelines.clips.store import Clip, Store
from pipelines.params import BaseTraining, Training
from pipelines.support.detail import is_flat
from pipelines.support.psnr import luma, psnr
from pipelines.training.monitoring import Images, Metrics

SIDE = 256
"""The default maximum side of the centre crops that are validated, in pixels.

These are LR pixels if the LR clips are stored, and otherwise HR pixels.
"""

SHOWN = 2
"""Number of clips whose frames are logged."""

TEST_CLIPS = 8
"""The number of test clips to validate on if a corpus has no validation split.

All 7,824 of Vimeo-90K would take hours per validation.
"""

TRAINING_CLIPS = 2
"""The number of training clips that stand in if a corpus has no other split."""


def clips(store: Store) -> list[Clip]:
    """Return the clips that a training's PSNR curve is measured on.

    These are the validation split. Without one, they are the first `TEST_CLIPS` test clips, or else
    the first `TRAINING_CLIPS` training clips, in the order of the store's manifest.

    Raises:
        VSRError: the store has no clips.
    """
    # REDS4 and Vimeo-90K have no validation split. The other splits are only used to plot a curve:
    # a recipe that selects weights by validation holds out training clips instead.
    splits = {clip.attributes.split for clip in store.clips.values()}
    if "validation" in splits:
        return store.split("validation")
    if "test" in splits:
        return store.split("test")[:TEST_CLIPS]
    return store.split("train")[:TRAINING_CLIPS]


def split_of(views: Sequence[object], schedule: BaseTraining) -> str:
    """Say which clips a task's scores are measured on: `validation`, `test` or `train`.

    Curves and messages carry this word, so that no other score passes for a validation score.
    Training clips that were held out count as `validation`.

    Args:
        views: the task's items to validate on. Each is a clip, or has one as its `clip`.
    """
    if not views or (isinstance(schedule, Training) and schedule.selects):
        return "validation"
    clip = getattr(views[0], "clip", views[0])
    return clip.attributes.split if isinstance(clip, Clip) else "validation"


@dataclass(frozen=True)
class Compared:
    """One clip's validation result: the mean PSNR on Y, in dB, of the network and of bicubic.

    `frames` holds the middle frames if they are to be logged. `flat` is the number of frames whose
    ground truth has no detail. The means leave them out, unless the clip has no others: then
    `has_detail` is false. `scores` are those of a further metric, by `restored` and `bicubic`.
    """

    clip: str
    restored: float
    bicubic: float
    frames: Images
    flat: int = 0
    has_detail: bool = True
    scores: dict[str, Any] = field(default_factory=dict)


def compare(
    clip: str,
    lr: Tensor,
    restored: Tensor,
    truth: Tensor,
    shown: bool = True,
    score: Callable[[list[np.ndarray], list[np.ndarray]], object] | None = None,
) -> Compared:
    """Compare restored frames and bicubic interpolation with the ground truth.

    Args:
        clip: name of the clip.
        lr: (T, 3, h, w) RGB in [0, 1].
        restored, truth: (T, 3, H, W).
        shown: whether to keep the middle frames.
        score: computes a further metric from frames and their ground truth, (H, W, 3) uint8.
    """
    height, width = truth.shape[-2:]
    bicubic = networks.create("bicubic")(lr, size=(height, width))
    parts = {"lr": lr, "bicubic": bicubic, "restored": restored, "truth": truth}
    frames = {}
    middle = {}
    for name, part in parts.items():
        frames[name] = [to_frame(frame) for frame in part]
        if shown:
            middle[name] = frames[name][len(part) // 2]
    scores = {
        name: score(frames[name], frames["truth"]) for name in ("restored", "bicubic") if score
    }
    flat = sum(map(is_flat, frames["truth"]))
    return Compared(
        clip,
        luma_psnr(frames["restored"], frames["truth"]),
        luma_psnr(frames["bicubic"], frames["truth"]),
        middle,
        flat,
        has_detail=flat < len(truth),
        scores=scores,
    )


def metrics(compared: Iterable[Compared]) -> Metrics:
    """Return `psnr`, the mean over clips, and `gain`, its advantage over bicubic, in dB.

    Clips without detail are left out, unless there are no others.
    """
    results = list(compared)
    results = [result for result in results if result.has_detail] or results
    mean = float(np.mean([result.restored for result in results]))
    return {"psnr": mean, "gain": mean - float(np.mean([result.bicubic for result in results]))}


def images(compared: Iterable[Compared], step: int) -> Images:
    """Return the images to log: the middle frames of the first `SHOWN` clips.

    The keys are `<clip>/restored` and, at step 0, also `<clip>/lr`, `<clip>/bicubic` and
    `<clip>/truth`.
    """
    logged = {}
    for result in list(compared)[:SHOWN]:
        for name, frame in result.frames.items():
            if name == "restored" or step == 0:  # the others stay the same during a training
                logged[f"{result.clip}/{name}"] = frame
    return logged


def luma_psnr(restored: list[np.ndarray], truth: list[np.ndarray]) -> float:
    """Return the mean PSNR on Y, in dB, between two lists of frames (H, W, 3) uint8.

    Frames whose ground truth has no detail are left out, unless there are no others.
    """
    pairs = list(zip(restored, truth, strict=True))
    pairs = [(ours, theirs) for ours, theirs in pairs if not is_flat(theirs)] or pairs
    return float(np.mean([psnr(luma(ours), luma(theirs)) for ours, theirs in pairs]))
