"""`start`: trains or loads an initial checkpoint."""

from __future__ import annotations

from collections.abc import Iterator

from pipelines import params
from pipelines.graph.kind import Entry, Param, Splits, StageKind, Unit, code
from pipelines.graph.kinds import held_out
from pipelines.graph.kinds.shared import HR_CLIPS, NETWORK, TRUTH
from pipelines.graph.study import Study


def _entries(study: Study) -> Iterator[Entry]:
    for name, start in study.loaded.starts.items():
        values = {"network": start.network, "corpus": start.corpus}
        yield Entry(name, values | held_out.values(study, name), start.corpus)


START = StageKind(
    name="start",
    position=100,
    description="${item.network} ${key} for methods to start from, trained here or published",
    module="start",
    arguments="--start ${key}",
    entries=_entries,
    params=(Param("starts.${key}", schema=params.Start, ignored=("corpus",)),),
    may_be_generated=True,
    selectors=(held_out.SELECTOR,),
    inputs=(
        HR_CLIPS,
        TRUTH,
        *held_out.INPUTS,
        code("networks/${item.network}"),
        code("starts/${key}"),
    ),
    leaves_out={
        "pipelines.training.validation.by_metric": (
            "only the recipe of an experiment can have `validate_by`"
        ),
        "pipelines.degradations": "a flow network is trained on HR clips",
    },
    outputs=(NETWORK,),
    unit=Unit.TRAINING,
    splits=Splits.TRAINING,
    is_result=True,
    schedules=lambda loaded: {name: start.training for name, start in loaded.starts.items()},
    needs=lambda loaded, stage: ("starts", stage.key),
)
