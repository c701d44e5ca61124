"""Restores a part of a clip with a few methods and draws it side by side, for `vsr pick --picture`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import islice
from pathlib import Path

import numpy as np
from matplotlib.figure import Figure
from pydantic import TypeAdapter

from pipelines import metrics, networks, params
from pipelines.clips.images import to_uint8
from pipelines.clips.media import Footage
from pipelines.degradations import recipes
from pipelines.diagnosis.diagnose import Diagnosis
from pipelines.diagnosis.picture import save
from pipelines.diagnosis.recipe import steps
from pipelines.footage.guidance import InMemory, adapting, guiding
from pipelines.footage.preview import detail_region
from pipelines.metrics import luma, psnr
from pipelines.restoring.restore import restore
from pipelines.support.errors import VSRError
from pipelines.support.progress import Progress
from pipelines.training.saved_network import WEIGHTS

FRAMES = 15
"""Frames that are restored, from the middle of the clip."""

METHODS = 3
"""Methods that are compared."""

MARGIN = 32
"""Pixels around the part that is shown, which are restored too."""


@dataclass(frozen=True)
class Trial:
    """The part as a method restores it.

    Attributes:
        method: its name.
        frame: the middle frame, (H, W, 3) uint8 RGB.
        consistency: PSNR in dB between the clip and the restored frames, blurred and reduced as the clip was.
        niqe: of the middle frame; None without the weights.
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
    """Restore the most detailed part of a clip with the first three methods that can, and write a picture of them.

    Args:
        path: of the picture.
        clip: the clip.
        found: its diagnosis.
        methods: of params.yaml, the best first.
        scale: the factor to restore by.

    Raises:
        VSRError: none of the methods can restore the clip.
    """
    begin = max(0, (clip.count - FRAMES) // 2)
    frames = [to_uint8(frame) for frame in islice(clip.frames(), begin, begin + FRAMES)]
    middle = len(frames) // 2
    left, top, width, height = detail_region(frames[middle])
    around = (
        slice(max(0, top - MARGIN), top + height + MARGIN),
        slice(max(0, left - MARGIN), left + width + MARGIN),
    )
    part = InMemory([frame[around] for frame in frames])
    inner = (
        slice(top - around[0].start, top - around[0].start + height),
        slice(left - around[1].start, left - around[1].start + width),
    )
    trials: list[Trial] = []
    with Progress("restore", METHODS) as progress:
        for method in methods:
            try:
                restored = list(progress.counted(_restored(method, part, scale)))
            except VSRError as error:
                progress.note(f"{method} is left out: {error}")
                continue
            trials.append(_measured(method, restored, part, found, scale))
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


def _restored(method: str, part: InMemory, scale: int) -> Iterator[np.ndarray]:
    """The part as restored by a method of params.yaml, at the clip's frame rate."""
    weights = params.workspace() / "data" / "trained" / method / WEIGHTS
    network = networks.load(weights)
    size = (scale * part.size[0], scale * part.size[1]) if network.any_scale else None
    frames, priors = guiding(network, weights, None, "cpu")(part)
    adapted = adapting(network, weights, None, "cpu")(part, part.count)
    window = max(part.count, network.min_frames)
    made = restore(adapted, frames, priors=priors, window=window, overlap=0, size=size)
    return islice(made, 0, None, network.time_scale)


def _measured(
    method: str, restored: Sequence[np.ndarray], part: InMemory, found: Diagnosis, scale: int
) -> Trial:
    """Measure restored frames without a truth."""
    reduction = TypeAdapter(params.Recipe).validate_python(steps([found], scale)[0][:1])
    again, _ = recipes.degrade(
        reduction,
        restored,
        degradation="",
        clip=method,
        count=len(restored),
        size=restored[0].shape[:2],
        fps=1,
    )
    values = [
        psnr(one.astype(float), lr.astype(float))
        for one, lr in zip(again, part.images, strict=True)
    ]
    middle, niqe = restored[len(restored) // 2], metrics.get("niqe")
    natural: float | None = None
    if metrics.unavailable(niqe) is None and min(middle.shape[:2]) >= niqe.smallest:
        grey = luma(middle)
        natural = niqe.build("cpu").add(grey, grey)
    return Trial(method, middle, float(np.mean(values)), natural)


def _draw(path: Path, lr: np.ndarray, trials: Sequence[Trial], shown: Sequence[slice]) -> None:
    """Write the picture: the clip, then the restored frames."""
    tiles = [
        ("the clip", "", lr),
        *((one.method, str(one), one.frame[tuple(shown)]) for one in trials),
    ]
    height, width = lr.shape[:2]
    figure = Figure(figsize=(5 * len(tiles), 5 * height / width + 0.7), layout="constrained")
    for plot, (name, values, picture) in zip(figure.subplots(1, len(tiles)), tiles, strict=True):
        plot.imshow(picture, interpolation="nearest")
        plot.set(title=f"{name}\n{values}", xticks=[], yticks=[])
    save(figure, path)


def show(trials: Sequence[Trial]) -> None:
    """Print the measurements."""
    width = max(len(one.method) for one in trials)
    print("The clip itself, restored by the first methods, without ground truth:")
    for one in trials:
        print(f"  {one.method:<{width}}  {one}")
