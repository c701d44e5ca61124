"""Measures the videos from which excerpts are chosen, and keeps the measures for later runs."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path
from uuid import uuid4

from pipelines import params
from pipelines.clips.corpora.source_clips import Frames, SourceClip, Video
from pipelines.clips.excerpts import survey
from pipelines.clips.excerpts.survey import Outline, Piece, Survey
from pipelines.clips.places import Folder
from pipelines.runtime import experiments, placement
from pipelines.runtime.dependencies import fingerprints
from pipelines.runtime.ray.saved_results import SavedResults
from pipelines.runtime.reuse import clip_sources, held_out
from pipelines.runtime.workers import Sink, Worker, run_here
from pipelines.support import layout, settings
from pipelines.support.disk import digests
from pipelines.support.errors import VSRError

SURVEYS = Path(".vsr", "surveys")
"""Keeps the measures of each corpus's videos, 1 kB per frame, so that none is decoded twice."""

_FRAME_SECONDS = 5e-4
_PIXEL_SECONDS = 2e-9
"""Rough seconds to decode and measure a frame and each of its pixels; see `placement`."""
_IMAGE_PIXEL_SECONDS = 3e-8


@contextmanager
def of_corpus(
    root: Path, name: str, corpus: params.Footage, wholes: Sequence[SourceClip]
) -> Iterator[list[tuple[SourceClip, Survey]]]:
    """Yield each of the videos `wholes` with its survey, which is valid inside the block.

    Of two videos that show the same frames, the first keeps them. So the videos that the corpus's
    record does not have yet come last.
    """
    known = {video.name: place for place, video in enumerate(held_out.videos(root, name))}
    clips = sorted(wholes, key=lambda clip: known.get(clip.name, len(known)))
    folder = experiments.original(root) / SURVEYS / name
    identities = _identify(root, corpus, clips)
    locations: dict[str, Video | Frames] = {}
    for clip in clips:
        assert isinstance(clip.location, Video | Frames)
        locations[f"{clip.name} {identities[clip.name]}"] = clip.location
    outlines = SavedResults[Outline](folder, lambda outline: 0)
    if settings.FORCED.get():
        outlines.keep_only([])
    unread = {video: location for video, location in locations.items() if not outlines.has(video)}
    # An outline takes moments, unless its file has to be downloaded.
    is_local = all(isinstance(location.place, Folder) for location in unread.values())
    _run(unread, lambda: survey.outline, outlines, f"split {name}: files", 0 if is_local else None)
    outline_of = dict(zip(locations, outlines.results(locations), strict=True))

    pieces = SavedResults[Piece](folder, lambda piece: len(piece.measures))
    jobs, lengths, seconds = {}, {}, 0.0
    for video, outline in outline_of.items():
        per_pixel = _PIXEL_SECONDS if isinstance(locations[video], Video) else _IMAGE_PIXEL_SECONDS
        per_frame = _FRAME_SECONDS + per_pixel * outline.size[0] * outline.size[1]
        for number, job in enumerate(survey.jobs(locations[video], outline)):
            if not pieces.has(piece := f"{video} {number}"):
                jobs[piece], lengths[piece] = job, outline.stretches[number].frames
                seconds += lengths[piece] * per_frame
    _run(jobs, survey.Surveyor, pieces, f"split {name}", seconds, lengths)

    def load(video: str, number: int) -> Piece:
        for piece in pieces.results([f"{video} {number}"]):
            return piece
        raise VSRError(f"a file in {folder} was damaged or deleted: run the stage again.")

    surveys = {
        video: Survey(outline, partial(load, video)) for video, outline in outline_of.items()
    }
    yield list(zip(clips, surveys.values(), strict=True))
    if not experiments.is_copy(root):  # a trial or a queued experiment shares the folder
        # A fault may have been the disk's or the network's, so the next run tries again.
        sound = {video: each.outline for video, each in surveys.items() if not each.fault}
        parts = [
            f"{video} {n}" for video, each in sound.items() for n in range(len(each.stretches))
        ]
        pieces.keep_only([*sound, *parts])


def _identify(root: Path, corpus: params.Footage, clips: Sequence[SourceClip]) -> dict[str, str]:
    """A digest of each video's bytes and of today's code, by its name.

    It is random for a video in a bucket, whose bytes are not known.
    """
    code = fingerprints.content(fingerprints.STAGES / "split.json", root).decode()
    unsplit = [replace(clip, split="train") for clip in clips]
    identities = {}
    sources = clip_sources.identify_ingested(root, corpus, unsplit, ())[layout.HR]
    for video, source in sources.items():
        is_known = source.digest != clip_sources.UNKNOWN
        identity = code + source.digest if is_known else uuid4().hex
        identities[video] = digests.of_text(identity)[:16]
    return identities


def _run[Job, Result](
    jobs: Mapping[str, Job],
    factory: Callable[[], Worker[Job, Result]],
    sink: Sink[Result],
    label: str,
    seconds: float | None,
    lengths: Mapping[str, int] | None = None,
) -> None:
    """Run jobs that take about `seconds` on one core, on Ray unless they are quicker here."""
    if not jobs:
        return
    if seconds == 0:
        return run_here(jobs, factory, sink, label=label)
    with placement.choose_placement(seconds) as place:
        if place.here:
            run_here(jobs, factory, sink, label=label, lengths=lengths, ahead=True)
        else:
            from pipelines.runtime.ray import pool  # Ray takes a second to import

            pool.run(jobs, factory, sink, label=label, lengths=lengths)
