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

    @torch.no_grad()
    def step(self, closure: None = None) -> None:  # type: ignore[override]
        """Update the parameters that have a gradient."""
        for group in self.param_groups:
            for parameter in group["params"]:
                if parameter.grad is not None:
                    parameter.mul_(1 - group["lr"] * group["weight_decay"])
                    self._update(parameter, parameter.grad, group["lr"], *group["betas"])

    def _update(
        self, parameter: Tensor, gradient: Tensor, rate: float, beta1: float, beta2: float
    ) -> None:
        """Update a parameter and its moments.

        A matrix or kernel moves by its orthogonalised momentum, and any other parameter by Adam's
        step. Factors are Python's numbers, because an operator costs as much as a small parameter.
        """
        state = self.state[parameter]
        if not state:
            moments = ("exp_avg",) if parameter.dim() > 1 else ("exp_avg", "exp_avg_sq")
            state.update(
                {name: torch.zeros_like(parameter) for name in moments}, step=torch.zeros(())
            )
        step = state["step"].item() + 1
        state["step"].fill_(step)
        momentum = state["exp_avg"].lerp_(gradient, 1 - beta1)
        if parameter.dim() > 1:
            matrix = gradient.lerp(momentum, beta1).flatten(1)
            length = rate * _ADAM_RMS * max(matrix.shape) ** 0.5
            parameter.sub_(orthogonalise(matrix).reshape(parameter.shape), alpha=length)
        else:
            deviation = state["exp_avg_sq"].lerp_(gradient.square(), 1 - beta2).sqrt()
            correction = (1 - beta2**step) ** 0.5
            length = rate * correction / (1 - beta1**step)
            parameter.addcdiv_(momentum, deviation.add_(self._eps * correction), value=-length)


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
