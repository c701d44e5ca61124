"""Restores footage from SRC to DST: checks the inputs first, and resumes an interrupted run.

`cli/restore.py` parses the options, and this module calls `inputs`, `journal`, `estimate` and
`outputs`. The last takes frames from `restorer`, which runs `pipelines.restoring` on the passes and
tiles of `pieces`. With `--cluster`, `cluster` sends them to `pipelines.runtime.ray.ordered`.

What a user can rely on:

- Audio is copied if the container can hold it, and otherwise converted to AAC. With `--from` or
  `--to` it is encoded again, and subtitles and chapters are left out.
- Further video tracks, closed captions, and the metadata of HDR10+ and Dolby Vision are left out.
- A source with more than 8 bits gives 10 bits, or 16 in FFV1 and PNG. Networks with priors take
  only 8.
- Only `prores` and `ffv1` can store transparency.
- A resumed video has the same bytes as an uninterrupted one. A video that is made from a folder of
  frames cannot resume. Other weights, options or sources start from the beginning.
"""

from __future__ import annotations

import logging
from collections.abc import Mapping
from contextlib import ExitStack
from dataclasses import asdict, replace
from fractions import Fraction
from pathlib import Path

from pipelines.clips import media
from pipelines.clips.media import Footage, Writing
from pipelines.clips.media.destination import lost_metadata
from pipelines.support.console.progress import Progress
from pipelines.support.disk import digests
from pipelines.support.errors import VSRError
from pipelines.tools.footage import guidance, users_code
from pipelines.tools.footage.estimate import announce, forecast
from pipelines.tools.footage.folders import each_clip
from pipelines.tools.footage.inputs import open_lr
from pipelines.tools.footage.journal import Comparison, Journal
from pipelines.tools.footage.model import Model
from pipelines.tools.footage.on_cluster import ClusterRestorer, Workers
from pipelines.tools.footage.options import FileOptions
from pipelines.tools.footage.outputs import write_restored
from pipelines.tools.footage.restorer import Restorer

log = logging.getLogger(__name__)

UNCHANGED_FRAMES = ("codec", "crf", "fps", "no_sound", "report", "exclude", "trust_motion")
"""The options that do not affect the restored frames, and so are not in the resume key."""


def restore_files(
    model: Model,
    source: str | Path,
    destination: str | Path,
    options: FileOptions | None = None,
    workers: Workers | None = None,
) -> dict[str, Comparison | None]:
    """Restore footage as `vsr restore` does. Repeating an interrupted call resumes it.

    Args:
        model: the result of `load`.
        source: a video, an image, a folder of frames, or a folder of clips.
        destination: the file or folder to write. Existing outputs are never replaced.
        options: the other options of the command.
        workers: those of --cluster; None to restore in this process.

    Returns:
        The source-to-output comparison of each clip, keyed by clip name, as --report writes it;
        None for a clip that an earlier run finished without leaving one.

    Raises:
        VSRError: the footage cannot be read, or does not fit the options or the network. If one
            clip of a folder fails, the others are finished first.
    """
    source, destination = Path(source), Path(destination)
    options = options or FileOptions()
    writing = Writing(
        codec=options.codec, crf=options.crf, fps=parse_fps(options.fps), silent=options.no_sound
    )
    restorer = ClusterRestorer(model, options, workers) if workers else Restorer(model, options)
    identity = _identity(replace(model, device=restorer.device), options)
    journal = Journal(destination, options.report)

    unreadable: dict[str, str] = {}
    deep = not model.network.priors
    clips = open_lr(source, destination, options, writing.fps, deep, unreadable)
    for name, reason in unreadable.items():
        log.info(f"{name} is left out: {reason}")

    sizes = {
        name: restorer.sizes(clip, media.side_multiples(destination, clip, writing))
        for name, clip in clips.items()
    }
    for note in dict.fromkeys(note for size in sizes.values() for note in size.notes):
        log.info(f"{note}.")

    targets = journal.resume(clips, identity, writing, lambda clip: sizes[clip.name].written)
    _check_used(targets, options.fps, options.codec, options.crf)
    skipped = journal.finished
    remaining = {name: clip for name, clip in clips.items() if name not in skipped}
    for name, clip in remaining.items():
        _say_differences(clip, targets[name])
    if skipped:
        log.info(f"{len(skipped)} of {len(clips)} clips are already in {destination}.")

    # The alpha channel of a transparent clip is restored like a second clip.
    workload = [
        (clip.count, clip.size) for clip in remaining.values() for _ in range(1 + clip.transparent)
    ]
    announce(model, workload, restorer.divider.asked)
    job = [(clip, sizes[name]) for name, clip in remaining.items()]
    pace = None if workers else forecast(restorer, job)
    if workers:
        log.info(f"--cluster: restoring on {workers.device}, {workers.count} parts at a time.")

    def restore_clip(clip: Footage, progress: Progress) -> None:
        comparison = write_restored(
            restorer, clip, sizes[clip.name], destination, writing, identity, progress, pace
        )
        journal.record(clip, comparison)

    total_frames = sum(model.network.output_frames(clip.count) for clip in remaining.values())
    with journal.recording(), ExitStack() as stack:
        if isinstance(restorer, ClusterRestorer):
            stack.enter_context(restorer.expecting(job))
        each_clip(remaining, destination, restore_clip, total_frames, unreadable)
    return journal.finished


