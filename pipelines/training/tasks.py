"""Builds restoration training tasks from the settings in params.yaml and the recipes."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

import torch

from models import Network
from pipelines import networks
from pipelines.clips.store import Store
from pipelines.params import Training
from pipelines.support.errors import VSRError
from pipelines.training import saved_network
from pipelines.training.batches.latents import LATENTS, WithLatents
from pipelines.training.batches.samplers import source
from pipelines.training.initial import initialise_near_base
from pipelines.training.meta import MetaTransfer
from pipelines.training.restoration import Restoration
from pipelines.training.warm_start import begin_with


def restoration_task(
    network: str,
    options: Mapping[str, object],
    training: Training,
    hr: Path,
    lr: Path | None = None,
    start: Path | None = None,
    priors: Mapping[str, Path] | None = None,
) -> Restoration:
    """Build an experiment's training task: its initialised network, its data and its losses.

    Args:
        network, options, training, start: as `initial_network`.
        hr: store of HR clips.
        lr: store of LR clips; None if the recipe has a `degradation`.
        priors: stores of priors of the LR frames, by the names in `network.priors`.

    Raises:
        VSRError: as `Restoration`, `source` and `initial_network`, or `priors` are not those that
            the network takes.
    """
    prior_paths = priors or {}
    created = initial_network(network, options, training, start)
    if set(prior_paths) != set(created.priors):
        needed, provided = (
            " and ".join(sorted(names)) or "no priors" for names in (created.priors, prior_paths)
        )
        raise VSRError(f"the network takes {needed} and got {provided}: train it with {needed}.")
    stores = {name: Store(prior_paths[name]) for name in created.priors}
    if start is not None and lr is not None and LATENTS in saved_network.read(start):
        return Restoration(
            created,
            training,
            WithLatents(training, Store(hr), Store(lr), stores, Store(start / LATENTS), created),
        )
    task = MetaTransfer if training.meta else Restoration
    return task(created, training, source(training, Store(hr), Store(lr) if lr else None, stores))


def initial_network(
    network: str, options: Mapping[str, object], training: Training, start: Path | None
) -> Network:
    """Create an experiment's network, with the weights that it has before the first step.

    Args:
        network, options: for `models.create`.
        training: the recipe, whose seed determines the random weights.
        start: folder of the initial checkpoint, see `begin_with`.

    Raises:
        VSRError: as `begin_with`, or the initial checkpoint lacks a frozen part.
    """
    torch.manual_seed(training.seed)
    created = networks.restorer(networks.create(network, **options))
    if training.initial == "near_base" and created.last_layer is not None:
        initialise_near_base(created)
    if start is not None:
        begin_with(created, start)
    if lacking := [name for name, part in created.frozen.items() if part.source is None]:
        raise VSRError(
            f"{network} needs a pretrained {' and '.join(lacking)}: start from a `pipeline` with "
            "such parts."
        )
    return created
