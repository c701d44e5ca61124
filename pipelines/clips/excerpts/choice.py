"""Spreads each video's excerpts over its shots, and leaves out material that was shown before.

A video's excerpts depend only on itself and on the videos before it. So a video that is appended
changes no other's excerpts, unless it dwarfs them. A higher `per_video` keeps the excerpts of a lower one.
"""

from __future__ import annotations

import logging
from bisect import bisect_right
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from itertools import chain, groupby, islice
from typing import cast

import numpy as np

from pipelines.clips.corpora.source_clips import SourceClip
from pipelines.clips.excerpts import framing, shots
from pipelines.clips.excerpts.neighbours import Neighbours
from pipelines.clips.excerpts.record import (
    REASONS,
    Chosen,
    Dropped,
    Excerpt,
    Position,
    Reason,
    Treatment,
)
from pipelines.clips.excerpts.shots import Label, Look, Shots
from pipelines.clips.excerpts.survey import Survey
from pipelines.clips.repeats import DESCRIPTOR, MIN_SIMILARITY
from pipelines.params import Excerpts
from pipelines.support.excerpt_names import clip_name

log = logging.getLogger(__name__)

_SAFETY = 8
"""The frames that an excerpt keeps away from dropped material, if its shot has them to spare."""
_CLOSER = 0.5
"""A repeated excerpt's ends are this much closer to earlier frames than to each other."""


@dataclass(frozen=True)
class _Candidate:
    """A possible excerpt: some `images` of the video numbered `video`.

    `frames` has the first frame of each, and `shot_start` is that of their shot.
    """

    video: int
    images: range
    frames: list[int]
    shot_start: int
    look: Look
    verdict: framing.Verdict


def _warn(excerpt: str, reason: str) -> None:
    log.warning("The excerpt %s is given up: %s.", excerpt, reason)


def choose(
    videos: Sequence[tuple[SourceClip, Survey]],
    settings: Excerpts,
    earlier: Sequence[Chosen] = (),
    give_up: Callable[[str, str], None] = _warn,
) -> list[Chosen]:
    """Choose the excerpts of each video. Of two that show the same frames, the first keeps them.

    `earlier` is the last choice, whose `inherited` excerpts stay. For each that cannot, `give_up`
    is called with its name and the reason.
    """
    surveys = [survey for _, survey in videos]
    limits = framing.limits(settings, max((min(each.outline.size) for each in surveys), default=0))
    by_name = {video.name: video.inherited or [] for video in earlier}
    inherited = [by_name.get(clip.name, []) for clip, _ in videos]
    labels, queues = [], []
    for number, survey in enumerate(surveys):
        found = shots.find(survey, settings, limits)
        survey.release()
        labels.append(found)
        queues.append(_candidates(number, found, inherited[number]))
    kept: list[list[_Candidate]] = [[] for _ in videos]
    # Each round reads all descriptors once. Only a video that lost candidates needs another.
    batch = settings.per_video
    while candidates := _next_candidates(queues, kept, settings.per_video, batch):
        for candidate, is_repeated in zip(candidates, _repeated(candidates, surveys), strict=True):
            images = candidate.images
            if len(kept[candidate.video]) == settings.per_video:
                continue
            if is_repeated:
                labels[candidate.video].labels[images.start : images.stop] = Label.REPEATED
            else:
                kept[candidate.video].append(candidate)
        batch *= 4
    chosen = []
    for (clip, survey), found, own, starts in zip(videos, labels, kept, inherited, strict=True):
        sound = [start for start in starts if _is_still_sound(clip.name, found, start, give_up)]
        excerpts = [_excerpt(survey, each) for each in sorted(own, key=lambda c: c.frames)]
        chosen.append(
            Chosen(
                name=clip.name,
                file=clip.source,
                frames=survey.frames,
                excerpts=excerpts,
                inherited=sound or None,
                dropped=_dropped(survey, found),
                fault=survey.fault,
            )
        )
    return chosen


def _next_candidates(
    queues: Sequence[Iterator[_Candidate]],
    kept: Sequence[list[_Candidate]],
    wanted: int,
    batch: int,
) -> list[_Candidate]:
    """Take up to `batch` candidates of each video that has fewer than `wanted` excerpts."""
    candidates: list[_Candidate] = []
    for queue, starts in zip(queues, kept, strict=True):
        if len(starts) < wanted:
            candidates += islice(queue, batch)
    return candidates


