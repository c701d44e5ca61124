"""Checks the networks and weights of stages before any of them runs, since the stages before them may take days.

`python -m pipelines.runtime.dvc.readiness STAGE …` checks these stages in a process of its own, as it imports torch.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Iterable, Mapping

from pipelines import params, weights
from pipelines.params import Params
from pipelines.params.methods import PIPELINE
from pipelines.runtime.dvc.plan import keys, kind
from pipelines.support.errors import VSRError
from pipelines.support.exits import translate_errors

KINDS = ("masks", "flows", "start", "adopt", "train", "score")
"""The kinds of stages that have something to check."""

MISSING = "--missing"
"""As the first argument: print the result of `missing` as JSON."""


def all_stages(loaded: Params) -> list[str]:
    """Stages that together need all that the pipeline needs."""
    maps: tuple[Iterable[str], ...] = (
        loaded.masks,
        loaded.flows,
        loaded.starts,
        loaded.baselines,
        loaded.experiments,
    )
    scores = [
        loaded.stage("score", method, corpus)
        for corpus in loaded.tests.corpora
        for method in list(loaded.tested)[:1]
    ]
    return [
        f"{group}@{name}" for group, entries in zip(KINDS, maps, strict=False) for name in entries
    ] + scores


def check(loaded: Params, stages: Iterable[str]) -> None:
    """Check that stages can create their networks and have their weights. Missing ones are downloaded, except those of metrics.

    Raises:
        VSRError: some cannot; has a sentence for each cause.
    """
    _raise(_faults(loaded, stages))


def missing(loaded: Params, stages: Iterable[str]) -> dict[str, str]:
    """`check`, but return the stages whose published weights cannot be had, each with the reason, instead of raising for them."""
    stages = [stage for stage in stages if kind(stage) in KINDS]
    faults = _faults(loaded, stages)
    lacking = {
        entry: error for entry, error in faults.items() if isinstance(error, weights.Missing)
    }
    _raise({entry: error for entry, error in faults.items() if entry not in lacking})
    return {
        stage: f"{entry[1]} {lacking[entry].brief}"
        for stage in stages
        if (entry := _entry(loaded, stage)) in lacking
    }


def _faults(loaded: Params, stages: Iterable[str]) -> dict[tuple[str, str], VSRError]:
    """The errors by map and name of params.yaml."""
    faults = {}
    for entry in dict.fromkeys(_entry(loaded, stage) for stage in stages if kind(stage) in KINDS):
        try:
            _check_entry(loaded, *entry)
        except VSRError as error:
            faults[entry] = error
    return faults


def _raise(faults: Mapping[tuple[str, str], VSRError]) -> None:
    said = [
        str(error) if group == "experiments" else f"params.yaml: {group}.{name}: {error}"
        for (group, name), error in faults.items()
    ]
    if said:
        raise VSRError("\nerror: ".join(said))


def _entry(loaded: Params, stage: str) -> tuple[str, str]:
    """The map of params.yaml and the name of the entry that says what a stage needs."""
    group, (name, *pair) = kind(stage), keys(stage)
    if group in ("masks", "flows"):
        return "priors", {"masks": loaded.masks, "flows": loaded.flows}[group][name].prior
    if group == "score":
        return "tests.corpora", pair[0]
    return {"start": "starts", "adopt": "baselines", "train": "experiments"}[group], name


def _check_entry(loaded: Params, group: str, name: str) -> None:
    # Imported here, because they import torch.
    from models.common import registry
    from pipelines import networks
    from pipelines.evaluation import score
    from pipelines.training import preflight
    from pipelines.weights import pretrained

    if group == "priors":
        weights.provenance(loaded.priors[name])
    elif group == "experiments":
        preflight.check(loaded, name)
    elif group == "tests.corpora":
        split, there = loaded.tests.corpora[name].split, params.splits(loaded.corpora[name])
        if split not in there:
            raise VSRError(
                f"the corpus has no clips in the split {split!r}: set `split` to {' or '.join(sorted(there))}."
            )
        score.available(loaded.tests.corpora[name].metrics, None)
    else:
        given = loaded.starts[name] if group == "starts" else loaded.baselines[name]
        try:
            registry.network_class(
                given.network if isinstance(given, params.Start) else given.method
            )
        except ValueError as error:
            raise VSRError(str(error)) from error
        if isinstance(given, params.Start) and given.network == PIPELINE:
            networks.create(PIPELINE, **given.options)
            pretrained.of_start(given)
        elif given.weights:
            weights.checkpoint(given.weights, given.sha256)


if __name__ == "__main__":
    with translate_errors():
        if sys.argv[1:2] == [MISSING]:
            print(json.dumps(missing(params.load(), sys.argv[2:])))
        else:
            check(params.load(), sys.argv[1:])
