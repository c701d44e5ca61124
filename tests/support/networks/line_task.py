"""A training that fits a line."""

from __future__ import annotations

import os
import signal
import time
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path

import numpy as np
import psutil
import torch
from torch import Tensor, nn

from pipelines.params import BaseTraining, Optimiser
from pipelines.runtime.processes import descendants
from pipelines.support.errors import VSRError
from pipelines.training.batches.batch import Batch
from pipelines.training.learners import Learner
from pipelines.training.monitoring import Images, Metrics


@dataclass
class Line:
    """Fits a line to points; on its way it can be killed once, or find something wrong."""

    folder: Path
    kill_at: int | None = None
    wrong_at: int | None = None
    kill_controller_at: int | None = None
    interrupt: int | None = None
    network: nn.Module = field(default_factory=lambda: nn.Linear(1, 1))
    frozen: dict[str, str] = field(default_factory=dict)
    views: tuple[int, ...] = (0,)

    def __post_init__(self) -> None:
        self.learners = [Learner("line", self.network, SCHEDULE)]

    def batch(self, step: int, indices: Iterable[int], device: torch.device) -> Batch:
        rank = int(os.environ.get("RANK", 0))
        with (self.folder / f"steps-{rank}").open("a") as file:
            file.write(f"{step}\n")
        if step == self.wrong_at:
            raise VSRError("the clip 'x' is damaged: make it again.")
        x = torch.tensor([[float(step * 4 + index)] for index in indices]) / 20
        return {"x": x, "y": 3 * x + 1}

    def loss(self, learner: str, batch: Batch) -> dict[str, Tensor]:
        return {"square": (self.network(batch["x"]) - batch["y"]).square().mean()}

    def validate(self, network: nn.Module, view: int, device: torch.device) -> float:
        return float(network.weight)  # type: ignore[arg-type]

    def summary(self, found: list[float], step: int) -> tuple[Metrics, Images]:
        if step == self.kill_at and not (self.folder / "killed").exists():
            (self.folder / "killed").touch()
            os.kill(os.getpid(), signal.SIGKILL)
        if step == self.kill_controller_at and not (self.folder / "controller_killed").exists():
            (self.folder / "controller_killed").touch()
            beside = descendants(psutil.Process.cmdline, os.getppid())
            next(
                each for each, words in beside.items() if "TrainController" in str(words[:1])
            ).kill()
            time.sleep(1000)
        if step == 8 and self.interrupt:
            os.kill(self.interrupt, signal.SIGINT)
            time.sleep(1000)
        return {"slope": found[0]}, {"dot": np.zeros((1, 1, 3), np.uint8)}


SCHEDULE = BaseTraining(
    iterations=12,
    batch=4,
    crop=8,
    clip_length=2,
    rate=0.1,
    final_rate=0.01,
    optimiser=Optimiser(kind="adam", betas=(0.9, 0.99), decay=0),
    precision="float32",
    clip_gradients=None,
    ema=None,
    validate_every=4,
    seed=0,
)


def make(folder: Path, kind: type[Line] = Line, **options: int) -> Line:
    torch.manual_seed(0)
    return kind(folder, **options)  # type: ignore[arg-type]
