"""Keeps a network the same on all ranks, whatever it does in its passes.

These functions run between the passes. `DistributedDataParallel` exchanges gradients during the
backward pass instead, which fits neither a CUDA graph nor unused parameters with reentrant
checkpointing. It would gain little: a recurrent network has no gradient until that pass ends.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

import torch
from torch import Tensor, distributed, nn

_BUCKET = 2**25
"""Gradients are exchanged in copies of about so many values."""


def average_gradients(parameters: Sequence[Tensor], hosts: distributed.ProcessGroup) -> None:
    """Replace each parameter's gradient by its mean over the ranks. All ranks must call it.

    A rank that did not use a parameter counts with a gradient of zero. If no rank used it, its
    gradient stays None. The ranks agree on that through `hosts`, their group on the CPU.
    """
    users = torch.tensor([int(each.grad is not None) for each in parameters])
    distributed.all_reduce(users, group=hosts)
    gradients = []
    for parameter, count in zip(parameters, users.tolist(), strict=True):
        if count:
            if parameter.grad is None:
                parameter.grad = torch.zeros_like(parameter)
            gradients.append(parameter.grad)
    for bucket in _buckets(gradients):
        flat = torch.cat([gradient.flatten() for gradient in bucket]).div_(hosts.size())
        distributed.all_reduce(flat)
        means = flat.split([gradient.numel() for gradient in bucket])
        torch._foreach_copy_(bucket, [*map(Tensor.view_as, means, bucket, strict=True)])


def _buckets(tensors: Iterable[Tensor]) -> Iterator[list[Tensor]]:
    """Divide tensors into runs of one dtype and about `_BUCKET` values."""
    bucket: list[Tensor] = []
    size = 0
    for tensor in tensors:
        if bucket and (size >= _BUCKET or tensor.dtype != bucket[0].dtype):
            yield bucket
            bucket, size = [], 0
        bucket.append(tensor)
        size += tensor.numel()
    if bucket:
        yield bucket


def largest(value: float, hosts: distributed.ProcessGroup | None) -> float:
    """Return the largest `value` of all ranks. `hosts` is their group on the CPU; None for one."""
    if hosts is None:
        return value
    values = torch.tensor(value, dtype=torch.float64)
    distributed.all_reduce(values, distributed.ReduceOp.MAX, hosts)
    return float(values)


@torch.no_grad()
def broadcast(tensors: Iterable[Tensor]) -> None:
    """Give the tensors of all ranks the values of rank 0."""
    for tensor in tensors:
        dense = tensor.detach().clone(memory_format=torch.contiguous_format)
        distributed.broadcast(dense, 0)
        if not torch.equal(tensor, dense):  # a constant may be an expanded view
            tensor.copy_(dense)


def saved_buffers(network: nn.Module) -> list[Tensor]:
    """The buffers in a network's state dict, such as BatchNorm's statistics."""
    saved = network.state_dict().keys()
    return [buffer for name, buffer in network.named_buffers() if name in saved]


def mean(parts: Iterable[Tensor]) -> Tensor:
    """Return the mean over all elements of the tensors of all ranks. All ranks must call it."""
    sums = [torch.stack([part.sum(), part.new_full((), part.numel())]) for part in parts]
    totals = torch.stack(sums).sum(0)
    if distributed.is_available() and distributed.is_initialized():
        distributed.all_reduce(totals)
    return totals[0] / totals[1]
