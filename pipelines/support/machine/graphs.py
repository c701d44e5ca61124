"""Replays a function as a CUDA graph, which launches all of its kernels at once.

The host needs some microseconds to launch a kernel, and a fast GPU finishes most kernels sooner.
A graph repeats the kernels, but not the Python code around them. So it is used only after it has
given the function's own result, in less time.
"""

from __future__ import annotations

import gc
import math
import pickle
import random
import time
import warnings
from collections.abc import Callable, Hashable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from dataclasses import dataclass
from functools import cache, partial
from typing import Any

import numpy as np
import torch
from torch import Tensor
from torch.utils import _pytree as trees

from pipelines.support.machine import uploads
from pipelines.support.machine.memory import is_out_of_gpu_memory

TOLERANCE = 0.02
"""The largest `difference` of two results that agree.

Two plain runs differ too, since CUDA sums in no fixed order and half precision magnifies that.
"""
_PART = 0.1
"""The weight of `worst_part`: a single tensor may differ by ten times the `TOLERANCE`."""
_NEGLIGIBLE = 1e-6
SLOWEST = 0.95
"""A graph is kept if it takes at most this share of the plain time."""
_BUSY = 0.3
"""If the host launches all kernels within this share of their time, no graph is tried."""
_MOST_SHAPES = 4


class NotReplayable(Exception):
    """A function cannot be replayed. The message is the reason, as in "its shapes vary"."""


@dataclass(frozen=True)
class _Graph:
    """A captured function, with the tensors that each replay reads and writes."""

    captured: Any
    inputs: list[Tensor]
    outputs: Any

    def replay(self, inputs: list[Tensor]) -> Any:
        if inputs:
            torch._foreach_copy_(self.inputs, inputs)
        self.captured.replay()
        return self.outputs


def can_replay(device: torch.device) -> bool:
    """Whether a device has CUDA graphs."""
    return hasattr(uploads.gpu_module(device), "CUDAGraph")


