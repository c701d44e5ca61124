"""What the training loop needs from the thing that it trains."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Protocol

import torch
from torch import Tensor, nn

from pipelines.training.batches.batch import Batch
from pipelines.training.learners import Learner
from pipelines.training.monitoring import Images, Metrics


class Task[View, Validated](Protocol):
    """The networks to train, their data and their losses.

    A task may also have `processes`, the `SampleProcesses` that its batches need. The loop starts
    and stops them. If it has `begin_step`, the loop calls that with each step's number, from 0,
    before the step's losses, and `reads_step` says whether these depend on it. A task with losses of the user's has their pieces as `own_losses`.

    If the loss of a sample depends on the others, a task has `needs_whole_batch`. When a batch is
    divided, the loop then first calls `preview` on each micro-batch, and adds the tensors that
    `of_whole_batch` makes of the results to each. `restoration.Restoration` has these. It also
    has `by_metric`, which names the metric that selects weights in place of PSNR.
    """

    @property
    def learners(self) -> Sequence[Learner]:
        """The networks to train, in the order in which every step updates them.

        The first is the result of the training: it is validated and its weights are saved.
        """
        ...

    @property
    def frozen(self) -> Mapping[str, str]:
        """The SHA-256 of each pretrained file that the training uses unchanged, by name.

        An example is the VGG of a perceptual loss. A training does not resume if one has changed.
        """
        ...

    @property
    def views(self) -> Sequence[View]:
        """The items to validate on, usually clips. `validate` is called once with each."""
        ...

    def batch(self, step: int, indices: Iterable[int], device: torch.device) -> Batch:
        """Return the samples `indices` of the global batch of `step`, stacked, on `device`.

        A sample may depend only on the seed, the step and its index, so that neither the number of
        workers nor an interruption changes it. The loop prepares the batches of the next steps in
        other threads during the current one, on a stream of their own; `prefetch.send` copies them
        without waiting.
        """
        ...

    def loss(self, learner: str, batch: Batch) -> dict[str, Tensor]:
        """Return a learner's loss terms on a batch, by name, as float32 scalars.

        Their mean over all parts of the global batch, weighted by the numbers of samples, must be
        the loss of the whole batch.

        The networks of the other learners have no gradients during the call. A learner may add
        tensors to the batch for the ones after it: a generator leaves its restored frames for the
        discriminator.
        """
        ...

    def validate(self, network: nn.Module, view: View, device: torch.device) -> Validated:
        """Validate on one of `views` and return a picklable result.

        `network` is that of the first learner or its moving average, or a copy of one of them.
        """
        ...

    def summary(self, found: list[Validated], step: int) -> tuple[Metrics, Images]:
        """Combine the results of `validate` into the metrics and images to log at `step`.

        `found` has one result per view, in the order of `views`.
        """
        ...
