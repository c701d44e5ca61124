"""The optimiser: Lion (Chen et al., NeurIPS 2023), without weight decay."""

import torch


class Lion(torch.optim.Optimizer):
    """Moves every weight by the learning rate, against the sign of its smoothed gradient."""

    def __init__(self, params, lr, betas=(0.9, 0.99)):
        super().__init__(params, {"lr": lr, "betas": betas})

    @torch.no_grad()
    def step(self):
        for group in self.param_groups:
            fast, slow = group["betas"]
            for weight in group["params"]:
                if weight.grad is None:
                    continue
                momentum = self.state[weight].setdefault("momentum", torch.zeros_like(weight))
                weight -= group["lr"] * momentum.lerp(weight.grad, 1 - fast).sign()
                momentum.lerp_(weight.grad, 1 - slow)