class Replayed[Result]:
    """A function that is replayed as a graph once it has been called with the same shapes.

    On a device without graphs, and if a graph fails its proof, this calls the function itself.
    **The next call may overwrite a result's tensors**, so use or copy them before.

    Args:
        function: takes and returns tensors, or tuples, lists and dicts of them. Other arguments
            and tensors of the CPU count by their values. Tensors
            that it finds elsewhere, such as weights, may change between calls, but only in place.
        device: where it computes.
        after: the number of plain calls with the same shapes that come before a graph. At least
            one, in which libraries choose their algorithms. A proof takes about five calls' time.
        trial: returns a context that undoes what the function changes besides its results, for the
            extra calls of a proof. It may raise `NotReplayable`.

    Attributes:
        why_plain: the reason why the function is no longer replayed, if a proof has failed.
        seconds: the time of a call in the last proof, in the way that was then chosen.
    """

    def __init__(
        self,
        function: Callable[..., Result],
        device: torch.device,
        after: int = 1,
        trial: Callable[[], AbstractContextManager[object]] = nullcontext,
    ) -> None:
        self._function = function
        self._device = device
        self._after = after
        self._trial = trial
        self._gpu = uploads.gpu_module(device) if can_replay(device) else None
        self._calls: dict[Hashable, int] = {}
        self._graphs: dict[Hashable, _Graph] = {}
        self.why_plain: str | None = None
        self.seconds = math.inf

    @property
    def is_replaying(self) -> bool:
        """Whether it has a graph."""
        return bool(self._graphs)

    def __call__(self, *arguments: Any) -> Result:
        if self._gpu is None or self.why_plain or self._gpu.is_current_stream_capturing():
            return self._function(*arguments)
        leaves, structure = trees.tree_flatten(arguments)
        key = structure, *map(_identity, leaves)
        if key not in self._graphs:
            self._calls[key] = self._calls.get(key, 0) + 1
            if len(self._calls) > _MOST_SHAPES:
                self._give_up("its shapes vary")
            elif self._calls[key] > self._after:
                self._add_graph(key, arguments)
        if graph := self._graphs.get(key):
            result: Result = graph.replay(list(filter(_is_on_device, leaves)))
            return result
        return self._function(*arguments)

    def release(self) -> None:
        """Free the graphs and their memory. Later calls capture and prove them again."""
        if self._graphs:
            synchronize(self._device)
        self._graphs.clear()

    def _give_up(self, reason: str) -> None:
        self.release()
        self.why_plain = reason

    def _add_graph(self, key: Hashable, arguments: tuple[Any, ...]) -> None:
        try:
            with uploads.paused():
                if graph := self._proven_graph(arguments):
                    self._graphs[key] = graph
        except NotReplayable as error:
            self._give_up(str(error))
        except Exception as error:
            if not is_out_of_gpu_memory(error):
                raise
            self._give_up("a graph does not fit into the GPU's memory")

    def _proven_graph(self, arguments: tuple[Any, ...]) -> _Graph | None:
        """Capture a graph, and compare its result and its time with those of the function.

        Returns None if the function's own result is not finite, which proves nothing.

        Raises:
            NotReplayable: the capture or the comparison has failed.
        """
        expected = self._try_plain(copy_of(arguments), arguments)
        if not math.isfinite(_norm(_tensors(expected))):
            return None
        with self._undone():
            graph = self._capture(arguments)
        with self._undone():
            found = graph.replay([])
            deviation = max(difference(found, expected), _PART * worst_part(found, expected))
        if not deviation <= TOLERANCE:
            raise NotReplayable("a graph's result differs from the plain one")
        with self._undone():  # the first replay was slower, as it sent the graph to the device
            _, seconds = timed(partial(graph.replay, []), self._device)
        if seconds > SLOWEST * self.seconds:
            raise NotReplayable("a graph is not faster")
        self.seconds = seconds
        return graph

    def _try_plain(self, copies: tuple[Any, ...], arguments: tuple[Any, ...]) -> Result:
        """Time the function on copies of its arguments, and return its result.

        Raises:
            NotReplayable: it does what a graph would not, or a graph could not be faster.
        """
        with self._undone():
            generators = _host_generators()
            synchronize(self._device)
            began = time.perf_counter()
            result = self._function(*copies)
            launching = time.perf_counter() - began
            synchronize(self._device)
            self.seconds = time.perf_counter() - began
            if _host_generators() != generators:
                raise NotReplayable("it draws random numbers on the host")
        if difference(copies, arguments) > 0:
            raise NotReplayable("it changes its arguments")
        if launching < _BUSY * self.seconds:
            raise NotReplayable("the host already keeps the GPU busy")
        return result

    def _undone(self) -> AbstractContextManager[None]:
        return undone(self._trial(), self._device)

    def _capture(self, arguments: tuple[Any, ...]) -> _Graph:
        gpu: Any = self._gpu
        copies = copy_of(arguments)
        # The graphs run one after the other, so they can share their memory.
        pool = next((graph.captured.pool() for graph in self._graphs.values()), None)
        captured = gpu.CUDAGraph()
        try:
            with _capturing(captured, pool, self._device):
                outputs = self._function(*copies)
        except Exception as error:  # the plain call has just worked, so the capture is the cause
            if is_out_of_gpu_memory(error):
                raise
            cause = " ".join(str(error).partition("\n")[0].split())[:200]
            raise NotReplayable(f"it cannot be captured ({cause})") from error
        return _Graph(captured, list(filter(_is_on_device, trees.tree_leaves(copies))), outputs)


@contextmanager
def _capturing(graph: Any, pool: object, device: torch.device) -> Iterator[None]:
    """Record the block's kernels in a graph instead of running them.

    Unlike `torch.cuda.graph`, it leaves the process usable if the block cannot be captured.
    """
    gpu = uploads.gpu_module(device)
    synchronize(device)
    gpu.empty_cache()  # a graph cannot use the memory that plain calls have left
    torch.clear_autocast_cache()  # or the graph would read weights that were converted earlier
    mode = gpu.get_sync_debug_mode()
    # PyTorch warns that its mode of debugging is a prototype, and of a graph that stays empty.
    with (
        gpu.stream(_capture_stream(device)),
        _without_gc(),
        warnings.catch_warnings(action="ignore"),
    ):
        graph.capture_begin(pool, capture_error_mode="thread_local")
        # PyTorch then raises before a wait, while CUDA would spoil the capture.
        gpu.set_sync_debug_mode("error")
        try:
            yield
        finally:
            gpu.set_sync_debug_mode(mode)
            torch.clear_autocast_cache()
            try:
                graph.capture_end()
            except RuntimeError:
                _end_spoiled_capture(gpu)
                raise


