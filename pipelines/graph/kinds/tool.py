"""`tool`: hashes the program or the results of another tool."""

from __future__ import annotations

from pipelines.graph.kind import Entry, Output, Param, StageKind
from pipelines.support import layout

TOOL = StageKind(
    name="tool",
    position=130,
    description="checksums of the results or the program of ${key}",
    module="externals.tool",
    arguments="--method ${key}",
    entries=lambda study: map(Entry, study.loaded.externals),
    always_changed=(
        "only some entries have a folder of results; unchanged checksums make nothing stale"
    ),
    params=(Param("externals.${key}"), Param("tests")),
    may_be_generated=True,
    outputs=(Output(layout.TOOLS + "/${key}"),),
)
