"""The parts of the stages `split` and `ingest` that serve a corpus with `excerpts`."""

from __future__ import annotations

import logging
from collections import Counter, defaultdict
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import replace
from functools import partial
from pathlib import Path
from uuid import uuid4

from pipelines import params
from pipelines.clips import readers
from pipelines.clips.corpora.source_clips import Frames, SourceClip, Video
from pipelines.clips.excerpts import choice, record, splits, store_record, survey
from pipelines.clips.excerpts.record import Chosen
from pipelines.clips.excerpts.survey import Outline, Piece, Survey
from pipelines.clips.places import Folder
from pipelines.clips.store import Store
from pipelines.runtime import experiments, placement
from pipelines.runtime.dependencies import fingerprints
from pipelines.runtime.ray.saved_results import SavedResults
from pipelines.runtime.reuse import clip_sources, held_out
from pipelines.runtime.workers import Job, Result, Sink, Worker, run_here
from pipelines.support import layout, settings
from pipelines.support.console.notes import briefly, counted
from pipelines.support.disk import digests
from pipelines.support.errors import VSRError
from stages.common import ROOT

log = logging.getLogger("stages.excerpts")

SURVEYS = Path(".vsr", "surveys")
"""Keeps the measures of each corpus's videos, 1 kB per frame, so that none is decoded twice."""

_FRAME_SECONDS = 5e-4
_PIXEL_SECONDS = 2e-9
"""Rough seconds to decode and measure a frame and each of its pixels; see `placement`."""
_IMAGE_PIXEL_SECONDS = 3e-8


def choose(
    name: str, corpus: params.Footage, wholes: Sequence[SourceClip], earlier: list[held_out.Choice]
) -> None:
    """Choose a corpus's excerpts and their splits, and record both in `splits/<name>.json`.

    Args:
        wholes: its videos.
        earlier: the earlier choices of held-out videos, which stay held out.

    Raises:
        VSRError: the footage gives too few excerpts.
    """
    assert corpus.excerpts
    # Of two videos that show the same frames, the first keeps them. So new videos come last.
    before = held_out.videos(ROOT, name)
    known = {video.name: place for place, video in enumerate(before)}
    clips = sorted(wholes, key=lambda c: known.get(c.name, len(known)))
    with ExitStack() as cleanup:
        surveys = _survey(name, corpus, clips, cleanup)
        videos = choice.choose(list(zip(clips, surveys, strict=True)), corpus.excerpts, before)
    for video in videos:
        if not video.excerpts:
            log.warning("%s gives no excerpt: %s.", video.file, video.why_none())
        elif video.fault:
            log.warning("%s: a part of it is left out: %s", video.file, video.fault)
    if not any(video.excerpts for video in videos):
        raise VSRError(
            f"no video in {corpus.source} gives an excerpt of {corpus.excerpts.frames} frames, for "
            "the reasons above: add other videos, or lower `excerpts.frames`."
        )
    recorded = held_out.recorded(corpus, earlier)
    held = splits.hold_out(corpus, videos, recorded.clips if recorded else None)
    if recorded and (moved := sorted(recorded.clips.keys() - held.keys())):
        log.warning("%s: other videos are held out in place of %s.", name, briefly(moved))
    held_out.write(
        ROOT, name, held_out.Choice(clips=dict(held), hold_out=corpus.hold_out or {}), videos
    )
    _summarise(name, corpus, videos, splits.assign(corpus, videos, held))


def _summarise(
    name: str,
    corpus: params.Footage,
    videos: Sequence[Chosen],
    assigned: Mapping[str, params.Split],
) -> None:
    file = held_out.file_of(name)
    for risk in splits.risks(corpus, assigned):
        log.warning(
            "%s: %s. Add videos, and empty `clips` in %s to choose again.", name, risk, file
        )
    if dropped := record.describe_dropped(videos):
        log.info("split %s: frames left out: %s.", name, dropped)
    used = sum(bool(video.excerpts) for video in videos)
    counts = ", ".join(
        f"{count} {split}" for split, count in Counter(assigned.values()).most_common()
    )
    log.info(
        f"split {name}: {counted(len(assigned), 'excerpt')} ({counts}) from {used} of "
        f"{counted(len(videos), 'video')}; commit {file}."
    )


def _survey(
    name: str, corpus: params.Footage, clips: Sequence[SourceClip], cleanup: ExitStack
) -> list[Survey]:
    """Survey each video, or take its survey from an earlier run. They are valid until `cleanup`."""
    folder = experiments.original(ROOT) / SURVEYS / name
    identities = _identify(corpus, clips)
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
    if not experiments.is_copy(
        ROOT
    ):  # a trial or a queued experiment shares the workspace's folder
        # A fault may have been the disk's or the network's, so the next run tries again.
        sound = {video: each.outline for video, each in surveys.items() if not each.fault}
        parts = [
            f"{video} {n}" for video, each in sound.items() for n in range(len(each.stretches))
        ]
        cleanup.callback(pieces.keep_only, [*sound, *parts])
    return list(surveys.values())


def _identify(corpus: params.Footage, clips: Sequence[SourceClip]) -> dict[str, str]:
    """A digest of each video's bytes and of today's code, by its name.

    It is random for a video in a bucket, whose bytes are not known.
    """
    code = fingerprints.content(fingerprints.STAGES / "split.json", ROOT).decode()
    unsplit = [replace(clip, split="train") for clip in clips]
    identities = {}
    for video, source in clip_sources.identify_ingested(ROOT, corpus, unsplit, ())[
        layout.HR
    ].items():
        is_known = source.digest != clip_sources.UNKNOWN
        identity = code + source.digest if is_known else uuid4().hex
        identities[video] = digests.of_text(identity)[:16]
    return identities


def _run(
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


def describe(name: str, corpus: params.Footage, clips: Sequence[SourceClip]) -> dict[str, object]:
    """The metadata of the HR store with a corpus's excerpts, `clips`: how these were chosen."""
    risks = splits.risks(corpus, {clip.name: clip.split for clip in clips})
    wholes = readers.list_clips(corpus, ROOT)
    return {
        store_record.KEY: store_record.make(wholes, held_out.videos(ROOT, name), risks).model_dump()
    }


def report_conversions(name: str, store: Store) -> None:
    """Say which videos of an ingested corpus were converted, beyond being resized and cropped."""
    videos: defaultdict[str, dict[str, None]] = defaultdict(dict)
    for clip in store.clips.values():
        for conversion in clip.attributes.parameters["conversions"]:
            if not conversion.startswith(("downscaled", "cropped")):
                videos[conversion][clip.attributes.source] = None
    for conversion, files in videos.items():
        log.info("ingest %s: %s: %s.", name, conversion, briefly(list(files)))
