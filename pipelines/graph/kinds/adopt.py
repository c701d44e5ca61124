"""`adopt`: saves a closed-form or pretrained baseline as a network."""

from __future__ import annotations

from collections.abc import Iterator

from pipelines import params
from pipelines.graph.kind import Entry, Param, Role, StageKind
from pipelines.graph.kinds.shared import NETWORK, NETWORK_CODE, PROFILE, PROFILE_CODE
from pipelines.graph.study import Study

BASELINE = Param("baselines.${key}", schema=params.Baseline, ignored=("method", "profile", "prior"))


def _entries(study: Study) -> Iterator[Entry]:
    for name, baseline in study.loaded.baselines.items():
        yield Entry(name, {"method": baseline.method, "profile": baseline.profile})


ADOPT = StageKind(
    name="adopt",
    position=150,
    description="${item.method}, in closed form or with pretrained weights",
    module="adopt",
    arguments="--baseline ${key}",
    entries=_entries,
    params=(BASELINE, PROFILE),
    may_be_generated=True,
    inputs=(NETWORK_CODE, PROFILE_CODE),
    outputs=(NETWORK,),
    role=Role.CREATES,
    is_result=True,
    needs=lambda loaded, stage: ("baselines", stage.key),
)
