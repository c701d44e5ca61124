"""The metrics that a workspace defines under `metrics` in params.yaml."""

from __future__ import annotations

import io
import logging
import math
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, redirect_stdout
from functools import cache, lru_cache, partial
from pathlib import Path

import numpy as np
from pydantic import TypeAdapter, ValidationError

from pipelines import params
from pipelines.evaluation.metrics.framewise import Framewise
from pipelines.evaluation.metrics.metric import Measure, Metric
from pipelines.own_code import OwnCodeError
from pipelines.own_code.pool import PiecePool
from pipelines.params import OwnMetric, yaml_files
from pipelines.params.base import is_path
from pipelines.support import settings
from pipelines.support.disk import files
from pipelines.support.importing import snapshot, user_code
from pipelines.support.machine.cuda import without_tf32

log = logging.getLogger(__name__)

_TRIAL_CLIPS = (8, 192, 256), (32, 540, 960)
"""The (frames, height, width) of `try_metric`. The second is for metrics that refuse the first."""


def defined() -> dict[str, Metric]:
    """The metrics of the current workspace, by name. None of their code is imported."""
    root = params.ROOT if files.is_remote() else params.find().parent
    return _read_metrics(root, files.head(root / "params.yaml", -1))


@lru_cache(maxsize=1)
def _read_metrics(root: Path, text: bytes) -> dict[str, Metric]:
    tree = yaml_files.read(snapshot.local(root / "params.yaml"))
    try:
        entries = TypeAdapter(dict[str, OwnMetric]).validate_python(tree.get("metrics", {}))
    except ValidationError:
        entries = params.load(root / "params.yaml").metrics  # which explains the fault
    return {name: _metric(name, entry, root) for name, entry in entries.items()}


def _metric(name: str, entry: OwnMetric, root: Path) -> Metric:
    @cache
    def pool(device: str) -> PiecePool:
        return PiecePool(entry, "the metric", entry.device or device)

    def build(device: str) -> Measure:
        return _measure(entry, pool(device))

    return Metric(
        name=name,
        label=entry.label or name,
        unit="",
        decimals=4 if entry.decimals is None else entry.decimals,
        higher_is_better=entry.better == "higher",
        low=-math.inf,
        high=math.inf,
        channel="rgb",
        reference=entry.reference,
        licence="that of its code",
        source=entry.code,
        build=build,
        weights=(entry.weights,) if entry.weights and not is_path(entry.weights) else (),
        lacks=partial(_lacks, entry, root),
    )


def _lacks(entry: OwnMetric, root: Path) -> str | None:
    place = user_code.split(entry.code)[0]
    for file in place if place.endswith(".py") else "", entry.weights or "":
        if is_path(file) and not files.local(root / Path(file).expanduser()).is_file():
            return f"needs the file {file}"
    return None


def try_metric(entry: OwnMetric, owner: object) -> None:
    """Score random frames on the device of the stage `score`, for the stage `check`.

    Raises:
        OwnCodeError: the metric fails, or returns something other than a number.
    """
    from pipelines.support.machine import cuda

    on_gpu = entry.device is None and settings.GPUS.get() != 0 and cuda.usable()
    pool = PiecePool(entry, "the metric", "cuda" if on_gpu else "cpu")
    small, large = _TRIAL_CLIPS
    measure = _measure(entry, pool)
    try:
        _score_noise(measure, entry, *small)
    except OwnCodeError as error:
        if error.__cause__ is None:  # it has run, and returned something wrong
            raise
        _score_noise(_measure(entry, pool), entry, *large)


def _score_noise(measure: Measure, entry: OwnMetric, frames: int, height: int, width: int) -> None:
    generator = np.random.default_rng(0)
    for _ in range(frames if entry.takes == "clip" else 2):
        restored, truth = generator.integers(0, 256, (2, height, width, 3), np.uint8)
        measure.add(restored, truth)
    measure.finish()


def _measure(entry: OwnMetric, pool: PiecePool) -> Measure:
    scorer = _ClipScorer(pool, entry.reference)
    return _EachFrame(scorer) if entry.takes == "frame" else _WholeClip(scorer)


class _ClipScorer:
    """Calls a metric on one clip or on its frames, without any state of earlier clips."""

    def __init__(self, pool: PiecePool, reference: bool) -> None:
        self._reference = reference
        self._borrowed = ExitStack()
        self._piece = self._borrowed.enter_context(pool.borrow())
        with _printing_to_log():
            self._piece.reset()

    def score(self, restored: np.ndarray, truth: np.ndarray) -> float:
        """Score restored frames and their ground truth, (..., H, W, 3) in 8-bit levels."""
        import torch

        tensors = []
        for frames in (restored, truth) if self._reference else (restored,):
            levels = torch.from_numpy(frames).movedim(-1, -3).contiguous()
            tensors.append(levels.to(self._piece.device, torch.float32)[None] / 255)
        self._piece.reseed(0)  # a metric that draws patches draws the same ones in every frame
        with _printing_to_log(), without_tf32():
            return self._piece.number(self._piece(*tensors))

    def close(self) -> None:
        """Give the loaded metric back, for the next clip."""
        self._borrowed.close()


class _EachFrame(Framewise):
    """A `Measure` that scores each frame of a clip, in order."""

    def __init__(self, scorer: _ClipScorer) -> None:
        super().__init__(scorer.score)
        self._scorer = scorer

    def finish(self) -> None:
        self._scorer.close()


class _WholeClip:
    """A `Measure` that keeps a clip's frames in 8 bits, and scores them together."""

    def __init__(self, scorer: _ClipScorer) -> None:
        self._scorer = scorer
        self._restored: list[np.ndarray] = []
        self._truth: list[np.ndarray] = []

    def add(self, restored: np.ndarray, truth: np.ndarray) -> None:
        self._restored.append(restored.astype(np.uint8))
        self._truth.append(truth.astype(np.uint8))

    def finish(self) -> float:
        value = self._scorer.score(np.stack(self._restored), np.stack(self._truth))
        self._scorer.close()
        return value


@contextmanager
def _printing_to_log() -> Iterator[None]:
    """Keep what a metric prints out of a command's results. DOVER prints a line for each tensor."""
    if settings.IN_PROCESS.get():  # as under `vsr debug`, where a debugger needs the terminal
        yield
        return
    printed = io.StringIO()
    try:
        with redirect_stdout(printed):
            yield
    finally:
        if printed.getvalue():
            log.debug(printed.getvalue())
