"""Checks up front that stages have their networks and weights, as earlier stages may take days.

`vsr repro` runs the check in a separate process, because it imports torch: `python -m
pipelines.runtime.scheduler.readiness STAGE …`.
"""

from __future__ import annotations

import json
import logging
import sys
from collections.abc import Iterable, Mapping
from functools import partial

from pipelines import params, weights
from pipelines.degradations.draw import all_steps
from pipelines.graph import registry
from pipelines.graph.study import Study
from pipelines.own_code import fresh, trials
from pipelines.params import Params
from pipelines.params.methods import PIPELINE
from pipelines.params.own_code import entries_in
from pipelines.priors import assignment
from pipelines.runtime.resources import device_here
from pipelines.runtime.scheduler import traits
from pipelines.runtime.storage import integrity
from pipelines.support.console import logs
from pipelines.support.console.exits import translate_errors
from pipelines.support.errors import VSRError

log = logging.getLogger(__name__)

MISSING = "--missing"
"""As the first argument: print the result of `missing` as JSON."""
QUICK = "--quick"
"""As the first argument: do not compare a user's code with a fresh process, which takes seconds."""


def all_stages(loaded: Params) -> list[str]:
    """The stages that params.yaml would have with `cells: all`, which use every one of its entries."""
    return list(registry.stages(Study(loaded.model_copy(update={"cells": "all"}))))


def check(loaded: Params, stages: Iterable[str]) -> None:
    """Check that the given stages can create their networks, and find their weights and encoders.

    Missing weights are downloaded. Those of metrics are not, unless a comparison chose the metric.

    Raises:
        VSRError: some stages cannot run; the message has one sentence per cause.
    """
    _raise_faults(_faults(loaded, stages))


def missing(loaded: Params, stages: Iterable[str]) -> dict[str, str]:
    """Like `check`, but return the stages whose published weights are unavailable, with the reason.

    Any other problem still raises `VSRError`.
    """
    stages = list(stages)
    faults = _faults(loaded, stages)
    lacking = {
        entry: error for entry, error in faults.items() if isinstance(error, weights.Missing)
    }
    _raise_faults({entry: error for entry, error in faults.items() if entry not in lacking})
    reasons = {}
    for stage in stages:
        entry = registry.needs_of(loaded, stage)
        if entry in lacking:
            reasons[stage] = f"{entry[1]} {lacking[entry].brief}"
    return reasons


def _faults(loaded: Params, stages: Iterable[str]) -> dict[tuple[str, str], VSRError]:
    """Check the stages, and return the errors keyed by (section, entry name) of params.yaml."""
    faults = {}
    needed = dict.fromkeys(registry.needs_of(loaded, stage) for stage in stages)
    for entry in filter(None, needed):
        try:
            _try_own_code(loaded, *entry)
            _check_entry(loaded, *entry)
        except VSRError as error:
            faults[entry] = error
    return faults


def _raise_faults(faults: Mapping[tuple[str, str], VSRError]) -> None:
    """Raise one `VSRError` with a line for each of the `faults`, if there are any."""
    messages = []
    for (group, name), error in faults.items():
        if group == "experiments":  # their errors already name the place in params.yaml
            messages.append(str(error))
        else:
            messages.append(f"params.yaml: {group}.{name}: {error}")
    if messages:
        raise VSRError("\nerror: ".join(messages))


def _try_own_code(loaded: Params, group: str, name: str) -> None:
    """Try the user's code in an entry of params.yaml, where the stages will run it."""
    owner: object = None
    if group == "degradations":
        owner = loaded.recipes.get(name)
    elif group == "priors":
        owner = loaded.priors[name]
    elif group == "starts":
        owner = loaded.starts[name]
    elif group == "experiments":
        owner = loaded.profile_of(name)
    if any(entries_in(owner)):
        from pipelines.runtime import placement

        placement.on_worker(partial(trials.try_all, owner))


def _check_own_prior(loaded: Params, name: str) -> None:
    from pipelines.priors import own_prior

    with fresh.comparing():
        own_prior.check(loaded, name, device_here())


def _check_priors_of_baseline(loaded: Params, name: str) -> None:
    """Check that a baseline's network reads its priors. Without any, it is only not applicable."""
    from pipelines.runtime import placement

    baseline = loaded.baselines[name]
    find = partial(traits.of_new_network, loaded, name)
    found = placement.on_worker(find) if placement.is_foreign(baseline.method) else find()
    if found:
        assignment.assign(loaded, baseline.prior_names, baseline.method, found.priors)


