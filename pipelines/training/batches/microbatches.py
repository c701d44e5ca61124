"""Divides a step's batch among ranks, and each rank's share into micro-batches that fit memory."""

from __future__ import annotations

import math
import time
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from itertools import islice

import torch

from models.common.threads import use_one_core
from pipelines.support.errors import VSRError
from pipelines.support.machine.uploads import Uploads
from pipelines.training.batches.batch import CPU, Batch
from pipelines.training.batches.processes import is_debugging

_MIN_AHEAD = 4
"""The fewest micro-batches that are prepared in advance, each in its own thread.

Degrading clips with codecs can take longer than a step.
"""

_SAMPLES_PER_CORE = 2
"""The samples that are prepared in advance for each core, if `_MIN_AHEAD` micro-batches have fewer.

Steps take their samples in order. With only one each, cores would stand idle behind a slow sample.
"""


class BatchTooLarge(VSRError):
    """A micro-batch of `samples` did not fit into the memory of the GPU."""

    def __init__(self, samples: int) -> None:
        super().__init__(samples)  # an exception is pickled by its arguments
        self.samples = samples

    def __str__(self) -> str:
        if self.samples > 1:
            return (
                f"the GPU ran out of memory with {self.samples} samples at a time: "
                "choose a smaller micro-batch."
            )
        return (
            "the GPU ran out of memory with a single sample: use a larger GPU or, with several, "
            "VSR_TRAIN_SHARDED=1; or set `recompute` or `precision: bfloat16` in the recipe, or "
            "lower its `crop` or `clip_length`."
        )


def divide(batch: int, rank: int, world: int, most: int | None) -> list[range]:
    """Return the micro-batches of one rank, as ranges of indices into the global batch.

    The `batch` samples of a step are divided among `world` ranks, whose shares differ by at most
    one sample. The share of `rank` is cut into micro-batches of at most `most` samples; with None,
    it is not cut. For example, `divide(8, 1, 2, 3)` is `[range(4, 7), range(7, 8)]`.

    Raises:
        VSRError: there are more ranks than samples.
    """
    if world > batch:
        raise VSRError(
            f"{world} workers cannot share a batch of {batch}: lower VSR_TRAIN_WORKERS to {batch}."
        )
    share = range(rank * batch // world, (rank + 1) * batch // world)
    size = most or len(share)
    return [share[first : first + size] for first in range(0, len(share), size)]


class Feeder:
    """A context manager that prepares the micro-batches of all steps in background threads.

    It holds enough micro-batches to keep all of the training's cores busy, however small or large
    the batch is. Under `vsr debug` it prepares each one in the caller's thread when it is needed,
    so that `breakpoint()` works.

    Args:
        make: given a step and indices, returns those samples.
        steps: the steps to come.
        parts: the micro-batches of each step.
        device: where `make` puts the samples; the copies run on a separate stream.
    """

    def __init__(
        self,
        make: Callable[[int, range], Batch],
        steps: range,
        parts: Sequence[range],
        device: torch.device = CPU,
    ) -> None:
        self._count = len(parts)
        self._uploads = Uploads(device)
        self._cores = torch.get_num_threads()
        samples = sum(map(len, parts)) / len(parts)
        ahead = max(_MIN_AHEAD, math.ceil(_SAMPLES_PER_CORE * self._cores / samples))
        # With more OpenMP threads than cores, those of the training sleep between all operators
        # instead of spinning, and waking them takes longer than a small operator.
        shares_cores = device.type == "cpu" or ahead > _MIN_AHEAD
        self._threads = ThreadPoolExecutor(ahead, "batches", use_one_core if shares_cores else None)
        self._later = self._request_all(make, steps, parts)
        self._upcoming = deque(islice(self._later, ahead))
        self.waited = 0.0
        """Seconds that the device has waited for the samples of the current step."""

    def _request_all(
        self, make: Callable[[int, range], Batch], steps: range, parts: Sequence[range]
    ) -> Iterator[Callable[[], tuple[Batch, object]]]:
        """Start one micro-batch after another; yield for each a function that waits for it."""
        on_demand = is_debugging()
        for step in steps:
            for part in parts:
                prepare = partial(self._uploads.begin, partial(make, step, part))
                yield prepare if on_demand else self._threads.submit(prepare).result

    def __enter__(self) -> Feeder:
        return self

    def __exit__(self, *error: object) -> None:
        self._threads.shutdown()
        torch.set_num_threads(self._cores)  # the default of threads that start later

    def next_step(self) -> Iterator[Batch]:
        """Yield the micro-batches of the next step. The caller must consume all of them."""
        self.waited = 0.0
        for _ in range(self._count):
            began = time.monotonic()
            prepared = self._upcoming.popleft()()
            if self._uploads.is_idle():  # otherwise the host was only ahead of the device
                self.waited += time.monotonic() - began
            batch = self._uploads.finish(*prepared)
            self._upcoming.extend(islice(self._later, 1))
            yield batch
