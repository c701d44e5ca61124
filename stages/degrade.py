"""Stage `degrade`: makes the LR clips of a corpus from its HR clips."""

from __future__ import annotations

import logging
from argparse import Namespace
from functools import partial

from pipelines import params
from pipelines.clips.encoders import mixed_encoders
from pipelines.clips.store import Store
from pipelines.degradations import recipes
from pipelines.params.own_code import entries_in
from pipelines.runtime import placement
from pipelines.runtime.dvc.lineage import verify
from pipelines.runtime.ray import store_builder
from pipelines.runtime.reuse import earlier
from stages.common import SPLIT_HELP, begin, data, end, main

log = logging.getLogger("stages.degrade")


def degrade(arguments: Namespace) -> None:
    """Degrade the corpus's HR clips and write them to `data/lr/<corpus>/<degradation>`."""
    corpus = arguments.corpus
    degradation = arguments.degradation
    stage, loaded = begin(f"degrade@{corpus}-{degradation}")
    recipe = params.entry("recipe", loaded.recipes, degradation)
    recipes.check(recipe)
    hr = Store(data("hr", corpus))
    jobs = {clip: recipes.ClipJob(hr.path, clip) for clip in hr.names(arguments.split)}
    out = data("lr", corpus, degradation)
    reused = earlier.find_clips(stage, jobs)
    pixels = placement.pixels(hr, jobs.keys() - reused.keys())
    runs_own_code = pixels > 0 and any(entries_in(recipe))
    seconds = None if runs_own_code else placement.PIXEL * pixels  # its time is unknown
    with placement.choose_placement(seconds) as place:
        factory = partial(recipes.Degrade, recipe, degradation)
        label = f"degrade {corpus} {degradation}"
        store_builder.build(
            jobs,
            factory,
            {"lr": (out, None)},
            stage.work,
            label=label,
            lengths=hr.lengths(),
            verify=partial(verify, stage),
            reused={"lr": reused},
            here=place.here,
        )
    for mixture in mixed_encoders(Store(out).clips.values()):
        log.warning("%s: %s; `dvc repro -sf %s` makes all anew.", label, mixture, stage.name)
    end(stage)


if __name__ == "__main__":
    main(
        degrade,
        "corpus",
        "degradation",
        about="Make the LR clips of a corpus under a degradation.",
        split=SPLIT_HELP,
    )
