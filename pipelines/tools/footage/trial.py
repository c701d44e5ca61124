"""Restores a crop with a few methods and draws them side by side, for `vsr pick --picture`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import islice
from pathlib import Path

import numpy as np
from matplotlib.figure import Figure
from pydantic import TypeAdapter

from pipelines import networks, params
from pipelines.clips.media import Footage
from pipelines.clips.video.images import to_uint8
from pipelines.degradations import recipes
from pipelines.evaluation import metrics
from pipelines.evaluation.metrics import luma, psnr
from pipelines.restoring.restore import restore
from pipelines.support import layout
from pipelines.support.console.progress import Progress
from pipelines.support.errors import VSRError
from pipelines.tools.diagnosis.diagnose import Diagnosis
from pipelines.tools.diagnosis.picture import save
from pipelines.tools.diagnosis.recipe import steps
from pipelines.tools.footage.guidance import InMemory, adapting, guiding
from pipelines.tools.footage.preview import detail_region
from pipelines.training.saved_network import WEIGHTS

FRAMES = 15
"""The number of frames that are restored, from the middle of the clip."""

METHODS = 3
"""The number of methods that are compared."""

MARGIN = 32
"""LR pixels of context around the displayed crop, which are restored but not shown."""


@dataclass(frozen=True)
class Trial:
    """One method's result on the crop, with its no-reference scores.

    Attributes:
        method: the method's name.
        frame: the middle frame, (H, W, 3) uint8 RGB.
        consistency: PSNR in dB between the LR frames and the restored frames, after these are
            blurred and downscaled as the clip was.
        niqe: NIQE of the middle frame; None if its weights are missing or the frame is too small.
    """

    method: str
    frame: np.ndarray
    consistency: float
    niqe: float | None

    def __str__(self) -> str:
        return f"consistency {self.consistency:.2f} dB" + (
            "" if self.niqe is None else f", NIQE {self.niqe:.2f}"
        )


def compare(
    path: Path, clip: Footage, found: Diagnosis, methods: Iterable[str], scale: int
) -> list[Trial]:
    """Restore a clip's most detailed crop with up to three methods, and draw the results.

    Methods that cannot restore the clip are skipped with a note.

    Args:
        path: the image file to write.
        clip: the LR clip.
        found: the clip's diagnosis.
        methods: names of methods in params.yaml, the best first.
        scale: the upscaling factor.

    Raises:
        VSRError: none of the methods can restore the clip.
    """
    begin = max(0, (clip.count - FRAMES) // 2)
    frames = [to_uint8(frame) for frame in islice(clip.frames(), begin, begin + FRAMES)]
    middle = len(frames) // 2
    left, top, width, height = detail_region(frames[middle])
    with_margin = (
        slice(max(0, top - MARGIN), top + height + MARGIN),
        slice(max(0, left - MARGIN), left + width + MARGIN),
    )
    part = InMemory([frame[with_margin] for frame in frames])
    inner = (
        slice(top - with_margin[0].start, top - with_margin[0].start + height),
        slice(left - with_margin[1].start, left - with_margin[1].start + width),
    )
    trials: list[Trial] = []
    with Progress("restore", METHODS) as progress:
        for method in methods:
            try:
                restored = list(progress.counted(_restore_crop(method, part, scale)))
            except VSRError as error:
                progress.note(f"{method} is left out: {error}")
                continue
            trials.append(_score_crop(method, restored, part, found, scale))
            progress.clip()
            if len(trials) == METHODS:
                break
    if not trials:
        raise VSRError(f"no method could restore {clip.path}: run `vsr repro` to train them.")
    _draw(
        path,
        part.images[middle][inner],
        trials,
        [slice(scale * side.start, scale * side.stop) for side in inner],
    )
    return trials


def _restore_crop(method: str, part: InMemory, scale: int) -> Iterator[np.ndarray]:
    """Restore the crop with a trained method of the workspace, dropping interpolated frames."""
    weights = params.workspace() / layout.TRAINED / method / WEIGHTS
    network = networks.load(weights)
    size = (scale * part.size[0], scale * part.size[1]) if network.any_scale else None
    frames, priors = guiding(network, weights, None, "cpu")(part)
    adapted = adapting(network, weights, None, "cpu")(part, part.count)
    window = max(part.count, network.min_frames)
    restored = restore(adapted, frames, priors=priors, window=window, overlap=0, size=size)
    return islice(restored, 0, None, network.time_scale)


def _score_crop(
    method: str, restored: Sequence[np.ndarray], part: InMemory, found: Diagnosis, scale: int
) -> Trial:
    """Score restored frames without ground truth: consistency with the LR crop, and NIQE."""
    downscaling = TypeAdapter(params.Recipe).validate_python(steps([found], scale)[0][:1])
    downscaled, _ = recipes.degrade(
        downscaling,
        restored,
        degradation="",
        clip=method,
        count=len(restored),
        size=restored[0].shape[:2],
        fps=1,
    )
    psnrs = [
        psnr(frame.astype(float), lr.astype(float))
        for frame, lr in zip(downscaled, part.images, strict=True)
    ]
    middle = restored[len(restored) // 2]
    niqe = metrics.get("niqe")
    niqe_score: float | None = None
    if metrics.unavailable(niqe) is None and min(middle.shape[:2]) >= niqe.smallest:
        grey = luma(middle)
        niqe_score = niqe.build("cpu").add(grey, grey)
    return Trial(method, middle, float(np.mean(psnrs)), niqe_score)


def _draw(path: Path, lr: np.ndarray, trials: Sequence[Trial], shown: Sequence[slice]) -> None:
    """Save a figure of the LR crop beside the region `shown` of each method's restored frame."""
    tiles = [
        ("the clip", "", lr),
        *((trial.method, str(trial), trial.frame[tuple(shown)]) for trial in trials),
    ]
    height, width = lr.shape[:2]
    figure = Figure(figsize=(5 * len(tiles), 5 * height / width + 0.7), layout="constrained")
    for plot, (name, values, image) in zip(figure.subplots(1, len(tiles)), tiles, strict=True):
        plot.imshow(image, interpolation="nearest")
        plot.set(title=f"{name}\n{values}", xticks=[], yticks=[])
    save(figure, path)


def show(trials: Sequence[Trial]) -> None:
    """Print each method's consistency and NIQE, one method per line."""
    width = max(len(trial.method) for trial in trials)
    print("The clip itself, restored by the first methods, without ground truth:")
    for trial in trials:
        print(f"  {trial.method:<{width}}  {trial}")
