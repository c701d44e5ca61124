"""Creates, steps, saves and restores a built-in optimiser, and sets its learning rates."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import chain
from typing import Any

import torch
from torch import Tensor, nn

from pipelines.params import BaseTraining, Learning, Optimiser
from pipelines.params.optimisation import OwnSchedule
from pipelines.training.optimisation import schedules
from pipelines.training.optimisation.muon import Muon
from pipelines.training.optimisation.own_schedule import Scheduler
from pipelines.training.optimisation.sharding import gather_state

_CLASSES = {"adam": torch.optim.Adam, "adamw": torch.optim.AdamW, "muon": Muon}


@dataclass(frozen=True)
class Group:
    """A group of parameters that is trained at `factor` times the learning rate.

    It is frozen for the first `frozen` steps.
    """

    parameters: list[nn.Parameter]
    factor: float = 1.0
    frozen: int = 0


def parameters_in(groups: Iterable[Group]) -> list[nn.Parameter]:
    """Return the parameters of all groups, in their order."""
    return list(chain.from_iterable(group.parameters for group in groups))


class Optimisation:
    """The optimiser of one network, with its learning-rate schedule.

    `own_optimiser.OwnOptimisation` is the same for a user's optimiser.

    Attributes:
        optimiser: PyTorch's object, which exists after `begin`.
        takes_channels_last: whether the weights may have that memory layout.
        has_evaluation_weights: whether `evaluation_weights` changes the weights.
    """

    takes_channels_last = True
    has_evaluation_weights = False

    def __init__(self, learning: Learning, groups: Sequence[Group]) -> None:
        self.optimiser: Any = None
        self._learning = learning
        self._groups = groups
        self._parameters = parameters_in(groups)

    def begin(self, schedule: BaseTraining, sharded: bool) -> None:
        """Create the optimiser. The parameters must be on their device, in their final layout.

        Args:
            schedule: the length and seed of the training.
            sharded: each rank keeps the optimiser's state of a part of the parameters (Rajbhandari
                et al., "ZeRO", SC 2020, stage 1).
        """
        self._schedule = schedule
        self._sharded = sharded
        self.optimiser = self._create()
        self._factors = [self._factor_of(group["params"]) for group in self.optimiser.param_groups]
        self._scheduler = None
        if isinstance(self._learning.schedule, OwnSchedule):
            self._scheduler = Scheduler(
                self._learning, schedule.iterations, self.optimiser, self._factors
            )

    def set_rates(self, step: int) -> float:
        """Give every group its learning rate for a step; return the rate to log."""
        if self._scheduler is not None:
            return self._scheduler.set_rates(step)
        iterations = self._schedule.iterations
        for group, factor in zip(self.optimiser.param_groups, self._factors, strict=True):
            group["lr"] = schedules.rate(self._learning, iterations, step, factor)
        return schedules.rate(self._learning, iterations, step)

    @property
    def rate_stood_still(self) -> bool:
        """Whether the learning rate has not changed so far, although its schedule should change it.

        A `final_rate` that equals `rate` is how many recipes ask for a constant one.
        """
        if self._scheduler is not None:
            return not self._scheduler.has_moved
        learning = self._learning
        return learning.schedule is None and (learning.final_rate or 0) > learning.rate

    def step(self, scaler: torch.amp.GradScaler, step: int) -> None:
        """Update the weights by their gradients, unless the scaler has seen an overflow."""
        scaler.step(self.optimiser)

    @contextmanager
    def evaluation_weights(self) -> Iterator[None]:
        """Within the block, the network has the weights that should be validated and saved.

        For a built-in optimiser these are the trained weights, so nothing happens here. A user's
        schedule-free optimiser evaluates other weights than it trains.
        """
        yield

    def state(self) -> dict[str, Any] | None:
        """Return the optimiser's state dict.

        If it is sharded, all ranks must call this at the same step, and only rank 0 gets the state.
        """
        if self._sharded:
            return gather_state(self.optimiser, self._parameters)
        return self.optimiser.state_dict()

    def restore(self, state: Mapping[str, Any]) -> None:
        """Load a state that `state` returned. It may have been saved by another number of ranks."""
        moments = in_layout_of(self._parameters, state["state"])
        self.optimiser.load_state_dict({**state, "state": moments})
        if self._sharded:
            # ZeRO loads the step counts onto the CPU, but fused Adam reads them on the device
            # (pytorch/pytorch#124133). It also keeps a second copy of the moments on the device,
            # which no step uses.
            for parameter, parameter_state in self.optimiser.optim.state.items():
                if not isinstance(self.optimiser.optim, Muon):
                    parameter_state["step"] = parameter_state["step"].to(parameter.device)
            self.optimiser.state.clear()

    def follow_layout(self) -> None:
        """Convert the optimiser's state to the memory layout that its parameters have now."""
        states = self.optimiser.state
        stateful = list(states)
        converted = in_layout_of(stateful, dict(enumerate(states.values())))
        for index, parameter in enumerate(stateful):
            states[parameter] = converted[index]

    def _factor_of(self, parameters: list[Tensor]) -> float:
        """Return the factor on the learning rate for one of the optimiser's groups.

        A user's function may have divided our groups further, e.g. to exempt biases from weight
        decay.
        """
        for group in self._groups:
            if parameters and any(each is parameters[0] for each in group.parameters):
                return group.factor
        return 1.0

    def _create(self) -> Any:
        """Create the recipe's built-in optimiser, with its state divided among ranks if sharded."""
        settings = self._learning.optimiser
        assert isinstance(settings, Optimiser)
        optimiser_class = _CLASSES[settings.kind]
        options: dict[str, Any] = {"betas": settings.betas, "weight_decay": settings.decay}
        if settings.eps is not None:
            options["eps"] = settings.eps
        if optimiser_class is not Muon:
            options["fused"] = all(map(torch.is_floating_point, self._parameters))
        groups = [{"params": group.parameters} for group in self._groups]
        if self._sharded:
            from torch.distributed.optim import ZeroRedundancyOptimizer  # takes a second

            return ZeroRedundancyOptimizer(groups, optimiser_class, **options)
        return optimiser_class(groups, **options)


def in_layout_of(
    parameters: Sequence[Tensor], moments: Mapping[int, Mapping[str, Any]]
) -> dict[int, dict[str, Any]]:
    """Copy each parameter's optimiser state into the memory layout of that parameter.

    A fused optimiser assumes that they match, and a state may have been saved in another layout.

    Args:
        moments: the entry `state` of an optimiser's state dict, by the parameters' indices.
    """
    copies: dict[int, dict[str, Any]] = {}
    for index, values in moments.items():
        parameter = parameters[index]
        copies[index] = dict(values)
        for name, value in values.items():
            if isinstance(value, Tensor) and value.dim() and value.shape == parameter.shape:
                empty = torch.empty_like(parameter, dtype=value.dtype, device=value.device)
                copies[index][name] = empty.copy_(value)
    return copies
