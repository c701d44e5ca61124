"""Divides a surveyed video into shots, and says of each image why it is unusable, if it is.

An *image* is a frame with the copies that follow it; see `timing`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from enum import IntEnum
from functools import partial
from itertools import pairwise

import numpy as np
from numpy.lib.stride_tricks import sliding_window_view
from scipy.ndimage import maximum_filter, percentile_filter

from pipelines.clips import cuts
from pipelines.clips.excerpts import bars, framing, timing, transitions
from pipelines.clips.excerpts.measures import AHEAD, SAMPLING
from pipelines.clips.excerpts.record import span
from pipelines.clips.excerpts.survey import Survey
from pipelines.clips.excerpts.thresholds import thresholds
from pipelines.clips.video import fields
from pipelines.clips.video.fields import Fields
from pipelines.params import Excerpts


class Label(IntEnum):
    """What an image is. `record.REASONS` has the words for all but `USABLE`."""

    USABLE = 0
    TRANSITION = 1
    FLAT = 2
    FROZEN = 3
    REPEATED = 4
    SHORT = 5
    DAMAGED = 6
    DOUBTFUL = 7
    SOFT = 8
    NOISY = 9
    BLOCKY = 10
    SMALL = 11
    UNEVEN = 12


_FAILURES = np.array([Label.SOFT, Label.NOISY, Label.BLOCKY])
"""The label for each of `quality.MEASURES`."""
_NEAR_BEST = 0.7
"""An image is dropped if it is sound only below this share of the size of its shot's best excerpt."""
_MOST = 2 / 3
_FAST = 22
"""A larger step, in 8-bit levels, is motion that may blur the picture."""
_AROUND = 25
_USUAL = 70
"""The usual step is this percentile of the `_AROUND` steps, of which a third can be a new image."""
_JUMP = 2.2
"""A step that is this many times the usual one is a cut, a flash, or a gap in the recording."""
_MIN_JUMP = 1.5
"""Keyframes change a quiet scene by up to this many 8-bit levels."""
_MIN_LIKENESS = 0.3
"""Successive frames that correlate less are of two shots, or move too fast to help each other."""
_POP = 4.0
_MIN_POP = 24.0
"""A part of the image has a cut, as where a caption appears, if a cell changes by so many 8-bit
levels, and `_POP` times as much as any does in the frames around."""
_QUIET = 0.025
"""Next to frozen frames, a step is no motion under this share of `min_motion`."""
_SPARE = 4
"""A run needs this many frames more than an excerpt to keep doubtful ones."""
_NEAR = cuts.CONTEXT * cuts.MAX_HOLD + 1
"""The frames on each side that `cuts.begins_scene` looks at."""


@dataclass(frozen=True)
class Look:
    """What the excerpts of a shot have in common, and how good each of its images is.

    Attributes:
        images: the numbers of its images.
        length: how many of them an excerpt takes.
        picture: the part of its frames between their bars; None if they have none.
        sizes, samples: the quality of its samples, and the sample that stands for each image.
    """

    images: range
    length: int
    interlacing: Fields | None
    picture: bars.Picture | None
    sizes: framing.Sizes
    samples: np.ndarray

    def verdict(self, start: int) -> framing.Verdict | None:
        """The largest size at which the excerpt from the image `start` on is sound, if any."""
        return self.sizes.largest(self.samples[start - self.images.start :][: self.length])


@dataclass(frozen=True)
class Shots:
    """The images of a video.

    Attributes:
        firsts: (N + 1,) the first frame of each image, and the number of frames.
        labels: (N,) what each is.
        shot: (N,) a number that rises at each cut.
        looks: those of the shots that have usable images, in order.
    """

    firsts: np.ndarray
    labels: np.ndarray
    shot: np.ndarray
    looks: list[Look]

    def runs(self, label: Label, among: range | None = None) -> Iterator[range]:
        """Yield the longest ranges of images that have a label, and no cut."""
        among = range(len(self.labels)) if among is None else among
        part = slice(among.start, among.stop)
        changes = (np.diff(self.labels[part]) != 0) | (np.diff(self.shot[part]) != 0)
        edges = [among.start, *(np.flatnonzero(changes) + 1 + among.start).tolist(), among.stop]
        for start, stop in pairwise(edges):
            if start < stop and self.labels[start] == label:
                yield range(start, stop)

    def start_of_shot(self, image: int) -> int:
        """The first frame after the last cut or sure transition before an image."""
        while (
            image
            and self.shot[image - 1] == self.shot[image]
            and self.labels[image - 1] != Label.TRANSITION
        ):
            image -= 1
        return int(self.firsts[image])


