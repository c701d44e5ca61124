"""A device with the rules of a GPU and the arithmetic of the CPU.

Its tensors cannot be mixed with those of the CPU or read by NumPy. It counts every upload, and every
time that the host would have to wait for it. A tensor from another stream can only be used after
the wait and the notice that CUDA needs. A graph repeats operators without the Python code that
called them. It shows nothing of speed, memory or CUDA's own kernels.

Importing this module registers the device with PyTorch for good, so only a process of its own may
do it.
"""

from __future__ import annotations

import itertools
import threading
import traceback
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from functools import cache, partial
from typing import Any, NamedTuple

import torch
from torch import Tensor
from torch._ops import OpOverload
from torch.utils import _pytree as trees
from torch.utils import backend_registration
from torch.utils._python_dispatch import return_and_correct_aliasing

aten = torch.ops.aten

_READING = {
    aten._local_scalar_dense,
    aten.equal,
    aten.nonzero,
    aten.masked_select,
    aten._unique2,
    aten.unique_dim,
    aten.bincount,
}
"""Operators whose result, or the shape of it, the host has to fetch."""
_INDEXING = {aten.index, aten.index_put, aten.index_put_, aten._index_put_impl_}
_FACTORIES = (
    aten.empty,
    aten.empty_strided,
    aten.arange,
    aten.linspace,
    aten.eye,
    aten.randint,
    aten.randperm,
)
_COMPOSITE = torch._C.DispatchKey.CompositeImplicitAutograd
_COPY, _FILL = aten.copy_.default, aten._copy_from.default
"""The second is how `torch.tensor` fills what it has made on a device."""
_CPU = torch.device("cpu")
CUDNN_SAMPLES = 2**16
"""cuDNN's `grid_sample` refuses a batch of so many (pytorch/pytorch#88380)."""

_shortage: list[Exception] = []

syncs: list[str] = []
"""The operators that have made the host wait."""


class Upload(NamedTuple):
    """A copy to the device. It is `hidden` if neither the host nor the default stream waits for it."""

    dtype: torch.dtype
    hidden: bool
    caller: str


uploads: list[Upload] = []
PEAK = 3 * 10**9
"""What the device claims as the peak of its memory."""
_clock = itertools.count()


class Stream:
    """An event is a stream and a time; `seen` has the latest of every other stream that this one
    has waited for.
    """

    def __init__(self, device: object = None) -> None:
        self.seen: dict[Stream, int] = {}

    def record_event(self) -> tuple[Stream, int]:
        return self, next(_clock)

    def wait_event(self, event: tuple[Stream, int]) -> None:
        self.seen[event[0]] = max(event[1], self.seen.get(event[0], -1))

    def wait_stream(self, stream: Stream) -> None:
        self.wait_event(stream.record_event())

    def query(self) -> bool:
        return True


_DEFAULT = Stream()


class _Thread(threading.local):
    stream = _DEFAULT
    graph: Graph | None = None


_thread = _Thread()
_generator = torch.Generator()


def _run(operator: OpOverload, args: Any, kwargs: Any) -> Any:
    """Call an operator of the CPU, with the device's random numbers."""
    if torch.Tag.nondeterministic_seeded not in operator.tags:
        return operator(*args, **kwargs)
    with torch.random.fork_rng([]):
        torch.set_rng_state(_generator.get_state())
        result = operator(*args, **kwargs)
        _generator.set_state(torch.get_rng_state())
    return result


class Graph:
    """Like `torch.cuda.CUDAGraph`. A capture leaves no effect."""

    def __init__(self) -> None:
        self._calls: list[tuple[OpOverload, Any, Any, Any]] = []
        self._overwritten: list[tuple[Tensor, Tensor]] = []

    def pool(self) -> None:
        return None

    def capture_begin(self, pool: object, capture_error_mode: str) -> None:
        self._random, self._stream = _generator.get_state(), _thread.stream
        _thread.graph, _thread.stream = self, _DEFAULT

    def capture_end(self) -> None:
        _thread.graph, _thread.stream = None, self._stream
        for tensor, values in reversed(self._overwritten):
            tensor.data.copy_(values)
        _generator.set_state(self._random)

    def record(self, operator: OpOverload, args: Any, kwargs: Any) -> Any:
        for argument, value in zip(operator._schema.arguments, args, strict=False):
            if argument.is_write:
                self._overwritten += [(each, each.clone()) for each in trees.tree_leaves(value)]
        if operator.overloadpacket is aten.native_batch_norm:  # its schema hides the change
            self._overwritten += [(each, each.clone()) for each in args[3:5] if each is not None]
        result = _run(operator, args, kwargs)
        if not operator.is_view:
            self._calls.append((operator, args, kwargs, result))
        return result

    @torch.no_grad()
    def replay(self) -> None:
        for operator, args, kwargs, recorded in self._calls:
            results = trees.tree_leaves(_run(operator, args, kwargs))
            for place, result in zip(trees.tree_leaves(recorded), results, strict=True):
                if isinstance(place, Tensor) and not place.is_set_to(result):
                    place.data.copy_(result)


