"""The stages that come before all work: `code`, `check` and `source`."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from pipelines.graph.kind import Entry, Input, Output, Param, Role, StageKind, naming
from pipelines.graph.study import Study, local_footage
from pipelines.support import layout
from pipelines.support.checkout import RELEASE

CODE = StageKind(
    name="code",
    position=10,
    description=(
        "fingerprints of the code of every stage, network and recipe, without comments and "
        "docstrings"
    ),
    module="preflight.code",
    arguments=f"--release {RELEASE}",
    inputs=(
        Input("cells.json"),
        Input("models"),
        Input("networks"),
        Input("params.yaml"),
        Input("pipelines"),
        Input(
            "recipes",
            comment="each recipe and profile has the fingerprint of its degradation steps",
        ),
        Input("stages"),
    ),
    fingerprint=None,
    outputs=(
        Output(
            layout.CODE,
            persists=True,
            comment="never taken from the run cache, but `dvc pull` gets it with the results",
        ),
    ),
)

CODE_IF_INSTALLED: dict[str, Any] = {
    "inputs": (),
    "always_changed": (
        "the installed package lies outside the workspace; unchanged fingerprints make nothing stale"
    ),
}
"""How `CODE` differs in a workspace that is not a checkout of the project."""

CHECK = StageKind(
    name="check",
    position=20,
    comment=(
        "Nothing depends on this stage, so a single stage needs only its own weights. `dvc repro` "
        "runs it early because it stands here."
    ),
    description=(
        "missing weights, networks that cannot be created and the controls of claims, checked "
        "before any training starts"
    ),
    module="preflight.check",
    params=(
        Param(None, comment="DVC cannot depend on a key that may be absent, as `claims` is"),
        Param(
            "cells",
            "cells.json",
            comment="with one key named, `dvc params diff` leaves out the hundreds of generated ones",
        ),
    ),
    inputs=(Input("recipes/methods.yaml"), Input(layout.CODE, comment="it tries a user's code")),
    fingerprint=None,
    role=Role.CHECKS,
)


def _folders(study: Study) -> Iterator[Entry]:
    return (Entry(name) for name in local_footage(study.loaded) if name not in study.from_dvc)


SOURCE = StageKind(
    name="source",
    position=30,
    description="checksum of the footage of ${key}",
    module="preflight.source",
    arguments="--corpus ${key}",
    entries=_folders,
    always_changed=(
        "DVC would walk the folder for each stage; an unchanged checksum makes nothing stale"
    ),
    params=(naming("corpora.${key}.source"),),
    outputs=(Output(layout.SOURCES + "/${key}.json", persists=True),),
)
