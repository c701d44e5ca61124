"""Counts the stages and training work of a params.yaml, and lists the downloads that it needs."""

from __future__ import annotations

from collections.abc import Collection
from pathlib import Path

from pipelines import params
from pipelines.graph import registry
from pipelines.graph.registry import schedules
from pipelines.graph.stage_name import StageName
from pipelines.graph.study import Study
from pipelines.params import Params
from pipelines.params.base import HUB_NAME, is_path

MOST_PIXELS_ON_CPU = 10**9
"""Total LR pixels above which a training needs a GPU, unless the CPU is explicitly requested.

The shipped recipes for CPUs have at most about 10^7, those of papers at least 8 * 10^9.
"""


def stages(loaded: Params) -> int:
    """Count the stages that dvc.yaml expands to with these params."""
    return len(registry.stages(Study(loaded)))


def trainings(loaded: Params) -> list[params.BaseTraining]:
    """The training schedules of all initial checkpoints and experiments that have one."""
    return list(schedules(loaded).values())


def pixels(loaded: Params) -> dict[str, float]:
    """Estimate the work of each training stage as the pixels that it sees, keyed by stage name.

    The estimate is iterations × batch size × clip length × crop size².
    """
    return {
        stage: schedule.iterations * schedule.batch * schedule.clip_length * schedule.crop**2
        for stage, schedule in schedules(loaded).items()
    }


def are_for_gpus(loaded: Params, stages: Collection[str]) -> bool:
    """Whether some of the stages train or test a network that is meant for GPUs.

    That is one whose training is too long for a CPU, or one of a comparison at the published size.
    """
    large = {
        StageName(stage).key for stage, seen in pixels(loaded).items() if seen > MOST_PIXELS_ON_CPU
    }
    for place in loaded.compared.values():
        if loaded.comparisons[place.comparison].size == "published":
            large.update(place.stages)
    return any(StageName(stage).keys[0] in large for stage in stages)


def footage(loaded: Params) -> list[str]:
    """The corpora whose footage the user must supply, each as "NAME in SOURCE"."""
    return [
        f"{name} in {corpus.source}"
        for name, corpus in loaded.corpora.items()
        if not isinstance(corpus, params.Embedded)
    ]


def weights(loaded: Params) -> list[str]:
    """The names of the pretrained weights of priors, initial checkpoints, baselines and losses."""
    users = [*loaded.priors.values(), *loaded.starts.values(), *loaded.baselines.values()]
    losses: list[object] = []
    for training in trainings(loaded):
        if isinstance(training, params.Training):
            losses += training.losses
    names = [getattr(user, "weights", None) for user in (*users, *losses)]
    return list(dict.fromkeys(filter(None, names)))


def absent_files(root: Path, loaded: Params) -> list[str]:
    """A sentence for each file of weights that the user must supply, and has not yet."""
    own = [name for name in weights(loaded) if is_path(name) and not HUB_NAME.fullmatch(name)]
    return [
        f"The file {name} is missing, and is not downloaded: supply it, or remove what reads it."
        for name in own
        if not (root / Path(name).expanduser()).exists()
    ]


def extras(loaded: Params) -> list[str]:
    """The pip extras that the networks in these params need."""
    methods: list[params.MethodProfile] = [*loaded.baselines.values(), *loaded.experiments.values()]
    return ["image"] if any(entry.method == "image" for entry in methods) else []
