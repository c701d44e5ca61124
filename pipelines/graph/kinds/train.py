"""`train`: trains an experiment."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any

from pipelines.graph.kind import Entry, Input, Param, Read, Role, Splits, StageKind, Unit
from pipelines.graph.kinds import guidance, held_out, shared
from pipelines.graph.run import Run
from pipelines.graph.study import Study
from pipelines.params import Params, Schedule
from pipelines.params.methods import SCRATCH
from pipelines.params.references import IN_STEP
from pipelines.support import layout

START = Input(
    layout.TRAINED + "/${item.start}",
    Read.WEIGHTS,
    slot="checkpoint",
    comment="the network that it starts from, if any",
)
_STORED_LR = replace(shared.LR_CLIPS, slot="lr", comment="the stored LR clips, if any")


def _entries(study: Study) -> Iterator[Entry]:
    for name, experiment in study.loaded.experiments.items():
        values = experiment.model_dump(include={"method", "profile", "corpus", "degradation"})
        values["lr"] = None if experiment.degradation == IN_STEP else _STORED_LR.at(**values)
        is_from_scratch = experiment.start == SCRATCH
        values["checkpoint"] = None if is_from_scratch else START.at(start=experiment.start)
        values |= guidance.values(study, name, experiment.corpus, experiment.degradation)
        apart = held_out.values(study, name, experiment.corpus)
        values |= apart | {"options": values["options"] + apart["options"]}
        yield Entry(name, values, experiment.corpus)


def _seed(experiment: Mapping[str, Any], run: Run) -> Mapping[str, Any]:
    """The only setting of an experiment. Its other keys name its profile and its inputs."""
    return {} if experiment.get("seed") is None else {"training.seed": experiment["seed"]}


def _schedules(loaded: Params) -> dict[str, Schedule | None]:
    return {name: loaded.profile_of(name).training for name in loaded.experiments}


EXPERIMENT = Param("experiments.${key}", reduce=_seed)

TRAIN = StageKind(
    name="train",
    position=140,
    description="${item.method} (${item.profile}) trained on ${item.corpus}, ${item.degradation}",
    module="train",
    arguments="--experiment ${key}",
    entries=_entries,
    params=(EXPERIMENT, guidance.PROMPT, shared.PROFILE),
    selectors=(*guidance.SELECTORS, held_out.SELECTOR),
    inputs=(
        shared.HR_CLIPS,
        _STORED_LR,
        guidance.PRIORS,
        START,
        *held_out.INPUTS,
        shared.NETWORK_CODE,
        shared.PROFILE_CODE,
    ),
    leaves_out={
        **shared.IN_PROFILES,
        "pipelines.training.validation.by_metric": (
            "in the fingerprint of each profile that has `validate_by`"
        ),
        "pipelines.weights": "finds a perceptual loss's weights, whose SHA-256 the record contains",
    },
    outputs=(shared.NETWORK,),
    unit=Unit.TRAINING,
    splits=Splits.TRAINING,
    role=Role.CREATES,
    is_result=True,
    schedules=_schedules,
    needs=lambda loaded, stage: ("experiments", stage.key),
)