def find(survey: Survey, settings: Excerpts, limits: framing.Limits) -> Shots:
    """Find the cuts of a video, and label its images.

    No image is labelled `REPEATED` here, because that also depends on other videos.
    """
    scalars = survey.scalars
    bounds = thresholds(settings)
    is_flat = scalars["contrast"] < bounds.min_contrast
    is_copy = timing.copies(scalars["step"], scalars["peak"], bounds.min_motion)
    is_frozen = _frozen(survey, is_copy, bounds.min_motion)
    is_copy &= ~is_frozen & ~survey.damaged
    begins = _begins_shot(survey, np.flatnonzero(~is_copy), is_flat)
    shot = np.cumsum(begins, dtype=np.int32)
    interlacing = _interlacing(survey, begins)
    # Telecine repeats fields, and undoing it needs every frame.
    is_telecine = np.array([bool(each and each.telecine) for each in interlacing])[shot]
    firsts = np.flatnonzero(~is_copy | begins | is_telecine)

    labels = np.full(len(firsts), Label.USABLE, np.uint8)
    labels[is_frozen[firsts]] = Label.FROZEN
    cells = partial(_cells, survey, firsts)
    blends = transitions.find(scalars["detail"][firsts], _unexplained(scalars, firsts), cells)
    labels[blends.sure] = Label.TRANSITION
    labels[is_flat[firsts]] = Label.FLAT
    labels[survey.damaged[firsts]] = Label.DAMAGED
    shots = Shots(np.append(firsts, survey.frames), labels, shot[firsts], [])

    pictures = list(_pictures(shots, scalars))
    of_video = _of_most([scalars["quality"][samples] for _, samples, _ in pictures])
    for run, samples, picture in pictures:
        woven = interlacing[shot[firsts[run.start]]]
        length = span(settings.frames, bool(woven and woven.telecine))
        size = tuple(scalars["size"][samples[0]].tolist())
        own = min(framing.scaled(picture[2:], survey.outline.pixel_aspect, None))
        if own < limits.picture or len(run) < length:
            labels[run.start : run.stop] = Label.SMALL if own < limits.picture else Label.SHORT
            continue
        measured = scalars["quality"][samples].astype(np.float32)
        nearest = np.searchsorted((samples[1:] + samples[:-1]) / 2, firsts[run.start : run.stop])
        is_fast = scalars["step"][np.minimum(samples, firsts[run.stop - 1] - 1)] > _FAST
        sizes = framing.sizes(measured, is_fast, of_video, own, settings, limits)
        cropped = None if picture[2:] == size else picture
        shots.looks.append(Look(run, length, woven, cropped, sizes, nearest))
    for look in shots.looks:
        _drop_unsound(labels[look.images.start : look.images.stop], look)
        for run in list(shots.runs(Label.USABLE, look.images)):
            images = slice(run.start, run.stop)
            labels[images][_doubtful(blends.fits[images], look.length)] = Label.DOUBTFUL
        _drop_short(shots, look, Label.SHORT)
        for run in list(shots.runs(Label.USABLE, look.images)):
            _cut_where_uneven(shots, run, look.length, survey, bounds.max_jitter)
        _drop_short(shots, look, Label.UNEVEN)
    return shots


def _frozen(survey: Survey, is_copy: np.ndarray, min_motion: float) -> np.ndarray:
    """Whether each frame is in a still image, given whether it is a copy of the one before."""
    scalars = survey.scalars
    is_frozen = np.zeros(survey.frames, bool)
    for start, stop in timing.runs((scalars["motion"] < min_motion) & ~survey.damaged):
        is_frozen[start : stop + AHEAD] = True
    # A still image goes on while only a caption fades on it, or a codec refines it.
    is_quiet = (scalars["step"] < _QUIET * min_motion) & (scalars["peak"] < min_motion)
    for start, stop in timing.runs(is_quiet & ~survey.damaged):
        is_frozen[start:stop] |= is_frozen[start:stop].any()
        # A drawing that is held begins and ends abruptly, and real motion does not.
        if stop - start >= cuts.MAX_HOLD and start and stop < survey.frames:
            ends = scalars["peak"][[start - 1, stop]]
            is_frozen[start : stop + 1] |= ends.min() > _POP * min_motion
    for start, stop in timing.runs(is_copy):
        if stop - start >= cuts.MAX_HOLD:
            is_frozen[start - 1 : stop] = True
    return is_frozen


def _cells(survey: Survey, firsts: np.ndarray, start: int, stop: int) -> np.ndarray:
    """Like `Survey.cells`, for the images that begin at the frames `firsts`."""
    frames = firsts[start:stop]
    return np.asarray(survey.cells(frames[0], frames[-1] + 1)[frames - frames[0]])


def _unexplained(scalars: np.ndarray, frames: np.ndarray) -> np.ndarray:
    """The change that is no motion, up to the sample before and after each of some frames; (2, N)."""
    after = np.cumsum(scalars["unexplained"], dtype=float)
    since = np.concatenate([np.zeros(SAMPLING), after])
    return np.array([since[frames], after[frames]])


def _interlacing(survey: Survey, begins: np.ndarray) -> list[Fields | None]:
    """How each shot is interlaced. If its frames do not tell, the video's do, and else the tag."""
    compared = survey.scalars["fields"].astype(np.float32)
    edges = [0, *np.flatnonzero(begins).tolist(), survey.frames]
    # A shot's last row compares it with the next shot.
    of_shots = [compared[start:stop][:-1] for start, stop in pairwise(edges)]
    tagged = Fields("auto") if survey.outline.tagged_interlaced else None
    usual = fields.judge(np.concatenate(of_shots), tagged)
    return [fields.judge(rows, usual) for rows in of_shots]


