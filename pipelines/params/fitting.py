"""Tells from params.yaml alone that a method with priors cannot be tested on a pair.

Its priors are then not computed there. Asking its network would import torch in every `dvc`
command, so the tables here describe our networks. Whatever they do not show is assumed to fit.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING, cast

from pipelines.params.corpora import RENDERED
from pipelines.params.degradations import Choice, Step
from pipelines.params.methods import DOUBLING
from pipelines.params.references import has_lr_clips, why_not_given
from pipelines.support import checkout

if TYPE_CHECKING:
    from pipelines.degradations.base import BaseStep
    from pipelines.params import Params

FOURFOLD = (
    *("rdg", "rdg_lite", "rdg_s"),
    *("sdatc", "sdatc_mini"),
    *("seem_basicvsr", "seem_edvr", "seem_lite"),
)
"""Our networks that take priors and have no other scale than 4."""

SCALE_ROUNDING = 0.01
"""The relative difference up to which two scales count as equal, since sizes are whole pixels."""


def at_any_rate(loaded: Params, method: str, corpus: str, degradation: str) -> bool:
    """Whether a method is tested on a pair even if its frame rate does not fit the LR clips."""
    return any(
        method in suite.methods and corpus in suite.corpora and degradation in suite.degradations
        for suite in loaded.suites.values()
        if suite.any_rate
    )


def may_have_score(loaded: Params, method: str, corpus: str, degradation: str) -> bool:
    """False if a pair lacks one of a method's priors, or has another scale or frame rate."""
    if not has_lr_clips(loaded, corpus, degradation):
        return False
    for prior in loaded.priors_for(method):
        if prior == RENDERED != degradation or why_not_given(loaded, prior, corpus, degradation):
            return False
    if method not in loaded.networks_tested:
        return True
    scale, time_scale = _scales_of_network(loaded, method)
    of_clips, time_factor = (1.0, 1.0), 1
    for step in _one_way_through(loaded.recipes.get(degradation, [])):
        of_clips, time_factor = step.scale_after(of_clips), time_factor * step.time_factor()
    rate_fits = time_scale in (None, time_factor)
    if not (rate_fits or at_any_rate(loaded, method, corpus, degradation)):
        return False
    if scale is None or degradation not in loaded.recipes:
        return True
    return all(math.isclose(scale, side, rel_tol=SCALE_ROUNDING) for side in of_clips)


def _scales_of_network(loaded: Params, method: str) -> tuple[float | None, int | None]:
    """The scale and the time scale of a method's network; None for what only its code shows."""
    name = loaded.networks_tested[method].method
    if stated := loaded.profile_of(method).network:
        return stated.scale, 1
    if not (checkout.CODE / "models" / f"{name}.py").is_file():
        return None, None
    return (4 if name in FOURFOLD else None), (2 if name in DOUBLING else 1)


def _one_way_through(steps: Iterable[Step]) -> Iterator[BaseStep]:
    """The steps of a recipe, with the likeliest option of each choice."""
    for step in steps:
        if isinstance(step, Choice):
            yield from _one_way_through(max(step.of, key=lambda option: option.share).steps)
        else:
            yield cast("BaseStep", step)
