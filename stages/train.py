"""Stage `train`: trains an experiment on stored LR clips, or on HR crops degraded on the fly."""

from __future__ import annotations

import logging
from collections.abc import Callable, Sequence
from functools import partial

from pipelines.graph.kinds.guidance import PRIORS
from pipelines.graph.kinds.train import POINT, TRAIN
from pipelines.params import Training, searches
from pipelines.params.methods import SCRATCH
from pipelines.params.overlaps import qualified
from pipelines.params.references import place_of
from pipelines.runtime import failed_seeds, placement
from pipelines.runtime.dvc.lineage import Stage
from pipelines.runtime.tracking import curves, tracked
from pipelines.runtime.tracking.priors import learnt_with
from pipelines.support import layout
from pipelines.support.console.notes import Note, show
from pipelines.support.errors import Diverged
from pipelines.training import left_out, saved_network, search
from pipelines.training.batches.shots import cuts_to_avoid
from pipelines.training.experiment import Setup
from pipelines.training.objectives import objective
from pipelines.training.saved_network import Record, Search
from stages.common import Job, begin, end, main
from stages.ray_train import train

log = logging.getLogger(__name__)


def run(job: Job) -> None:
    """Train the experiment and write its network and record to `data/trained/<experiment>`."""
    (name,) = job.keys
    stage, loaded = begin(job), job.loaded
    experiment = loaded.experiments[name]
    repeats = left_out.announce(job.root, loaded, name)
    with failed_seeds.recording(job.root, loaded, name):
        searched = _finished_search(job, name) if experiment.search else None
    tuned = searches.with_chosen(loaded, name, searched["chosen"]) if searched else loaded
    setup = Setup(tuned, name, job.root, left_out.clips(repeats))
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
        if searched:
            record["search"] = searched
        corpus, degradation = experiment.pairs[0]  # one model has made the priors of all pairs
        priors = []
        for prior in loaded.priors_for(name):
            store = PRIORS.at(prior=prior, corpus=corpus, degradation=degradation)
            priors.append(learnt_with(prior, job.root / store, loaded))
        if priors:
            record["prior"] = saved_network.join_priors(priors)

        def headline(steps: int) -> str:
            return f"trained for {steps} steps on {record['trained_on']}"

        fit = partial(
            train, stage, loaded, build, training, setup.network, record, job.output, headline
        )
        if experiment.point:
            _try_point(stage, setup, training, record, fit)
        else:
            with failed_seeds.recording(job.root, loaded, name):
                fit()
    end(stage)


def _finished_search(job: Job, name: str) -> Search:
    """Read the outcome of an experiment's search from the records of its points.

    Raises:
        Diverged: all of its points have diverged.
    """
    points = []
    for point, values in (job.loaded.experiments[name].search or {}).items():
        points.append(search.point_of(values, saved_network.read(job.root / POINT.at(point=point))))
    searched = search.conclude(points, searches.steps(job.loaded, name))
    if searched is None:
        raise Diverged(
            f"params.yaml: {place_of(job.loaded, name)}: all {len(points)} points of its search "
            "diverged: list lower values of `rate` under `tune`."
        )
    print(search.describe(searched))
    return searched


def _try_point(
    stage: Stage, setup: Setup, training: Training, record: Record, fit: Callable[..., None]
) -> None:
    """Train a point of a search by calling `fit`. If it diverges, that is its result."""
    if setup.start and search.has_diverged(saved_network.read(setup.start)):
        print("the stage before this one has diverged")
    else:
        try:
            return fit(is_point=True)
        except Diverged as error:
            print(error)
    record = {**record, "run_key": stage.run_key}
    record = placement.on_worker(partial(setup.save_diverged, training, record))
    run = tracked.training(record, stage.inputs, setup.loaded)
    with run.working():
        run.tag(tracked.outcome_tags(record, iterations=0))
        curves.keep(stage.root, stage.run_key, run)
    print("diverged, and so has lost its search")


if __name__ == "__main__":
    main(TRAIN, run)
