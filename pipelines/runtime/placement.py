"""Where the workers of a stage run: on Ray, or in the stage's own process if that is done before Ray would have started them."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from pipelines.clips.store import Store
from pipelines.runtime import resources
from pipelines.runtime.ray import devices_used
from pipelines.support import cuda, settings
from pipelines.support.cpu import importing_torch

SMALL = settings.SMALL_SECONDS.name

# Rough costs on a slow core, in seconds. They only choose the place, and results are the same in both.
_FRAME = 0.1
"""To read or render a frame of unknown size."""
PIXEL = 3e-7
"""To degrade or compress a pixel, to estimate its flow or segment by a classical algorithm, or to score it by one metric."""
PARAMETER = 5e-11
"""To apply one parameter of a network to an LR pixel."""


@dataclass(frozen=True)
class Place:
    """`device` is `cpu` or `cuda`, `gpus` the share of a GPU for each worker, and `here` whether the stage's process is the worker."""

    device: str
    gpus: float
    here: bool


@contextmanager
def placed(
    seconds: float | None, work: Path | None = None, network: bool = False
) -> Iterator[Place]:
    """Choose the place of a stage's workers, and connect to Ray during the block if they run there. A cluster of the user's and a GPU get
    all work, however small.

    Args:
        seconds: the estimated work; None if it is not known.
        work: the run's work folder, to note the device in, see `devices_used`.
        network: whether the workers run a neural network. Others never take a GPU, which would limit them to one worker per GPU.

    Raises:
        VSRError: a variable of the environment is not a number, or as `cluster.connect` and `cluster.gpu_share`.
    """
    resources.cores()  # a wrong setting is reported whatever the size of the work
    threshold = settings.SMALL_SECONDS.get()
    small = seconds is not None and seconds < threshold
    local = os.environ.get("RAY_ADDRESS", "") in ("", settings.OWN_CLUSTER.get())
    if small and local and not (network and _may_use_gpu()):
        yield _noted(Place("cpu", 0.0, here=True), work)
        return
    from pipelines.runtime.ray import cluster  # Ray takes a second to import

    with cluster.connect():
        share = cluster.gpu_share() if network else 0.0
        yield _noted(Place("cuda" if share else "cpu", share, here=False), work)


def reading(lengths: Mapping[str, int] | None) -> float | None:
    """The estimated seconds to read clips with so many frames; None if their lengths are not known."""
    return None if lengths is None else _FRAME * sum(lengths.values())


def pixels(store: Store, clips: Iterable[str] | None = None) -> int:
    """About how many pixels these clips of a store have, by default all: only the size of the first is read."""
    lengths = store.lengths()
    names = list(lengths if clips is None else clips)
    if not names:
        return 0
    first = store.clip(names[0]).attributes
    return sum(lengths[name] for name in names) * first.height * first.width


def _noted(place: Place, work: Path | None) -> Place:
    if work is not None:
        devices_used.note(work, place.device)
    return place


def _may_use_gpu() -> bool:
    if (wanted := resources.wanted_gpus()) is not None:
        return wanted > 0
    with importing_torch():
        return cuda.usable()
