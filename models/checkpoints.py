"""Saves and loads networks.

Loading accepts this project's files, published checkpoints of BasicSR and mmagic, and single-image
networks.

This project saves safetensors whose metadata contain the name and options of the network. For
published checkpoints, the network is recognised by the names and shapes of the parameters, which
are then renamed.
"""

from __future__ import annotations

import json
import os
import pickle
import zlib
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

import safetensors.torch
import torch
from torch import Tensor

from models.common import formats
from models.common.frozen import Source
from models.common.loading.differences import describe_difference
from models.common.loading.metadata import METADATA, Identity, identify, identity_of
from models.common.loading.mismatch import is_ours, mismatch_message
from models.common.loading.recognition import match_variant, search
from models.common.loading.unwrapping import (
    Named,
    tensors_of,
    unwrapped,
)
from models.common.registry import (
    Network,
    Options,
    create,
    exists,
    names,
    unknown_name,
)

__all__ = [
    "FROZEN",
    "METADATA",
    "checksum",
    "identify",
    "load",
    "save",
    "separate",
    "trained_weights",
    "unwrapped",
]

FROZEN = "frozen.pt"
"""The file beside a training state with the weights that the training never updates."""

VARIANT = "for a variant with other layers, add its network to the folder networks/"
"""The advice in the error for parameters that only resemble those of a known network."""


def save(network: Network, path: Path | str) -> None:
    """Write a network to a safetensors file, atomically.

    The file has its parameters, buffers, name and options, and the sources of its frozen parts.

    The same parameters give the same bytes.
    """
    path = Path(path)
    path.parent.mkdir(parents=True, exist_ok=True)
    state = separate(network.state_dict())
    partial = path.with_name(f".{path.name}.partial")
    # `save_file` would create a file that only its owner can read.
    partial.write_bytes(safetensors.torch.save(state, metadata={METADATA: identify(network)}))
    os.replace(partial, path)


def separate(state: Mapping[str, Tensor]) -> dict[str, Tensor]:
    """Return tensors as safetensors takes them: on the CPU, contiguous, and with tied ones copied.

    Raises:
        ValueError: a value is no tensor.
    """
    tensors, storages = {}, set()
    for key, value in state.items():
        if not isinstance(value, Tensor):
            raise ValueError(f"{key!r} is a {type(value).__name__}, but only tensors can be saved.")
        tensor = value.detach().cpu().contiguous()
        storage = tensor.untyped_storage().data_ptr()
        tensors[key] = tensor.clone() if storage in storages else tensor
        storages.add(storage)
    return tensors


def trained_weights(state: Mapping[str, Any]) -> dict[str, Tensor]:
    """Return the network's weights from a training state of this project.

    These are the weights that were chosen at the end of the training. Before that, they are the
    first learner's, or its moving average if it has one.
    """
    selection, first = state.get("selection") or {}, next(iter(state["learners"].values()))
    if selection.get("outcome") and selection["best"]:
        return selection["best"]
    return first["network"] if first["average"] is None else first["average"]


def checksum(weights: Mapping[str, Tensor]) -> int:
    """The CRC-32 of the values of tensors, whatever their device and layout."""
    crc = 0
    for name in sorted(weights):
        crc = zlib.crc32(
            weights[name].cpu().flatten().contiguous().view(torch.uint8).numpy().data, crc
        )
    return crc


def load(
    path: Path | str, expect: str | None = None, variants: Iterable[Options] = ({},)
) -> Network:
    """Load a checkpoint and create its network, on the CPU and in evaluation mode.

    Args:
        path: safetensors, a `state_dict()` or a training state of this project; a checkpoint of
            BasicSR or mmagic, or one with the same parameter names, anywhere in a training state or
            as a pickled module; or a single-image network that spandrel supports.
        expect: the required network, or None for any.
        variants: options of `expect`, to try on a file that does not tell its own. The network
            must then have exactly the file's tensors. By default, its defaults are tried.

    Raises:
        ValueError: the file is missing, damaged or of a newer format, or it belongs to another
            network than `expect` or to an unknown one.
    """
    path = Path(path)
    if expect is not None and not exists(expect):
        raise ValueError(unknown_name("network", expect, names()))
    content, metadata = formats.read(path)
    if isinstance(content, Mapping) and {"learners", "step", "frozen"} <= content.keys():
        if METADATA not in content:  # the shapes of the parameters do not determine all options
            raise ValueError(
                f"{path} is a training state that does not name its network: resume the training, and use its next state."
            )
        frozen = {}
        if "omitted" in content:
            file = path.with_name(FROZEN)
            frozen = tensors_of(formats.read(file)[0]) if file.is_file() else {}
            if checksum(frozen) != content["omitted"]:
                raise ValueError(
                    f"{path} omits the frozen weights: put the {FROZEN} of its training beside it."
                )
        content, metadata = frozen | trained_weights(content), {METADATA: str(content[METADATA])}
    identity: Identity | None
    if METADATA in metadata:
        state, identity = tensors_of(content), identity_of(json.loads(metadata[METADATA]), path)
    elif expect and (matched := match_variant(path, content, expect, variants)):
        state, identity = matched
    else:
        state, identity = search(path, content, expect)
        if isinstance(state, Named):
            metadata = {METADATA: state.note}
    if identity is None or (expect is not None and identity[0] != expect):
        raise ValueError(mismatch_message(path, state, identity and identity[0], expect))
    name, options = identity
    if not exists(name):
        raise ValueError(
            f"{path} was saved by another version of this project, or in a workspace that defines "
            f"the network {name!r}: run the command there, or set VSR_NETWORKS to its networks/."
        )
    try:
        network = create(name, **options)
    except ValueError as error:
        if not is_ours(name):
            raise ValueError(f"{path}: {error}") from error
        raise ValueError(f"{path} was saved by another version of this project: {error}") from error
    try:
        state = dict(network.build(state))
    except ValueError as error:
        raise ValueError(f"{path}: {error}") from error
    difference = describe_difference(network.state_dict(), state)
    if difference:
        raise ValueError(
            f"{path} looks like a checkpoint of {name}, but it {difference}: {VARIANT}."
        )
    try:
        network.load_state_dict(state)
    except (RuntimeError, ValueError, pickle.UnpicklingError) as error:  # of its attributes
        raise ValueError(
            f"{path} does not fit {name} ({error}): use the code that it was trained with."
        ) from error
    for part, source in json.loads(metadata.get(METADATA, "{}")).get("frozen", {}).items():
        network.frozen[part].source = Source(**source)
    return network.eval()
