"""Decides which of a method's priors its network gets under which keyword."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from pipelines.params import RENDERED, FlowModel, GivenPrior, MaskModel, Params
from pipelines.support import layout
from pipelines.support.errors import VSRError

_OF_FLOW = {"flow", "occlusion", "motion"}
_SURFACES = {"depth", "normals", "albedo", "normalised_depth", "normalised_albedo"}
_OF_RENDERER = _OF_FLOW | _SURFACES
"""The names in `kinds.KINDS` that a flow model and a renderer give. That module imports torch."""


def of_method(loaded: Params, method: str, keywords: Sequence[str]) -> dict[str, str]:
    """Like `assign`, for an experiment or baseline. An error names its entry of params.yaml."""
    entry = loaded.networks_tested[method]
    try:
        return assign(loaded, entry.prior_names, entry.method, keywords)
    except VSRError as error:
        section = "experiments" if method in loaded.experiments else "baselines"
        raise VSRError(f"params.yaml: {section}.{method}: {error}") from error


def stores(
    root: Path, loaded: Params, method: str, frames: str, keywords: Sequence[str]
) -> dict[str, Path]:
    """Map each keyword of a method's network to the store of its prior. Raises like `of_method`.

    Args:
        root: the workspace.
        frames: the LR clips, as `lr/<corpus>/<degradation>`.
        keywords: the network's `priors`.
    """
    assigned = of_method(loaded, method, keywords)
    return {keyword: root / layout.PRIORS / name / frames for keyword, name in assigned.items()}


def assign(
    loaded: Params, priors: Sequence[str], network: str, keywords: Sequence[str]
) -> dict[str, str]:
    """Map each keyword of a network to the prior that fills it.

    A given prior fills the keyword that its `side` names. Masks, flow and a renderer's buffers fill
    the keywords of their kinds, and a flow model wins over the renderer. A user's own priors then
    fill the remaining keywords, one each and in order.

    Args:
        priors: the names that a method lists as its `prior`.
        network: the network's name, for messages.
        keywords: the network's `priors`.

    Raises:
        VSRError: the network does not read one of the priors, or no prior fills one of its keywords.
    """
    assigned: dict[str, str] = {}
    for name in loaded.in_order_of_kinds(priors):
        free = [keyword for keyword in keywords if keyword not in assigned]
        filled = _keywords_filled(loaded, name, free)
        if not filled:
            raise VSRError(_why_unread(loaded, name, network, keywords))
        assigned |= dict.fromkeys(filled, name)
    if lacking := [keyword for keyword in keywords if keyword not in assigned]:
        raise VSRError(f"{network} takes {' and '.join(lacking)}: {_advice(lacking, priors)}.")
    return {keyword: assigned[keyword] for keyword in keywords}


def _advice(lacking: Sequence[str], priors: Sequence[str]) -> str:
    """Say how to fill the keywords that none of a method's `priors` fills."""
    if _SURFACES.intersection(lacking):
        return (
            f"use a corpus with G-buffers and `prior: {RENDERED}`, or on ordinary video use RDG "
            "with the option `surfaces: false` and a flow model as its `prior`"
        )
    if priors:
        return "add a model that computes it to `prior`, as in `prior: [sam, raft]`"
    return "set `prior` to a model that computes it"


def _keywords_filled(loaded: Params, name: str, free: list[str]) -> list[str]:
    """Those of the `free` keywords that the prior `name` fills."""
    model = loaded.priors.get(name)
    if name == RENDERED:
        kinds = _OF_RENDERER
    elif isinstance(model, GivenPrior):
        kinds = model.keywords
    elif isinstance(model, MaskModel):
        kinds = {"masks"}
    elif isinstance(model, FlowModel):
        kinds = _OF_FLOW
    else:
        return free[:1]
    return [keyword for keyword in free if keyword in kinds]


def _why_unread(loaded: Params, name: str, network: str, keywords: Sequence[str]) -> str:
    taken = f"only {' and '.join(keywords)}" if keywords else "no prior"
    other = "choose a network that reads it"
    if isinstance(loaded.priors.get(name), FlowModel):
        other += ", such as BasicVSR with the option `flow: given`"
    if given := loaded.given_priors.get(name):
        other += f" under the keyword `{given.side}`"
    return (
        f"{network} takes {taken} with this profile, so it would ignore the prior {name}: remove "
        f"that from `prior`, or {other}."
    )
