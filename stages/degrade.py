"""Stage `degrade`: makes the LR clips of a corpus from its HR clips."""

from __future__ import annotations

import logging
from functools import partial

from pipelines.clips.encoders import mixed_encoders
from pipelines.clips.store import Store
from pipelines.degradations import recipes
from pipelines.graph.kinds.degrade import DEGRADE
from pipelines.graph.kinds.shared import HR_CLIPS
from pipelines.params.own_code import entries_in
from pipelines.runtime import placement, run_stage
from stages.common import Job, begin, end, main

log = logging.getLogger("stages.degrade")


def degrade(job: Job) -> None:
    """Degrade the corpus's HR clips and write them to `data/lr/<corpus>/<degradation>`."""
    _, degradation = job.keys
    stage, loaded = begin(job), job.loaded
    recipe = loaded.recipes[degradation]
    recipes.check(recipe)
    hr = Store(job.path(HR_CLIPS))
    clips = run_stage.ClipWork(
        label=job.label,
        source=hr,
        jobs={clip: recipes.ClipJob(hr.path, clip) for clip in hr.names(job.options["split"])},
        factory=lambda device: partial(recipes.Degrade, recipe, degradation),
        out=job.output,
        seconds_per_pixel=None if any(entries_in(recipe)) else placement.PIXEL,
        folder="lr",
    )
    lr = run_stage.make_store(stage, clips)
    for mixture in mixed_encoders(lr.clips.values()):
        log.warning("%s: %s; `dvc repro -sf %s` makes all anew.", clips.label, mixture, stage.name)
    end(stage)


if __name__ == "__main__":
    main(DEGRADE, degrade)
