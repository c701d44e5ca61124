"""`degrade`: makes the LR clips of a corpus under a degradation."""

from __future__ import annotations

from collections.abc import Iterator

from pipelines.graph import sizes
from pipelines.graph.kind import Entry, Output, Param, StageKind, Unit, code
from pipelines.graph.kinds.shared import HR_CLIPS, LR_CLIPS
from pipelines.graph.sizes import CorpusSize, StoreSize
from pipelines.graph.study import Study, split_option
from pipelines.params import FILES, Params


def _entries(study: Study) -> Iterator[Entry]:
    for stage, split in study.stores("degrade"):
        corpus, degradation = stage.keys
        values = {"corpus": corpus, "degradation": degradation, "options": split_option(split)}
        yield Entry(stage.key, values, corpus, split)


def _stores(loaded: Params, entry: Entry, size: CorpusSize) -> Iterator[StoreSize]:
    pixels = size.degraded(loaded, entry.values["corpus"], entry.values["degradation"])
    yield pixels.stored(sizes.LR, sizes.RGB, entry.split)


DEGRADE = StageKind(
    name="degrade",
    position=70,
    description="LR clips of ${item.corpus} under ${item.degradation}",
    module="degrade",
    arguments="--corpus ${item.corpus} --degradation ${item.degradation}",
    entries=_entries,
    params=(Param("${item.degradation}", FILES["recipes"].as_posix()),),
    may_be_generated=True,
    selectors=("split",),
    inputs=(HR_CLIPS, code("recipes/${item.degradation}")),
    outputs=(Output(LR_CLIPS.path),),
    unit=Unit.CLIP,
    needs=lambda loaded, stage: ("degradations", stage.keys[1]),
    stores=_stores,
)