class _Module(backend_registration._DummyBackendModule):
    """What `torch.cuda` is for a GPU."""

    Stream = Stream
    CUDAGraph = Graph

    def is_current_stream_capturing(self) -> bool:
        return _thread.graph is not None

    def synchronize(self, device: object = None) -> None:
        syncs.append("synchronize")

    def empty_cache(self) -> None:
        pass

    def get_sync_debug_mode(self) -> int:
        return 0

    def set_sync_debug_mode(self, mode: object) -> None:
        pass

    def current_stream(self, device: object = None) -> Any:
        return _thread.stream

    @contextmanager
    def stream(self, stream: Any) -> Iterator[None]:
        before, _thread.stream = _thread.stream, stream
        try:
            yield
        finally:
            _thread.stream = before

    def max_memory_allocated(self, device: object = None) -> int:
        return PEAK

    def get_amp_supported_dtype(self) -> list[torch.dtype]:
        return [torch.bfloat16, torch.float16]

    def get_rng_state(self, device: object = None) -> Tensor:
        return _generator.get_state()

    def set_rng_state(self, state: Tensor, device: object = None) -> None:
        _generator.set_state(state)

    def manual_seed_all(self, seed: int) -> None:
        _generator.manual_seed(seed)

    @contextmanager
    def device(self, index: object) -> Iterator[None]:
        yield


backend_registration._setup_privateuseone_for_python_backend("pretend", backend_module=_Module())
DEVICE = torch.device("pretend", 0)


class OnDevice(Tensor):
    """A tensor of the device; `host` has its values. `made` is the event of its making, unless that
    was on the default stream.
    """

    host: Tensor
    made: tuple[Stream, int] | None = None
    recorded: Stream | None = None
    __torch_function__ = torch._C._disabled_torch_function_impl  # type: ignore[assignment]

    @staticmethod
    def __new__(cls, host: Tensor) -> OnDevice:
        layout = {
            "strides": host.stride(),
            "storage_offset": host.storage_offset(),
            "dtype": host.dtype,
        }
        inference = host.is_inference()
        with (
            nullcontext()
            if inference == torch.is_inference_mode_enabled()
            else torch.inference_mode(inference)
        ):
            tensor = Tensor._make_wrapper_subclass(cls, host.shape, device=DEVICE, **layout)
        tensor.host = host
        if _thread.stream is not _DEFAULT:
            tensor.made = _thread.stream.record_event()
        return tensor

    @property
    def data(self) -> Tensor:
        return Tensor.data.__get__(self)

    @data.setter
    def data(self, value: OnDevice) -> None:
        Tensor.data.__set__(self, value)
        self.host = value.host

    def record_stream(self, stream: Any) -> None:
        self.recorded = stream

    @classmethod
    def __torch_dispatch__(
        cls, operator: OpOverload, types: object, args: Any = (), kwargs: Any = None
    ) -> Any:
        # In inference mode, operators such as `item` and `to` arrive before they are split into
        # those that do their work.
        if _rules(operator).composite:
            return operator._op_dk(_COMPOSITE, *args, **(kwargs or {}))
        return _compute(operator, *args, **(kwargs or {}))

    def __deepcopy__(self, memo: dict[int, Any]) -> Tensor:
        twin = memo[id(self)] = OnDevice(self.host.clone())
        return (
            torch.nn.Parameter(twin, self.requires_grad)
            if isinstance(self, torch.nn.Parameter)
            else twin
        )

    def __reduce_ex__(self, protocol: Any) -> Any:
        """Saved as a tensor of the CPU, which is how checkpoints are loaded."""
        return self.cpu().__reduce_ex__(protocol)

    def tolist(self) -> Any:
        return self.cpu().tolist()


