"""Keeps a GPU busy with a prior's network, while the host reads and uploads the next frames."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from functools import partial

import torch
from torch import Tensor

from pipelines.support.machine.uploads import Uploads, gpu_module, to_device


def computed_on[Result](
    device: str, compute: Callable[[Tensor], Result], batches: Iterable[Tensor]
) -> Iterator[Result]:
    """Yield `compute(batch)` for batches that are on the host, each after a copy to the device.

    `compute` must not wait for the device. A GPU then works on one batch while the next is taken
    from `batches` and copied, so a result comes one batch later than on a CPU.
    """
    target = torch.device(device)
    if gpu_module(target) is None:
        yield from (compute(batch.to(target)) for batch in batches)
        return
    uploads = Uploads(target)
    running: list[Result] = []
    for batch in batches:
        sent = uploads.begin(partial(to_device, {"batch": batch}, target))
        if running:
            yield running.pop()
        running.append(compute(uploads.finish(*sent)["batch"]))
    yield from running
