"""Records how long each stage of `vsr repro --trial` takes, to forecast the whole run."""

from __future__ import annotations

import os
import statistics
import time
from collections.abc import Sequence
from pathlib import Path

from pydantic import BaseModel

from pipelines.support import settings

_FOLDER = Path(".vsr", "ledger")


class Work(BaseModel):
    """The part of a stage that grows with its clips or steps.

    Attributes:
        seconds: the time of all its clips on one warm worker, or of one training step.
        clips: how many clips that were; 0 for a training.
        devices: the GPUs, or else the cores, that a worker or the whole training occupied.
        validation: the seconds of one validation.
    """

    seconds: float
    clips: int = 0
    devices: float = 1
    gpu: bool = False
    validation: float = 0


def is_trial() -> bool:
    """Whether this process runs in a trial's scratch workspace."""
    root = settings.TRIAL.get()
    return root is not None and root == os.getcwd()


def own_file() -> Path | None:
    """The file for the `Work` of the running stage; None outside a trial."""
    return Path.cwd() / _FOLDER / os.environ["DVC_STAGE"] if is_trial() else None


def add(file: Path, work: Work) -> None:
    """Append a record of work to a stage's file, which `own_file` names."""
    file.parent.mkdir(exist_ok=True)
    with file.open("a") as lines:
        print(work.model_dump_json(), file=lines)


def read(root: Path, stage: str) -> list[Work]:
    """Return the records of work that a stage has written in the trial's workspace `root`."""
    file = root / _FOLDER / stage
    return [*map(Work.model_validate_json, file.read_text().splitlines())] if file.exists() else []


def add_clips(finished: Sequence[tuple[float, int]], gpus: float = 0) -> None:
    """In a trial, record clips that one worker did in turn; `finished` is `Progress.finished`.

    The first clip includes the worker's start, so the others set the pace.
    """
    if not (file := own_file()) or not finished:
        return
    (began, before), (ended, frames) = finished[0], finished[-1]
    seconds = (ended - began) * frames / (frames - before) if frames > before else ended
    add(file, Work(seconds=seconds, clips=len(finished), devices=gpus or 1, gpu=bool(gpus)))


class Stopwatch:
    """Times a training's steps and validations, from the calls at their ends."""

    def __init__(self) -> None:
        self._last = time.monotonic()
        self._steps: list[float] = []
        self._validation = 0.0

    def step(self, seconds: float | None = None) -> None:
        """Note the end of a step. A GPU's steps are reported later, with their `seconds`."""
        lap = self._lap()
        self._steps = [*self._steps[-8:], seconds or lap]

    def validation(self) -> None:
        self._validation = self._lap()

    def work(self, devices: int, gpu: bool) -> Work:
        """Return the time of a step and of a validation, as measured at the end of the training.

        The step's time is the mean of the last eight steps, without the first step of all. A single
        step would mislead: a slow loader delivers four batches at a time, so most steps do not wait
        for it.
        """
        seconds = statistics.fmean(self._steps[1:] or self._steps or [0.0])
        return Work(seconds=seconds, devices=devices, gpu=gpu, validation=self._validation)

    def _lap(self) -> float:
        before, self._last = self._last, time.monotonic()
        return self._last - before
