"""`train`: trains an experiment."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any

from pipelines.graph.kind import Entry, Input, Param, Read, Role, Splits, StageKind, Unit
from pipelines.graph.kinds import guidance, held_out, shared
from pipelines.graph.run import Run
from pipelines.graph.stage_name import StageName
from pipelines.graph.study import Study
from pipelines.params import BaseTraining, Params
from pipelines.params.methods import IN_STEP, MOST_READS, SCRATCH
from pipelines.support import layout


def _in_slot(declared: Input) -> Input:
    comment = "its LR clips, priors, initial checkpoint, points and further corpora, if any"
    return replace(declared, slot="reads", most=MOST_READS, comment=comment)


START = _in_slot(Input(layout.TRAINED + "/${item.start}", Read.WEIGHTS))
POINT = _in_slot(Input(layout.TRAINED + "/${item.point}", Read.SCORE))


def _entries(study: Study) -> Iterator[Entry]:
    for name, experiment in study.loaded.experiments.items():
        first, *further = experiment.corpora
        reads = [shared.HR_CLIPS.at(corpus=corpus) for corpus in further]
        for corpus, degradation in experiment.pairs:
            if degradation != IN_STEP:
                reads.append(shared.LR_CLIPS.at(corpus=corpus, degradation=degradation))
            reads += guidance.values(study, name, corpus, degradation)["priors"]
        if experiment.start != SCRATCH:
            reads.append(START.at(start=experiment.start))
        reads += [POINT.at(point=point) for point in experiment.search or ()]
        guided = guidance.values(study, name, *experiment.pairs[0], further)
        apart = held_out.values(study, name)
        # DVC notices a dropped dependency only if the command changes.
        mixed = [f"{corpus}/{degradation}" for corpus, degradation in experiment.pairs[1:]]
        values = {
            "method": experiment.method,
            "profile": study.loaded.profile_name(name),
            "corpus": first,
            "trained_on": experiment.trained_on,
            "reads": [*reads, *apart["held_out"]],
            "prompt": guided["prompt"],
            "options": guided["options"] + apart["options"] + guidance.options({"also": mixed}),
        }
        yield Entry(name, values, first)


def _seed(experiment: Mapping[str, Any], run: Run) -> Mapping[str, Any]:
    """The only setting of an experiment. Its other keys name its inputs, or make its profile."""
    return {} if experiment.get("seed") is None else {"training.seed": experiment["seed"]}


def _schedules(loaded: Params) -> dict[str, BaseTraining | None]:
    return {name: loaded.profile_of(name).training for name in loaded.experiments}


def _needs(loaded: Params, stage: StageName) -> tuple[str, str]:
    """Trying a user's network takes seconds, and another learning rate would show nothing new."""
    for name, experiment in loaded.experiments.items():
        if stage.key in (experiment.search or ()) and experiment.searched_keys == ["rate"]:
            return "experiments", name
    return "experiments", stage.key


EXPERIMENT = Param("experiments.${key}", reduce=_seed)

TRAIN = StageKind(
    name="train",
    position=140,
    description="${item.method} (${item.profile}) trained on ${item.trained_on}",
    module="train",
    arguments="--experiment ${key}",
    entries=_entries,
    params=(EXPERIMENT, guidance.PROMPT, shared.PROFILE),
    may_be_generated=True,
    selectors=(*guidance.SELECTORS, held_out.SELECTOR, "also"),
    inputs=(
        shared.HR_CLIPS,
        *map(_in_slot, (shared.LR_CLIPS, guidance.PRIORS, *held_out.INPUTS)),
        START,
        POINT,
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
    needs=_needs,
)
