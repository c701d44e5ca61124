"""Stage `train`: trains an experiment on stored LR clips, or on HR crops degraded on the fly."""

from __future__ import annotations

import logging
from collections.abc import Sequence
from functools import partial

from pipelines.graph.kinds.guidance import PRIORS
from pipelines.graph.kinds.train import TRAIN
from pipelines.params.methods import SCRATCH
from pipelines.params.overlaps import qualified
from pipelines.runtime import failed_seeds, placement
from pipelines.runtime.tracking.priors import learnt_with
from pipelines.support import layout
from pipelines.support.console.notes import Note, show
from pipelines.training import left_out, saved_network
from pipelines.training.batches.shots import cuts_to_avoid
from pipelines.training.experiment import Setup
from pipelines.training.objectives import objective
from stages.common import Job, begin, end, main
from stages.ray_train import train

log = logging.getLogger(__name__)


def run(job: Job) -> None:
    """Train the experiment and write its network and record to `data/trained/<experiment>`."""
    (name,) = job.keys
    stage, loaded = begin(job), job.loaded
    experiment = loaded.experiments[name]
    repeats = left_out.announce(job.root, loaded, name)
    setup = Setup(loaded, name, job.root, left_out.clips(repeats))
    training = experiment.training(setup.profile)
    if training is None:
        placement.on_worker(partial(setup.adopt_start, stage.run_key))
        return end(stage)
    frozen = objective.backbones(training.losses)  # fails here if their weights are missing
    cuts: dict[str, Sequence[int]] = {}
    cut_notes: list[Note] = []
    for corpus in experiment.corpora:
        found, notes = cuts_to_avoid(loaded, corpus, training, job.root / layout.HR)
        cuts |= {qualified(corpus, clip, experiment.corpora): found[clip] for clip in found}
        cut_notes += notes
    show(cut_notes)
    is_foreign = placement.is_foreign(experiment.method)
    with placement.one_connection():
        plan = partial(setup.plan, training, cuts, [*cut_notes])
        build, record = placement.on_worker(plan, reserve=is_foreign)
        if experiment.start != SCRATCH and (is_foreign or experiment.strict is False):
            log.info("%s: %s", name, record["notes"][0])  # what was loaded, and what was not
        record = left_out.recorded(record, repeats)
        record["frozen"] = frozen
        corpus, degradation = experiment.pairs[0]  # one model has made the priors of all pairs
        priors = []
        for prior in loaded.priors_for(name):
            store = PRIORS.at(prior=prior, corpus=corpus, degradation=degradation)
            priors.append(learnt_with(prior, job.root / store, loaded))
        if priors:
            record["prior"] = saved_network.join_priors(priors)

        def headline(steps: int) -> str:
            return f"trained for {steps} steps on {record['trained_on']}"

        with failed_seeds.recording(job.root, loaded, name):
            train(stage, loaded, build, training, setup.network, record, job.output, headline)
    end(stage)


if __name__ == "__main__":
    main(TRAIN, run)
