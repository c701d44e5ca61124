"""Stage `prior`: makes a user's own or given prior for the LR frames of a pair."""

from __future__ import annotations

from argparse import Namespace
from functools import partial
from pathlib import Path

from pipelines import params
from pipelines.priors import given, own_prior
from pipelines.runtime.dvc.lineage import require
from stages.common import SPLIT_HELP, begin, data, end, main
from stages.prior_store import computing


def compute(arguments: Namespace) -> None:
    """Write the prior to `data/priors/<prior>/lr/<corpus>/<degradation>`, and log a summary."""
    name, corpus, degradation = arguments.prior, arguments.corpus, arguments.degradation
    stage, loaded = begin(f"prior@{name}-{corpus}-{degradation}")
    model = params.entry("prior of your own", loaded.own_priors | loaded.given_priors, name)
    entry = params.FramesPrior(prior=name, frames=f"lr/{corpus}/{degradation}")
    label = f"prior {name} {corpus} {degradation}"
    is_given = isinstance(model, params.GivenPrior)
    if is_given:
        require(stage, f"data/truth/{corpus}")
    worker = partial(_worker, data("truth", corpus))
    with computing(stage, loaded, model.backend, entry, arguments.split, worker, label) as done:
        summary = given.summary(done.store) if is_given else own_prior.summary(done.store)
        done.run.metrics(0, summary)
    described = ", ".join(f"{key} {value:.4g}" for key, value in summary.items())
    print(f"{label}: {described or 'no clips'}")
    end(stage)


def _worker(
    truth: Path, model: params.OwnPrior | params.GivenPrior, device: str
) -> own_prior.Own | given.Given:
    if isinstance(model, params.GivenPrior):
        return given.Given(model, truth)
    return own_prior.Own(model, device)


if __name__ == "__main__":
    main(
        compute,
        "prior",
        "corpus",
        "degradation",
        about="Compute a prior of your own for the LR frames of a pair.",
        split=SPLIT_HELP,
    )
