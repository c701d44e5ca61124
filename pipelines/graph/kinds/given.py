"""`given`: stores the LR clips that come with a corpus."""

from __future__ import annotations

from collections.abc import Iterator

from pipelines import params
from pipelines.graph import sizes
from pipelines.graph.kind import Entry, Input, Output, StageKind, Unit
from pipelines.graph.kinds.ingest import lists_for_buckets
from pipelines.graph.kinds.shared import CORPUS
from pipelines.graph.sizes import CorpusSize, StoreSize
from pipelines.graph.study import Study
from pipelines.support import layout


def _entries(study: Study) -> Iterator[Entry]:
    with_list = lists_for_buckets(study.loaded)
    for stage, _ in study.stores("given"):
        code = f"given@{stage.key}" if stage.key in with_list else "given"
        yield Entry(stage.key, {"source": study.footage(stage.key), "code": code}, corpus=stage.key)


def _stores(loaded: params.Params, entry: Entry, size: CorpusSize) -> Iterator[StoreSize]:
    yield size.degraded(loaded, entry.key, params.GIVEN).stored(sizes.LR, sizes.RGB)


GIVEN = StageKind(
    name="given",
    position=60,
    description="the LR clips that come with the corpus ${key}, if it has pairs or no ground truth",
    module="given",
    arguments="--corpus ${key}",
    entries=_entries,
    params=(CORPUS,),
    inputs=(Input("${item.source}", role="footage"),),
    fingerprint="${item.code}",
    users_code=lists_for_buckets,
    outputs=(Output(layout.LR + "/${key}/given"),),
    unit=Unit.FOOTAGE,
    stores=_stores,
)