@contextmanager
def _without_gc() -> Iterator[None]:
    """Collect no garbage in the block: freeing an earlier graph would spoil a capture."""
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_enabled:
            gc.enable()


def _end_spoiled_capture(gpu: Any) -> None:
    """Capture an empty graph, since only a capture that ends well frees CUDA's random generator."""
    with suppress(RuntimeError):
        empty = gpu.CUDAGraph()
        empty.capture_begin(None, capture_error_mode="thread_local")
        empty.capture_end()


@cache
def _capture_stream(device: torch.device) -> Any:
    return uploads.gpu_module(device).Stream(device)


@contextmanager
def undone(effects: AbstractContextManager[object], device: torch.device) -> Iterator[None]:
    """Run an extra call in the block, which leaves all global random generators as they were.

    `effects` is a context that undoes the call's other changes.
    """
    python, numpy = random.getstate(), np.random.get_state()
    devices, kind = ([device], device.type) if uploads.gpu_module(device) else ([], "cuda")
    try:
        with torch.random.fork_rng(devices, device_type=kind), effects:
            yield
    finally:
        random.setstate(python)
        np.random.set_state(numpy)


def copy_of[Result](result: Result) -> Result:
    """Copy all tensors of a result, so that it outlasts the next replay."""
    copy: Result = trees.tree_map_only(Tensor, Tensor.clone, result)
    return copy


def timed[Result](function: Callable[[], Result], device: torch.device) -> tuple[Result, float]:
    """Call a function, and return its result and the seconds until the device has finished it."""
    synchronize(device)
    began = time.perf_counter()
    result = function()
    synchronize(device)
    return result, time.perf_counter() - began


def synchronize(device: torch.device) -> None:
    """Wait until a device has finished all of its work."""
    if gpu := uploads.gpu_module(device):
        gpu.synchronize(device)


def difference(found: object, expected: object) -> float:
    """Return how far two results of a function are apart, relative to the size of `expected`.

    It is the Euclidean distance over all their tensors. Each part of a tuple is judged by itself,
    and the largest value counts, so that a large part cannot hide a small one.
    """
    if isinstance(found, tuple) and isinstance(expected, tuple) and len(found) == len(expected):
        return float(np.max([*map(difference, found, expected, strict=True), 0.0]))
    ours, theirs = _tensors(found), _tensors(expected)
    if [each.shape for each in ours] != [each.shape for each in theirs]:
        return math.inf
    distance = _norm([one - other for one, other in zip(ours, theirs, strict=True)])
    return distance and distance / max(_norm(theirs), 1e-30)


def worst_part(found: object, expected: object) -> float:
    """Return the largest relative distance of any one tensor of two results.

    A graph that lacks a kernel may spoil only a few small gradients, which `difference` overlooks.
    A tensor that is negligible beside the whole result, and so mostly rounding, counts less.
    """
    ours, theirs = _tensors(found), _tensors(expected)
    if not theirs or [each.shape for each in ours] != [each.shape for each in theirs]:
        return 0.0  # `difference` reports other shapes
    distances = torch.stack(torch._foreach_norm(torch._foreach_sub(ours, theirs)))
    sizes = torch.stack(torch._foreach_norm(theirs))
    return float((distances / (sizes + _NEGLIGIBLE * sizes.max() + 1e-30)).max())


def _tensors(result: object) -> list[Tensor]:
    leaves = [leaf for leaf in trees.tree_leaves(result) if isinstance(leaf, Tensor)]
    return [leaf.detach().to(torch.promote_types(leaf.dtype, torch.float32)) for leaf in leaves]


def _norm(tensors: Sequence[Tensor]) -> float:
    return float(torch.nn.utils.get_total_norm(tensors))


def _is_on_device(leaf: object) -> bool:
    return isinstance(leaf, Tensor) and not leaf.is_cpu


def _identity(leaf: Any) -> Hashable:
    """What must be the same in an argument for a graph to be used again."""
    if _is_on_device(leaf):
        return leaf.shape, leaf.dtype
    return (leaf.shape, *leaf.flatten().tolist()) if isinstance(leaf, Tensor) else leaf


def _host_generators() -> bytes:
    """The states of the global random generators of Python, NumPy and PyTorch's CPU."""
    return pickle.dumps((random.getstate(), np.random.get_state(), torch.get_rng_state().numpy()))
