"""Checks from params.yaml alone that an experiment's clips give the samples of its recipe."""

from __future__ import annotations

import math
from typing import NamedTuple

from pipelines.degradations.draw import hr_frames_needed, scale_of, time_scale_of
from pipelines.params import (
    RENDERED,
    Corpus,
    Embedded,
    Footage,
    Parallax,
    Params,
    Recipe,
    Training,
)
from pipelines.params.methods import IN_STEP
from pipelines.support.errors import VSRError


class _Stated(NamedTuple):
    """A size that params.yaml states for the clips of a corpus, and its key in that corpus."""

    size: int
    key: str


def check(loaded: Params, corpus: str, degradation: str, training: Training) -> None:
    """Check that the samples of a pair can be in one batch, and that they fit its clips.

    The size of clips is known for embedded corpora and for excerpts. Others are checked when the
    training begins.

    Raises:
        VSRError: the options of a `choice` differ in scale or frame rate, or the clips are too
            short or too small.
    """
    source = loaded.corpora[corpus]
    in_step = degradation == IN_STEP
    steps = (training.degradation if in_step else loaded.recipes.get(degradation)) or []
    under = "the recipe's `degradation`" if in_step else degradation
    try:
        time_scale_of(steps)
        scale = training.scales.high if training.scales else max(scale_of(steps))
    except VSRError as error:
        raise VSRError(f"the samples under {under} cannot be in one batch, as {error}") from error
    if degradation == RENDERED and isinstance(source, Parallax) and source.rendered:
        scale = source.rendered.scale

    frames, needed_frames = _frames(source), _frames_needed(training, steps, in_step)
    if frames and frames.size < needed_frames:
        spaced = " with its `intervals`" if max(training.intervals or [1]) > 1 else ""
        raise VSRError(
            f"`clip_length` {training.clip_length}{spaced} takes {needed_frames} HR frames under "
            f"{under}, and the clips of {corpus} have {frames.size}: raise "
            f"corpora.{corpus}.{frames.key}, or lower `clip_length`."
        )
    side = min(_sides(source), default=None)
    exact_side = training.crop * scale
    needed_side = round(exact_side) if training.scales else math.ceil(exact_side - 1e-9)
    if side and side.size < needed_side:
        raise VSRError(
            f"`crop` {training.crop} takes {needed_side}x{needed_side} HR pixels under {under}, and "
            f"the clips of {corpus} have a side of at most {side.size}: raise "
            f"corpora.{corpus}.{side.key}, or lower `crop`."
        )


def _frames_needed(training: Training, steps: Recipe, in_step: bool) -> int:
    """The number of HR frames that a sample spans, with those that are dropped or skipped."""
    interval = max(training.intervals or [1])
    if in_step:  # frames are then skipped before the degradation, and otherwise after it
        return (hr_frames_needed(steps, training.clip_length) - 1) * interval + 1
    return hr_frames_needed(steps, (training.clip_length - 1) * interval + 1)


def _frames(corpus: Corpus) -> _Stated | None:
    """The length of a corpus's clips; None if only its footage shows it."""
    if isinstance(corpus, Embedded):
        return _Stated(corpus.frames, "frames")
    if isinstance(corpus, Footage) and corpus.excerpts:
        return _Stated(corpus.excerpts.frames, "excerpts.frames")
    return None


def _sides(corpus: Corpus) -> list[_Stated]:
    """The known upper limits of the sides of a corpus's frames, in pixels."""
    if isinstance(corpus, Embedded):
        return [_Stated(corpus.height, "height"), _Stated(corpus.width, "width")]
    if isinstance(corpus, Footage) and corpus.excerpts:
        limits = {"height": corpus.excerpts.height, "width": corpus.excerpts.width}
        return [_Stated(size, f"excerpts.{key}") for key, size in limits.items() if size]
    return []
