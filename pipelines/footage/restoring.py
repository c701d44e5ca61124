"""Restores footage from SRC to DST: checks all before the work, and resumes where an earlier run stopped."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Mapping
from dataclasses import asdict, replace
from fractions import Fraction
from pathlib import Path

import numpy as np

from models import Network
from pipelines.clips import footage, video
from pipelines.clips.footage import Footage, Writing, editing
from pipelines.clips.transparency import Alpha
from pipelines.footage import resuming
from pipelines.footage.folders import check_apart, check_name, each_clip, reading, say
from pipelines.footage.model import Model
from pipelines.footage.options import FileOptions
from pipelines.footage.restorer import Restorer
from pipelines.footage.resuming import Begun, Comparison
from pipelines.restoring.scenes import Cuts
from pipelines.restoring.sizes import Sizes
from pipelines.support.errors import VSRError
from pipelines.support.progress import Progress

UNCHANGED_FRAMES = ("codec", "crf", "fps", "no_sound", "report", "exclude")
"""The options that no restored frame depends on."""

ADDED = ("masks", "channels_last", "height", "width", "start", "end", "deinterlace", "fields", "levels", "prompt")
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
    writing = Writing(codec=options.codec, crf=options.crf, fps=_rate(options.fps), silent=options.no_sound)
    restorer, identity, report = Restorer(model, options), _identity(model, options), options.report

    def sizes(clip: Footage) -> Sizes:
        return restorer.sizes(clip, footage.side_multiples(destination, clip, writing))

    before = resuming.begun_in(destination)
    if report is not None and report.exists() and str(report.resolve()) != before["report"]:
        raise VSRError(f"{report} already exists: choose another name.")
    clips = _open(source, destination, model.network, options, sizes)
    made_from = {name: resuming.made_from(clip, [identity, repr(writing)]) for name, clip in clips.items() if not clip.alone}
    same = frozenset(name for name, digest in made_from.items() if digest == before["made_from"].get(name))
    targets = footage.check_destination(destination, clips, writing, lambda clip: sizes(clip).written, same)
    _check_used(targets, options.fps, options.codec, options.crf)
    remaining = {name: clip for name, clip in clips.items() if not (name in same and targets[name].exists)}
    for name, clip in remaining.items():
        for note in plan.notes if (plan := targets[name].plan) else ():
            say(f"{clip.path.name}: {note}.")
    compared = {name: before["compared"].get(name) for name in clips if name not in remaining}
    if compared:
        say(f"{len(compared)} of {len(clips)} clips are already in {destination}.")
    restorer.announce([(clip.count, clip.size) for clip in remaining.values() for _ in range(1 + clip.transparent)])
    begun = Begun(made_from=made_from, compared=compared, report=str(report.resolve()) if report else None)

    def work(clip: Footage, progress: Progress) -> None:
        compared[clip.name] = _write(restorer, clip, sizes(clip), destination, writing, identity, progress)
        if not clip.alone:
            resuming.mark(destination, begun)

    with resuming.marked_unfinished(destination, begun):
        try:
            each_clip(remaining, destination, work, sum(model.network.output_frames(clip.count) for clip in remaining.values()))
        finally:
            in_order = {name: compared[name] for name in clips if name in compared}
            if report is not None and compared:
                report.parent.mkdir(parents=True, exist_ok=True)
                report.write_text(json.dumps(in_order, indent=2, ensure_ascii=False) + "\n")
    return in_order


def _identity(model: Model, options: FileOptions) -> dict[str, object]:
    """All that the restored frames depend on besides their source. Only work with the same identity is resumed."""
    values = {name: value for name, value in asdict(options).items() if name not in UNCHANGED_FRAMES}
    values |= {
        "weights": model.checkpoint and resuming.file_stamp(model.checkpoint),
        "method": model.method,
        "prompt": model.prompt,
    }
    values |= {"device": model.device, "precision": model.speed.precision}
    values |= {"compile_network": model.speed.compile, "channels_last": model.speed.channels_last}
    return {name: value for name, value in sorted(values.items()) if value or name not in ADDED}


def _open(
    source: Path, destination: Path, network: Network, options: FileOptions, sizes: Callable[[Footage], Sizes]
) -> dict[str, Footage]:
    """The clips of SRC as they are to be restored. Says what is done to them besides."""
    span = editing.position("--from", options.start), editing.position("--to", options.end)
    check_name(destination)
    alpha: Alpha = "refuse" if options.alpha is None else "keep" if options.alpha else "drop"
    how = reading("lr", options.exclude, options.raw)
    how = replace(how, deep=not network.priors, alpha=alpha, matrix=options.matrix, range=options.levels)
    clips = footage.open_source(source, reading=how)
    _check_read(source, clips, options.raw, options.matrix, options.levels)
    check_apart(source, destination)
    for note in dict.fromkeys(note for clip in clips.values() for note in sizes(clip).notes):
        say(f"{note}.")
    fields = options.fields or ("auto" if options.deinterlace else None)
    return {name: _edited(clip, span, fields, _rate(options.fps)) for name, clip in clips.items()}


def _write(
    restorer: Restorer,
    clip: Footage,
    sizes: Sizes,
    destination: Path,
    writing: Writing,
    identity: Mapping[str, object],
    progress: Progress,
) -> Comparison:
    """Restore a clip to its place in DST."""
    model, cuts = restorer.model, Cuts()
    divided: Comparison = dict.fromkeys(("cuts", "window", "tile"))  # unknown if an interrupted run has made all frames

    def frames(first: int) -> Iterator[np.ndarray]:
        progress.earlier(first)
        divided["cuts"] = cuts.found
        return progress.counted(
            restorer.frames(clip, sizes, cuts, progress.note, first, clip.alphas if clip.transparent else None)
        )

    scale = model.network.time_scale
    known = {**identity, "cuts": []}  # as in the work of a release, which looked for cuts beforehand
    _, made = footage.write_like(destination, clip, frames, None, writing, sizes.written, known, progress.note, scale)
    if cuts.found:
        starts = ", ".join(map(str, [0, *cuts.found]))
        progress.note(f"{clip.path.name}: scenes begin at frames {starts}; each is restored separately.")
    if scale > 1:
        say(_rate_note(clip, model.network))
    if divided["cuts"] is not None and clip.size in restorer.pieces:
        divided |= asdict(restorer.pieces[clip.size])
    return {**made, **divided, "device": model.device, "precision": model.speed.precision}


def _check_read(source: Path, clips: Mapping[str, Footage], raw: str | None, matrix: str | None, levels: str | None) -> None:
    """Check that the options for reading videos apply to one of the clips, and say where tags overrule them."""
    videos = [(clip.path, clip.info) for clip in clips.values() if clip.info]
    if raw and not any(info.raw for _, info in videos):
        raise VSRError(f"--raw applies only to streams and .yuv files, but SRC is {source}: omit it.")
    if (matrix or levels) and not videos:
        raise VSRError(f"{'--matrix' if matrix else '--range'} applies only to streams and videos, but SRC is {source}: omit it.")
    for path, info in videos:
        for note in video.colour_notes(info, matrix, levels) if matrix or levels or info.raw else ():
            say(f"{path.name}: {note}.")


def _edited(
    clip: Footage, span: tuple[editing.Position | None, editing.Position | None], fields: str | None, fps: Fraction | None
) -> Footage:
    """A clip after --from, --to and --deinterlace. Says what they did."""
    if any(span):
        clip, said = editing.part(clip, *span, fps)
        say(f"{clip.path.name}: {said}.")
    if fields:
        clip, said = editing.progressive(clip, fields)
        say(f"{clip.path.name}: {said}.")
    return clip


def _check_used(targets: Mapping[str, footage.Target], fps: str | None, codec: str | None, crf: int | None) -> None:
    """Check that the options for videos apply to one of the targets."""
    if fps is not None and not any(target.coding for target in targets.values()):
        raise VSRError(
            "--fps is for videos that are made from frames, and there are none: leave it out, or name DST like a video."
        )
    if (codec, crf) != (None, None) and not any(target.coding or target.plan for target in targets.values()):
        raise VSRError("--codec and --crf are for videos, and only frames are written: leave them out, or name DST like a video.")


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


def _rate_note(clip: Footage, network: Network) -> str:
    """The line about a clip whose frame rate was raised."""
    rate = f", {float(clip.fps):g} per second became {float(clip.fps * network.time_scale):g}" if clip.fps else ""
    sound = ", and its audio stays in sync" if clip.has_audio else ""
    return f"{clip.name}: {clip.count} frames became {network.output_frames(clip.count)}{rate}{sound}"