def _download_weights_of_metrics(names: Iterable[str]) -> None:
    """Download the weights of these metrics. Without them, an optional one is only left out."""
    from pipelines.evaluation import metrics

    for name in names:
        try:
            for needed in metrics.get(name).weights:
                weights.resolve(needed)
        except weights.Missing as error:
            log.warning("%s is left out of the tables: it %s.", name, error.brief)


def _check_weights_of_metrics(names: Iterable[str]) -> None:
    """Raise `weights.Missing`, which --skip-missing passes over, if a metric lacks its weights."""
    from pipelines.evaluation import metrics

    lacking = []
    for name in names:
        absent = [each for each in metrics.get(name).weights if weights.local(each) is None]
        if absent:
            lacking.append(f"{name} {weights.how_to_get(absent[0])}")
    if lacking:
        reasons = "; ".join(lacking)
        raise weights.Missing(
            f"not all metrics can be computed here ({reasons}): install what they need, or leave "
            "them out.",
            f"is not scored, because {reasons}",
        )


def _check_entry(loaded: Params, group: str, name: str) -> None:
    """Check that the weights, network or encoder of one entry of params.yaml are usable."""
    if group == "degradations":
        for step in all_steps(loaded.recipes.get(name, [])):
            step.check()
        return
    # Imported here, because they import torch.
    from pipelines import networks
    from pipelines.evaluation import score
    from pipelines.runtime import placement
    from pipelines.training import preflight
    from pipelines.training.starts import given_weights
    from pipelines.weights import pretrained

    if group == "priors":
        weights.provenance(loaded.priors[name])
        if name in loaded.own_priors:
            placement.on_worker(partial(_check_own_prior, loaded, name), reserve=True)
    elif group == "experiments":
        experiment = loaded.experiments[name]
        profile = loaded.profile_of(name)
        if placement.is_foreign(experiment.method) or any(entries_in(profile)):
            placement.on_worker(partial(preflight.check, loaded, name), reserve=True)
        else:
            preflight.check(loaded, name)
    elif group == "tests.corpora":
        split = loaded.tests.corpora[name].split
        splits = params.splits(loaded.corpora[name])
        if split not in splits:
            raise VSRError(
                f"the corpus has no clips in the split {split!r}: "
                f"set `split` to {' or '.join(sorted(splits))}."
            )
        test = loaded.tests.corpora[name]
        if f"tests.corpora.{name}" in loaded.expanded.generated:
            _download_weights_of_metrics(test.metrics)
        left_out = score.unavailable(test.optional or ())
        required = [each for each in test.metrics if each not in left_out]
        _check_weights_of_metrics(required)
        measured, _ = score.available(required, None)
        for metric in sorted(loaded.metrics.keys() & measured):
            placement.on_worker(partial(trials.try_all, loaded.metrics[metric]), reserve=True)
    else:
        entry = loaded.starts[name] if group == "starts" else loaded.baselines[name]
        method = entry.network if isinstance(entry, params.Start) else entry.method
        if placement.is_foreign(method):
            placement.on_worker(partial(networks.check_importable, method))
        else:
            networks.check_importable(method)
        if isinstance(entry, params.Baseline) and entry.prior_names:
            _check_priors_of_baseline(loaded, name)
        if isinstance(entry, params.Start) and entry.network == PIPELINE:
            networks.create(PIPELINE, **entry.options)
            pretrained.of_start(entry)
        elif entry.weights:
            path = weights.checkpoint(entry.weights, entry.sha256)
            if isinstance(entry, params.Baseline) and weights.is_path(entry.weights):
                profile = loaded.profile_of(name)
                placement.on_worker(
                    lambda: given_weights.load(entry, path, method, profile.arguments).name
                )
        if (
            isinstance(entry, params.Baseline)
            and method != "image"
            and placement.is_foreign(method)
        ):
            placement.on_worker(partial(preflight.check_baseline, loaded, name), reserve=True)


if __name__ == "__main__":
    logs.configure()
    with translate_errors(), integrity.session(params.ROOT):
        if sys.argv[1:2] == [MISSING]:
            print(json.dumps(missing(params.load(), sys.argv[2:])))
        elif sys.argv[1:2] == [QUICK]:
            fresh.postpone()
            check(params.load(), sys.argv[2:])
        else:
            check(params.load(), sys.argv[1:])
