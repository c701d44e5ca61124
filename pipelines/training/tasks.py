"""Builds restoration training tasks from the settings in params.yaml and the recipes."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from pathlib import Path

import torch

from models import Network
from models.common.registry import is_foreign
from pipelines import networks
from pipelines.clips.store import Store
from pipelines.params import Training
from pipelines.priors import kinds
from pipelines.support.console.notes import Note
from pipelines.support.errors import VSRError
from pipelines.training import saved_network
from pipelines.training.batches.clip_sets import Cuts
from pipelines.training.batches.dropped_frames import as_fed
from pipelines.training.batches.latents import LATENTS, WithLatents
from pipelines.training.batches.samplers import source
from pipelines.training.meta import MetaTransfer
from pipelines.training.restoration import Restoration
from pipelines.training.starts.initial import (
    Layer,
    initialise_near_base,
    initialise_unset,
    recorded_draws,
)
from pipelines.training.starts.warm_start import begin_with


def restoration_task(
    network: str,
    options: Mapping[str, object],
    training: Training,
    hr: Path,
    lr: Path | None = None,
    start: Path | None = None,
    priors: Mapping[str, Path] | None = None,
    cuts: Cuts | None = None,
    strict: bool = True,
    left_out: Collection[str] = (),
) -> Restoration:
    """Build an experiment's training task: its initialised network, its data and its losses.

    Args:
        network, options, training, start: as `initial_network`.
        hr: store of HR clips.
        lr: store of LR clips; None if the recipe has a `degradation`.
        priors: stores of priors of the LR frames, by the names in `network.priors`.
        cuts: the scene cuts that no sample may span.
        strict: as `begin_with`.
        left_out: the names of clips not to train on.

    Raises:
        VSRError: as `Restoration`, `source` and `initial_network`, or `priors` are not those that
            the network takes.
    """
    prior_paths = priors or {}
    created, notes = _initialise(network, options, training, start, strict)
    if set(prior_paths) != set(created.priors):
        needed, provided = (
            " and ".join(sorted(names)) or "no priors" for names in (created.priors, prior_paths)
        )
        raise VSRError(f"the network takes {needed} and got {provided}: train it with {needed}.")
    stores = {name: Store(prior_paths[name]) for name in created.priors}
    for name, store in stores.items():
        for clip in store.names()[:1]:  # one model made all its clips
            kinds.check_fits(created, name, kinds.of_store(name, store, clip), str(store.path))
    hr_clips = Store(hr, left_out)
    lr_clips = Store(lr, left_out) if lr else None
    if start is not None and lr_clips is not None and LATENTS in saved_network.read(start):
        latents = Store(start / LATENTS)
        task = Restoration(
            created,
            training,
            WithLatents(training, hr_clips, lr_clips, stores, latents, created, cuts),
        )
    else:
        clips = source(training, hr_clips, lr_clips, stores, cuts)
        clips = as_fed(clips, created, training)
        task = (MetaTransfer if training.meta else Restoration)(created, training, clips)
    task.notes += notes
    return task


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
    return _initialise(network, options, training, start)[0]


def _initialise(
    network: str,
    options: Mapping[str, object],
    training: Training,
    start: Path | None,
    strict: bool = True,
) -> tuple[Network, list[Note]]:
    """Create a network with its initial weights, as `initial_network` describes.

    Also returns notes on the layers to which `initial: near_base` could not be applied.
    """
    torch.manual_seed(training.seed)
    with recorded_draws() as draws:
        created = networks.restorer(networks.create(network, **options))
    notes = []
    if training.initial == "near_base":
        if not isinstance(created.last_layer, Layer):
            unmet = "its recipe has `initial: near_base`, but it has no layer `last`"
            notes.append(Note(f"{unmet}, so it began with its own initialisation"))
        elif is_foreign(created):
            frozen = tuple(
                group.prefix for group in training.groups if group.frozen or not group.rate
            )
            if spared := initialise_unset(created, draws, frozen):
                more = f" and {len(spared) - 3} more layers" if len(spared) > 3 else ""
                notes.append(
                    Note(f"kept the constructor's weights in {', '.join(spared[:3])}{more}")
                )
        else:
            initialise_near_base(created)
    if start is not None:
        begin_with(created, start, strict)
        notes = []  # the note of `begin_with` says where the weights come from
    lacking = [name for name, part in created.frozen.items() if part.source is None]
    if lacking:
        raise VSRError(
            f"{network} needs a pretrained {' and '.join(lacking)}: start from a `pipeline` with "
            "such parts."
        )
    return created, notes
