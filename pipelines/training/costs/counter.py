"""Counts the arithmetic, memory traffic, kernels and memory of code that runs on the meta device."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from itertools import accumulate
from math import prod
from typing import TYPE_CHECKING, Any

import torch
from torch import Tensor
from torch.nn import functional as F
from torch.utils.flop_counter import flop_registry

from models.common import deform
from models.common.repeats import abridged
from models.native import private_torch
from pipelines.restoring.meta_counters import Allocations
from pipelines.support.patching import replaced
from pipelines.training.costs.work import Work

if TYPE_CHECKING:
    from torch._ops import OpOverload

_WITHOUT_KERNEL = ("empty", "new_empty", "_unsafe_view", "_local_scalar_dense")
"""The beginnings of the names of operators that launch nothing, although they are no views."""

_IN_FLOAT32 = ("native_group_norm", "native_layer_norm", "_softmax", "upsample", "grid_sampler")
"""The beginnings of the names of operators with large results that autocast keeps in float32."""


@contextmanager
def counting() -> Iterator[Counter]:
    """Count the block's operators on meta tensors, along the paths that they take on a GPU.

    Of a loop whose rounds are `alike`, only the first runs, and counts for all.
    """
    with (
        abridged() as rounds,
        replaced(F, "scaled_dot_product_attention", fused(F.scaled_dot_product_attention)),
        replaced(deform, "by_operator", deform.by_grid),
        Counter(rounds) as counter,
    ):
        yield counter


class Counter(Allocations):
    """Tracks allocations, and adds up the `work` of all operators since `reset_peak`.

    Args:
        rounds: the lengths of the abridged loops that are running, see `abridged`.
    """

    def __init__(self, rounds: Sequence[int] = ()) -> None:
        super().__init__()
        self._rounds = rounds
        self._convolutions = self._products = self._traffic = self._kernels = 0
        self._halved: set[int] = set()

    def reset_peak(self) -> None:
        """Restart the peaks and the work, so that they cover only what runs from now on."""
        super().reset_peak()
        self._convolutions = self._products = self._traffic = self._kernels = 0

    @property
    def work(self) -> Work:
        """What the operators have done."""
        return Work(self._convolutions, self._products, self._traffic, self._kernels)

    @property
    def half_peak(self) -> int:
        """What `peak` would be under autocast, which the meta device lacks.

        A tensor counts half if it is the result of a convolution or a matrix product, or is
        computed only from tensors that count half.
        """
        allocated = {number for number, size in self._changes if size > 0}
        temporary = allocated - {number for number, _ in self._live.values()}
        changes = []
        for number, size in self._changes:
            if number in temporary:
                changes.append(size // 2 if number in self._halved else size)
        return max(accumulate(changes), default=0)

    def __torch_dispatch__(
        self, operator: OpOverload, types: Any, args: tuple[Any, ...] = (), kwargs: Any = None
    ) -> Any:
        if operator.is_view:  # most operators are, and they allocate nothing
            return operator(*args, **(kwargs or {}))
        result = super().__torch_dispatch__(operator, types, args, kwargs)
        name, results = operator.overloadpacket.__name__, _on_meta([result])
        if not results or name.startswith(_WITHOUT_KERNEL):
            return result
        inputs, repeats = _on_meta(args), prod(self._rounds)
        convolved, multiplied = _convolution_flop(name, args, result), 0
        if not convolved and (formula := flop_registry.get(operator.overloadpacket)):
            multiplied = formula(*args, **(kwargs or {}), out_val=result)
        self._convolutions += repeats * convolved
        self._products += repeats * multiplied
        self._traffic += repeats * sum(map(_bytes, inputs + results))
        self._kernels += repeats
        if convolved or multiplied or self._stays_halved(name, inputs):
            halved = [each for each in results if each.dtype == torch.float32]
            self._halved.update(map(self._number, halved))
        return result

    def _stays_halved(self, name: str, inputs: Sequence[Tensor]) -> bool:
        """Whether an operator gets only tensors in half precision, and keeps that."""
        numbers = [self._number(each) for each in inputs if each.dim() and each.is_floating_point()]
        is_halved = bool(numbers) and self._halved.issuperset(numbers)
        return is_halved and not name.startswith(_IN_FLOAT32)

    def _number(self, tensor: Tensor) -> int:
        """The number of a tensor's allocation; -1 if it was made before the counter."""
        return self._live.get(id(tensor.untyped_storage()), (-1, 0))[0]


def _on_meta(values: Sequence[object]) -> list[Tensor]:
    """The meta tensors among an operator's arguments or results, also those in lists."""
    found = []
    for value in values:
        if isinstance(value, Tensor) and value.is_meta:
            found.append(value)
        elif isinstance(value, list | tuple):
            found += _on_meta(value)
    return found


def _bytes(tensor: Tensor) -> int:
    """The bytes that reading a tensor moves. One that is broadcast has fewer than its shape."""
    return min(tensor.nbytes, tensor.untyped_storage().nbytes())


def _convolution_flop(name: str, args: Sequence[Any], result: Any) -> int:
    """The FLOP of a convolution or of its gradients; 0 for any other operator.

    PyTorch's own counter lacks deformable ones, and ignores `groups` in the weight's gradient.
    """
    match name:
        case "convolution":
            x, weight, is_transposed = args[0], args[1], args[6]
            positions, passes = x if is_transposed else result, 1
        case "convolution_backward":
            gradient, x, weight, is_transposed = *args[:3], args[7]
            positions, passes = x if is_transposed else gradient, sum(args[-1][:2])
        case "deform_conv2d":
            positions, weight, passes = result, args[1], 1
        case "_deform_conv2d_backward":
            positions, weight, passes = args[0], args[2], 2
        case _:
            return 0
    return int(2 * passes * positions.numel() * prod(weight.shape[1:]))


def fused(plain: Callable[..., Tensor]) -> Callable[..., Tensor]:
    """Wrap the attention function so that it allocates memory as CUDA does in float32.

    Where the shapes allow it, CUDA's fused kernel keeps no matrix of scores; the meta device would.

    The function has to be replaced in its module. A `TorchFunctionMode` is inactive inside
    `backward`, so it would miss the calls that gradient checkpointing repeats there.
    """

    def attend(
        query: Tensor,
        key: Tensor,
        value: Tensor,
        attn_mask: Tensor | None = None,
        *rest: object,
        **options: object,
    ) -> Tensor:
        parts = query, key, value
        fused = all(
            x.dim() == 4
            and x.shape[:2] == query.shape[:2]
            and x.shape[-1] % 4 == 0
            and x.stride(-1) == 1
            for x in parts
        )
        if not (private_torch.KNOWN and query.is_meta and fused and attn_mask is None):
            return plain(*parts, attn_mask, *rest, **options)
        return torch.ops.aten._scaled_dot_product_efficient_attention(*parts, None, True)[0]

    return attend
