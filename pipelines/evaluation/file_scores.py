"""Scores any footage for `vsr score`. Frames that a metric fails on are skipped and counted."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

import numpy as np

from pipelines.clips.media import Footage
from pipelines.clips.video.images import to_uint8
from pipelines.evaluation import shifts
from pipelines.evaluation.pairing import Pair
from pipelines.evaluation.protocols import Protocol
from pipelines.evaluation.score import ClipScore, Scorer

Done = Callable[[int], None]
"""A progress callback, called with the number of frames just scored."""


def score_pair(
    name: str,
    pair: Pair,
    protocol: Protocol,
    metrics: Sequence[str],
    done: Done,
    align: bool = False,
    time_scale: int = 2,
) -> tuple[ClipScore, list[str]]:
    """Score a clip against its ground truth; return the scores and notes on pairing and alignment.

    Args:
        name: the clip's name, for the scores and for errors.
        pair: the restored frames and their ground truth.
        done: is called with 1 after each frame, to show progress.
        align: undo a detected shift against the ground truth before scoring. Without it, a shift is
            only reported in the notes.
        time_scale: see `Scorer`.

    Raises:
        VSRError: a file is damaged, or no metric can score the clip.
    """
    notes = list(pair.notes)
    search = shifts.Search(len(pair), pair.size)

    def watched(pair: Pair) -> Iterator[tuple[np.ndarray, np.ndarray]]:
        for frames in pair.frames():
            search.add(*frames)
            yield frames

    if align:
        for _ in watched(pair):
            pass
        if shift := search.best():
            pair = pair.shifted(shift.frames, shift.down, shift.right)
            notes.append(f"the restored frames are {shift}, and are scored without that shift")
    scorer = Scorer(name, len(pair), protocol, metrics, time_scale=time_scale, lenient=True)
    for frames in pair.frames() if align else watched(pair):
        scorer.add(*frames)
        done(1)
    score = scorer.finish()
    if not align:
        shift = search.best()
    if fault := search.fault(shift):
        notes.append(f"the restored frames {fault}")
    elif shift and not align:
        notes.append(
            f"the restored frames seem to be {shift}: --align would gain about {shift.gain:.1f} dB"
        )
    return score, notes


def score_alone(
    name: str,
    clip: Footage,
    protocol: Protocol,
    metrics: Sequence[str],
    done: Done,
    time_scale: int = 2,
) -> ClipScore:
    """Score a clip that has no ground truth with no-reference metrics.

    Raises:
        VSRError: see `score_pair`.
    """
    scorer = Scorer(
        name, clip.count, protocol, metrics, time_scale=time_scale, lenient=True, has_truth=False
    )
    for frame in map(to_uint8, clip.frames()):
        scorer.add(frame, frame)
        done(1)
    return replace(scorer.finish(), lossless=0)
