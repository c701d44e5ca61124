"""Deformable convolution on a CPU, compared with torchvision's operator: a training step, and
restoring.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

import torch
from torch import Tensor

from benchmarks.support.timing import best
from models.common.deform import TAPS, by_gather, by_operator

CASES = ((16, 2, 32), (128, 8, 64), (128, 16, 64))
"""Channels, groups and side, for the demo's EDVR, EDVR-L and BasicVSR++."""


def main() -> dict[str, float]:
    """Print the table. Return our times relative to torchvision's."""
    ratios: dict[str, float] = {}
    before = torch.get_num_threads()
    torch.set_num_threads(1)
    print(
        f"  {'':<26}{'torchvision ms':>16}{'here ms':>10}{'ratio':>8}{'restoring':>16}{'here ms':>10}{'ratio':>8}"
    )
    for channels, groups, side in CASES:
        torch.manual_seed(0)
        shapes = ((channels,), (2 * groups * TAPS,), (groups * TAPS,))
        maps = [torch.rand(1, *shape, side, side, requires_grad=True) for shape in shapes]
        weight, bias = (
            torch.rand(channels, channels, 3, 3, requires_grad=True),
            torch.rand(channels, requires_grad=True),
        )
        inputs = (*maps, weight, bias)
        detached = [tensor.detach() for tensor in inputs]
        channels_last = [
            tensor.contiguous(memory_format=torch.channels_last) for tensor in detached[:3]
        ] + detached[3:]
        seconds = best(
            {
                "step": partial(_step, by_operator, inputs),
                "our step": partial(_step, by_gather, inputs),
                "frame": partial(by_operator, *detached),
                "our frame": partial(torch.no_grad()(by_gather), *channels_last),
            }
        )
        print(f"  {f'{channels} channels, {groups} groups, {side}':<26}", end="")
        for pair in (("step", "our step"), ("frame", "our frame")):
            slow, fast = (seconds[name] for name in pair)
            print(f"{1000 * slow:>16.1f}{1000 * fast:>10.1f}{slow / fast:>8.1f}", end="")
            ratios[f"{pair[0]}, {channels} channels, {groups} groups, {side}"] = fast / slow
        print()
    torch.set_num_threads(before)
    return ratios


def _step(convolution: Callable[..., Tensor], inputs: Sequence[Tensor]) -> None:
    """A forward and a backward pass."""
    convolution(*inputs).sum().backward()


if __name__ == "__main__":
    main()
