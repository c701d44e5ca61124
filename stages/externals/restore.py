"""Imports an external method's results on a test pair, or runs its command on every clip."""

from __future__ import annotations

import logging
import shutil
from collections.abc import Callable, Sequence
from dataclasses import asdict
from pathlib import Path

from pydantic import TypeAdapter

from pipelines import params
from pipelines.clips import fit, matching
from pipelines.clips.corpora.source_clips import listed
from pipelines.clips.media import Footage
from pipelines.clips.storage.spans import Span
from pipelines.clips.store import Clip, ClipAttributes, ClipWriter, Store, assemble, finished
from pipelines.evaluation import misalignment, results, shifts
from pipelines.evaluation.results import Restored
from pipelines.graph.kinds.restore import RESTORE
from pipelines.graph.kinds.shared import HR_CLIPS, LR_CLIPS
from pipelines.restoring.external import checksums, conformance, lossy_codecs
from pipelines.restoring.external.folder import Results
from pipelines.runtime import workers
from pipelines.runtime.dvc.lineage import Stage, verify
from pipelines.runtime.reuse import earlier
from pipelines.support.console.progress import Progress
from pipelines.support.errors import VSRError, unknown
from stages.common import ROOT, Job, begin, end, main
from stages.externals import shared

log = logging.getLogger("stages.externals.restore")

Made = Callable[[Clip], tuple[Footage, str]]
"""A function that returns a tool's output for an LR clip, and its name in error messages."""


def run(job: Job) -> None:
    """Store an external method's frames in `data/restored/<method>/<corpus>/<degradation>`.

    The store has the same format as that of the stage `restore`.
    """
    name, corpus, degradation = job.keys
    stage, loaded = begin(job), job.loaded
    external = loaded.externals[name]
    split = loaded.tests.corpora[corpus].split
    hr, lr = Store(job.path(HR_CLIPS)), Store(job.path(LR_CLIPS))
    clips = lr.split(split) if lr.clips else []
    reason = fit.untestable(hr, lr, degradation) or _not_applicable(external, corpus, degradation)
    work = stage.work / "restored"
    label = job.label
    restored_clips: list[Clip] = []
    reused: dict[str, Span] = {}
    if reason:
        print(f"{name} on {corpus} {degradation}: not applicable, {reason}")
    else:
        _check_offsets(name, external, loaded, hr)
        if external.results:
            folder = Results(
                checksums.results_folder(external, corpus, degradation, ROOT),
                external,
                clips,
                hr.clips,
            )
            output_of: Made = folder.made
        else:
            output_of = _by_command(name, external, lr, (corpus, degradation), stage)
        reused = earlier.find_clips(stage, [clip.name for clip in clips])
        new = [clip for clip in clips if clip.name not in reused]
        made = {clip.name: clip for clip in _take(name, external, new, output_of, hr, work, label)}
        made |= {clip: span.clip for clip, span in reused.items()}
        restored_clips = [made[clip.name] for clip in clips]
    for warning in _warnings(name, external, restored_clips):
        log.warning(f"{label}: {warning}")
    notes, caveats = _notes(external, restored_clips) if restored_clips else ([], [])
    is_partial = any(clip.attributes.parameters[fit.PART] for clip in restored_clips)
    about = Restored(
        method=name,
        network=params.EXTERNAL,
        corpus=corpus,
        degradation=degradation,
        split=split,
        lr=fit.size(clips[0]) if clips else None,
        applicable=reason is None,
        reason=reason,
        notes=tuple(notes),
        partial=is_partial,
        caveats=tuple(caveats),
        inputs=stage.inputs,
        run_key=shared.run_key(name, external),
    )
    if external.results:
        _verify_results(job, stage, work)
    verify(stage)
    names = [] if reason else [clip.name for clip in clips]
    assemble(work, names, job.output, about.model_dump(mode="json"), reused=reused)
    end(stage)


def _verify_results(job: Job, stage: Stage, work: Path) -> None:
    """Hash a tool's results again. If they have changed, discard the clips in `work`, and raise."""
    checksums.record(job.loaded, job.keys[0], ROOT)
    try:
        verify(stage)
    except VSRError:
        shutil.rmtree(work, ignore_errors=True)
        raise


def _not_applicable(external: params.External, corpus: str, degradation: str) -> str | None:
    """Return the reason why the method is not tested on this pair, or None if it is."""
    if not external.applies_to(corpus, degradation):
        pair = " · ".join(filter(None, (external.corpus, external.degradation)))
        return f"it is tested only on {pair}"
    folder_per_pair = external.results and any(
        key in external.results for key in ("{corpus}", "{degradation}")
    )
    if (
        folder_per_pair
        and not checksums.results_folder(external, corpus, degradation, ROOT).exists()
    ):
        return "it has no results on this pair"
    return None


def _check_offsets(name: str, external: params.External, loaded: params.Params, hr: Store) -> None:
    """Check that every clip named in the method's `offsets` is in the corpus.

    The check is skipped if the method is also tested on other corpora, which may have the clip.
    """
    for clip in external.offsets or ():
        if clip not in hr.clips and (external.corpus or len(loaded.tests.corpora) == 1):
            raise unknown(f"clip in the offsets of externals.{name}", clip, hr.clips)


