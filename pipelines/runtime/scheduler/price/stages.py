"""Prices the stages of a study: counts their tasks, and turns the counts into time and bytes."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, field
from pathlib import Path

from pipelines.params import Params, Training
from pipelines.runtime.scheduler.price import questions, tasks, trials
from pipelines.runtime.scheduler.price.questions import Uncountable
from pipelines.runtime.scheduler.price.tasks import Task
from pipelines.runtime.storage.space import Networks
from pipelines.support.console.progress import format_duration
from pipelines.training.costs.gpu import Gpu, measured_gpu
from pipelines.training.costs.work import Clip, Sample, Size, Work
from pipelines.training.optimisation.schedules import has_cosine_over_all_steps

COUNT, TIMED, TRIAL = "count", "timing", "trial"
"""What a time rests on: counts alone, a timing of the same network on our GPU, or the user's trial."""


@dataclass
class Cost:
    """What one stage takes of a GPU.

    Attributes:
        seconds: its time on one GPU; None if that is not known.
        basis: what the time rests on, such as `COUNT`.
        flop: all its arithmetic; 0 if that was not counted.
        step: the work of a training's step.
        memory: the bytes that a step needs with its whole batch, and with one sample at a time.
        unknown: why it has no time, as a clause.
    """

    task: Task
    seconds: float | None = None
    basis: str = COUNT
    flop: float = 0
    step: Work | None = None
    memory: tuple[int, int] | None = None
    unknown: str | None = None


@dataclass
class Price:
    """The `costs` of stages on a `gpu`, and the bytes of their `networks`.

    `downloads` are the bytes of each pretrained part and prior, by the name of what uses it.
    """

    gpu: Gpu
    costs: list[Cost] = field(default_factory=list)
    networks: Networks = field(default_factory=Networks)
    downloads: dict[str, int] = field(default_factory=dict)

    @property
    def seconds(self) -> float:
        """The GPU time of all stages that have one."""
        return sum(cost.seconds or 0 for cost in self.costs)

    def duration(self) -> str | None:
        """That time in words; None if no stage has one."""
        amount = "more than" if any(cost.unknown for cost in self.costs) else "roughly"
        return f"{amount} {format_duration(self.seconds)} on one GPU" if self.seconds else None


def price(root: Path, loaded: Params, stages: Collection[str]) -> Price:
    """Price the `stages` of a workspace. Networks that were not counted before take seconds each."""
    listed = tasks.of_stages(root, loaded, stages)
    answers = questions.answers(root, {task.key: task.question for task in listed if task.question})
    tried = trials.read(root)
    total = Price(measured_gpu())
    for task in listed:
        answer = answers.get(task.key)
        cost = Cost(task, unknown=task.unknown)
        if isinstance(answer, Uncountable):
            cost.unknown = answer.reason
        elif isinstance(answer, Sample):
            _price_training(cost, answer, total)
        elif isinstance(answer, Clip):
            cost.seconds = task.amount * total.gpu.seconds(answer.work, answer.precision)
            cost.flop = task.amount * answer.work.flop
            total.networks.latents += round(task.amount * answer.stored)
        elif isinstance(answer, Size):
            total.networks.weights += answer.weights
        elif task.prior and not task.unknown:
            _price_prior(cost, total)
        if not task.unknown and (seconds := tried.get(trials.unit_of(task))):
            cost.seconds, cost.basis, cost.unknown = task.amount * seconds, TRIAL, None
        if task.purpose != tasks.WEIGHTS:
            total.costs.append(cost)
    return total


def _price_training(cost: Cost, sample: Sample, total: Price) -> None:
    """Fill in a training's `cost`, and add its files to the `total`."""
    task, schedule = cost.task, cost.task.schedule
    assert schedule and task.question
    # Meta-learning adapts the weights to each sample on its own.
    is_meta = isinstance(schedule, Training) and schedule.meta
    at_once = 1 if is_meta else sample.fitting(total.gpu.memory, schedule.precision)
    cost.step = sample.step(schedule.batch, at_once)
    correction = total.gpu.correction(task.profile, schedule.precision)
    seconds = total.gpu.seconds(cost.step, schedule.precision) * (correction or 1)
    cost.seconds, cost.basis = task.amount * seconds, TIMED if correction else COUNT
    cost.flop = task.amount * cost.step.flop
    cost.memory = (
        sample.memory(schedule.batch, schedule.precision),
        sample.memory(1, schedule.precision),
    )
    networks = total.networks
    checkpoint = sample.checkpoint(isinstance(schedule, Training) and schedule.keep == "best")
    networks.weights += 2 * sample.weights  # MLflow has a copy
    if not has_cosine_over_all_steps(schedule):  # it can be made longer, so its last state is kept
        networks.checkpoints += checkpoint + sample.untrained
    # While a checkpoint is written, the two before it still exist.
    networks.in_training = max(networks.in_training, 3 * checkpoint + sample.untrained)
    if sample.parts:
        total.downloads[task.question.network] = sample.parts


def _price_prior(cost: Cost, total: Price) -> None:
    """Fill in the `cost` of a prior from the timing of its model, and note its download."""
    model = cost.task.prior
    assert model
    timed = total.gpu.priors.get(model.weights)
    if timed is None:
        cost.unknown = f"{model.weights} has not been timed on a GPU"
        return
    cost.seconds, cost.basis = cost.task.amount * timed.scaled(model, cost.task.pixels), TIMED
    total.downloads[model.weights] = round(timed.download)