def _candidates(video: int, found: Shots, inherited: Sequence[int]) -> Iterator[_Candidate]:
    """Yield a video's possible excerpts, which share no frame, in the order of preference."""
    is_taken = np.zeros(len(found.labels), bool)
    former = (_image_at(found, inherited[number]) for number in _spread(len(inherited)))
    # The places are listed first, because `choose` labels repeated images between two candidates.
    for start in chain(former, list(_places(found))):
        look = _look_at(found, start)
        if look is None or _objection(found, start) or is_taken[start:][: look.length].any():
            continue
        verdict = look.verdict(start)
        assert verdict
        is_taken[start : start + look.length] = True
        images = range(start, start + look.length)
        frames = found.firsts[images].tolist()
        yield _Candidate(video, images, frames, found.start_of_shot(start), look, verdict)


def _image_at(found: Shots, frame: int) -> int:
    return int(found.firsts.searchsorted(frame, "right")) - 1


def _look_at(found: Shots, image: int) -> Look | None:
    """The look of the shot that has an image; None if that shot cannot give an excerpt there."""
    place = bisect_right(found.looks, image, key=lambda look: look.images.start) - 1
    return found.looks[place] if place >= 0 and image in found.looks[place].images else None


def _objection(found: Shots, start: int) -> Reason | None:
    """Why no excerpt may begin at an image; None if one may."""
    look = _look_at(found, start)
    images = slice(start, start + (look.length if look else 1))
    if label := found.labels[images].max(initial=Label.USABLE):
        return _reason(Label(label))
    if look is None or images.stop > look.images.stop:
        return "short"
    if np.ptp(found.shot[images]):
        return "uneven"
    return None if look.verdict(start) else "soft"


def _is_still_sound(
    video: str, found: Shots, frame: int, give_up: Callable[[str, str], None]
) -> bool:
    """Whether an inherited excerpt may stay. If not, `give_up` is told why."""
    image = _image_at(found, frame)
    reason = _objection(found, image) or (None if found.firsts[image] == frame else "copy")
    if reason:
        give_up(clip_name(video, frame), REASONS[reason])
    return reason is None


def _places(found: Shots) -> Iterator[int]:
    """Yield the first images of a video's excerpts.

    Every shot comes once before any comes twice, and any first few are spread over the video.
    """
    runs = [(run, look) for look in found.looks for run in found.runs(Label.USABLE, look.images)]
    waiting: deque[Iterator[int]] = deque()
    for run, look in (runs[number] for number in _spread(len(runs))):
        waiting.append(_starts(run, found.labels, look.length))
    while waiting:
        starts = waiting.popleft()
        if (start := next(starts, None)) is not None:
            yield start
            waiting.append(starts)


def _starts(run: range, labels: np.ndarray, length: int) -> Iterator[int]:
    """The first images of the excerpts that fit into a run, beginning in its middle."""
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


def _position(survey: Survey, frame: int) -> Position:
    has_stamp = survey.outline.has_stamps and not survey.damaged[frame]
    return Position(frame=frame, stamp=survey.scalars["stamp"][frame] if has_stamp else None)


def _excerpt(survey: Survey, candidate: _Candidate) -> Excerpt:
    look, verdict, first = candidate.look, candidate.verdict, candidate.frames[0]
    picks = [frame - first for frame in candidate.frames]
    treatment = Treatment(
        picks=picks if picks[-1] >= len(picks) else None,
        picture=look.picture,
        side=verdict.side,
        too_large_for=verdict.too_large_for,
        measures=verdict.measures,
    )
    start = _position(survey, first).model_dump()
    return Excerpt(**start, interlacing=look.interlacing, treatment=treatment)


def _reason(label: Label) -> Reason:
    return cast(Reason, label.name.lower())


def _dropped(survey: Survey, found: Shots) -> dict[Reason, Dropped]:
    """Count the dropped frames. A copy has the label of its image, unless that is usable."""
    dropped: dict[Reason, Dropped] = {}
    holds = np.diff(found.firsts)
    for label in map(Label, np.unique(found.labels[found.labels != Label.USABLE])):
        longest = max(found.runs(label), key=len)
        example = _position(survey, int(found.firsts[longest[len(longest) // 2]]))
        frames = holds[found.labels == label].sum()
        dropped[_reason(label)] = Dropped(frames=frames, example=example)
    held = np.flatnonzero((found.labels == Label.USABLE) & (holds > 1))
    if len(held):
        example = _position(survey, int(found.firsts[held[len(held) // 2]]) + 1)
        dropped["copy"] = Dropped(frames=(holds[held] - 1).sum(), example=example)
    return dropped