def _say_differences(clip: Footage, target: media.Target) -> None:
    """Tell the user which tracks, colours and metadata of a clip its output changes or drops."""
    for note in target.plan.notes if target.plan else ():
        log.info(f"{clip.path.name}: {note}.")
    if lost := lost_metadata(clip, target):
        log.info(f"{clip.path.name}: not kept: its {', '.join(lost)}.")


def _identity(model: Model, options: FileOptions) -> dict[str, object]:
    """The resume key: the weights, code, device and options that the restored frames depend on.

    An interrupted run is resumed only if its key is the same.
    """
    key = {name: value for name, value in asdict(options).items() if name not in UNCHANGED_FRAMES}
    key |= {
        "weights": model.checkpoint and digests.sha256(model.checkpoint),
        "method": model.method,
        "prompt": model.prompt,
        "device": model.device,
        "precision": model.speed.precision,
        "compile_network": model.speed.compile,
        "channels_last": model.speed.channels_last,
        "denoise": model.denoise,
    }
    priors = guidance.prior_names(model.checkpoint, options.prior)
    if code := users_code.digests_of(model.network.name, priors):
        key["code"] = code
    return dict(sorted(key.items()))


def _check_used(
    targets: Mapping[str, media.Target], fps: str | None, codec: str | None, crf: int | None
) -> None:
    """Reject --fps, --codec and --crf if no target is a video that they apply to."""
    if fps is not None and not any(target.coding for target in targets.values()):
        if any(target.plan for target in targets.values()):
            raise VSRError(
                "--fps sets the rate of a video that is made from images, and a video keeps its "
                "own: leave it out, or double the frame rate with --weights ada_lite."
            )
        raise VSRError(
            "--fps is for videos that are made from frames, and there are none: leave it out, "
            "or name DST like a video."
        )
    if (codec, crf) != (None, None) and not any(
        target.coding or target.plan for target in targets.values()
    ):
        raise VSRError(
            "--codec and --crf are for videos, and only frames are written: leave them out, or "
            "name DST like a video."
        )


def parse_fps(text: str | None) -> Fraction | None:
    """Parse --fps, such as `24` or `30000/1001`, as a positive fraction; None if it is unset."""
    if text is None:
        return None
    try:
        rate = Fraction(text)
    except ValueError, ZeroDivisionError:
        rate = Fraction(0)
    if rate <= 0:
        raise VSRError(f"--fps is {text}: give frames per second, e.g. 24 or 30000/1001.")
    return rate
