"""Says in a few lines which experiments a comparison stands for."""

from __future__ import annotations

from pipelines.params import Params, searches
from pipelines.support.console.notes import counted


def lines(loaded: Params, key: str) -> list[str]:
    """Describe a comparison: a line for each network that it trains, and one for its table."""
    described = [f"The comparison {key} stands for these experiments:"]
    rows = {name: place for name, place in loaded.compared.items() if place.comparison == key}
    width = max(len(place.title) for place in rows.values())
    seen = set()
    for place in rows.values():
        stages = ", then ".join(_stage(loaded, name) for name in place.stages)
        start = _start(loaded, loaded.experiments[place.stages[0]].start)
        priors = loaded.experiments[place.stages[-1]].prior_names
        guidance = f", with the prior {' and '.join(priors)}" if priors else ""
        described.append(f"  {place.title:{width}}  {stages}, from {start}{guidance}")
        if place.stands_apart:
            described.append(f"  {'':{width}}  not ranked: it {place.note}")
        points = tuple(loaded.experiments[place.stages[-1]].search or ())
        if points and points not in seen:  # the seeds of a row share their search
            seen.add(points)
            described.append(f"  {'':{width}}  {_search(loaded, place.stages[-1])}")
    suite = loaded.suites[key]
    table = f"They are tested on {', '.join(suite.corpora)} under {', '.join(suite.degradations)}"
    if references := loaded.comparisons[key].references:
        table += f", beside {', '.join(references)}"
    return [*described, f"{table}."]


def _stage(loaded: Params, name: str) -> str:
    training = loaded.profile_of(name).training
    return f"{name} ({counted(training.iterations, 'step')})" if training else name


def _start(loaded: Params, name: str) -> str:
    """What an initial checkpoint is: published weights, a part that is trained first, or none."""
    if name in loaded.experiments:
        return _stage(loaded, name)
    if join := loaded.joins.get(name):
        return f"{_start(loaded, join.first)} and {_start(loaded, join.second)}"
    start = loaded.starts.get(name)
    if start is None:
        return name
    if start.training:
        return f"{name} ({counted(start.training.iterations, 'step')})"
    return f"the weights {start.weights}" if start.weights else name


def _search(loaded: Params, name: str) -> str:
    experiment = loaded.experiments[name]
    points = counted(len(experiment.search or ()), "training")
    keys = " and ".join(f"`{key}`" for key in experiment.searched_keys)
    steps = counted(searches.steps(loaded, name), "step")
    return f"with the {keys} of the best of {points} of {steps}"
