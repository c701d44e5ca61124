"""What the training of a network was given, over all of its stages, and where budgets differ."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from pipelines.params import Experiment, Params, Training

START, FRAMES = "initial checkpoint", "clip length"
"""Two of the `Budget.aspects`, in which the methods of a comparison differ by their nature."""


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
        is_pretrained: whether one of those has weights that were trained elsewhere.
    """

    stages: tuple[Stage, ...] = ()
    starts: tuple[str, ...] = ()
    is_pretrained: bool = False

    @property
    def steps(self) -> int:
        return sum(stage.training.iterations for stage in self.stages)

    @property
    def aspects(self) -> dict[str, object]:
        """The values that must be equal for two networks to count as trained alike, by name."""
        recipes = [stage.training for stage in self.stages]
        data: set[tuple[str, ...]] = set()
        for stage in self.stages:
            degraded_in_step = repr(stage.training.degradation)
            data.update((*pair, degraded_in_step) for pair in stage.experiment.pairs)
        return {
            "steps": self.steps,
            "batch": frozenset(recipe.batch for recipe in recipes),
            "crop": frozenset(recipe.crop for recipe in recipes),
            FRAMES: frozenset(recipe.clip_length for recipe in recipes),
            "data": frozenset(data),
            START: self.is_pretrained,
        }


def of_network(params: Params, name: str) -> Budget:
    """The budget of any network of params.yaml, including that of its initial checkpoints."""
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
    if given := params.starts.get(name) or params.baselines.get(name):
        return Budget((), (name,), given.weights is not None)
    return Budget()


def _joined(parts: Iterable[Budget]) -> Budget:
    """Add up budgets. A stage or a start that several of them share counts once."""
    stages: dict[str, Stage] = {}
    starts: dict[str, None] = {}
    is_pretrained = False
    for part in parts:
        stages |= {stage.name: stage for stage in part.stages}
        starts |= dict.fromkeys(part.starts)
        is_pretrained |= part.is_pretrained
    return Budget(tuple(stages.values()), tuple(starts), is_pretrained)


def differences(
    budgets: Mapping[str, Budget], ignored: Iterable[str] = ()
) -> dict[str, tuple[str, ...]]:
    """For each name, the `Budget.aspects` in which its budget stands out from the others.

    If most budgets agree in an aspect, the rest stand out. If no value is the most common, all do.
    """
    aspects = {name: budget.aspects for name, budget in budgets.items()}
    found: dict[str, tuple[str, ...]] = dict.fromkeys(budgets, ())
    for aspect in Budget().aspects:
        counts = Counter(values[aspect] for values in aspects.values()).most_common()
        if len(counts) < 2 or aspect in ignored:
            continue
        (usual, most), (_, second_most) = counts[:2]
        for name, values in aspects.items():
            if values[aspect] != usual or most == second_most:
                found[name] += (aspect,)
    return found
