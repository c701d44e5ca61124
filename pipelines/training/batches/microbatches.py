"""Divides the batch of a step among ranks, and the share of a rank into micro-batches that fit into memory."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial
from itertools import islice

import torch

from pipelines.support.errors import VSRError
from pipelines.training.batches.crops import CPU, Batch
from pipelines.training.batches.prefetch import Uploads

_AHEAD = 4
"""Micro-batches that are prepared in advance, each in its own thread. Degrading clips with codecs can take longer than a step."""


class TooLarge(VSRError):
    """A micro-batch of `samples` did not fit into the memory of the GPU."""

    def __init__(self, samples: int) -> None:
        super().__init__(samples)  # an exception is pickled by its arguments
        self.samples = samples

    def __str__(self) -> str:
        if self.samples > 1:
            return f"the GPU ran out of memory with {self.samples} samples at a time: choose a smaller micro-batch."
        return (
            "the GPU ran out of memory with a single sample: use a larger GPU or, with several, VSR_TRAIN_SHARDED=1; or set `recompute` or "
            "`precision: bfloat16` in the recipe, or lower its `crop` or `clip_length`."
        )


def is_out_of_memory(error: BaseException) -> bool:
    """Whether a GPU's memory ran out, in PyTorch's allocator or in a library of CUDA, which only says so in words."""
    in_library = isinstance(error, RuntimeError) and any(
        words in str(error) for words in ("error: out of memory", "ALLOC_FAILED")
    )
    return in_library or isinstance(error, torch.OutOfMemoryError)


def divide(batch: int, rank: int, world: int, most: int | None) -> list[range]:
    """The micro-batches of a rank, as indices of the global batch, each of at most `most` samples. The shares of the ranks differ by at most
    one sample.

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
    """Prepares the micro-batches of all steps in other threads; use it as a context manager. It holds `_AHEAD` of them, however large the
    batch is.

    Args:
        make: returns the samples of a step with these indices.
        steps: the steps to come.
        parts: the micro-batches of each step.
        device: where `make` puts them. It does so on a stream of its own.
    """

    def __init__(
        self,
        make: Callable[[int, range], Batch],
        steps: range,
        parts: Sequence[range],
        device: torch.device = CPU,
    ) -> None:
        self._count, self._uploads = len(parts), Uploads(device)
        self._threads = ThreadPoolExecutor(_AHEAD, thread_name_prefix="batches")
        self._later = (
            self._threads.submit(self._uploads.begin, partial(make, step, part))
            for step in steps
            for part in parts
        )
        self._upcoming: deque[Future[tuple[Batch, object]]] = deque(islice(self._later, _AHEAD))
        self.waited = 0.0
        """Seconds that the current step has waited for its samples."""

    def __enter__(self) -> Feeder:
        return self

    def __exit__(self, *error: object) -> None:
        self._threads.shutdown()

    def next_step(self) -> Iterator[Batch]:
        """The micro-batches of the next step; take all of them."""
        self.waited = 0.0
        for _ in range(self._count):
            began = time.monotonic()
            batch = self._uploads.finish(*self._upcoming.popleft().result())
            self.waited += time.monotonic() - began
            self._upcoming.extend(islice(self._later, 1))
            yield batch
