"""Loads the `weights` of a start or baseline, also from one entry of a file or in part."""

from __future__ import annotations

import logging
from collections.abc import Iterator, Mapping
from pathlib import Path

import torch
from torch import Tensor

from models import Network, checkpoints
from models.common import formats
from pipelines import networks
from pipelines.clips.corpora.source_clips import listed
from pipelines.params.methods import GivenWeights
from pipelines.support.disk import files
from pipelines.support.errors import VSRError, unknown
from pipelines.training.starts.warm_start import fitting_tensors

log = logging.getLogger(__name__)

PLAIN_KEY = "params"
"""The entry in which BasicSR saves the weights that are not averaged."""


def load(entry: GivenWeights, path: Path, method: str, options: Mapping[str, object]) -> Network:
    """Create the network `method` with the weights in the checkpoint `path`, in evaluation mode.

    `entry` is the start or baseline in params.yaml, and `options` are the network's arguments. If
    the entry sets neither `key` nor `strict`, this is `networks.load_as`. With either, tensors are
    matched by name, as BasicSR does. Layers that the file lacks then keep the constructor's
    weights, which are drawn with a fixed seed.

    Raises:
        VSRError: the file cannot be read or lacks the `key`; none of its tensors fits; or some do
            not fit, and `strict` is not false.
    """
    if entry.key is None and entry.strict is None:
        return networks.load_as(path, method, options)
    with torch.random.fork_rng(devices=[]):
        torch.manual_seed(0)
        network = networks.create(method, **options)
    reason = "choose other weights."
    for candidate in _candidates(_entry(path, entry.key)):
        try:
            stored = dict(network.build(candidate))
        except ValueError as error:  # `image` does not recognise these names
            reason = str(error)
            continue
        wanted = network.state_dict()
        if fitting := fitting_tensors(stored, wanted):
            break
    else:
        raise VSRError(f"no tensor of {path} fits {method}: {reason}")
    unmatched = [name for name in {**wanted, **stored} if name not in fitting]
    if unmatched:
        fault = f"{path} and {method} differ in the tensors {listed(unmatched, 4)}"
        if entry.strict is not False:
            raise VSRError(f"{fault}: choose other weights, or add `strict: false` to skip them.")
        log.warning("%s, which are not loaded.", fault)
    network.load_state_dict(fitting, strict=False)
    return network.eval()


def _entry(path: Path, key: str | None) -> object:
    """Read the entry `key` of a checkpoint; without a key, its `params` or else all of it."""
    try:
        content, _ = formats.read(files.local(path))
    except ValueError as error:
        raise VSRError(str(error)) from error
    if not isinstance(content, Mapping):
        raise VSRError(f"{path} holds no named tensors: remove `key` and `strict`.")
    if key is None:
        return content.get(PLAIN_KEY, content)
    if key not in content:
        raise unknown(f"`key` of {path}", key, map(str, content))
    return content[key]


def _candidates(content: object) -> Iterator[Mapping[str, Tensor]]:
    """Yield the sets of tensors in a checkpoint's entry that may be the network's, by name.

    The first has the names as they are, except for `module.`. The others are those that loading
    without `key` and `strict` considers, such as the tensors with the prefix `generator.`.
    """
    tensors = {}
    for name, value in content.items() if isinstance(content, Mapping) else ():
        if isinstance(value, Tensor):
            tensors[str(name).removeprefix("module.")] = value
    yield tensors
    yield from checkpoints.unwrapped(content)
