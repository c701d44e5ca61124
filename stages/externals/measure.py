"""Measure an external method: the time of its command on frames of a corpus's size. Nothing else may run on the machine."""

from __future__ import annotations

from argparse import Namespace

from pipelines import params, results
from pipelines.clips.store import Store
from pipelines.results import MEASURED, Timing
from pipelines.runtime.dvc.lineage import Stage, verify
from pipelines.support.cpu import usable_cores
from stages.common import ROOT, begin, data, end, main
from stages.externals import tools as shared

SCALE = 4
"""The scale that commands are timed at, as are networks for any scale."""


def run(arguments: Namespace) -> None:
    """Make `results/<method>/<corpus>/_measured`; without a timing for results that were made elsewhere."""
    name, corpus = arguments.method, arguments.corpus
    stage, loaded = begin(params.load().stage("measure", name, corpus))
    external = params.entry("external method", loaded.externals, name)
    split = params.entry("tested corpus", loaded.tests.corpora, corpus).split
    timing = (
        _timed(name, external, corpus, split, stage)
        if external.command and external.corpus in (None, corpus)
        else None
    )
    verify(stage)
    results.write_measured(ROOT / "results" / name / corpus / MEASURED, None, timing)
    if timing:
        print(
            f"measure {name} {corpus}: {timing.seconds_per_frame:.3g} s per frame ({timing.place})"
        )
        from pipelines.runtime.tracking import tracked  # MLflow takes seconds to import

        tracked.measurement(
            stage,
            {"name": name, "method": params.EXTERNAL, "params": {}},
            corpus,
            None,
            timing,
            loaded,
        )
    end(stage)


def _timed(name: str, external: params.External, corpus: str, split: str, stage: Stage) -> Timing:
    """One run of the command, from its start to its end. Nothing of a clip is restored before the tool has all of it."""
    from pipelines.restoring.measure import (  # importing torch takes seconds
        FRAMES,
        hardware,
        of_corpus,
    )

    store = Store(data("hr", corpus))
    first = store.split(split)[0]
    clip = of_corpus(store, first, SCALE, first.attributes.fps, FRAMES["cpu"])
    log = shared.log(name, corpus, MEASURED)
    made, seconds = shared.tool(name, external).restore(
        clip.frames, clip.fps, clip.size, stage.work / "tool", log
    )
    return Timing(
        seconds_per_frame=seconds / made.count,
        seconds_p95=None,
        seconds_p99=None,
        frames=made.count,
        throughput=made.count / seconds,
        delay=(len(clip.frames) - 1) / clip.fps + seconds,
        delay_frames=len(clip.frames) - 1,
        fps=clip.fps,
        peak_memory=None,
        device=params.EXTERNAL,
        hardware=hardware("cpu"),
        threads=usable_cores(),
        precision="unknown",
        window=len(clip.frames),
        lr=clip.lr,
    )


if __name__ == "__main__":
    main(run, "method", "corpus", about="Time the command of an external method.")
