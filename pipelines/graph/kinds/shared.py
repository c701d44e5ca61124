"""Inputs, params and reasons that several declarations have in common."""

from __future__ import annotations

import pkgutil
from collections.abc import Mapping
from typing import Any

from pipelines import degradations, params
from pipelines.graph.kind import Input, Output, Param, Read, code, naming
from pipelines.graph.run import Run
from pipelines.support import layout

HR_CLIPS = Input(layout.HR + "/${item.corpus}", Read.CLIPS)
LR_CLIPS = Input(layout.LR + "/${item.corpus}/${item.degradation}", Read.CLIPS)
TRUTH = Input(layout.TRUTH + "/${item.corpus}", Read.CLIPS)
NETWORK_CODE = code("networks/${item.method}")
PROFILE_CODE = code("profiles/${item.method}.${item.profile}")

NETWORK = Output(layout.TRAINED + "/${key}")
TESTED_NETWORK = Input(
    layout.TRAINED + "/${item.method}",
    Read.NETWORK,
    slot="tested",
    comment="the network, or the checksums of another tool",
)

PROFILE = Param("${item.method}.${item.profile}", params.FILES["methods"].as_posix())
TESTED_SPLIT = naming("tests.corpora.${item.corpus}.split")

# The footage, the prompt and the held-out clips are inputs.
CORPUS = Param("corpora.${key}", schema=params.Corpus, ignored=("source", "prompt", "hold_out"))


def _as_passes(value: Any, run: Run) -> Mapping[str, Any]:
    return {"passes": value}


PASSES = Param(
    "tests.corpora.${item.corpus}.passes",
    schema=params.Passes,
    reduce=_as_passes,
    slot="settings",
    comment="the network's passes, or the entry of another tool",
)

_OF_PROFILES = (
    "in the fingerprint of each profile that degrades clips in training or adapts to them"
)
# Restoring itself runs the estimator of blur kernels, so `estimation` is not left out.
_DEGRADING = [
    module.name
    for module in pkgutil.iter_modules(degradations.__path__, "pipelines.degradations.")
    if module.name != "pipelines.degradations.estimation"
]
IN_PROFILES = dict.fromkeys([*_DEGRADING, "pipelines.clips.video"], _OF_PROFILES)
"""For `leaves_out` of the stages that train or run a network, whose keys cover its profile's code."""
