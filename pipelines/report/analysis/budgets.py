"""What the training of a network was given, over all of its stages."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from pipelines.params import Experiment, Params, Training


@dataclass(frozen=True)
class Stage:
    """One training on the way to a network: the experiment `name`, with its recipe."""

    name: str
    experiment: Experiment
    training: Training


@dataclass(frozen=True)
class Budget:
    """The trainings in this workspace that lead to a network, and what they begin with.

    Attributes:
        stages: the trainings in their order. A network without any was not trained here.
        starts: the entries of `baselines` and `starts` that the stages begin with. It is empty for
            a training from scratch.
    """

    stages: tuple[Stage, ...] = ()
    starts: tuple[str, ...] = ()

    @property
    def steps(self) -> int:
        return sum(stage.training.iterations for stage in self.stages)


def of_network(params: Params, name: str) -> Budget:
    """The budget of any network of params.yaml, including that of its initial checkpoints."""
    if name in params.pretrainings:  # like shipped weights, it is no part of the budget
        return Budget((), (name,))
    if experiment := params.experiments.get(name):
        before = of_network(params, experiment.start)
        training = params.profile_of(name).training
        if training is None:
            return before
        return _joined([before, Budget((Stage(name, experiment, training),))])
    if latents := params.latents.get(name):
        return of_network(params, latents.start)
    if join := params.joins.get(name):
        return _joined([of_network(params, join.first), of_network(params, join.second)])
    if name in params.starts or name in params.baselines:
        return Budget((), (name,))
    return Budget()


def _joined(parts: Iterable[Budget]) -> Budget:
    """Add up budgets. A stage or a start that several of them share counts once."""
    stages: dict[str, Stage] = {}
    starts: dict[str, None] = {}
    for part in parts:
        stages |= {stage.name: stage for stage in part.stages}
        starts |= dict.fromkeys(part.starts)
    return Budget(tuple(stages.values()), tuple(starts))
