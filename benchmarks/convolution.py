"""Native convolution, compared with PyTorch's on channels-last features, on one thread: restoring,
and a training step.
"""

from __future__ import annotations

import copy
from functools import partial

import torch
from torch import Tensor, nn

from benchmarks.support.timing import best
from models.common.threads import limit_threads
from models.native.convolution import use_native

CASES = ((3, 16, 16, 32), (3, 64, 64, 64), (3, 64, 64, 256), (3, 128, 128, 64), (7, 32, 64, 64))
"""Side of the kernels, input and output channels, and side of the frame: of the demo, BasicVSR, its
upsampler, EDVR-L and SPyNet.
"""


def main() -> dict[str, float]:
    """Print the table. Return our times relative to PyTorch's."""
    ratios: dict[str, float] = {}
    print(f"  {'':<40}{'PyTorch ms':>12}{'here ms':>10}{'ratio':>8}")
    for size, inputs, outputs, side in CASES:
        plain = nn.Conv2d(inputs, outputs, size, padding=size // 2).to(
            memory_format=torch.channels_last
        )
        native = copy.deepcopy(plain)
        use_native(native)
        x = (
            torch.rand(1, inputs, side, side)
            .contiguous(memory_format=torch.channels_last)
            .requires_grad_()
        )
        for name, run in ("frame", _frame), ("step", _step):
            with limit_threads(1):
                slow, fast = best(
                    {"PyTorch": partial(run, plain, x), "here": partial(run, native, x)}, rounds=15
                ).values()
            case = f"{name}, {size}x{size}, {inputs} to {outputs} channels, {side}"
            print(f"  {case:<40}{1000 * slow:>12.2f}{1000 * fast:>10.2f}{slow / fast:>8.1f}")
            ratios[case] = fast / slow
    return ratios


@torch.inference_mode()
def _frame(conv: nn.Module, x: Tensor) -> None:
    conv(x)


def _step(conv: nn.Module, x: Tensor) -> None:
    out = conv(x)
    torch.autograd.grad(out, [x, *conv.parameters()], out)
