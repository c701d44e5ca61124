"""Meta-transfer learning: trains weights that a few steps of gradient descent adapt to a clip.

Source: Gupta et al., "Ada-VSR: Adaptive Video Super-Resolution with Meta-Learning", ACM MM 2021,
Sec. 3.1, Eqs. 3 to 9. The paper's text and equations contradict each other; this follows the
equations, with one learning rate for both modules in the inner loop. As in Algorithm 1, the outer
loop evaluates the adapted weights on the task that they were adapted to.
"""

from __future__ import annotations

import torch
from torch import Tensor, nn
from torch.func import functional_call
from torch.nn import functional as F

from models import Network
from models.common.blocks import full_precision
from pipelines import networks
from pipelines.degradations.draw import hr_frames_needed
from pipelines.params import Training
from pipelines.support.errors import VSRError
from pipelines.training.batches.batch import Batch
from pipelines.training.batches.dropped_frames import frames_to_feed
from pipelines.training.batches.samplers import Source
from pipelines.training.objectives.objective import RESTORED, float_outputs
from pipelines.training.restoration import Restoration

Weights = dict[str, Tensor]


class MetaTransfer(Restoration):
    """Trains a network to adapt well: losses use weights that were first adapted to the LR clip.

    Args:
        network, training, source: as `Restoration`, with `meta` in the recipe and a source
            that returns a `task_batch`.

    Raises:
        VSRError: as `Restoration`, or the LR clips have too few frames to adapt to.
    """

    def __init__(self, network: Network, training: Training, source: Source) -> None:
        super().__init__(network, training, source)
        needed = hr_frames_needed(training.degradation or [], network.min_frames)
        if training.drop_frames:
            needed = frames_to_feed(network, training, network.output_frames(network.min_frames))
        if training.clip_length < needed:
            raise VSRError(
                "meta-learning drops frames of the LR clips a second time, and the network needs "
                f"at least {network.min_frames}: raise `clip_length` from {training.clip_length} "
                f"to {needed}."
            )

    def loss(self, learner: str, batch: Batch) -> dict[str, Tensor]:
        tasks: dict[str, Batch] = {}
        for key, value in batch.items():
            place, _, name = key.partition(".")
            tasks.setdefault(place, {})[name] = value[None]
        task_terms = [self._task_loss(task) for task in tasks.values()]
        means = {}
        for name in task_terms[0]:
            means[name] = torch.stack([terms[name] for terms in task_terms]).mean()
        return means

    def _task_loss(self, task: Batch) -> dict[str, Tensor]:
        """Return the loss terms of one task (1, ...), using weights adapted to its LR clip."""
        learn = Learn(self.network, self.step)
        outputs = functional_call(learn, self.adapted(learn, task), (task["lr"],))
        return self.terms(float_outputs(outputs), task, task["hr"])

    def adapted(self, learn: Learn, task: Batch) -> Weights:
        """Adapt the weights to one task by the inner loop's gradient descent (Eqs. 5, 6).

        A task is one sample of a `task_batch`. The network itself is not changed. The result has
        the adapted weights by their names in `learn`, for `functional_call`.
        """
        meta = self.training.meta
        assert meta is not None
        weights: Weights = {
            name: weight for name, weight in learn.named_parameters() if weight.requires_grad
        }
        with full_precision(task["lr"].device):
            for _ in range(meta.steps):
                loss = inner_loss(functional_call(learn, weights, (task["inner_lr"],)), task)
                gradients = torch.autograd.grad(
                    loss, list(weights.values()), create_graph=meta.order == 2, allow_unused=True
                )
                for name, gradient in zip(list(weights), gradients, strict=True):
                    if gradient is not None:
                        weights[name] = weights[name] - meta.rate * gradient
        return weights


class Learn(nn.Module):
    """`Network.learn` as a module, so that `functional_call` can run it with other weights.

    `step` is that of the outer loop, for a `learn` that asks for it.
    """

    def __init__(self, network: Network, step: int = 0) -> None:
        super().__init__()
        self.network = network
        self._keywords = networks.step_keyword(network, step)

    def forward(self, clip: Tensor) -> dict[str, Tensor]:
        return self.network.learn(clip, **self._keywords)


def inner_loss(outputs: dict[str, Tensor], task: Batch) -> Tensor:
    """Return the inner loop's loss, for restoring the LR clip from its degraded copy (Eqs. 3, 4).

    It is the L1 distance between the restored frames and the LR clip. If the network also outputs
    the interpolated clip `between`, the L1 distance between that and the downscaled clip before
    frames were dropped is added.
    """
    first = int(task["inner_first"])
    count = outputs[RESTORED].shape[1]
    targets = {RESTORED: task["lr"], "between": task["inner"]}
    losses = [
        F.l1_loss(outputs[name], clip[:, first : first + count])
        for name, clip in targets.items()
        if name in outputs
    ]
    return torch.stack(losses).sum()