def _by_command(
    name: str, external: params.External, lr: Store, pair: tuple[str, str], stage: Stage
) -> Made:
    """Return a function that restores an LR clip by running the method's command.

    `pair` is (corpus, degradation), and chooses the folder of the logs.
    """
    scratch = stage.work / "tool"
    tool = shared.tool(name, external)

    def made(clip: Clip) -> tuple[Footage, str]:
        log = shared.log(name, *pair, clip.name)

        def run_once() -> tuple[Footage, float]:
            frames = lr.frames(clip.name)
            return tool.restore(frames, clip.attributes.fps, _size(clip), scratch, log)

        restored, _ = checksums.run_unedited(name, external, ROOT, run_once)
        verify(stage)  # another command may have hashed an edited tool since the stage began
        return restored, f"what {name} made of {clip.name}"

    return made


def _take(
    name: str,
    external: params.External,
    clips: Sequence[Clip],
    made: Made,
    hr: Store,
    work: Path,
    label: str,
) -> list[Clip]:
    """Write a tool's output for the LR `clips` to the folder `work`; return the restored clips.

    Clips that an interrupted run has already finished in `work` are not written again.

    Args:
        name, external: the external method's name, and its entry in params.yaml.
        made: returns the tool's output for an LR clip.
        label: names the work in the progress display and in errors.

    Raises:
        VSRError: with the reason for every clip that failed; the others stay in the work folder.
    """
    failures: dict[str, str] = {}
    with Progress(label, len(clips)) as progress:
        for clip in clips:
            try:
                if finished(work, clip.name) is None:
                    _write(name, external, clip, made, hr, work, progress)
                progress.clip()
            except VSRError as error:
                failures[clip.name] = str(error)
        if failures:
            raise workers.failed(label, failures, len(clips))
    restored_clips = []
    for clip in clips:
        restored = finished(work, clip.name)
        if restored:
            restored_clips.append(restored)
    return restored_clips


def _write(
    name: str,
    external: params.External,
    lr: Clip,
    made: Made,
    hr: Store,
    work: Path,
    progress: Progress,
) -> None:
    """Store the scored part of a tool's output for one clip.

    The clip's attributes record how the output was fitted to the ground truth, a lossy codec,
    guesses about colour and frame rate, and any misalignment.
    """
    restored, description = made(lr)
    layout = conformance.fit(
        name, external, restored, description, len(fit.spanned(lr)), _size(lr), lr.name
    )
    source = lr.attributes
    fps = source.fps * fit.time_factor(lr)
    search = shifts.Search(layout.count, layout.scored) if fit.has_truth(hr.clip(lr.name)) else None
    top, left = layout.origin or (0, 0)
    height, width = layout.scored
    with ClipWriter(work, lr.name, compress=True) as writer:
        frames = progress.counted(conformance.fitted(restored, layout))
        for index, frame in enumerate(frames, layout.first):
            writer.append({"rgb": frame})
            if search:
                truth = hr.frame(lr.name, fit.spanned(lr)[index])
                search.add(frame, truth[top:, left:][:height, :width])
        lossy_codec = lossy_codecs.lossy_codec(restored)
        colour_guesses = matching.colour_notes(restored.info, external) if restored.info else ()
        parameters: dict[str, object] = {
            "fit": asdict(layout),
            fit.PART: layout.part,
            "lossy": lossy_codec,
            "guesses": [*colour_guesses, *matching.rate_notes(restored.fps, fps)],
        }
        if search:
            parameters |= misalignment.found(search)
        writer.finish(ClipAttributes(source.split, fps, height, width, source.source, parameters))


def _warnings(name: str, external: params.External, taken: Sequence[Clip]) -> list[str]:
    """Return warnings on a tool's restored clips, `taken`, as sentences.

    They name the guesses that were made in reading the tool's output, any lossy codec, and any
    misalignment.
    """
    clips_of: dict[str, list[str]] = {}
    for clip in taken:
        parameters = clip.attributes.parameters
        notes = list(parameters["guesses"])
        if parameters["lossy"]:
            codec = parameters["lossy"]
            notes.append(f"it is {results.LOSSY} ({codec}), and scored with that loss")
        for note in notes:
            clips_of.setdefault(note, []).append(clip.name)
    warnings = [f"{listed(clips, 3)}: {note}." for note, clips in clips_of.items()]
    warnings += misalignment.warnings(taken, external, f"externals.{name}")
    return warnings


def _notes(external: params.External, taken: Sequence[Clip]) -> tuple[list[str], list[str]]:
    """Return the `notes` and `caveats` for the result of a tool's restored clips, `taken`.

    The notes say where the frames come from, how they were fitted to the ground truth, and whether
    they are lossy or misaligned. The caveats are short labels for the last two.
    """
    parameters = [clip.attributes.parameters for clip in taken]
    fits = [TypeAdapter(conformance.Fit).validate_python(entry["fit"]) for entry in parameters]
    origin = (
        f"the command {Path(external.words[0]).name}"
        if external.command
        else "results of another tool"
    )
    codecs = ", ".join(sorted({entry["lossy"] for entry in parameters if entry["lossy"]}))
    lossy = [f"{results.LOSSY} ({codecs})"] if codecs else []
    misaligned = misalignment.notes(taken, "results")
    caveats = []
    if lossy:
        caveats.append(results.LOSSY)
    if misaligned:
        caveats.append(results.MISALIGNED)
    return [f"external: {origin}", *conformance.notes(fits, external), *lossy, *misaligned], caveats


def _size(lr: Clip) -> fit.Size:
    """Return the (height, width) of the ground truth that an LR clip covers."""
    height, width = lr.attributes.parameters["crop"]
    return height, width


if __name__ == "__main__":
    main(RESTORE, run)
