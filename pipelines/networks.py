"""Creates and loads the networks of `models`, with errors as `VSRError`."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

import torch
from torch import nn

import models
from models import Network
from models.common import frozen
from pipelines.support import files
from pipelines.support.errors import VSRError


def _locate(part: str, source: frozen.Source, whole: bool) -> Path:
    # Imported here, because other networks restore without the schema of params.yaml.
    from pipelines.weights import pretrained

    return pretrained.locate(part, source, whole)


frozen.locate_with(_locate)


def create(name: str, **options: object) -> Network:
    """Create a network by name, like `models.create`, but raising `VSRError`.

    Raises:
        VSRError: the network does not exist, or an option or its value is invalid.
    """
    try:
        return models.create(name, **options)
    except ValueError as error:
        raise VSRError(str(error)) from error


def restorer(network: Network) -> Network:
    """Check that a network can restore clips on its own, and return it.

    Raises:
        VSRError: it is only a part of other networks, e.g. a flow network.
    """
    if not network.restores:
        raise VSRError(
            f"{network.name} is a part of other networks and cannot restore clips itself: choose a "
            "method, such as basicvsr; `vsr weights` lists pretrained ones."
        )
    return network


def load(path: Path, expect: str | None = None) -> Network:
    """Load a network from a checkpoint, like `models.load`, but raising `VSRError`.

    Raises:
        VSRError: the file is missing, damaged, or not a checkpoint of `expect` or of any known
            network.
    """
    here = files.local(path)
    try:
        return models.load(here, expect)
    except ValueError as error:
        raise VSRError(str(error).replace(str(here), str(path))) from error


def load_as(path: Path, name: str, options: Mapping[str, object]) -> Network:
    """Load a checkpoint of the network `name`, and check or apply the given options.

    Raises:
        VSRError: as for `create` and `load`, or the checkpoint differs in an option that is not
            `adjustable`.
    """
    wanted, network = create(name, **options), load(path, expect=name)
    differing = {
        option for option, value in wanted.options.items() if network.options[option] != value
    }
    if other := sorted(differing.difference(wanted.adjustable)):
        has, asked = (
            " and ".join(f"{option} {each.options[option]!r}" for option in other)
            for each in (network, wanted)
        )
        raise VSRError(
            f"{path} is a checkpoint of {name} with {has}, not {asked}: choose other weights or "
            "other options in params.yaml."
        )
    if differing:
        wanted.load_state_dict(network.state_dict())
        for part, handle in network.frozen.items():
            wanted.frozen[part].source = handle.source
        return wanted.eval()
    return network


def set_layout(network: nn.Module, layout: torch.memory_format) -> None:
    """Convert the weights of convolutions to a memory format such as channels-last, in place.

    Their outputs then have the same format. `torch.channels_last_3d` applies to 3D convolutions,
    and any other format to 2D ones.
    """
    dimensions = 5 if layout == torch.channels_last_3d else 4
    for parameter in network.parameters():
        if parameter.dim() == dimensions:
            parameter.data = parameter.data.contiguous(memory_format=layout)


def subnetworks(network: Network) -> list[str]:
    """Return the names of a network's direct submodules that can be trained on their own.

    Examples are a flow network and the EDVR feature extractor of IconVSR. Submodules without
    parameters are left out.
    """
    return [
        name
        for name, child in network.named_children()
        if getattr(child, "pretrained", isinstance(child, Network))
        and any(True for _ in child.parameters())
    ]
