"""Reports a training's progress: lines on the terminal, and curves for a tracker."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Protocol

import numpy as np

from pipelines.support.console import status
from pipelines.training.monitoring import COLLAPSE, Images, Metrics, Points, score_name

_INTERVAL = 5.0
"""Seconds between progress lines."""
_POINTS = 200
"""Points per curve."""
_MAX_OFFSET = 50.0
"""The mean offset of a deformable convolution, in pixels, above which to warn, as in BasicSR."""


class Tracker(Protocol):
    """Stores the curves and images of a run.

    It must be picklable, because it is sent to the worker that calls it.
    """

    def curves(self, points: Points) -> None:
        """Log the metrics of several steps."""
        ...

    def images(self, step: int, images: dict[str, np.ndarray]) -> None:
        """Log images after `step` steps, by name: (H, W, 3) uint8 RGB."""
        ...


class TrainingLog:
    """Callbacks for `fit` that print a line every few seconds and log about 200 points per curve.

    A point of a loss is the mean over the steps since the previous point; `waiting` is averaged
    over their time. A request to the tracker can take as long as a step, so points are buffered and
    sent with each line and validation, and thus before each checkpoint.

    Args:
        iterations: steps of the whole run.
        say: prints a line.
        tracker: stores metrics and images.
        batch: samples of a step over all workers, for `samples_per_second`.
        split: the clips that the training is scored on, which names those curves; see
            `pipelines.training.validation.split_of`.
        workers: their number, which is logged as a curve because it can change at a restart.
        collapse: warn if the PSNR falls by more than this many dB.
    """

    def __init__(
        self,
        iterations: int,
        say: Callable[[str], None],
        tracker: Tracker | None = None,
        batch: int | None = None,
        split: str = "validation",
        workers: int | None = None,
        collapse: float = COLLAPSE,
    ) -> None:
        self._iterations = iterations
        self._say = say
        self._tracker = tracker
        self._batch = batch
        self._split = split
        self._workers = workers
        self._collapse = collapse
        self._interval = max(1, iterations // _POINTS)
        self._losses: dict[str, list[float]] = {}
        self._unsent: Points = {}
        self._validated: Metrics = {}
        self._latest: Metrics = {}
        self._steps = 0
        self._warned = self._collapsed = False
        self._highest = -np.inf
        self._seconds = 0.0
        self._since_point = self._waited = self._all_waited = 0.0
        self._last_step = self._last_line = time.monotonic()

    def log(self, step: int, metrics: Metrics) -> None:
        """Record one step's metrics, and print or log them when due; `fit`'s `on_log` on rank 0."""
        now = time.monotonic()
        metrics = dict(metrics)
        seconds = metrics.pop("seconds", now - self._last_step)  # a GPU's steps are logged late
        self._seconds += seconds
        self._since_point += seconds
        self._waited += seconds * metrics["waiting"]
        self._all_waited += seconds * metrics["waiting"]
        self._last_step = now
        self._steps += 1
        self._latest = metrics
        for name, value in metrics.items():
            if "loss" in name.split("/"):
                self._losses.setdefault(name, []).append(value)
        if metrics.get("offset", 0.0) > _MAX_OFFSET and not self._warned:
            self._warned = True
            self._say(
                f"warning: the offsets of a deformable convolution reached {metrics['offset']:.0f} "
                f"pixels on average at step {step}, and the training may diverge: lower `rate` or "
                "set `clip_gradients`."
            )
        if step % self._interval == 0 or step == self._iterations:
            means = {name: sum(values) / len(values) for name, values in self._losses.items()}
            self._losses.clear()
            times = {
                "steps_per_second": self._steps / self._seconds,
                "waiting": self._waited / self._since_point,
            }
            if self._batch is not None:
                times["samples_per_second"] = self._batch * times["steps_per_second"]
            if self._workers is not None:
                times["workers"] = self._workers
            self._since_point = self._waited = 0.0
            self._unsent[step] = {**metrics, **means, **times}
        if now - self._last_line >= _INTERVAL or step == self._iterations:
            self._last_line = now
            self._send()
            self._say(self._line(step, metrics))

    def validated(self, step: int, metrics: Metrics, images: Images) -> None:
        """Log a validation's metrics and images, and warn of a collapse; `fit`'s `on_validate`.

        The time that the validation took is excluded from the steps per second.
        """
        self._validated = metrics
        if "psnr" in metrics:
            self._highest = max(self._highest, metrics["psnr"])
            if self._highest - metrics["psnr"] > self._collapse and not self._collapsed:
                self._collapsed = True
                self._say(
                    f"warning: {score_name(self._split)} fell from {self._highest:.2f} to "
                    f"{metrics['psnr']:.2f} dB at step {step}, and the training may have diverged: "
                    "lower `rate`."
                )
        self._unsent.setdefault(step, {}).update(
            {f"{self._split}/{name}": value for name, value in metrics.items()}
        )
        self._send()
        if self._tracker is not None and images:
            self._tracker.images(step, images)
        if self._latest:  # any validation may be the last, and the last line is the stage's result
            self._say(self._line(step, self._latest))
        self._last_step = time.monotonic()

    def _send(self) -> None:
        points, self._unsent = self._unsent, {}
        if self._tracker is not None and points:
            self._tracker.curves(points)

    def _line(self, step: int, metrics: Metrics) -> str:
        speed = self._steps / self._seconds
        left = int((self._iterations - step) / speed)
        values = "  ".join(
            f"{name} {value}" if isinstance(value, int) else f"{name} {value:.3f}"
            for name, value in self._validated.items()
        )
        pace = f"{speed:.1f} steps/s"
        if "gpu_memory" in metrics:
            samples = "" if self._batch is None else f"  {self._batch * speed:.1f} samples/s"
            waiting = self._all_waited / self._seconds
            pace += f"{samples}  {waiting:.0%} waiting  {metrics['gpu_memory']:.1f} GB"
        line = (
            f"step {step}/{self._iterations}  loss {metrics['loss']:.5f}  {values}  {pace}  "
            f"{left // 60}:{left % 60:02d} left"
        )
        facts = status.Status(
            done=step / self._iterations, seconds_left=left, stepping=self._iterations / speed
        )
        return status.attach(line, facts)
