"""The other corpora whose test and validation clips a training must not repeat."""

from __future__ import annotations

from typing import Any

from pipelines.graph.kind import Input, Read
from pipelines.graph.kinds import guidance
from pipelines.graph.study import Study
from pipelines.params import overlaps
from pipelines.params.methods import MOST_HELD_OUT as MOST
from pipelines.support import layout

_OF_ONE = Input(
    layout.HR + "/${item.other}/" + layout.MANIFEST,
    Read.REPEATS,
    slot="held_out",
    most=MOST,
    comment="other corpora whose test or validation clips it must not repeat, if any",
)
_OF_ALL = Input(layout.HR, Read.REPEATS, slot="held_out", most=MOST)
"""Stands for the corpora if there are more than the slot holds."""

INPUTS = _OF_ONE, _OF_ALL

SELECTOR = "held-out"
"""The option that names them. DVC notices a dropped dependency only if the command changes."""


def values(study: Study, network: str) -> dict[str, Any]:
    """The slot and the `options` of the stage that trains a network."""
    training = overlaps.training_of(study.loaded, network)
    others = []
    for name in overlaps.held_out_corpora(study.loaded, network):
        if training and name not in training.corpora and name not in study.unavailable:
            others.append(name)
    paths = [_OF_ONE.at(other=name) for name in others] if len(others) <= MOST else [_OF_ALL.path]
    return {"held_out": paths, "options": guidance.options({SELECTOR: others})}
