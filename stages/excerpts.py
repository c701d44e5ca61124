"""The parts of the stages `split` and `ingest` that serve a corpus with `excerpts`."""

from __future__ import annotations

import logging
from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence

from pipelines import params
from pipelines.clips import readers
from pipelines.clips.corpora.source_clips import SourceClip
from pipelines.clips.excerpts import choice, record, splits, store_record
from pipelines.clips.excerpts.record import Chosen
from pipelines.clips.store import Store
from pipelines.runtime.reuse import held_out, surveys
from pipelines.support.console.notes import briefly, counted
from pipelines.support.errors import VSRError
from stages.common import ROOT

log = logging.getLogger("stages.excerpts")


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
    before = held_out.videos(ROOT, name)
    with surveys.of_corpus(ROOT, name, corpus, wholes) as surveyed:
        videos = choice.choose(surveyed, corpus.excerpts, before)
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
