"""Computes the flow that a network finds with OpenCV where the samples are made.

On a GPU, the network itself would fetch its frames in every step, and wait for the host.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext

import torch
from torch import Tensor

from models import Network
from models.backbones import shared_flow
from models.common.registry import is_foreign
from pipelines.support.machine.uploads import gpu_module, to_device
from pipelines.training.batches.batch import CPU, Batch

_TO_NEXT, _TO_PREVIOUS = "flow_to_next", "flow_to_previous"


def with_flow(
    network: Network, make: Callable[[torch.device], Batch], device: torch.device
) -> Batch:
    """Return the batch `make(device)`, with the network's flow if that comes from the host."""
    search = getattr(network, "dis", None)
    if search is None or gpu_module(device) is None or is_foreign(network):
        return make(device)
    batch = make(CPU)
    if batch["lr"].shape[1] > 1:
        batch[_TO_NEXT], batch[_TO_PREVIOUS] = search(batch["lr"])
    return to_device(batch, device)


def using(batch: Batch, lr: Tensor) -> AbstractContextManager[None]:
    """Return a context in which a network gets the batch's flow for the clips `lr`, if it has any."""
    if _TO_NEXT not in batch:
        return nullcontext()
    return shared_flow.estimated(lr, (batch[_TO_NEXT], batch[_TO_PREVIOUS]))
