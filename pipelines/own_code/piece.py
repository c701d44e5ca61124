"""One function or class of a user, ready to run wherever the work runs."""

from __future__ import annotations

import functools
import os
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pipelines import params, weights
from pipelines.own_code import loading, observed
from pipelines.own_code.loading import OwnCodeError
from pipelines.own_code.watching import Watch
from pipelines.params.own_code import OwnCode
from pipelines.support.disk import files
from pipelines.support.importing import user_code

if TYPE_CHECKING:
    from torch import Tensor

    from models.common.foreign.generators import GlobalGenerators, Seed
    from models.common.foreign.state import Generator, Snapshot
    from pipelines.own_code.forked import Fork
    from pipelines.own_code.independence import Call, Isolation
    from pipelines.own_code.returned import Shape

_lock = threading.RLock()
"""Threads share the global generators and `sys.modules`, so only one runs a user's code at a time."""


def _renew_lock() -> None:
    global _lock
    _lock = threading.RLock()


os.register_at_fork(after_in_child=_renew_lock)  # the thread that held it is not in the child


@dataclass
class _Loaded:
    """The code of a piece in this process.

    Attributes:
        call: the function with its options, or the instance of the class.
        options: the options that replaced those of the entry.
        snapshot: the state of `call` before its first use.
        hidden_generators: the random generators that the snapshot misses; None until they are sought.
    """

    call: Callable[..., Any]
    options: Mapping[str, Any]
    snapshot: Snapshot
    hidden_generators: list[Generator] | None = None


