"""The peak arithmetic of a core: fused multiply-adds on registers, without any access to memory."""

from __future__ import annotations

import time

import torch
from torch import Tensor, nn

from benchmarks.support.timing import best
from models.common.threads import limit_threads
from models.native import winograd
from models.native.code import Array, Code, Value, Variable
from models.native.convolution import NativeConv2d, use_native
from models.native.routine import LANES, Routine

CHAINS = 12
"""Independent sums: enough for two units with a latency of five cycles, and few enough for the
registers of AVX2.
"""

STEPS = 10**7

MULTIPLICATIONS = STEPS * CHAINS * LANES
"""Those of one call of `saturate`."""


def saturate() -> None:
    """Keep the multipliers of one core busy. The processor must be one that native code supports."""
    _saturate(torch.ones(CHAINS, LANES), STEPS)


@Routine
def _saturate(code: Code, sums: Array, steps: Value) -> None:
    for _ in code.jobs(1):
        factor, totals = sums.vector(), [Variable(sums[chain].vector()) for chain in range(CHAINS)]
        for _ in code.range(0, steps):
            for total in totals:
                total.add_product(factor, factor)
        for chain, total in enumerate(totals):
            sums[chain].store(total.value)


def print_share(network: nn.Module, clip: Tensor, seconds: float, training: bool = False) -> None:
    """Print the rate of a network's multiplications as a share of the core's peak.

    Args:
        clip: (N, T, 3, h, w), which takes `seconds` on one thread.
        training: the time includes the gradients of inputs and weights, each of which takes as many
            multiplications again.
    """
    direct, done = (count * (3 if training else 1) for count in _multiplications(network, clip))
    with limit_threads(1):
        most = MULTIPLICATIONS / best({"peak": saturate}, 10, time.process_time)["peak"]
    print(f"    peak of the core: {most / 1e9:.1f} GMAC/s")
    for how, count in ("by Winograd's algorithm", done), ("counted as direct convolutions", direct):
        print(
            f"    {how}: {count / clip.shape[1] / 1e9:.2g} GMAC per frame, {count / seconds / most:.0%} of the peak",
            flush=True,
        )


@torch.inference_mode()
def _multiplications(network: nn.Module, clip: Tensor) -> tuple[float, float]:
    """The multiplications of a network's convolutions: by their definition, and by Winograd's
    algorithm without its transforms.
    """
    direct = done = 0.0

    def count(conv: nn.Module, inputs: tuple[Tensor, ...]) -> None:
        nonlocal direct, done
        assert isinstance(conv, nn.Conv2d)
        size, plain = conv.kernel_size[0], inputs[0][:, 0].numel() * conv.weight.numel()
        tile = (
            winograd.TILE[size]
            if isinstance(conv, NativeConv2d) and conv.is_native(inputs[0])
            else 1
        )
        direct += plain
        done += plain * ((tile + size - 1) / (tile * size)) ** 2

    use_native(network)
    hooks = [
        module.register_forward_pre_hook(count)
        for module in network.modules()
        if isinstance(module, nn.Conv2d)
    ]
    network(clip)
    for hook in hooks:
        hook.remove()
    return direct, done
