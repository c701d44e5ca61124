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
                    parameter.sub_(
                        self._direction(parameter, parameter.grad, *group["betas"]),
                        alpha=group["lr"],
                    )

    def _direction(self, parameter: Tensor, gradient: Tensor, beta1: float, beta2: float) -> Tensor:
        """Update a parameter's moments, and return its step before the learning rate is applied.

        A matrix or kernel gets its orthogonalised momentum, and any other parameter Adam's step.
        """
        state = self.state[parameter]
        if not state:
            moments = ("exp_avg",) if parameter.dim() > 1 else ("exp_avg", "exp_avg_sq")
            state.update(
                {name: torch.zeros_like(parameter) for name in moments}, step=torch.zeros(())
            )
        state["step"] += 1
        momentum = state["exp_avg"].lerp_(gradient, 1 - beta1)
        if parameter.dim() > 1:
            matrix = gradient.lerp(momentum, beta1).flatten(1)
            return orthogonalise(matrix).reshape(parameter.shape) * (
                _ADAM_RMS * max(matrix.shape) ** 0.5
            )
        variance = state["exp_avg_sq"].lerp_(gradient.square(), 1 - beta2) / (
            1 - beta2 ** state["step"]
        )
        return momentum / (1 - beta1 ** state["step"]) / (variance.sqrt() + self._eps)


def orthogonalise(matrix: Tensor) -> Tensor:
    """Approximately orthogonalise a matrix by Newton-Schulz iteration.

    The result has the same singular vectors, and singular values between about 0.7 and 1.2.
    Singular values below a five-hundredth of the Frobenius norm stay smaller.
    """
    if len(matrix) > matrix.shape[1]:
        return orthogonalise(matrix.T).T
    linear, cubic, quintic = _QUINTIC
    matrix = matrix / (matrix.norm() + 1e-12)
    for _ in range(_ITERATIONS):
        gram = matrix @ matrix.T
        polynomial = torch.addmm(gram, gram, gram, beta=cubic, alpha=quintic)
        matrix = torch.addmm(matrix, polynomial, matrix, beta=linear)
    return matrix