class Piece:
    """A user's function or class, as an entry of the params names it.

    Creating a piece imports nothing, and a pickled piece holds none of the code. So a stage can
    create it on a head node that lacks the code's packages, and send it to the workers::

        piece = Piece(entry, "the degradation step")
        for clip in clips:
            piece.reset(seed_of(clip))
            degraded = piece.tensor(piece(clip), shape=clip.shape)

    All methods raise `OwnCodeError` if the code fails.

    Args:
        entry: the code and its options.
        role: what messages call it, e.g. `the loss`. They add the entry's `code`.
        device: where the code runs. Modules and tensor arguments are moved there.
        gradients: whether gradients flow through calls, as a loss needs. The parameters of a module
            are frozen in any case.
        training: whether a module is in training mode. Some augmentations do nothing otherwise.
        seed: the seed of the draws while a class is created, such as its initial weights.
        root: the workspace; by default the current one.

    Attributes:
        isolation: how clips are kept apart. None until the first call with tensors, before which
            `independence.py` tests the code.
    """

    def __init__(
        self,
        entry: OwnCode,
        role: str,
        *,
        device: str = "cpu",
        gradients: bool = False,
        training: bool = False,
        seed: int = 0,
        root: Path | None = None,
    ) -> None:
        self.entry = entry
        self.role = role
        self.device = str(device)
        self.gradients = gradients
        self.training = training
        self.seed = seed
        self.root = root or (params.ROOT if files.is_remote() else params.find().parent)
        self._loaded: _Loaded | None = None
        self._generators: GlobalGenerators | None = None
        self.isolation: Isolation | None = None
        self._clip_seed: Seed = 0
        self._call_seed: Seed | None = None
        self._fork: Fork | None = None

    def __getstate__(self) -> dict[str, Any]:
        state = vars(self) | {"_loaded": None, "_generators": None, "_fork": None}
        state.pop("_watch", None)
        return state

    def __str__(self) -> str:
        return f"{self.role} {self.entry.code}"

    def to(self, device: object) -> Piece:
        """Run on this device from now on, and return the piece. Call `reset` afterwards."""
        if str(device) != self.device:
            self.device = str(device)
            self._loaded = None
            self._generators = None
            self.isolation = None
        return self

    def reset(self, seed: Seed = 0, options: Mapping[str, Any] | None = None) -> None:
        """Begin a clip or sample: undo what earlier calls left in the code, and seed its draws.

        The first reset imports the code, and creates the instance of a class.

        Args:
            seed: the start of the random draws of all calls until the next reset.
            options: values that replace options of the entry, such as those drawn from ranges. A
                class is created anew whenever they change.
        """
        from models.common.foreign import generators

        options = dict(options or {})
        with _lock:
            self.finish()
            if self._loaded is not None:
                self._loaded.snapshot.restore()
            is_stale = self._loaded is not None and self._loaded.options != options
            if self._loaded is None or is_stale or self.isolation == "create":
                self._loaded = self._load(options)
            generators.reseed(self._loaded.snapshot.generators, seed)
            self._clip_seed = seed
            self.reseed(seed)

    def finish(self) -> None:
        """End a clip or sample: stop its process, if the piece is isolated in one."""
        if self._fork is not None:
            self._fork.close()
            self._fork = None

    def load(self) -> Callable[..., Any]:
        """Return the code like `callable`, for a use without `reset`, in which its state goes on."""
        with _lock:
            if self._loaded is None:
                self._loaded = self._load({})
            return self._loaded.call

    def snapshot(self) -> Snapshot:
        """Record the code's present state, as far as `reset` could restore it."""
        from models.common.foreign.state import Snapshot

        return Snapshot(self.load(), self._watch.sources)

    def reseed(self, seed: Seed) -> None:
        """Start the global generators anew for the next call, but keep the code's state."""
        from models.common.foreign.generators import GlobalGenerators

        self._generators = GlobalGenerators(seed, self.device)
        self._call_seed = seed

    def __call__(self, *arguments: Any, **keywords: Any) -> Any:
        """Call the code, and return its result unchecked; see `tensor` and `number`.

        It gets copies of tensor arguments on its device, since some code changes them in place.
        """
        from pipelines.own_code.independence import Call

        call = Call(arguments, keywords)
        if self.isolation is None and call.tensors:
            self._choose_isolation(call)
        if self.isolation == "fork":
            return self._call_in_fork(call)
        return self._call_here(*call)

    def _choose_isolation(self, call: Call) -> None:
        from pipelines.own_code import independence

        with _lock:
            _ = self.callable
            assert self._loaded is not None and self._call_seed is not None
            options, clip_seed, call_seed = self._loaded.options, self._clip_seed, self._call_seed
            try:
                isolation = independence.choose_isolation(self, call, options)
            finally:
                self.isolation = None
            self.isolation = isolation
            if not self.gradients:  # the test may have run in this process
                self.reset(clip_seed, options)
                self.reseed(call_seed)

    def _call_in_fork(self, call: Call) -> Any:
        """Call the code in the clip's own process, which the clip's first call starts."""
        from pipelines.own_code import forked

        with _lock:
            if self._fork is None:
                self._seed_hidden_generators()
                self._fork = forked.Fork(self._answer)
            new_seed, self._call_seed = self._call_seed, None
        try:
            return self._fork(new_seed, call.map(self._copy_to_device))
        except forked.ProcessFailed as error:
            raise OwnCodeError(f"{self} fails when it is isolated: {error}.") from error

    def _answer(self, new_seed: Seed | None, call: Call) -> Any:
        if new_seed is not None:
            self.reseed(new_seed)
        return self._call_here(*call)

    def _seed_hidden_generators(self) -> None:
        """Seed the generators that a reset misses, or every fork would draw the same numbers."""
        from models.common.foreign import generators
        from pipelines.own_code.inventory import Inventory

        assert self._loaded is not None
        if self._loaded.hidden_generators is None:
            seeded = set(map(id, self._loaded.snapshot.generators))
            found = Inventory(self._loaded.call).generators()
            self._loaded.hidden_generators = [each for each in found if id(each) not in seeded]
        generators.reseed(self._loaded.hidden_generators, generators.derived(self._clip_seed, 0))

    def _call_here(self, arguments: tuple[Any, ...], keywords: Mapping[str, Any]) -> Any:
        import torch

        call = self.callable
        assert self._generators is not None
        arguments = tuple(map(self._copy_to_device, arguments))
        keywords = {name: self._copy_to_device(value) for name, value in keywords.items()}
        mode = nullcontext() if self.gradients else torch.no_grad()
        with _lock, self._generators.active(), mode, self._guarded("fails"):
            return call(*arguments, **keywords)

    @property
    def callable(self) -> Callable[..., Any]:
        """The instance of the class, or the function with its options. It is loaded if necessary."""
        if self._loaded is None:
            self.reset()
        assert self._loaded is not None
        return self._loaded.call

    def create(self, *arguments: Any, **keywords: Any) -> Any:
        """Call the class or function once with further arguments, and return what it makes.

        This is for optimisers and schedulers, whose state belongs to the caller. The entry's options
        win over `keywords`. Use the object inside `running`.
        """
        return self._make(lambda code, options: code(*arguments, **(keywords | options)), {})

    def definition(self) -> Callable[..., Any]:
        """Import the class or function, and return it, e.g. to inspect its signature."""
        with self._loading():
            return loading.create(self.entry.code, self.root, lambda code: code)

    @contextmanager
    def running(self, seed: Seed | None = None) -> Iterator[None]:
        """Treat the block as this piece's code, e.g. the step of an optimiser that `create` made.

        Args:
            seed: the start of the random draws in the block; None to draw from the caller's.
        """
        from models.common.foreign.generators import GlobalGenerators

        if seed is None:
            with self._guarded("fails"):
                yield
        else:
            with _lock, GlobalGenerators(seed, self.device).active(), self._guarded("fails"):
                yield

    def tensor(self, result: object, shape: Shape) -> Tensor:
        """Check that a result is a tensor of finite floating-point numbers, and return it.

        Args:
            result: what the code has returned.
            shape: the expected shape. A name stands for any size, as in `(1, "C", 32, 32)`.
        """
        from torch import Tensor

        from pipelines.own_code import returned

        if fault := returned.tensor_fault(result, shape):
            raise self.wrong_result(fault)
        assert isinstance(result, Tensor)
        return result

    def number(self, result: Any) -> float:
        """Check that a result is one number, which may be NaN or infinite, and return it."""
        from pipelines.own_code import returned

        if not returned.is_number(result):
            raise self.wrong_result(f"{returned.describe(result)} instead of one number")
        return float(result.item() if hasattr(result, "item") else result)

    def wrong_result(self, fault: str, remedy: str = "correct that") -> OwnCodeError:
        """Build the error for a wrong result, with the file and line that returned it.

        Args:
            fault: the words after "returns", e.g. `3 frames instead of 5`.
            remedy: what the user should do.
        """
        from pipelines.own_code import returned

        line = returned.return_line(self._loaded.call if self._loaded else self.definition())
        place = f" ({line})" if line else ""
        return OwnCodeError(f"{self} returns {fault}{place}; {remedy}.")

    def _load(self, replaced: Mapping[str, Any]) -> _Loaded:
        from models.common.foreign.state import Snapshot

        call = self._make(self._bind, replaced)
        if not callable(call):
            raise OwnCodeError(f"{self} cannot be called: give the class a method `__call__`.")
        return _Loaded(call, replaced, Snapshot(call, self._watch.sources))

    def _bind(self, code: Callable[..., Any], options: dict[str, Any]) -> Any:
        """Create the instance of a class, or bind a function to its options."""
        from torch import nn

        if isinstance(code, type):
            call = target = code(**options)
        else:
            call, target = functools.partial(code, **options), code
        if isinstance(target, nn.Module):
            target.to(self.device)
            target.train(self.training)
            target.requires_grad_(False)
        else:
            for attribute in getattr(target, "__dict__", {}).values():
                if isinstance(attribute, nn.Module):
                    attribute.to(self.device)
        return call

    def _make(
        self, make: Callable[[Callable[..., Any], dict[str, Any]], Any], replaced: Mapping[str, Any]
    ) -> Any:
        """Import the code, and return `make(code, options)`."""
        from models.common.foreign.generators import GlobalGenerators

        options = {**self.entry.options, **replaced}
        if self.entry.weights:
            options["weights"] = str(weights.checkpoint(self.entry.weights, self.entry.sha256))

        def call(code: Callable[..., Any]) -> Any:
            # With a fixed seed, a module with random weights is the same on every worker.
            generators = GlobalGenerators(self.seed, self.device)
            with generators.active(), self._guarded("cannot be created"):
                return make(code, loading.keywords(code, options))

        with self._loading():
            return loading.create(self.entry.code, self.root, call)

    @contextmanager
    def _loading(self) -> Iterator[None]:
        from models.common.foreign.generators import GlobalGenerators

        files.enter_workspace()
        generators = GlobalGenerators(0, self.device)  # some modules seed them when imported
        with _lock, generators.active(), self._guarded("cannot be loaded"):
            yield

    @contextmanager
    def _guarded(self, failure: str) -> Iterator[None]:
        """Observe which files the block opens, and turn its exceptions into one sentence."""
        with self._watch.active(), loading.explained(f"{self} {failure}"):
            yield

    @functools.cached_property
    def _watch(self) -> Watch:
        place, _ = user_code.split(self.entry.code)
        return Watch(observed.key(self.entry.code, self.entry.options), place, self.root)

    def _copy_to_device(self, value: Any) -> Any:
        import torch

        if not isinstance(value, torch.Tensor):
            return value
        return value.to(self.device, memory_format=torch.contiguous_format, copy=True)