def _pictures(
    shots: Shots, scalars: np.ndarray
) -> Iterator[tuple[range, np.ndarray, bars.Picture]]:
    """Yield each usable run with the frames that are its samples, and its picture.

    A run without a sample is labelled `SHORT`.
    """
    sampled = np.flatnonzero(scalars["is_sample"])
    samples_of = {}
    for run in list(shots.runs(Label.USABLE)):
        start, stop = sampled.searchsorted(shots.firsts[[run.start, run.stop]])
        if start < stop:
            samples_of[run] = sampled[start:stop]
        else:
            shots.labels[run.start : run.stop] = Label.SHORT
    found = bars.of_shots([scalars["margins"][each] for each in samples_of.values()])
    for (run, samples), lines in zip(samples_of.items(), found, strict=True):
        yield run, samples, bars.inside(lines, scalars["size"][samples[0]].tolist())


def _of_most(measured: list[np.ndarray]) -> np.ndarray:
    """The measures that `_MOST` of the samples of some shots do not exceed."""
    samples = np.concatenate(measured) if measured else np.zeros(1)
    return np.asarray(np.quantile(samples, _MOST, axis=0, method="higher"), np.float32)


def _drop_unsound(labels: np.ndarray, look: Look) -> None:
    """Label those images of a shot that are sound at no size, or only at a much smaller one than others."""
    fails = look.sizes.fails[look.samples]
    sides = np.where(fails.any(2), 0, look.sizes.sides)
    best = sliding_window_view(sides, look.length, axis=0).min(-1).max()
    is_allowed = np.array(look.sizes.sides) >= _NEAR_BEST * best
    is_unsound = ~sides[:, is_allowed].any(1)
    labels[is_unsound] = _FAILURES[fails[is_unsound][:, is_allowed].sum(1).argmax(1)]


def _drop_short(shots: Shots, look: Look, label: Label) -> None:
    for run in list(shots.runs(Label.USABLE, look.images)):
        if len(run) < look.length:
            shots.labels[run.start : run.stop] = label


def _cut_where_uneven(
    shots: Shots, run: range, length: int, survey: Survey, max_jitter: float
) -> None:
    """Put cuts into a run, so that any `length` images between two are evenly spaced."""
    firsts = shots.firsts[run.start : run.stop]
    stamps = survey.scalars["stamp"][firsts] if survey.outline.has_stamps else None
    steps = survey.scalars["step"][shots.firsts[run.start + 1 : run.stop + 1] - 1]
    begins = np.zeros(len(run), bool)
    last_cut = 0
    is_uneven = timing.uneven(firsts, stamps, steps, length, max_jitter)
    for start in np.flatnonzero(is_uneven).tolist():
        if start >= last_cut:
            last_cut = start + length - 1
            begins[last_cut] = True
    shots.shot[run.start : run.stop] += np.cumsum(begins, dtype=np.int32)
    shots.shot[run.stop :] += np.count_nonzero(begins)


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


def _begins_shot(survey: Survey, firsts: np.ndarray, is_flat: np.ndarray) -> np.ndarray:
    """Whether the picture or the stream breaks before each frame, (T,) bool."""
    scalars = survey.scalars
    begins = np.zeros(survey.frames, bool)
    if len(firsts) < 2:
        return begins
    lasts = firsts[1:] - 1
    cells = partial(_cells, survey, firsts)
    begins[firsts[1:]] = _is_cut(scalars[lasts], is_flat[lasts] | is_flat[lasts + 1], cells)
    begins[1:] |= np.diff(scalars["size"], axis=0).any(1)
    if not survey.outline.has_stamps:  # else `timing.uneven` sees every gap
        begins |= timing.restarts(scalars["stamp"])
    return begins


def _is_cut(
    lasts: np.ndarray, is_flat: np.ndarray, cells: Callable[[int, int], np.ndarray]
) -> np.ndarray:
    """Whether a cut follows each image, given the measures of its last frame.

    A missed cut spoils an excerpt and a false one only moves it, so any sudden change counts.
    """
    steps, peaks = lasts["step"], lasts["peak"]
    usual = percentile_filter(steps, _USUAL, _AROUND, mode="mirror")
    is_cut = (lasts["likeness"] < _MIN_LIKENESS) & ~is_flat
    is_cut |= steps > np.maximum(_MIN_JUMP, _JUMP * usual)
    others = maximum_filter(peaks, footprint=[1, 1, 1, 0, 1, 1, 1], mode="mirror")
    is_cut |= peaks > np.maximum(_MIN_POP, _POP * others)
    # `cuts` also sees colours, and cuts to a shot with much more motion.
    stands_out = steps > 1.5 * percentile_filter(steps, 50, 2 * cuts.CONTEXT + 1, mode="mirror")
    for image in (np.flatnonzero(stands_out & ~is_cut) + 1).tolist():
        first = max(0, image - _NEAR)
        near = cells(first, image + _NEAR).astype(np.float32)
        is_cut[image - 1] = cuts.begins_scene(list(near), image - first)
    return np.asarray(is_cut)
