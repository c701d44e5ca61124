"""Stage `masks`: segments the HR or LR frames of a corpus."""

from __future__ import annotations

import logging

from pipelines.graph.kinds.priors import MASKS
from pipelines.params.cells import prior_stages
from pipelines.priors import masks, picture
from stages.common import Job, begin, end, main
from stages.prior_store import computing

log = logging.getLogger("stages.masks")


def segment(job: Job) -> None:
    """Segment the clips, write the masks to `data/priors/<prior>/<frames>` and log a summary."""
    stage, loaded = begin(job), job.loaded
    entry = prior_stages(loaded)[stage.name]
    label = f"{job.label} ({loaded.priors[entry.prior].backend})"
    with computing(job, stage, "masks", entry, masks.Masks, label) as done:
        summary = masks.summary(done.store)
        done.run.metrics(0, summary)
        done.run.images(0, picture.mask_pictures(done.frames, done.store))
    print(
        f"{label}: {summary['masks_mean']:.1f} masks per frame cover {summary['coverage']:.0%} of "
        "it"
    )
    if done.store.clips and not summary["masks_max"]:
        log.warning(f"{label}: {masks.NONE_FOUND}")
    end(stage)


if __name__ == "__main__":
    main(MASKS, segment)
