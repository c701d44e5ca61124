"""Times the command of an external method on frames of a corpus's size.

Nothing else should run on the machine meanwhile.
"""

from __future__ import annotations

from functools import partial

from pipelines import params
from pipelines.clips.store import Store
from pipelines.evaluation import results
from pipelines.evaluation.results import MEASURED, Timing
from pipelines.graph.kinds.measure import MEASURE
from pipelines.graph.kinds.shared import HR_CLIPS
from pipelines.restoring.external import checksums
from pipelines.runtime.dvc.lineage import Stage, verify
from pipelines.runtime.reuse import earlier
from pipelines.support.machine.cpu import usable_cores
from stages.common import Job, begin, end, main
from stages.externals import shared

SCALE = 4
"""The upscaling factor at which commands are timed, the same as for any-scale networks."""


def run(job: Job) -> None:
    """Time the method's command and write `results/<method>/<corpus>/_measured`.

    The output has no timing if the method has no command, or is tested only on another corpus.
    """
    name, corpus = job.keys
    stage, loaded = begin(job), job.loaded
    external = loaded.externals[name]
    split = loaded.tests.corpora[corpus].split
    earlier.supersede_if_forced(stage)
    timing = (
        _time_command(job, external, split, stage)
        if external.command and external.corpus in (None, corpus)
        else None
    )
    verify(stage)
    results.write_measured(job.output, None, timing)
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


def _time_command(job: Job, external: params.External, split: str, stage: Stage) -> Timing:
    """Time one run of the command on the first clip of the split, from launch to exit.

    The delay assumes that the tool restores no frame before it has received the whole clip.
    """
    from pipelines.restoring.measure import (  # importing torch takes seconds
        FRAMES,
        hardware,
        of_corpus,
    )

    name, corpus = job.keys
    store = Store(job.path(HR_CLIPS))
    first_clip = store.split(split)[0]
    clip = of_corpus(store, first_clip, SCALE, first_clip.attributes.fps, FRAMES["cpu"])
    log = shared.log(name, corpus, MEASURED)
    tool = shared.tool(name, external)
    run_once = partial(tool.restore, clip.frames, clip.fps, clip.size, stage.work / "tool", log)
    restored, seconds = checksums.run_unedited(name, external, job.root, run_once)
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
    main(MEASURE, run)
