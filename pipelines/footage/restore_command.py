"""Restores footage from SRC to DST: checks all before the work, and resumes where an earlier run stopped."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import asdict
from fractions import Fraction
from pathlib import Path

from pipelines.clips import media
from pipelines.clips.media import Footage, Writing
from pipelines.clips.media.destination import lost_metadata
from pipelines.footage import journal
from pipelines.footage.cost_estimate import announce
from pipelines.footage.folders import each_clip, say
from pipelines.footage.inputs import open_lr
from pipelines.footage.journal import Begun, Comparison
from pipelines.footage.model import Model
from pipelines.footage.options import FileOptions
from pipelines.footage.outputs import write_restored
from pipelines.footage.restorer import Restorer
from pipelines.restoring.sizes import Sizes
from pipelines.support.errors import VSRError
from pipelines.support.progress import Progress

UNCHANGED_FRAMES = ("codec", "crf", "fps", "no_sound", "report", "exclude")
"""The options that no restored frame depends on."""

ADDED = (
    "masks",
    "channels_last",
    "height",
    "width",
    "start",
    "end",
    "deinterlace",
    "fields",
    "levels",
    "prompt",
)
"""Options that a release lacked. Unless they are given, what it began is resumed."""


def restore_files(
    model: Model, source: str | Path, destination: str | Path, options: FileOptions | None = None
) -> dict[str, Comparison | None]:
    """Restore footage as `vsr restore` does. If it is interrupted, the same call goes on.

    Args:
        model: see `load`.
        source: a video, an image, a folder of frames, or a folder of clips.
        destination: where to write; it must not exist.
        options: the other options of the command.

    Returns:
        By clip, what --report writes.

    Raises:
        VSRError: the footage cannot be read, or does not fit the options or the network. Other clips are finished first.
    """
    source, destination, options = Path(source), Path(destination), options or FileOptions()
    writing = Writing(
        codec=options.codec, crf=options.crf, fps=_rate(options.fps), silent=options.no_sound
    )
    restorer, identity, report = Restorer(model, options), _identity(model, options), options.report

    def sizes(clip: Footage) -> Sizes:
        return restorer.sizes(clip, media.side_multiples(destination, clip, writing))

    before = journal.begun_in(destination)
    if report is not None and report.exists() and str(report.resolve()) != before["report"]:
        raise VSRError(f"{report} already exists: choose another name.")
    unopened: dict[str, str] = {}
    clips = open_lr(source, destination, options, writing.fps, not model.network.priors, unopened)
    for name, reason in unopened.items():
        say(f"{name} is left out: {reason}")
    for note in dict.fromkeys(note for clip in clips.values() for note in sizes(clip).notes):
        say(f"{note}.")
    made_from = {
        name: journal.made_from(clip, [identity, repr(writing)])
        for name, clip in clips.items()
        if not clip.alone
    }
    same = frozenset(
        name for name, digest in made_from.items() if digest == before["made_from"].get(name)
    )
    if made_from and not before["made_from"]:
        same = _earlier(destination, clips, writing)
    targets = media.check_destination(
        destination, clips, writing, lambda clip: sizes(clip).written, same
    )
    _check_used(targets, options.fps, options.codec, options.crf)
    remaining = {
        name: clip for name, clip in clips.items() if not (name in same and targets[name].exists)
    }
    for name, clip in remaining.items():
        for note in plan.notes if (plan := targets[name].plan) else ():
            say(f"{clip.path.name}: {note}.")
        if lost := lost_metadata(clip, targets[name]):
            say(f"{clip.path.name}: not kept: its {', '.join(lost)}.")
    compared = {name: before["compared"].get(name) for name in clips if name not in remaining}
    if compared:
        say(f"{len(compared)} of {len(clips)} clips are already in {destination}.")
    announce(
        model,
        [
            (clip.count, clip.size)
            for clip in remaining.values()
            for _ in range(1 + clip.transparent)
        ],
        restorer.divider.asked,
    )
    begun = Begun(
        made_from=made_from, compared=compared, report=str(report.resolve()) if report else None
    )

    def work(clip: Footage, progress: Progress) -> None:
        compared[clip.name] = write_restored(
            restorer, clip, sizes(clip), destination, writing, identity, progress
        )
        if not clip.alone:
            journal.mark(destination, begun)

    with journal.marked_unfinished(destination, begun):
        try:
            frames = sum(model.network.output_frames(clip.count) for clip in remaining.values())
            each_clip(remaining, destination, work, frames, unopened)
        finally:
            in_order = {name: compared[name] for name in clips if name in compared}
            if report is not None and compared:
                report.parent.mkdir(parents=True, exist_ok=True)
                report.write_text(json.dumps(in_order, indent=2, ensure_ascii=False) + "\n")
    return in_order


def _earlier(destination: Path, clips: Mapping[str, Footage], writing: Writing) -> frozenset[str]:
    """The clips of a folder that has grown since it was restored to its end: those whose targets are newer than they are.

    If that is true of all clips, nothing was added, and none counts: the command was repeated, probably with other options.
    """
    targets = media.check_destination(destination, clips, writing, None, frozenset(clips))
    restored = frozenset(
        name
        for name, target in targets.items()
        if target.exists
        and target.path.stat().st_mtime >= max(file.stat().st_mtime for file in clips[name].stored)
    )
    return restored if len(restored) < len(clips) else frozenset()


def _identity(model: Model, options: FileOptions) -> dict[str, object]:
    """All that the restored frames depend on besides their source. Only work with the same identity is resumed."""
    values = {
        name: value for name, value in asdict(options).items() if name not in UNCHANGED_FRAMES
    }
    values |= {
        "weights": model.checkpoint and journal.file_stamp(model.checkpoint),
        "method": model.method,
        "prompt": model.prompt,
    }
    values |= {
        name: value
        for name, value in (("strength", values.pop("strength")), ("denoise", model.denoise))
        if value is not None
    }
    values |= {"device": model.device, "precision": model.speed.precision}
    values |= {"compile_network": model.speed.compile, "channels_last": model.speed.channels_last}
    return {name: value for name, value in sorted(values.items()) if value or name not in ADDED}


def _check_used(
    targets: Mapping[str, media.Target], fps: str | None, codec: str | None, crf: int | None
) -> None:
    """Check that the options for videos apply to one of the targets."""
    if fps is not None and not any(target.coding for target in targets.values()):
        raise VSRError(
            "--fps is for videos that are made from frames, and there are none: leave it out, or name DST like a video."
        )
    if (codec, crf) != (None, None) and not any(
        target.coding or target.plan for target in targets.values()
    ):
        raise VSRError(
            "--codec and --crf are for videos, and only frames are written: leave them out, or name DST like a video."
        )


def _rate(text: str | None) -> Fraction | None:
    """--fps as a fraction."""
    if text is None:
        return None
    try:
        rate = Fraction(text)
    except (ValueError, ZeroDivisionError):
        rate = Fraction(0)
    if rate <= 0:
        raise VSRError(f"--fps is {text}: give frames per second, e.g. 24 or 30000/1001.")
    return rate
