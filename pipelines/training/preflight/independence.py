"""Tests whether a foreign network restores a clip alike, whichever clips came before it.

It is the test of `own_code/independence.py`. A network is not isolated if it fails, but refused: it
runs on GPUs and on many threads, and neither survives a fork.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any

import torch

from models import Network
from pipelines import networks
from pipelines.own_code import fresh, results
from pipelines.own_code.independence import (
    UNSEEDED,
    A,
    B,
    Clip,
    History,
    agree,
    noise,
    record,
    what_it_keeps,
)
from pipelines.priors import kinds
from pipelines.restoring.devices import gpu_allowed
from pipelines.support.console.notes import Note
from pipelines.support.errors import VSRError


def check(create: Callable[[], Network], side: int) -> list[Note]:
    """Restore the clips A, B and A again, and within `fresh.comparing` also B in a fresh process.

    A network that fails on these random frames passes. Other checks, or its stage, report that.

    Args:
        create: a picklable function that returns the network with its weights.
        side: the side of the LR frames.

    Returns:
        Warnings.

    Raises:
        VSRError: the results differ, or the network cannot be created.
    """
    device = "cuda" if gpu_allowed() else "cpu"
    in_new_process = partial(_history_of_new_network, create, side, device)
    pending = fresh.submit(partial(in_new_process, [B])) if fresh.is_wanted() else None
    network = create()
    try:
        here = _history(network, side, device, [A, B, A])
    except Exception:  # foreign code raises anything
        here = None
    alone = pending.result() if pending else None
    if here is None:
        return []
    if not agree([here], device):
        raise _refusal(network, here)
    if alone is not None and not agree([here, alone], device):
        # This process has run other code too, such as a training step. So ask two fresh ones.
        in_turn = fresh.submit(partial(in_new_process, [A, B, A])).result()
        if in_turn is not None and not agree([alone, in_turn], device):
            raise _refusal(network, in_turn)
        raise VSRError(
            f"{network.name} gives other frames in a fresh process, so its tests would not score "
            "the trained network: it seems to read a global variable that a training changes, or "
            "the order of a set; keep that variable on `self`, or sort the set."
        )
    if here.changing:
        warning = (
            f"{network.name} keeps {what_it_keeps(here)} from clip to clip: although the frames of "
            "a short trial agree, later ones may depend on that, so keep it on `self`"
        )
        return [Note(warning, "warning")]
    return []


def with_seed(name: str, options: Mapping[str, object], seed: int = 0) -> Network:
    """Create a network with the same random weights in every process."""
    with torch.random.fork_rng(devices=[]):
        torch.manual_seed(seed)
        return networks.create(name, **options)


def _refusal(network: Network, history: History) -> VSRError:
    if not history.changed:
        return VSRError(
            f"{network.name} gives other frames for the same clip and seeds: it keeps a state "
            f"inside a library, or {UNSEEDED}."
        )
    return VSRError(
        f"{network.name} keeps {what_it_keeps(history)} from clip to clip, so its frames depend on "
        "the order of the clips: clear that at the start of `forward`, or assign it as a new value "
        "to an attribute of `self`."
    )


def _history_of_new_network(
    create: Callable[[], Network], side: int, device: str, clips: Sequence[Clip]
) -> History:
    return _history(create(), side, device, clips)


@torch.no_grad()
def _history(network: Network, side: int, device: str, clips: Sequence[Clip]) -> History:
    network.to(device).eval()
    # BasicVSR++ and its successors take only a clip of even length for a mirrored one.
    frames = network.window or max(2, network.min_frames + network.min_frames % 2)

    def restore(clip: Clip) -> Any:
        generator = torch.Generator().manual_seed(ord(clip[0]))
        lr = noise((1, frames, 3, side, side), clip, generator).to(device)
        priors = {}
        for name, kind in zip(network.priors, kinds.of_network(network).values(), strict=True):
            priors[name] = noise((1, frames, *kind.shape(side, side)), clip, generator).to(device)
        return results.copied(network(lr, **priors))

    return record(restore, lambda: network, clips)
