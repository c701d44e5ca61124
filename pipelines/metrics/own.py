"""The metrics that a workspace defines under `metrics` in params.yaml."""

from __future__ import annotations

import io
import logging
import math
import random
from collections.abc import Callable, Iterator
from contextlib import contextmanager, redirect_stdout
from functools import cache, lru_cache, partial
from pathlib import Path
from typing import Any

import numpy as np
from pydantic import TypeAdapter, ValidationError

from pipelines import params, weights
from pipelines.metrics.framewise import Framewise
from pipelines.metrics.metric import Measure, Metric
from pipelines.params import OwnMetric, yaml_files
from pipelines.params.base import is_path
from pipelines.support import files, user_code
from pipelines.support.cuda import without_tf32
from pipelines.support.errors import VSRError

log = logging.getLogger(__name__)


def defined() -> dict[str, Metric]:
    """The metrics of the current workspace, by name. None of their code is imported."""
    root = params.ROOT if files.is_remote() else params.find().parent
    return _read_metrics(root, files.head(root / "params.yaml", -1))


@lru_cache(maxsize=1)
def _read_metrics(root: Path, text: bytes) -> dict[str, Metric]:
    tree = yaml_files.read(files.local(root / "params.yaml"))
    try:
        entries = TypeAdapter(dict[str, OwnMetric]).validate_python(tree.get("metrics", {}))
    except ValidationError:
        entries = params.load(root / "params.yaml").metrics  # which explains the fault
    return {name: _metric(name, entry, root) for name, entry in entries.items()}


def _metric(name: str, entry: OwnMetric, root: Path) -> Metric:
    load = cache(partial(_load, name, entry, root))

    def build(device: str) -> Measure:
        score = partial(_score, load(device), device, entry.reference)
        return Framewise(score) if entry.takes == "frame" else _WholeClip(score)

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


def _load(name: str, entry: OwnMetric, root: Path, device: str) -> Callable[..., Any]:
    from torch import nn

    from pipelines import networks

    files.enter_workspace()
    options = dict(entry.options)
    if entry.weights:
        options["weights"] = str(weights.checkpoint(entry.weights, entry.sha256))
    _seed()
    with (
        _explain_errors(f"the metric {name} cannot be created"),
        networks.imported(entry.code, root) as code,
    ):
        function = code(**options) if isinstance(code, type) else partial(code, **options)
        return function.to(device).eval() if isinstance(function, nn.Module) else function


def _score(function: Callable[..., Any], device: str, reference: bool, *pair: np.ndarray) -> float:
    """Call a metric on restored and true frames, (..., H, W, 3) in 8-bit levels."""
    import torch

    tensors = [
        torch.from_numpy(frames).movedim(-1, -3).contiguous().to(device, torch.float32)[None] / 255
        for frames in pair[: 1 + reference]
    ]
    _seed()  # some metrics draw frames or patches
    with _explain_errors("it fails"), torch.no_grad(), without_tf32():
        return float(function(*tensors))


class _WholeClip:
    """A `Measure` that keeps a clip's frames in 8 bits, and scores them together."""

    def __init__(self, score: Callable[[np.ndarray, np.ndarray], float]) -> None:
        self._score = score
        self._pairs: list[tuple[np.ndarray, np.ndarray]] = []

    def add(self, restored: np.ndarray, truth: np.ndarray) -> None:
        self._pairs.append((restored.astype(np.uint8), truth.astype(np.uint8)))

    def finish(self) -> float:
        return self._score(*map(np.stack, zip(*self._pairs, strict=True)))


def _seed() -> None:
    import torch

    random.seed(0)
    np.random.seed(0)
    torch.manual_seed(0)


@contextmanager
def _explain_errors(failure: str) -> Iterator[None]:
    from models.common import foreign

    printed = io.StringIO()  # DOVER prints a line for each of its tensors
    try:
        with redirect_stdout(printed):
            yield
    except Exception as error:  # a user's code raises anything
        raise VSRError(f"{failure}: {foreign.explain(error)}.") from error
    finally:
        if printed.getvalue():
            log.debug(printed.getvalue())
