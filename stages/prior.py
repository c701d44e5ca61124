"""Stage `prior`: makes a user's own or given prior for the LR frames of a pair."""

from __future__ import annotations

from functools import partial
from pathlib import Path

from pipelines import params
from pipelines.graph.kinds.priors import PRIOR
from pipelines.graph.kinds.shared import TRUTH
from pipelines.priors import given, own_prior
from stages.common import Job, begin, end, main
from stages.prior_store import computing


def compute(job: Job) -> None:
    """Write the prior to `data/priors/<prior>/lr/<corpus>/<degradation>`, and log a summary."""
    name, corpus, degradation = job.keys
    stage, loaded = begin(job), job.loaded
    model = loaded.priors[name]
    entry = params.FramesPrior(prior=name, frames=f"lr/{corpus}/{degradation}")
    is_given = isinstance(model, params.GivenPrior)
    worker = partial(_worker, job.path(TRUTH))
    with computing(job, stage, model.backend, entry, worker, job.label) as done:
        summary = given.summary(done.store) if is_given else own_prior.summary(done.store)
        done.run.metrics(0, summary)
    described = ", ".join(f"{key} {value:.4g}" for key, value in summary.items())
    print(f"{job.label}: {described or 'no clips'}")
    end(stage)


def _worker(
    truth: Path, model: params.OwnPrior | params.GivenPrior, device: str
) -> own_prior.Own | given.Given:
    if isinstance(model, params.GivenPrior):
        return given.Given(model, truth)
    return own_prior.Own(model, device)


if __name__ == "__main__":
    main(PRIOR, compute)
