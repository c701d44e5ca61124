"""Muon: an optimiser that orthogonalises the momentum of every weight matrix.

Weak directions then learn as fast as strong ones.

`torch.optim.Muon` takes only two-dimensional parameters, and iterates in bfloat16, which most CPUs
have to emulate.

Sources: Jordan et al., "Muon: An optimizer for hidden layers in neural networks", 2024; Liu et al.,
"Muon is Scalable for LLM Training", 2025, Eq. 4, for the step size that matches AdamW's.
"""

from __future__ import annotations

from typing import Any

import torch
from torch import Tensor

from pipelines.support.machine.graphs import Replayed

_QUINTIC = (3.4445, -4.775, 2.0315)
_ITERATIONS = 5
_ADAM_RMS = 0.2
"""The typical root mean square of Adam's updates, in units of the learning rate."""


class Muon(torch.optim.Optimizer):
    """Muon with Nesterov momentum for matrices and convolution kernels; AdamW for the rest.

    Args:
        betas: the decay of the momentum, and that of AdamW's second moment.
        weight_decay: decoupled, as in AdamW.
        eps: added to the denominator of AdamW's update.
    """

    def __init__(
        self,
        params: Any,
        betas: tuple[float, float],
        weight_decay: float,
        lr: float = 1e-3,
        eps: float = 1e-8,
    ) -> None:
        super().__init__(params, {"lr": lr, "betas": betas, "weight_decay": weight_decay})
        self._eps = eps
        self._orthogonalisers: dict[int, Replayed[list[Tensor]]] = {}

    @torch.no_grad()
    def step(self, closure: None = None) -> None:  # type: ignore[override]
        """Update the parameters that have a gradient.

        Each operator takes a list of tensors, because its launch costs as much as a small one.
        """
        for index, group in enumerate(self.param_groups):
            parameters = [each for each in group["params"] if each.grad is not None]
            if not parameters:
                continue
            rate, (beta1, beta2) = group["lr"], group["betas"]
            for parameter in parameters:
                self._count_step(parameter)
            torch._foreach_mul_(parameters, 1 - rate * group["weight_decay"])
            torch._foreach_lerp_(
                self._states(parameters, "exp_avg"), _gradients(parameters), 1 - beta1
            )
            if matrices := [each for each in parameters if each.dim() > 1]:
                self._update_matrices(index, matrices, rate, beta1)
            if others := [each for each in parameters if each.dim() <= 1]:
                self._update_as_adam(others, rate, beta1, beta2)

    def _count_step(self, parameter: Tensor) -> None:
        """Count a parameter's step on the host, and create its moments before the first."""
        state = self.state[parameter]
        if not state:
            moments = ("exp_avg",) if parameter.dim() > 1 else ("exp_avg", "exp_avg_sq")
            state.update(
                {name: torch.zeros_like(parameter) for name in moments}, step=torch.zeros(())
            )
        state["step"] += 1

    def _states(self, parameters: list[Tensor], name: str) -> list[Tensor]:
        return [self.state[parameter][name] for parameter in parameters]

    def _update_matrices(
        self, group: int, matrices: list[Tensor], rate: float, beta: float
    ) -> None:
        """Move matrices and kernels of the group with this index by their orthogonalised momenta."""
        if group not in self._orthogonalisers:
            self._orthogonalisers[group] = Replayed(_orthogonalise_all, matrices[0].device, after=2)
        nesterov = torch._foreach_lerp(
            _gradients(matrices), self._states(matrices, "exp_avg"), beta
        )
        directions = self._orthogonalisers[group](list(nesterov))
        for matrix, direction in zip(matrices, directions, strict=True):
            longer_side = max(len(matrix), matrix.numel() // len(matrix))
            matrix.sub_(direction, alpha=rate * _ADAM_RMS * longer_side**0.5)

    def _update_as_adam(
        self, parameters: list[Tensor], rate: float, beta1: float, beta2: float
    ) -> None:
        """Move biases and other vectors by Adam's step."""
        gradients, squares = _gradients(parameters), self._states(parameters, "exp_avg_sq")
        torch._foreach_lerp_(squares, torch._foreach_mul(gradients, gradients), 1 - beta2)
        floors, lengths = [], []
        for step in map(float, self._states(parameters, "step")):
            correction = (1 - beta2**step) ** 0.5
            floors.append(self._eps * correction)
            lengths.append(-rate * correction / (1 - beta1**step))
        deviations = torch._foreach_sqrt(squares)
        torch._foreach_add_(deviations, floors)
        torch._foreach_addcdiv_(
            parameters, self._states(parameters, "exp_avg"), deviations, lengths
        )


def _gradients(parameters: list[Tensor]) -> list[Tensor]:
    return [parameter.grad for parameter in parameters if parameter.grad is not None]


def _orthogonalise_all(kernels: list[Tensor]) -> list[Tensor]:
    return [orthogonalise(kernel.flatten(1)).reshape(kernel.shape) for kernel in kernels]


def orthogonalise(matrix: Tensor) -> Tensor:
    """Approximately orthogonalise a matrix by Newton-Schulz iteration.

    The result has the same singular vectors, and singular values between about 0.7 and 1.2.
    Singular values below a five-hundredth of the Frobenius norm stay smaller.
    """
    if len(matrix) > matrix.shape[1]:
        return orthogonalise(matrix.T).T
    linear, cubic, quintic = _QUINTIC
    matrix = matrix / torch.linalg.vector_norm(matrix).clamp_min_(1e-12)
    for _ in range(_ITERATIONS):
        gram = matrix.mm(matrix.t())
        polynomial = torch.addmm(gram, gram, gram, beta=cubic, alpha=quintic)
        matrix = torch.addmm(matrix, polynomial, matrix, beta=linear)
    return matrix
