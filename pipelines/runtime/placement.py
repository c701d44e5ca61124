"""Decides whether a stage works on Ray, or in its own process if that beats Ray's startup time.

Trainings, SAM, RAFT and all work on a cluster use Ray. Other work does so unless it is estimated
below `VSR_SMALL_SECONDS` on one core. Both ways give the same bytes.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import dataclass
from pathlib import Path

from pipelines.clips.store import Store
from pipelines.runtime import resources
from pipelines.runtime.ray import devices_used
from pipelines.runtime.resources import may_use_gpu
from pipelines.support import checkout, settings
from pipelines.support.machine import numerics

SMALL = settings.SMALL_SECONDS.name

# Rough costs on a slow core, in seconds. They only decide where work runs, never its results.
_FRAME = 0.1
"""Seconds to read or render a frame of unknown size."""
PIXEL = 3e-7
"""Seconds per pixel to degrade, compress, compute classical flow or masks, or score one metric."""
PARAMETER = 5e-11
"""Seconds per network parameter and LR pixel to run a network."""
_LIGHT_SECONDS = 60
"""Work of at most so many seconds on one core needs little memory, and may share a GPU."""


@dataclass(frozen=True)
class Place:
    """Where a stage's workers run.

    Args:
        device: `cpu` or `cuda`.
        gpus: the fraction of a GPU for each worker.
        here: whether the stage's own process is the worker, without Ray.
    """

    device: str
    gpus: float
    here: bool


@contextmanager
def choose_placement(
    seconds: float | None, work: Path | None = None, network: bool = False, light: bool = False
) -> Iterator[Place]:
    """Choose where a stage's workers run, and stay connected to Ray in the block if they use it.

    However small the work is, it goes to Ray if the user has set a cluster, or if Ray has to divide
    the GPUs among parallel stages. With `VSR_IN_PROCESS`, no work does.

    Args:
        seconds: the estimated time on one core; None if unknown.
        work: the run's work folder, in which the device is recorded; see `devices_used`.
        network: whether the workers run a neural network. Other workers never reserve a GPU, which
            would limit them to one per GPU.
        light: whether a worker needs so little memory that parallel stages may share its GPU, see
            `ray/sharing.py`. Short work counts as light anyway.

    Raises:
        VSRError: an environment variable is invalid, or see `cluster.connect` and
            `cluster.gpu_share`.
    """
    resources.cores()  # a wrong setting is reported whatever the size of the work
    if settings.IN_PROCESS.get():
        if gpu := network and may_use_gpu():
            numerics.configure_inference()
        yield _note_device(Place("cuda" if gpu else "cpu", 0.0, here=True), work)
        return
    threshold = settings.SMALL_SECONDS.get()
    small = seconds is not None and seconds < threshold
    if small and _is_local() and not (network and may_use_gpu()):
        yield _note_device(Place("cpu", 0.0, here=True), work)
        return
    if small and not os.environ.get("RAY_ADDRESS"):
        numerics.configure_inference()
        yield _note_device(Place(resources.device_here(), 0.0, here=True), work)
        return
    from pipelines.runtime.ray import cluster, sharing  # Ray takes a second to import

    with cluster.connect():
        share = cluster.gpu_share() if network else 0.0
        if share and (light or (seconds is not None and seconds < _LIGHT_SECONDS)):
            share = min(share, sharing.fraction())
        yield _note_device(Place("cuda" if share else "cpu", share, here=False), work)


def on_worker[T](function: Callable[[], T], reserve: bool = False) -> T:
    """Call a function that builds a network, and return its result.

    If the user has set a Ray cluster, the function runs on one of its workers, which have the GPUs
    and packages that networks need. Otherwise it runs in this process.

    Args:
        function: must be picklable.
        reserve: set it if the function also runs the network. The call then waits for a GPU of its
            own if Ray has any, even on the local cluster that parallel stages share.
    """
    shares_gpu = reserve and os.environ.get("RAY_ADDRESS") and not settings.IN_PROCESS.get()
    if _is_local() and not (shares_gpu and may_use_gpu()):
        return function()
    from pipelines.runtime.ray import cluster, worker_calls

    with cluster.ensure_connection():
        return worker_calls.call(function, reserve)


def one_connection() -> AbstractContextManager[None]:
    """Return a context manager that stays connected to the user's Ray cluster, if there is one.

    Several calls of `on_worker` in its block can then share a worker process.
    """
    if _is_local():
        return nullcontext()
    from pipelines.runtime.ray import cluster

    return cluster.ensure_connection()


def is_foreign(method: str) -> bool:
    """Whether a method's network is code from outside this project: a user's, or spandrel's.

    The answer comes from the method's name and the files in `models/`, so nothing is imported.
    """
    return method == "image" or not (checkout.CODE / "models" / f"{method}.py").is_file()


def _is_local() -> bool:
    """Whether work stays on this machine: without Ray, or on a cluster that vsr has started."""
    address = os.environ.get("RAY_ADDRESS", "")
    return settings.IN_PROCESS.get() or address in ("", settings.OWN_CLUSTER.get())


def reading(lengths: Mapping[str, int] | None) -> float | None:
    """Estimate the seconds to read clips with these frame counts; None if they are unknown."""
    return None if lengths is None else _FRAME * sum(lengths.values())


def pixels(store: Store, clips: Iterable[str] | None = None) -> int:
    """Estimate the total pixels of a store's clips (by default all), from the first one's size."""
    lengths = store.lengths()
    names = list(lengths if clips is None else clips)
    if not names:
        return 0
    first = store.clip(names[0]).attributes
    return sum(lengths[name] for name in names) * first.height * first.width


def _note_device(place: Place, work: Path | None) -> Place:
    if work is not None:
        devices_used.note(work, place.device)
    return place
