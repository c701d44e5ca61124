"""Judges the excerpts of releases 0.10 and 0.11, and replaces only those of videos with an unsound one.

The stage `split` would also add the excerpts that were overlooked then, and so retrain networks
whose clips are all sound.
"""

from __future__ import annotations

import math
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from pipelines.clips import readers
from pipelines.clips.corpora.source_clips import SourceClip
from pipelines.clips.excerpts import choice, splits
from pipelines.clips.excerpts.record import REASONS, Chosen, Excerpt
from pipelines.clips.store import MANIFEST, Store
from pipelines.graph.kinds.ingest import HR, INGEST
from pipelines.graph.kinds.split import SPLIT
from pipelines.params import Footage, Params
from pipelines.runtime.dvc import lockfile, releases
from pipelines.runtime.reuse import held_out, surveys, unsound, workspace
from pipelines.support.errors import VSRError
from pipelines.support.excerpt_names import clip_name, video_and_frame
from pipelines.tools.migration import corpus_records, corrections, wrong_clips

_BARS = re.compile(r"black bars cropped, leaving (\d+)x(\d+)")
"""The conversion with which release 0.10 described the picture between the bars."""
_SAME_SIDE = 0.05
"""Two pictures between bars are the same if their sides differ by at most this share."""
_TOO_LARGE_FOR = {"sharpness": "soft", "noise": "noisy", "blockiness": "blocky"}


def replace(root: Path, loaded: Params, release: str | None) -> None:
    """Correct the files in `splits/`, and note the unsound excerpts for the plan of the next run.

    This decodes each video once. A corpus whose footage is not on this machine stays as it is.
    `release` has chosen the excerpts, see `releases.of_lock`.

    Raises:
        VSRError: the workers fail.
    """
    today = workspace.today(root, workspace.FinishedWork(root))
    for name, corpus in loaded.corpora.items():
        if not isinstance(corpus, Footage) or not corpus.excerpts or "://" in corpus.source:
            continue
        if not {SPLIT.stage(name), INGEST.stage(name)} <= today.files.locked.keys():
            continue
        try:
            videos = readers.list_clips(corpus, root)
            is_up_to_0_10 = releases.precedes(release, "0.11")
            faults = _misread(root, name, corpus, videos) if is_up_to_0_10 else {}
        except VSRError:  # the footage is not here, or its stage says what is wrong
            continue
        if today.reason(SPLIT.stage(name)) is None:  # else that stage judges them
            faults = _correct_record(root, name, corpus, videos) | faults
        if faults:
            unsound.note(root, INGEST.stage(name), faults)


def _misread(
    root: Path, name: str, corpus: Footage, wholes: Sequence[SourceClip]
) -> dict[str, str]:
    """The reason for each excerpt whose video is decoded to other frames today."""
    reasons = wrong_clips.reasons(wholes, corpus)
    faults: dict[str, str] = {}
    for video in held_out.videos(root, name):
        if video.inherited and video.name in reasons:
            faults |= {
                clip_name(video.name, frame): reasons[video.name] for frame in video.inherited
            }
    return faults


def _correct_record(
    root: Path, name: str, corpus: Footage, wholes: Sequence[SourceClip]
) -> dict[str, str]:
    """Choose again in the videos that have an unsound excerpt; return the reason for each such."""
    record = held_out.read_record(root, name)
    if record is None or not record.videos:
        return {}
    assert corpus.excerpts
    faults: dict[str, str] = {}
    earlier = [
        video.model_copy(update={"inherited": [excerpt.frame for excerpt in video.excerpts]})
        for video in record.videos
    ]
    with surveys.of_corpus(root, name, corpus, wholes) as surveyed:
        chosen = choice.choose(surveyed, corpus.excerpts, earlier, faults.__setitem__)
    faults |= _wrongly_converted(record.videos, chosen, _stored_conversions(root, name))
    faulty = {video_and_frame(clip)[0] for clip in faults}
    videos = [
        new if old.name in faulty else old for old, new in zip(record.videos, chosen, strict=True)
    ]
    held = _hold_out(corpus, videos, record.clips)
    if held is None:  # the stage may find enough excerpts in the other videos, or else says why not
        entries = lockfile.read(root)
        corrections.mark(entries[SPLIT.stage(name)])
        lockfile.write(root, entries)
        return faults
    after = splits.assign(corpus, videos, held)
    for clip, split in splits.assign(corpus, record.videos, record.clips).items():
        if split != corpus.split and after.get(clip) == corpus.split:
            faults.setdefault(clip, "held out of a video that is trained on")
    if faults:
        record.videos, record.clips = videos, dict(held)
        with corpus_records.following_record(root, name, [SPLIT.stage(name)]):
            held_out.write_record(root, name, record)
    return faults


def _hold_out(
    corpus: Footage, videos: Sequence[Chosen], earlier: splits.HeldOut
) -> splits.HeldOut | None:
    """Like `splits.hold_out`, but None if the videos have too few excerpts."""
    with suppress(VSRError):
        if any(video.excerpts for video in videos):
            return splits.hold_out(corpus, videos, earlier)
    return None


def _stored_conversions(root: Path, name: str) -> dict[str, str]:
    """What was done to each stored excerpt, in words; empty if the store is not on the disk."""
    folder = root / HR.at(name)
    clips = Store(folder).clips.values() if (folder / MANIFEST).is_file() else ()
    return {clip.name: "; ".join(clip.attributes.parameters["conversions"]) for clip in clips}


def _wrongly_converted(
    earlier: Sequence[Chosen], today: Sequence[Chosen], conversions: Mapping[str, str]
) -> dict[str, str]:
    """The reason for each earlier excerpt that keeps its place today, but gets other frames."""
    faults = {}
    for old_video, new_video in zip(earlier, today, strict=True):
        at_frame = {excerpt.frame: excerpt for excerpt in new_video.excerpts}
        for old in old_video.excerpts:
            clip = clip_name(old_video.name, old.frame)
            new = at_frame.get(old.frame)
            if new and (fault := _difference(old, new, conversions.get(clip))):
                faults[clip] = fault
    return faults


def _difference(old: Excerpt, new: Excerpt, conversions: str | None) -> str | None:
    """What today's treatment of an excerpt corrects, given the `conversions` that it had."""
    assert new.treatment
    if old.treatment:  # release 0.11 took soft frames under sharp text for sharp ones
        return "soft at its size" if new.treatment.side < old.treatment.side else None
    if new.treatment.picks:
        return REASONS["copy"]
    if new.treatment.too_large_for:
        return f"{_TOO_LARGE_FOR[new.treatment.too_large_for]} at its size"
    if (old.interlacing and old.interlacing.telecine) != (
        new.interlacing and new.interlacing.telecine
    ):
        return "wrongly deinterlaced" if old.interlacing else "combed"
    if conversions is None:
        return None
    cropped, picture = _BARS.search(conversions), new.treatment.picture
    if not cropped:
        return "black bars" if picture else None
    if not picture:
        return "wrongly cropped"
    # Sorted, because a rotation swaps the sides.
    sides = zip(sorted(map(int, cropped.groups())), sorted(picture[2:]), strict=True)
    is_same = all(math.isclose(was, now, rel_tol=_SAME_SIDE) for was, now in sides)
    return None if is_same else "wrongly cropped"
