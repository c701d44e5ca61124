"""A learner: a network in training with its optimiser and its moving average."""

from __future__ import annotations

from contextlib import nullcontext
from typing import Any, NamedTuple

import torch
from torch import Tensor, distributed, nn
from torch.optim.swa_utils import get_ema_multi_avg_fn

from models.common.deform import GuidedDeformConv
from models.common.foreign import attributes
from models.common.registry import is_foreign, takes_shortcuts
from models.diffusion.prompted import Prompted
from models.native.convolution import use_native
from pipelines.networks import duplicate, set_layout
from pipelines.params import BaseTraining, Learning, Training
from pipelines.params.optimisation import OwnOptimiser
from pipelines.support.errors import VSRError
from pipelines.support.machine.uploads import gpu_module
from pipelines.training import ranks
from pipelines.training.monitoring import Metrics
from pipelines.training.optimisation import readings
from pipelines.training.optimisation.guard import Guard
from pipelines.training.optimisation.optimisers import Group, Optimisation, parameters_in
from pipelines.training.optimisation.own_optimiser import OwnOptimisation


def _total(terms: dict[str, Tensor]) -> Tensor:
    return torch.stack(list(terms.values())).sum() if len(terms) > 1 else next(iter(terms.values()))


def _weighted_means(parts: list[tuple[float, dict[str, Tensor]]]) -> dict[str, Tensor]:
    """Average each loss term over micro-batches, which are given as (weight, terms)."""
    total_weight = sum(weight for weight, _ in parts)
    _, last_terms = parts[-1]
    means = {}
    for name in last_terms:
        shares = [terms[name] * (weight / total_weight) for weight, terms in parts]
        means[name] = torch.stack(shares).sum()
    return means


def _of_all_ranks(terms: dict[str, Tensor], share: float) -> dict[str, Tensor]:
    """Average each loss term over the ranks. `share` is this rank's part of the batch."""
    values = torch.stack(list(terms.values())) * share
    distributed.all_reduce(values)
    return dict(zip(terms, values.unbind(), strict=True))


def _real_parameters(network: nn.Module) -> list[Tensor]:
    """The parameters that can be averaged: those of floating-point or complex numbers."""
    return [each for each in network.parameters() if each.is_floating_point() or each.is_complex()]


class Backward(NamedTuple):
    """The result of backpropagating one micro-batch.

    Attributes:
        terms: those of the loss, by name.
        gradients: one for each of a learner's parameters; None if the pass did not reach it.
        offset: the largest mean offset of the network's deformable convolutions with unbounded
            offsets, in pixels; None if it has none.
    """

    terms: dict[str, Tensor]
    gradients: list[Tensor | None]
    offset: Tensor | None


