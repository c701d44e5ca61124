"""Spreads each video's excerpts over its shots, and leaves out material that was shown before.

A video's excerpts depend only on itself and on the videos before it. So a video that is appended
changes no other's excerpts. A higher `per_video` keeps the excerpts of a lower one.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import groupby, islice
from typing import cast

import numpy as np

from pipelines.clips.corpora.source_clips import SourceClip
from pipelines.clips.excerpts import shots
from pipelines.clips.excerpts.neighbours import Neighbours
from pipelines.clips.excerpts.record import Chosen, Dropped, Position, Reason, span
from pipelines.clips.excerpts.shots import Label
from pipelines.clips.excerpts.survey import Survey
from pipelines.clips.repeats import DESCRIPTOR, MIN_SIMILARITY
from pipelines.params import Excerpts

SMALLEST = 32
"""The least height and width of a video, in pixels."""

_SAFETY = 8
"""The frames that an excerpt keeps away from dropped material, if its shot has them to spare."""
_CLOSER = 0.5
"""A repeated excerpt's ends are this much closer to earlier frames than to each other."""


@dataclass(frozen=True)
class _Candidate:
    """A possible excerpt: the `frames` of the video numbered `video`, and where their shot starts."""

    video: int
    frames: range
    shot_start: int


def choose(videos: Sequence[tuple[SourceClip, Survey]], settings: Excerpts) -> list[Chosen]:
    """Choose the excerpts of each video. Of two that show the same frames, the first keeps them."""
    surveys = [survey for _, survey in videos]
    labels, queues = [], []
    for number, survey in enumerate(surveys):
        length = span(settings.frames, bool(survey.interlacing and survey.interlacing.telecine))
        found = shots.find(survey, length)
        survey.release()
        labels.append(found)
        is_large = min(survey.outline.size) >= SMALLEST
        queues.append(_candidates(number, found, length) if is_large else iter(()))
    kept: list[list[int]] = [[] for _ in videos]
    # Each round reads all descriptors once. Only a video that lost candidates needs another.
    batch = settings.per_video
    while candidates := _next_candidates(queues, kept, settings.per_video, batch):
        for candidate, is_repeated in zip(candidates, _repeated(candidates, surveys), strict=True):
            frames = candidate.frames
            if len(kept[candidate.video]) == settings.per_video:
                continue
            if is_repeated:
                labels[candidate.video].labels[frames.start : frames.stop] = Label.REPEATED
            else:
                kept[candidate.video].append(frames.start)
        batch *= 4
    return [
        _record(clip, survey, found, sorted(starts))
        for (clip, survey), found, starts in zip(videos, labels, kept, strict=True)
    ]


def _next_candidates(
    queues: Sequence[Iterator[_Candidate]], kept: Sequence[list[int]], wanted: int, batch: int
) -> list[_Candidate]:
    """Take up to `batch` candidates of each video that has fewer than `wanted` excerpts."""
    candidates: list[_Candidate] = []
    for queue, starts in zip(queues, kept, strict=True):
        if len(starts) < wanted:
            candidates += islice(queue, batch)
    return candidates


def _candidates(video: int, found: shots.Shots, length: int) -> Iterator[_Candidate]:
    """Yield a video's possible excerpts, which share no frame, in the order of preference.

    Every shot comes once before any comes twice, and any first few are spread over the video.
    """
    runs = list(found.runs(Label.USABLE))
    waiting: deque[tuple[int, Iterator[int]]] = deque()
    for run in (runs[number] for number in _spread(len(runs))):
        waiting.append((found.start_of_shot(run.start), _starts(run, found.labels, length)))
    while waiting:
        shot_start, starts = waiting.popleft()
        if (start := next(starts, None)) is not None:
            yield _Candidate(video, range(start, start + length), shot_start)
            waiting.append((shot_start, starts))


