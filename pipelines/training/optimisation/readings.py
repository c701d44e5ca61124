"""The metrics of an update, which stay on the device until several are fetched at once."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import islice

import torch
from torch import Tensor

from pipelines.support.errors import VSRError
from pipelines.training.monitoring import Metrics

_FAILED = "failed"


class NotFinite(VSRError):
    """A loss or its gradient is not finite.

    Args:
        facts: the values, for the message.
        terms: the names of the loss terms that are not finite.
        learner, step: whose update has failed, and when.
    """

    def __init__(self, facts: str, terms: list[str], learner: str, step: int) -> None:
        super().__init__(facts, terms, learner, step)  # an exception is pickled by its arguments
        self.facts, self.terms, self.learner, self.step = facts, terms, learner, step

    def __str__(self) -> str:
        return f"{self.facts}: lower `rate`."


@dataclass(frozen=True)
class Reading:
    """What one update of a learner has measured.

    Attributes:
        rate: the learning rate.
        names: those of `values`. A loss term's begins with `loss/`.
        values: (len(names),), on the device.
    """

    learner: str
    step: int
    rate: float
    names: list[str]
    values: Tensor

    @classmethod
    def of(
        cls, learner: str, step: int, rate: float, scalars: dict[str, Tensor], failed: Tensor
    ) -> Reading:
        """Pack scalars by name. `failed` is true if the update was not finite."""
        scalars = scalars | {_FAILED: failed}
        values = torch.stack([scalar.reshape(()) for scalar in scalars.values()])
        return cls(learner, step, rate, list(scalars), values)


def fetch(readings: Sequence[Reading]) -> Iterator[Metrics]:
    """Wait for the device once, and yield the metrics of each reading.

    The terms of a loss are left out if it has only one.

    Raises:
        NotFinite: at the first reading of an update that has failed.
    """
    values = iter(torch.cat([reading.values for reading in readings]).tolist())
    for reading in readings:
        metrics = dict(zip(reading.names, islice(values, len(reading.names)), strict=True))
        terms = [name for name in metrics if name.startswith("loss/")]
        if metrics.pop(_FAILED):
            raise NotFinite(
                f"the loss is {metrics['loss']:g} and its gradient {metrics['gradient']:g} at step "
                f"{reading.step} with the rate {reading.rate:g}",
                [name.removeprefix("loss/") for name in terms if not math.isfinite(metrics[name])],
                reading.learner,
                reading.step,
            )
        if len(terms) == 1:
            del metrics[terms[0]]
        yield {"loss": metrics["loss"], "rate": reading.rate} | metrics
