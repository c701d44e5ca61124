"""Restore by an external method: takes another tool's results on a test pair, or runs its command on every clip."""

from __future__ import annotations

from argparse import Namespace
from collections.abc import Callable, Sequence
from dataclasses import asdict
from pathlib import Path

from pipelines import params
from pipelines.clips import fit, footage
from pipelines.clips.corpora.clips import listed
from pipelines.clips.export import exported_name
from pipelines.clips.footage import Footage
from pipelines.clips.store import Clip, ClipAttributes, ClipWriter, Store, assemble, finished
from pipelines.external import fitting, inputs
from pipelines.results import Restored
from pipelines.runtime.dvc.lineage import verify
from pipelines.support.errors import VSRError
from pipelines.support.progress import Progress
from stages.common import ROOT, begin, data, end, main
from stages.externals import tools as shared

Made = Callable[[Clip], tuple[Footage, str]]
"""What a tool made of an LR clip, and what errors call it."""


def run(arguments: Namespace) -> None:
    """Make `data/restored/<method>/<corpus>/<degradation>`, as the stage `restore` does."""
    name, corpus, degradation = arguments.method, arguments.corpus, arguments.degradation
    stage, loaded = begin(params.load().stage("restore", name, corpus, degradation))
    external = params.entry("external method", loaded.externals, name)
    split = params.entry("tested corpus", loaded.tests.corpora, corpus).split
    hr, lr = Store(data("hr", corpus)), Store(data("lr", corpus, degradation))
    clips = lr.split(split) if lr.clips else []
    reason = fit.untestable(hr, lr, degradation) or _not_applicable(external, corpus, degradation)
    work, notes, fits = stage.work / "restored", [], []
    if reason:
        print(f"{name} on {corpus} {degradation}: not applicable, {reason}")
    else:
        if external.results:
            made = _from_folder(inputs.results_folder(external, corpus, degradation, ROOT), clips)
        else:
            made = _by_command(name, external, lr, (corpus, degradation), stage.work / "tool")
        fits = _take(name, external, clips, made, work, f"restore {name} {corpus} {degradation}")
        origin = f"the command {Path(external.words[0]).name}" if external.command else "results of another tool"
        notes = [f"external: {origin}", *fitting.notes(fits, external)]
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
        partial=any(how.part for how in fits),
        inputs=stage.inputs,
        run_key=shared.run_key(name, external),
    )
    verify(stage)
    names = [] if reason else [clip.name for clip in clips]
    assemble(work, names, data("restored", name, corpus, degradation), about.model_dump(mode="json"))
    end(stage)


def _not_applicable(external: params.External, corpus: str, degradation: str) -> str | None:
    if not external.applies_to(corpus, degradation):
        return f"it is tested only on {' · '.join(filter(None, (external.corpus, external.degradation)))}"
    of_each_pair = external.results and any(key in external.results for key in ("{corpus}", "{degradation}"))
    if of_each_pair and not inputs.results_folder(external, corpus, degradation, ROOT).exists():
        return "it has no results on this pair"
    return None


def _from_folder(folder: Path, clips: Sequence[Clip]) -> Made:
    """The clips of a folder, each under its own name or the one that `vsr export` gave it, which tools may extend: `walk_out.mp4`."""
    failures: dict[str, str] = {}
    there = footage.open_source(folder, failures, fitting.READING)
    names, chosen = {exported_name(clip.name) for clip in clips}, {}
    for clip in clips:
        own = exported_name(clip.name)
        exact = [name for name in (clip.name, own) if name in there or name in failures]
        longer = [name for name in (*there, *failures) if max(_beginnings(name, names), key=len, default="") == own]
        if exact or len(longer) == 1:
            chosen[clip.name] = (exact or longer)[0]
    if missing := [clip.name for clip in clips if clip.name not in chosen]:
        raise VSRError(
            f"{folder} has {listed(sorted(there))}, but no single result for {listed(missing)}: name one video or folder after each test "
            "clip, or test on a corpus of the clips that it has."
        )
    for name in chosen.values():
        if name in failures:
            raise VSRError(failures[name])
    return lambda clip: (there[chosen[clip.name]], str(there[chosen[clip.name]].path))


def _beginnings(name: str, names: set[str]) -> list[str]:
    """Those of `names` that are the first words of a name."""
    return [name[:end] for end in range(1, len(name) + 1) if not name[end : end + 1].isalnum() and name[:end] in names]


def _by_command(name: str, external: params.External, lr: Store, pair: tuple[str, str], scratch: Path) -> Made:
    tool = shared.tool(name, external)

    def made(clip: Clip) -> tuple[Footage, str]:
        log = shared.log(name, *pair, clip.name)
        restored, _ = tool.restore(lr.frames(clip.name), clip.attributes.fps, _size(clip), scratch, log)
        return restored, f"what {name} made of {clip.name}"

    return made


def _take(name: str, external: params.External, clips: Sequence[Clip], made: Made, work: Path, label: str) -> list[fitting.Fit]:
    """Write the clips that are not finished yet to the work folder; returns how each of all clips fits."""
    fits = []
    with Progress(label, len(clips)) as progress:
        for clip in clips:
            done = finished(work, clip.name)
            if done is None:
                restored, what = made(clip)
                how = fitting.fit(name, external, restored, what, len(fit.spanned(clip)), _size(clip))
                source = clip.attributes
                with ClipWriter(work, clip.name, compress=True) as writer:
                    for frame in progress.counted(fitting.fitted(restored, how)):
                        writer.append({"rgb": frame})
                    rate, parameters = source.fps * fit.time_factor(clip), {"fit": asdict(how), fit.PART: how.part}
                    writer.finish(ClipAttributes(source.split, rate, *how.scored, source.source, parameters))
                done = finished(work, clip.name)
            assert done is not None
            stored = done.attributes.parameters["fit"].items()
            fits.append(fitting.Fit(**{key: tuple(value) if isinstance(value, list) else value for key, value in stored}))  # type: ignore[arg-type]
            progress.clip()
    return fits


def _size(lr: Clip) -> fit.Size:
    """(height, width) of the ground truth that an LR clip covers."""
    height, width = lr.attributes.parameters["crop"]
    return height, width


if __name__ == "__main__":
    main(run, "method", "corpus", "degradation", about="Take the results of an external method on a test pair.")
