"""`join`: puts two networks into one initial checkpoint."""

from __future__ import annotations

from collections.abc import Iterator

from pipelines.graph.kind import Entry, Input, Read, StageKind, naming
from pipelines.graph.kinds.shared import NETWORK
from pipelines.graph.study import Study
from pipelines.support import layout

FIRST = Input(layout.TRAINED + "/${item.first}", Read.WEIGHTS, role="first")
SECOND = Input(layout.TRAINED + "/${item.second}", Read.WEIGHTS, role="second")


def _entries(study: Study) -> Iterator[Entry]:
    for name, join in study.loaded.joins.items():
        yield Entry(name, {"first": join.first, "second": join.second})


JOIN = StageKind(
    name="join",
    position=110,
    description="${item.first} and ${item.second} in one folder, to start from both",
    module="join",
    arguments="--join ${key}",
    entries=_entries,
    params=(naming("joins.${key}"),),
    may_be_generated=True,
    inputs=(FIRST, SECOND),
    outputs=(NETWORK,),
    is_result=True,
)
