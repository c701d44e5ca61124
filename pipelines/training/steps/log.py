"""Reads the metrics of a training's steps from its device, and passes them on."""

from __future__ import annotations

import time
from collections.abc import Callable

import torch

from pipelines.support.machine.uploads import gpu_module
from pipelines.training.monitoring import Metrics
from pipelines.training.steps.updates import Updates

READ_EVERY = 5.0
"""The seconds for which a GPU computes before the host waits for the metrics of its steps."""
_FIRST_STEPS = 4
"""So many steps are read one by one. They capture the graphs, so their times are not typical."""


class StepLog:
    """Passes the metrics of each step to `fit`'s `on_log`, a few seconds late on a GPU."""

    def __init__(
        self,
        updates: Updates,
        device: torch.device,
        on_log: Callable[[int, Metrics], None] | None,
    ) -> None:
        self._updates = updates
        self._device = device
        self._on_log = on_log
        self._gpu = gpu_module(device)
        self._steps = self._readings = 0
        self._began = self._waited = 0.0
        self.next_reading = 0.0
        """The Unix time from which `flush` is due."""

    def begin_step(self) -> None:
        """Count a step that is about to run."""
        if not self._steps:
            self._began, self._waited = time.monotonic(), 0.0
        self._steps += 1

    def end_step(self, waited: float) -> None:
        """Note the seconds that the step has waited for its samples."""
        self._waited += waited

    def flush(self) -> None:
        """Wait for the device, and log all steps since the last call.

        Raises:
            VSRError: a loss or its gradient was not finite.
        """
        steps, self._steps = self._steps, 0
        if not steps:
            return
        shared: Metrics = {}
        for step, metrics in self._updates.read():
            shared = shared or self._shared_metrics(steps)
            if self._on_log is not None:
                self._on_log(step + 1, metrics | shared)
        self._readings += 1
        if self._readings >= _FIRST_STEPS:
            self.next_reading = time.time() + READ_EVERY

    def _shared_metrics(self, steps: int) -> Metrics:
        """The metrics that are measured for all steps since the last `flush` together."""
        seconds = time.monotonic() - self._began
        metrics = {"waiting": self._waited / seconds}
        if self._gpu is not None:
            metrics["seconds"] = seconds / steps
            metrics["gpu_memory"] = self._gpu.max_memory_allocated(self._device) / 1e9
        return metrics
