"""Divides a surveyed video into shots, and says of each frame why it is unusable, if it is."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from enum import IntEnum
from itertools import pairwise

import numpy as np
from scipy.ndimage import percentile_filter

from pipelines.clips import cuts
from pipelines.clips.excerpts import transitions
from pipelines.clips.excerpts.measures import HOLD
from pipelines.clips.excerpts.survey import Survey


class Label(IntEnum):
    """What a frame is. `record.REASONS` has the words for all but `USABLE`."""

    USABLE = 0
    TRANSITION = 1
    FLAT = 2
    FROZEN = 3
    REPEATED = 4
    SHORT = 5
    DAMAGED = 6
    DOUBTFUL = 7


_AROUND = 25
_USUAL = 70
"""The usual step is this percentile of the `_AROUND` steps, of which a third can be a new image."""
_JUMP = 2.2
"""A step that is this many times the usual one is a cut, a flash, or a gap in the recording."""
_MIN_JUMP = 1.5
"""Keyframes change a quiet scene by up to this many 8-bit levels."""
_MIN_LIKENESS = 0.3
"""Successive frames that correlate less are of two shots, or move too fast to help each other."""
_SPARE = 4
"""A run needs this many frames more than an excerpt to keep doubtful ones."""
_NEAR = cuts.CONTEXT * cuts.MAX_HOLD + 1
"""The frames on each side that `cuts.begins_scene` looks at."""


@dataclass(frozen=True)
class Shots:
    """The `labels` (T,) of a video's frames, and a number (T,) that rises at each cut, `shot`."""

    labels: np.ndarray
    shot: np.ndarray

    def runs(self, label: Label) -> Iterator[range]:
        """Yield the longest ranges of frames that have a label, and no cut."""
        changes = (np.diff(self.labels) != 0) | (np.diff(self.shot) != 0)
        edges = [0, *(np.flatnonzero(changes) + 1).tolist(), len(self.labels)]
        for start, stop in pairwise(edges):
            if start < stop and self.labels[start] == label:
                yield range(start, stop)

    def start_of_shot(self, frame: int) -> int:
        """The first frame after the last cut or sure transition before a frame."""
        while (
            frame
            and self.shot[frame - 1] == self.shot[frame]
            and self.labels[frame - 1] != Label.TRANSITION
        ):
            frame -= 1
        return frame


def find(survey: Survey, length: int) -> Shots:
    """Find the cuts of a video, and label its frames, for excerpts that span `length` frames.

    No frame is labelled `REPEATED` here, because that also depends on other videos.
    """
    scalars = survey.scalars
    shot = np.cumsum(_begins_shot(survey), dtype=np.int32)
    labels = np.full(survey.frames, Label.USABLE, np.uint8)
    for offset in range(HOLD + 1):
        labels[np.flatnonzero(scalars["frozen"]) + offset] = Label.FROZEN
    blends = transitions.find(scalars["detail"], survey.cells)
    labels[blends.sure] = Label.TRANSITION
    labels[scalars["flat"]] = Label.FLAT
    labels[survey.damaged] = Label.DAMAGED
    shots = Shots(labels, shot)
    for run in list(shots.runs(Label.USABLE)):
        frames = slice(run.start, run.stop)
        labels[frames][_doubtful(blends.fits[frames], length)] = Label.DOUBTFUL
    for run in list(shots.runs(Label.USABLE)):
        if len(run) < length:
            labels[run.start : run.stop] = Label.SHORT
    return shots


def _doubtful(fits: np.ndarray, length: int) -> np.ndarray:
    """Which frames of a shot to drop because they may be a transition, given their `fits`.

    The `length` frames with the least doubt are kept, so that wild motion does not cost a whole
    shot. A run that is barely so long may be the gap between two parts of one transition.
    """
    is_doubtful = fits > transitions.DOUBTFUL
    if len(fits) >= length + _SPARE:
        doubts = np.convolve(fits, np.ones(length), mode="valid")
        best = np.flatnonzero(doubts <= doubts.min() + 1e-6)
        start = best[len(best) // 2]
        is_doubtful[start : start + length] = False
    return is_doubtful


def _begins_shot(survey: Survey) -> np.ndarray:
    """Whether there is a cut before each frame, (T,) bool.

    A missed cut spoils an excerpt and a false one only moves it, so any sudden change counts.
    """
    begins = np.zeros(survey.frames, bool)
    if survey.frames < 2:
        return begins
    steps, likeness = survey.scalars["step"][:-1], survey.scalars["likeness"][:-1]
    usual = percentile_filter(steps, _USUAL, _AROUND, mode="mirror")
    is_flat = survey.scalars["flat"]
    is_unlike = (likeness < _MIN_LIKENESS) & ~(is_flat[:-1] | is_flat[1:])
    begins[1:] = is_unlike | (steps > np.maximum(_MIN_JUMP, _JUMP * usual))
    # `cuts` also sees colours, and cuts to a shot with much more motion.
    stands_out = steps > 1.5 * percentile_filter(steps, 50, 2 * cuts.CONTEXT + 1, mode="mirror")
    for frame in (np.flatnonzero(stands_out & ~begins[1:]) + 1).tolist():
        first = max(0, frame - _NEAR)
        near = survey.cells(first, frame + _NEAR).astype(np.float32)
        begins[frame] = cuts.begins_scene(list(near), frame - first)
    return begins
