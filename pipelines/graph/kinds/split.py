"""`split`: chooses the excerpts and the held-out clips of a corpus."""

from __future__ import annotations

from collections.abc import Iterator

from pipelines.graph.kind import Entry, Input, Output, StageKind
from pipelines.graph.kinds.shared import CORPUS
from pipelines.graph.study import Study
from pipelines.params import Footage
from pipelines.support import layout


def _entries(study: Study) -> Iterator[Entry]:
    for name, corpus in study.loaded.corpora.items():
        if isinstance(corpus, Footage) and (corpus.hold_out or corpus.excerpts):
            # The entry names no corpus, because a trial too chooses from all of the footage.
            yield Entry(name, {"source": study.footage(name)})


SPLIT = StageKind(
    name="split",
    position=40,
    description="the excerpts of ${key}, and the clips that `hold_out` chooses",
    module="split",
    arguments="--corpus ${key}",
    entries=_entries,
    params=(CORPUS,),
    inputs=(Input("${item.source}"),),
    outputs=(
        Output(
            layout.SPLITS + "/${key}.json",
            persists=True,
            is_cached=False,
            comment="git keeps it, and the stage reads its own earlier choice",
        ),
    ),
)