class _Rules(NamedTuple):
    """What holds for every call of an operator. To ask PyTorch each time would take longer than to
    compute a tiny tensor.
    """

    composite: bool
    mutable: bool
    inplace_view: bool
    reads: bool
    indexes: bool
    copies: bool
    takes_numbers: bool


@cache
def _rules(operator: OpOverload) -> _Rules:
    kind = operator.overloadpacket
    return _Rules(
        composite=torch._C._dispatch_has_kernel_for_dispatch_key(operator.name(), _COMPOSITE),
        mutable=operator._schema.is_mutable,
        inplace_view=torch.Tag.inplace_view in operator.tags,
        reads=kind in _READING,
        indexes=kind in _INDEXING,
        copies=kind in (aten.copy_, aten._copy_from, aten._has_compatible_shallow_copy_type),
        takes_numbers=not kind.__name__.startswith(
            "_fused"
        ),  # one kernel reads all tensors of a fused optimiser
    )


def _is_on_host(value: object) -> bool:
    return isinstance(value, Tensor) and type(value) is not OnDevice


def _to_host(value: Any, theirs: list[OnDevice], ours: list[Tensor]) -> Any:
    """An argument for the CPU. Adds its tensors to those of the device, `theirs`, or those of the
    host, `ours`.
    """
    kind = type(value)
    if kind is OnDevice:
        theirs.append(value)
        return value.host
    if kind is list or kind is tuple:
        return [_to_host(each, theirs, ours) for each in value]
    if kind is torch.device:
        return _CPU
    if kind not in (int, float, bool) and isinstance(value, Tensor):
        ours.append(value)
    return value


def _to_device(result: Any, written: dict[int, OnDevice]) -> Any:
    if isinstance(result, Tensor):
        return written[id(result)] if id(result) in written else OnDevice(result)
    return (
        type(result)([_to_device(each, written) for each in result])
        if isinstance(result, list | tuple)
        else result
    )


@contextmanager
def without_memory(error: Exception) -> Iterator[None]:
    """During the block, every convolution and product of matrices raises `error`."""
    _shortage.append(error)
    try:
        yield
    finally:
        _shortage.clear()


def _check(
    operator: OpOverload,
    args: tuple[Any, ...],
    kwargs: dict[str, Any],
    theirs: list[OnDevice],
    ours: list[Tensor],
) -> None:
    """Refuse what CUDA refuses. It takes single numbers and indices from the host, and copies in
    both directions.
    """
    if _shortage and operator.overloadpacket in (aten.convolution, aten.mm, aten.addmm):
        raise _shortage[0]
    if kwargs.get("generator") is not None:
        raise RuntimeError(f"{operator} got a generator of the CPU for the device")
    if operator is aten.grid_sampler_2d.default and len(args[0]) >= CUDNN_SAMPLES:
        is_cudnns = args[2:] == (0, 0, True)  # bilinear, zeros outside, aligned corners
        if is_cudnns:
            raise RuntimeError("cuDNN error: CUDNN_STATUS_NOT_SUPPORTED")
    for tensor in theirs:
        if tensor.made and tensor.made[0] is not _thread.stream:
            if _thread.stream.seen.get(tensor.made[0], -1) < tensor.made[1]:
                raise RuntimeError(
                    f"{operator} got a tensor of another stream without waiting for it"
                )
            if tensor.recorded is not _thread.stream:
                raise RuntimeError(
                    f"{operator} got a tensor of another stream without `record_stream`"
                )
    if not ours or (rules := _rules(operator)).copies:
        return
    if rules.indexes:
        ours = [value for value in (args[0], *args[2:]) if _is_on_host(value)]
    if (rules.mutable and _is_on_host(args[0])) or any(
        tensor.dim() or not rules.takes_numbers for tensor in ours
    ):
        raise RuntimeError(f"{operator} got tensors of both the device and the CPU")


