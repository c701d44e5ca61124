"""Writes a network's weights as a plain state dict, under the names that its own class uses."""

from __future__ import annotations

import io
from pathlib import Path

import safetensors.torch
import torch

from models import Network
from models.backbones.adapter import Adapter
from models.checkpoints import separate
from models.common import foreign
from pipelines.support.disk import atomic
from pipelines.support.errors import VSRError

SUFFIXES = (".pth", ".safetensors")


def write(network: Network, destination: Path, lr: tuple[int, int]) -> None:
    """Write the state dict of a network on the CPU, or of an adapter's module, atomically.

    Args:
        destination: a file with one of `SUFFIXES`.
        lr: a (height, width) of frames that the network takes.

    Raises:
        VSRError: the network fails on such frames.
    """
    state = network.state_dict()
    if isinstance(network, Adapter):
        # Reparameterised networks, such as SPAN, merge their branches when they are evaluated.
        try:
            with torch.no_grad(), foreign.explained(f"{network.name} fails", "choose another --lr"):
                network.eval()(torch.zeros(1, network.min_frames, 3, *lr))
        except ValueError as error:
            raise VSRError(str(error)) from error
        state = network.network.state_dict()
    content = io.BytesIO()
    if destination.suffix.lower() == ".pth":
        torch.save(separate(state), content)
    else:
        content.write(safetensors.torch.save(separate(state)))
    destination.parent.mkdir(parents=True, exist_ok=True)
    atomic.write(destination, content.getvalue())
