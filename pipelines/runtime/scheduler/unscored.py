"""Tells before a run which cells of the suites cannot have a score, and why.

The stage `restore` decides the same from the clips and the trained network. Here it is predicted
from params.yaml, so that the user learns it before hours of training.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping
from contextlib import suppress
from itertools import product
from pathlib import Path

from pipelines.degradations.draw import scale_of, time_scale_of
from pipelines.evaluation import results
from pipelines.params import GIVEN, RENDERED, Pairs, Parallax, Params, Unpaired
from pipelines.params.cells import Cell
from pipelines.params.fitting import SCALE_ROUNDING, at_any_rate
from pipelines.params.references import has_lr_clips, why_not_given
from pipelines.runtime.scheduler.traits import Traits
from pipelines.support.console.notes import briefly, counted
from pipelines.support.errors import VSRError


def shown_cells(loaded: Params) -> list[Cell]:
    """The cells that the suites and claims ask for; all cells if params.yaml has neither."""
    cells: list[Cell] = []
    for suite in (*loaded.suites.values(), *map(loaded.suite_of, loaded.claims)):
        cells += product(suite.methods, suite.corpora, suite.degradations)
    if not cells:
        cells += product(loaded.tested, loaded.tests.corpora, loaded.tests.degradations)
    return list(dict.fromkeys(cells))


def reasons(
    root: Path, loaded: Params, cells: Iterable[Cell], traits: Mapping[str, Traits]
) -> dict[Cell, str]:
    """Find those of the `cells` that cannot have a score, each with the reason as a clause.

    `traits` describes each method's network. A method that it lacks is assumed to fit any LR clips.
    """
    scales: dict[tuple[str, str], tuple[float, float] | None] = {}
    found = {}
    for cell in cells:
        method, corpus, degradation = cell
        reason = _why_no_clips(loaded, corpus, degradation) or _why_no_input(loaded, cell)
        if reason is None and method in traits:
            if (corpus, degradation) not in scales:
                scales[corpus, degradation] = _scale_of_pair(root, loaded, corpus, degradation)
            reason = _why_unfit(loaded, cell, traits[method], scales[corpus, degradation])
        if reason:
            found[cell] = reason
    return found


def lines(unscored: Mapping[Cell, str]) -> list[str]:
    """The lines of the plan about the result of `reasons`. Methods with one reason share a line."""
    if not unscored:
        return []
    methods: dict[tuple[str, str, str], list[str]] = {}
    for (method, corpus, degradation), reason in unscored.items():
        methods.setdefault((corpus, degradation, reason), []).append(method)
    found = [f"{counted(len(unscored), 'cell')} will have no score:"]
    for (corpus, degradation, reason), names in methods.items():
        found.append(f"  {', '.join(names)} on {corpus} · {degradation}: {reason}.")
    return found


def summary(loaded: Params, finished: Iterable[results.Cell]) -> str | None:
    """A sentence that counts the `shown_cells` which have ended without a score; None if none has."""
    shown = set(shown_cells(loaded))
    methods = []
    for cell in finished:
        if not cell.applicable and (cell.method, cell.corpus, cell.degradation) in shown:
            methods.append(cell.method)
    if not methods:
        return None
    return (
        f"no score in {len(methods)} of {counted(len(shown), 'cell')}, where "
        f"{briefly(sorted(set(methods)))} cannot be tested: the report says why."
    )


def _why_no_clips(loaded: Params, corpus: str, degradation: str) -> str | None:
    if has_lr_clips(loaded, corpus, degradation):
        return None
    if degradation in (GIVEN, RENDERED):
        return f"the corpus has no {degradation} LR clips"
    return f"the corpus has no ground truth, so it is tested only under `{GIVEN}`"


def _why_no_input(loaded: Params, cell: Cell) -> str | None:
    """Why a method's buffers, or another tool's results, do not exist on a pair; None if they do."""
    method, corpus, degradation = cell
    if external := loaded.externals.get(method):
        for only, tested in (external.corpus, corpus), (external.degradation, degradation):
            if only not in (None, tested):
                return f"it is tested only on {only}"
    elif RENDERED in loaded.priors_for(method) and degradation != RENDERED:
        return f"the prior `{RENDERED}` exists only for {RENDERED} LR clips"
    for prior in loaded.priors_for(method):
        if reason := why_not_given(loaded, prior, corpus, degradation):
            return reason
    return None


def _why_unfit(
    loaded: Params, cell: Cell, network: Traits, scale: tuple[float, float] | None
) -> str | None:
    """Why a network cannot restore a pair of this `scale`, (height, width); None if it can."""
    method, _, degradation = cell
    time_scale = time_scale_of(loaded.recipes.get(degradation, []))
    if network.time_scale != time_scale and not at_any_rate(loaded, *cell):
        if network.time_scale == 1:
            does = "does not interpolate frames"
        else:
            does = f"raises the frame rate {network.time_scale} times"
        has = "all HR frames" if time_scale == 1 else f"one of {time_scale} HR frames"
        return f"the network {does}, and the LR clips have {has}"
    for side in scale or ():
        if network.scale and not math.isclose(network.scale, side, rel_tol=SCALE_ROUNDING):
            return f"the network upscales {network.scale:g} times, and the LR clips need {side:g}"
    if network.priors and not loaded.priors_for(method):
        return f"the network takes {' and '.join(network.priors)}, and its entry has no `prior`"
    return None


def _scale_of_pair(
    root: Path, loaded: Params, corpus: str, degradation: str
) -> tuple[float, float] | None:
    """HR size / LR size of a pair, as (height, width); None if only its stored clips can tell."""
    source = loaded.corpora[corpus]
    if degradation not in (GIVEN, RENDERED):
        return scale_of(loaded.recipes[degradation])
    if isinstance(source, Unpaired):
        return source.scale, source.scale
    if isinstance(source, Parallax) and source.rendered:
        return source.rendered.scale, source.rendered.scale
    if (
        isinstance(source, Pairs) and "://" not in source.source
    ):  # a plan must not wait for a bucket
        from pipelines.clips import places
        from pipelines.clips.corpora import pairs

        with suppress(VSRError):  # the stage `given` reports it
            return pairs.scale_of(source, places.find(source.source, root))
    return None