def _waits(operator: OpOverload, rules: _Rules, args: tuple[Any, ...], leaves_device: bool) -> bool:
    if rules.indexes:
        return any(isinstance(index, OnDevice) and index.dtype == torch.bool for index in args[1])
    fetches = leaves_device and operator.overloadpacket is aten._to_copy
    return rules.reads or fetches or (operator is _COPY and _is_on_host(args[0]))


def _sent(operator: OpOverload, rules: _Rules, args: tuple[Any, ...]) -> list[Tensor]:
    """The tensors that an operator copies from the host to the device."""
    if rules.indexes:
        return [index for index in args[1] if _is_on_host(index)]
    return [args[1]] if operator is _COPY and _is_on_host(args[1]) else []


def _caller() -> str:
    """The file and line of the innermost call from outside PyTorch and this folder."""
    for frame, line in traceback.walk_stack(None):
        file = frame.f_code.co_filename
        if "/torch/" not in file and "/support/devices/pretend_" not in file:
            return f"{file}:{line}"
    return ""


def _compute(operator: OpOverload, *args: Any, **kwargs: Any) -> Any:
    """Run an operator of the device on the CPU."""
    if operator is _FILL:
        operator, args = _COPY, (args[1], args[0])
    rules, theirs, ours = _rules(operator), list[OnDevice](), list[Tensor]()
    host_args = _to_host(args, theirs, ours)
    host_kwargs = {name: _to_host(value, theirs, ours) for name, value in kwargs.items()}
    _check(operator, args, kwargs, theirs, ours)
    leaves_device = kwargs.get("device") is not None and kwargs["device"].type != DEVICE.type
    waits, sent = _waits(operator, rules, args, leaves_device), _sent(operator, rules, args)
    if _thread.graph and (waits or sent):
        raise RuntimeError("called a synchronizing CUDA operation")
    if waits:
        syncs.append(f"{operator} in {_caller()}")
    for tensor in sent:
        pinned = hasattr(tensor, "pinned") and args[2:] == (True,)  # and `non_blocking`
        uploads.append(Upload(tensor.dtype, pinned and _thread.stream is not _DEFAULT, _caller()))
    if _thread.graph:
        result = _thread.graph.record(operator, host_args, host_kwargs)
    else:
        result = _run(operator, host_args, host_kwargs)
    if leaves_device:
        return result
    if rules.inplace_view:
        return return_and_correct_aliasing(operator, args, kwargs, args[0])
    if not rules.mutable:
        return _to_device(result, {})
    return _to_device(
        result,
        {id(tensor.host): tensor for tensor in theirs} | {id(tensor): tensor for tensor in ours},
    )


def _make(operator: OpOverload, *args: Any, **kwargs: Any) -> Any:
    return _compute(
        operator, *args, **kwargs
    )  # looked up at every call, because the second form replaces it


# Operators that make tensors do not reach `OnDevice`.
_aten = torch.library.Library("aten", "IMPL")
_aten.impl(aten._copy_from.default, partial(_make, aten._copy_from.default), "PrivateUse1")
_aten.impl(
    "_efficientzerotensor", partial(_make, aten.zeros.default), "PrivateUse1"
)  # second derivatives make these
for _factory in _FACTORIES:
    for _overload in (getattr(_factory, name) for name in _factory.overloads()):
        if any(argument.name == "device" for argument in _overload._schema.arguments):
            _aten.impl(_overload, partial(_make, _overload), "PrivateUse1")

# Autocast changes nothing here.
_all = torch.library.Library("_", "IMPL")
_all.fallback(torch.library.fallthrough_kernel, "AutocastPrivateUse1")


def _load(load: Any, file: Any, map_location: Any = None, **options: Any) -> Any:
    """`torch.load`, which would put storages on the device. It has none."""
    if str(map_location).startswith(DEVICE.type):
        return trees.tree_map_only(Tensor, OnDevice, load(file, "cpu", **options))
    return load(file, map_location, **options)


def _pin(tensor: Tensor) -> Tensor:
    pinned = tensor.clone()
    pinned.pinned = True  # type: ignore[attr-defined]
    return pinned


Tensor.pin_memory = _pin  # type: ignore[assignment,method-assign]
torch.load = partial(_load, torch.load)
torch.__future__.set_swap_module_params_on_conversion(
    True
)  # parameters stay the same objects when they move, as on a GPU
torch.autograd.set_multithreading_enabled(False)