def _starts(run: range, labels: np.ndarray, length: int) -> Iterator[int]:
    """The first frames of the excerpts that fit into a run, beginning in its middle."""
    follows_dropped = run.start > 0 and labels[run.start - 1] != Label.USABLE
    precedes_dropped = run.stop < len(labels) and labels[run.stop] != Label.USABLE
    spare = (len(run) - length) // max(1, int(follows_dropped) + int(precedes_dropped))
    start = run.start + min(_SAFETY, spare) * int(follows_dropped)
    room = run.stop - min(_SAFETY, spare) * int(precedes_dropped) - start
    count = room // length
    places = [start + ((2 * n + 1) * room // count - length) // 2 for n in _spread(count)]
    return iter(places)


def _spread(count: int) -> Iterator[int]:
    """Yield the numbers below `count`: the middle one, then the middles of both halves, and so on."""
    parts = deque([range(count)])
    while parts:
        if part := parts.popleft():
            middle = len(part) // 2
            yield part[middle]
            parts += part[:middle], part[middle + 1 :]


def _repeated(candidates: Sequence[_Candidate], surveys: Sequence[Survey]) -> np.ndarray:
    """Whether each candidate was shown before, in an earlier video or before its own shot.

    Both its first and its last frame must have a copy. A fixed camera makes many similar frames, so
    a copy must also be closer than the candidate's own motion.
    """
    ends = np.concatenate(
        [
            _ends(list(of_video), surveys[video])
            for video, of_video in groupby(candidates, lambda candidate: candidate.video)
        ]
    )
    # These have two rows for each candidate, one for each of its ends.
    sought = ends.reshape(-1, DESCRIPTOR)
    videos = np.repeat([candidate.video for candidate in candidates], 2)
    shot_starts = np.repeat([candidate.shot_start for candidate in candidates], 2)
    similarity = np.zeros(len(sought), np.float32)
    neighbours = Neighbours(sought)
    for number, survey in enumerate(surveys[: videos[-1] + 1]):
        for first, descriptors in survey.descriptors():
            rows = neighbours.of(descriptors)
            rows = rows[videos[rows] >= number]
            limits = np.where(videos[rows] == number, shot_starts[rows], survey.frames)
            is_earlier = first + np.arange(len(descriptors)) < limits[:, None]
            best = (sought[rows] @ descriptors.T).max(-1, where=is_earlier, initial=0)
            similarity[rows] = np.maximum(similarity[rows], best)
        survey.release()
    # Between unit vectors, the squared distance is 2 - 2 * their similarity.
    own_motion = 1 - (ends[:, 0] * ends[:, 1]).sum(-1)
    worse = similarity.reshape(-1, 2).min(-1)
    return np.asarray((worse >= MIN_SIMILARITY) & (1 - worse < _CLOSER**2 * own_motion))


def _ends(candidates: Sequence[_Candidate], survey: Survey) -> np.ndarray:
    """The descriptors of the first and the last frame of one video's candidates, (N, 2, 144)."""
    ends = np.zeros((len(candidates), 2, DESCRIPTOR), np.float32)
    # In the order of the frames, each piece of the survey is loaded once.
    for row in np.argsort([candidate.frames[0] for candidate in candidates]):
        frames = candidates[row].frames
        ends[row] = survey.descriptor(frames[0]), survey.descriptor(frames[-1])
    survey.release()
    return ends


def _record(clip: SourceClip, survey: Survey, found: shots.Shots, starts: list[int]) -> Chosen:
    def position(frame: int) -> Position:
        has_stamp = survey.outline.has_stamps and not survey.damaged[frame]
        return Position(frame=frame, stamp=survey.scalars["stamp"][frame] if has_stamp else None)

    dropped = {}
    for label in Label:
        runs = list(found.runs(label))
        if runs and label != Label.USABLE:
            longest = max(runs, key=len)
            example = position(longest[len(longest) // 2])
            reason = cast(Reason, label.name.lower())
            dropped[reason] = Dropped(frames=sum(map(len, runs)), example=example)
    fault = survey.fault
    if fault is None and min(survey.outline.size) < SMALLEST:
        fault, dropped = f"its frames have fewer than {SMALLEST} pixels on a side", {}
    return Chosen(
        name=clip.name,
        file=clip.source,
        frames=survey.frames,
        excerpts=[position(start) for start in starts],
        dropped=dropped,
        field_order=survey.interlacing.order if survey.interlacing else None,
        telecine=bool(survey.interlacing and survey.interlacing.telecine),
        fault=fault,
    )