class Learner:
    """One network in a training, with its optimiser and the moving average of its weights.

    Args:
        name: its name in states and curves.
        network: the network to train.
        learning: optimiser, learning rate, gradient clipping and moving average.
        groups: its parameters, each in one group; by default all in one. Parameters in no group are
            never updated.

    Attributes:
        takes_channels_last, takes_compilation: after `begin`, whether `set_layout` and
            `torch.compile` may be tried on the network.
    """

    def __init__(
        self, name: str, network: nn.Module, learning: Learning, groups: list[Group] | None = None
    ) -> None:
        self.name = name
        self.network = network
        self.learning = learning
        self.groups = [Group(list(network.parameters()))] if groups is None else groups
        self._parameters = parameters_in(self.groups)
        self._deform_convs = [
            module for module in network.modules() if isinstance(module, GuidedDeformConv)
        ]

    def begin(self, schedule: BaseTraining, device: torch.device, sharded: bool = False) -> None:
        """Move the network to `device`, and create the optimiser and the moving average.

        Call it before any step, and before `restore`.

        Args:
            schedule: the length, seed and precision of the training.
            sharded: each rank keeps the optimiser's state of a part of the parameters (Rajbhandari
                et al., "ZeRO", SC 2020, stage 1).
        """
        self.network.to(device)
        is_own = isinstance(self.learning.optimiser, OwnOptimiser)
        optimisation = (OwnOptimisation if is_own else Optimisation)(self.learning, self.groups)
        self._optimisation = optimisation
        self._warms_up_average = schedule.warms_up_average
        self._average = None
        if self.learning.ema is not None or optimisation.has_evaluation_weights:
            self._average = duplicate(self.network).requires_grad_(False)
        allows_layout = optimisation.takes_channels_last and takes_shortcuts(self.network)
        self._is_native = allows_layout and device.type == "cpu"
        # The state of a sharded or a user's optimiser cannot follow a later change of the layout.
        self.takes_channels_last = allows_layout and not (sharded or is_own)
        is_compiled = isinstance(schedule, Training) and schedule.compile
        self.takes_compilation = takes_shortcuts(self.network) and not is_compiled
        # A user's optimiser may fail on a gradient that is not finite, so the host checks first.
        self._guard = None if is_own or gpu_module(device) is None else Guard()
        for network in {self.network, self.final}:
            self._speed_up(network)
        # Only the buffers in the state dict are copied to the moving average. The others are
        # caches, whose shapes may follow the input.
        self._saved_buffers = dict(self.network.named_buffers()).keys() & self.network.state_dict()
        optimisation.begin(schedule, sharded)
        self._optimiser = optimisation.optimiser
        self._scaler = torch.amp.GradScaler(device.type, enabled=schedule.precision == "float16")
        self._accumulated: list[tuple[float, dict[str, Tensor]]] = []
        self._offset: Tensor | None = None

    def set_layout(self, layout: torch.memory_format) -> None:
        """Convert the network, its moving average and the optimiser's state to a memory format."""
        for network in {self.network, self.final}:
            set_layout(network, layout)
        self._optimisation.follow_layout()

    @property
    def final(self) -> nn.Module:
        """The network to validate and save: the moving average, if any, else the network itself."""
        return self.network if self._average is None else self._average

    def to_validate(self, network: nn.Module) -> nn.Module:
        """Return `network` or `final` for a validation: itself, or a copy if it is foreign.

        The copy is created anew and given the state dict, like the network that will be tested. So
        a flag that a training clip has set cannot spoil the validation, and nothing that a
        validation clip leaves behind can spoil the training.
        """
        if not (is_foreign(network) and hasattr(network, "options")):
            return network.eval()
        copy = duplicate(network.eval())
        if isinstance(copy, Prompted) and isinstance(self.network, Prompted):
            copy.prompt = self.network.prompt
        self._speed_up(copy)
        return copy

    def _speed_up(self, network: nn.Module) -> None:
        if self._is_native:
            set_layout(network, torch.channels_last)
            use_native(network)

    @property
    def rate_stood_still(self) -> bool:
        """Whether the learning rate has not changed so far, although its schedule should change it."""
        return self._optimisation.rate_stood_still

    def frozen_weights(self, iterations: int) -> dict[str, Tensor]:
        """Return the parameters that stay frozen for all `iterations` steps, by name."""
        thawing = [group for group in self.groups if group.frozen < iterations]
        trained = set(map(id, parameters_in(thawing)))
        return {
            name: value.detach()
            for name, value in self.network.state_dict(keep_vars=True).items()
            if isinstance(value, nn.Parameter) and id(value) not in trained
        }

    def unfreezes(self, step: int) -> bool:
        """Return whether a group of parameters starts being trained at this step."""
        return any(group.frozen == step for group in self.groups)

    def enable_gradients(self, step: int) -> None:
        """Set training mode, and enable gradients for the parameters not frozen at `step`."""
        for group in self.groups:
            for parameter in group.parameters:
                parameter.requires_grad_(step >= group.frozen)
        self.network.train()

    def disable_gradients(self) -> None:
        """Exclude the network from gradients while another learner's loss uses it."""
        self.network.requires_grad_(False)

    def clear_gradients(self) -> None:
        """Forget the gradients of the last step. Call it before a step's first `accumulate`."""
        self._optimiser.zero_grad()

    def backward(self, terms: dict[str, Tensor], weight: float) -> Backward:
        """Backpropagate the sum of `terms`, times `weight`. The parameters' `grad` stay as they are."""
        earlier = self._swap_gradients([None] * len(self._parameters))
        try:
            self._scaler.scale(_total(terms) * weight).backward()
        finally:
            gradients = self._swap_gradients(earlier)
        offsets = [conv.mean_offset for conv in self._deform_convs if conv.mean_offset is not None]
        offset = torch.stack(offsets).max() if offsets else None
        return Backward({name: term.detach() for name, term in terms.items()}, gradients, offset)

    def _swap_gradients(self, gradients: list[Tensor | None]) -> list[Tensor | None]:
        """Give the parameters these gradients, and return their former ones."""
        former = [parameter.grad for parameter in self._parameters]
        for parameter, gradient in zip(self._parameters, gradients, strict=True):
            parameter.grad = gradient
        return former

    def accumulate(self, backward: Backward, weight: float) -> None:
        """Add a micro-batch's gradients to those of the next `step`. `weight` is that of its loss."""
        for parameter, gradient in zip(self._parameters, backward.gradients, strict=True):
            if parameter.grad is None:
                parameter.grad = gradient
            elif gradient is not None:
                parameter.grad += gradient
        self._accumulated.append((weight, backward.terms))
        self._offset = backward.offset

    def step(
        self, step: int, hosts: distributed.ProcessGroup | None = None, share: float = 1.0
    ) -> readings.Reading:
        """Take one optimiser step with the accumulated gradients.

        On a GPU, this does not wait for the device, unless the optimiser is a user's. An update
        that is not finite then changes no weight, nor does any later one, and reading it raises.

        Args:
            hosts: the ranks' group on the CPU, if there are several. All must then call this.
            share: this rank's part of the batch.

        Returns:
            The `loss` and its terms as means over the whole batch, the learning `rate`, the norm
            of the `gradient`, and `Backward.offset` if there is one.

        Raises:
            NotFinite: the loss or its gradient is not finite, if this has waited for them.
        """
        terms = _weighted_means(self._accumulated)
        self._accumulated = []
        if hosts:
            ranks.average_gradients(self._parameters, hosts)
            terms = _of_all_ranks(terms, share)
            if self._offset is not None:
                distributed.all_reduce(self._offset, distributed.ReduceOp.MAX)
        loss = _total(terms)
        rate = self._optimisation.set_rates(step)
        self._scaler.unscale_(self._optimiser)
        norm = nn.utils.clip_grad_norm_(
            self._parameters, self.learning.clip_gradients or float("inf")
        )
        failed = self._has_failed(loss, norm)
        scalars = {"loss": loss, "gradient": norm}
        scalars |= {f"loss/{name}": term for name, term in terms.items()}
        if self._offset is not None:
            scalars["offset"] = self._offset
        reading = readings.Reading.of(self.name, step, rate, scalars, failed)
        if self._guard is None:
            next(readings.fetch([reading]))
        trained = [parameter for parameter in self._parameters if parameter.grad is not None]
        with self._guard.undoing_if(failed, trained) if self._guard else nullcontext():
            self._optimisation.step(self._scaler, step)
        self._scaler.update()
        self._update_average(step)
        return reading

    def update(self, terms: dict[str, Tensor], step: int) -> Metrics:
        """Take a `step` on the loss terms of one whole batch, and wait for its metrics."""
        self.clear_gradients()
        self.accumulate(self.backward(terms, 1.0), 1.0)
        return next(readings.fetch([self.step(step)]))

    def state(self) -> dict[str, Any]:
        """Return the state dicts `network`, `average`, `optimiser` and `scaler`; None if unused.

        All ranks must call it at the same step. If the optimiser is sharded, only rank 0 gets its
        state.
        """
        average = None if self._average is None else self._average.state_dict()
        scaler = self._scaler.state_dict() if self._scaler.is_enabled() else None
        return {
            "network": self.network.state_dict(),
            "optimiser": self._optimisation.state(),
            "average": average,
            "scaler": scaler,
        }

    def restore(self, state: dict[str, Any]) -> None:
        """Load the network, optimiser, moving average and scaler from a saved `state`.

        Raises:
            VSRError: the state belongs to another network or recipe.
        """
        for key, expected, stored in (
            ("ema", self._average is not None, state["average"] is not None),
            ("precision", self._scaler.is_enabled(), state["scaler"] is not None),
        ):
            if expected != stored:
                raise VSRError(
                    f"the training state and the recipe disagree on `{key}`: remove the state to "
                    "start over."
                )
        try:
            weights = dict(state["network"])
            weights.pop(attributes.KEY, None)  # the state's `variables` have their present values
            self.network.load_state_dict(weights)
            self._optimisation.restore(state["optimiser"])
            if self._average is not None:
                self._average.load_state_dict(state["average"])
        except (LookupError, RuntimeError, ValueError) as error:
            raise VSRError(
                "the training state belongs to another network: remove it to start over."
            ) from error
        if self._scaler.is_enabled():
            self._scaler.load_state_dict(state["scaler"])

    def _has_failed(self, loss: Tensor, norm: Tensor) -> Tensor:
        """Whether the loss or the `norm` of its gradient is not finite, as a scalar on the device."""
        # Both are the same on every rank, so all ranks stop together. The loss needs a check of its
        # own: differences whose squares overflow give an infinite loss with a gradient of 0.
        failed = ~(loss.isfinite() & norm.isfinite())
        if self._scaler.is_enabled():
            # With loss scaling an overflow is normal: the scaler skips the step and halves the scale.
            failed &= self._scaler.scale(torch.ones_like(loss)) <= 1
        return failed

    @torch.no_grad()
    def _update_average(self, step: int) -> None:
        """Update the exponential moving average of the parameters, and copy the buffers.

        A schedule-free optimiser trains other weights than it evaluates. Then the average is that
        of its evaluation weights, or without `ema` a copy of them.
        """
        if self._average is None:
            return
        averaged = _real_parameters(self._average)
        current = _real_parameters(self.network)
        with self._optimisation.evaluation_weights():
            if self.learning.ema is None:
                for copy, parameter in zip(averaged, current, strict=True):
                    copy.copy_(parameter)
            else:
                decay = self.learning.ema
                if self._warms_up_average:  # as TensorFlow's ExponentialMovingAverage
                    decay = min(decay, (1 + step) / (10 + step))
                get_ema_multi_avg_fn(decay)(averaged, current, None)
        for name in self._saved_buffers:
            self._average.get_buffer(name).copy_(self.network.get_buffer(name))
