"""Times the command of an external method on frames of a corpus's size.

Nothing else should run on the machine meanwhile.
"""

from __future__ import annotations

from argparse import Namespace

from pipelines import params
from pipelines.clips.store import Store
from pipelines.evaluation import results
from pipelines.evaluation.results import MEASURED, Timing
from pipelines.runtime.dvc.lineage import Stage, verify
from pipelines.runtime.reuse import earlier
from pipelines.support.machine.cpu import usable_cores
from stages.common import ROOT, begin, data, end, main
from stages.externals import tools as shared

SCALE = 4
"""The upscaling factor at which commands are timed, the same as for any-scale networks."""


def run(arguments: Namespace) -> None:
    """Time the method's command and write `results/<method>/<corpus>/_measured`.

    The output has no timing if the method has no command, or is tested only on another corpus.
    """
    name, corpus = arguments.method, arguments.corpus
    stage, loaded = begin(params.load().stage("measure", name, corpus))
    external = params.entry("external method", loaded.externals, name)
    split = params.entry("tested corpus", loaded.tests.corpora, corpus).split
    earlier.supersede_if_forced(stage)
    timing = (
        _time_command(name, external, corpus, split, stage)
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


def _time_command(
    name: str, external: params.External, corpus: str, split: str, stage: Stage
) -> Timing:
    """Time one run of the command on the first clip of the split, from launch to exit.

    The delay assumes that the tool restores no frame before it has received the whole clip.
    """
    from pipelines.restoring.measure import (  # importing torch takes seconds
        FRAMES,
        hardware,
        of_corpus,
    )

    store = Store(data("hr", corpus))
    first_clip = store.split(split)[0]
    clip = of_corpus(store, first_clip, SCALE, first_clip.attributes.fps, FRAMES["cpu"])
    log = shared.log(name, corpus, MEASURED)
    restored, seconds = shared.tool(name, external).restore(
        clip.frames, clip.fps, clip.size, stage.work / "tool", log
    )
    return Timing(
        seconds_per_frame=seconds / restored.count,
        seconds_p95=None,
        seconds_p99=None,
        frames=restored.count,
        throughput=restored.count / seconds,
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
