"""Builds restoration training tasks from the settings in params.yaml and the recipes."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

import torch

from models import Network
from models.common.priming import Primed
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
from pipelines.training.batches.latents import LATENTS, WithLatents, store_of
from pipelines.training.batches.mixed import Mixed, Part
from pipelines.training.batches.samplers import Degraded, Source, Stored, source
from pipelines.training.meta import MetaTransfer
from pipelines.training.restoration import Restoration
from pipelines.training.starts.initial import (
    initialise_near_base,
    initialise_unset,
    output_layer,
    recorded_draws,
)
from pipelines.training.starts.warm_start import begin_with


@dataclass(frozen=True)
class Clips:
    """The stores of one pair to train on, as `restoration_task` describes them.

    `prefix` goes before the names of its clips if a training has several corpora.
    """

    hr: Path
    lr: Path | None
    priors: Mapping[str, Path]
    cuts: Cuts | None = None
    left_out: Collection[str] = ()
    prefix: str = ""

    def open(self, network: Network) -> tuple[Store, Store | None, dict[str, Store]]:
        """Open the HR clips, the LR clips and the priors.

        Raises:
            VSRError: the priors are not those that the network takes.
        """
        if set(self.priors) != set(network.priors):
            needed, provided = (
                " and ".join(sorted(names)) or "no priors"
                for names in (network.priors, self.priors)
            )
            raise VSRError(
                f"the network takes {needed} and got {provided}: train it with {needed}."
            )
        priors = {name: Store(self.priors[name]) for name in network.priors}
        for name, store in priors.items():
            for clip in store.names()[:1]:  # one model made all its clips
                kinds.check_fits(network, name, kinds.of_store(name, store, clip), str(store.path))
        lr = Store(self.lr, self.left_out) if self.lr else None
        return Store(self.hr, self.left_out), lr, priors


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
    clips = Clips(hr, lr, priors or {}, cuts, left_out)
    return task_on([(clips, training)], network, options, start, strict)


def task_on(
    pairs: Sequence[tuple[Clips, Training]],
    network: str,
    options: Mapping[str, object],
    start: Path | None = None,
    strict: bool = True,
) -> Restoration:
    """Like `restoration_task`, for the clips of one or more pairs, whose samples are then mixed.

    Each pair comes with the recipe. The recipes may differ only in their flips.
    """
    _, training = pairs[0]
    created, notes = _initialise(network, options, training, start, strict)
    parts = []
    for clips, recipe in pairs:
        latents = None
        # params.yaml refuses latents of other pairs.
        if start and clips.lr and LATENTS in saved_network.read(start):
            latents = Store(store_of(start, clips.lr.parts[-2:], len(pairs)))
        parts.append(_part(clips, recipe, created, latents))
    drawn: Source = Mixed(parts, training.seed) if len(parts) > 1 else parts[0].source
    task_class = MetaTransfer if training.meta else Restoration
    task = task_class(created, training, as_fed(drawn, created, training))
    task.notes += notes
    return task


def _part(clips: Clips, training: Training, network: Network, latents: Store | None) -> Part:
    hr, lr, priors = clips.open(network)
    # A window sets the length of a sample, which must not decide which clips are held out.
    held_frames = training.validate_on.frames if network.window and training.validate_on else None
    drawn: Stored | Degraded
    if latents is not None and lr is not None:
        drawn = WithLatents(training, hr, lr, priors, latents, network, clips.cuts)
    else:
        drawn = source(training, hr, lr, priors, clips.cuts, held_frames)
    frames = sum(
        len(shot) * hr.clip(clip.name).frames // clip.frames for clip, shot in drawn.clip_set.shots
    )
    return Part(drawn, str(clips.lr or clips.hr), frames, clips.prefix)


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
    if training.initial != "default":
        if output_layer(created) is None:
            unmet = f"its recipe has `initial: {training.initial}`, but it has no layer `last`"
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
            if training.initial == "primed" and isinstance(created, Primed):
                with torch.no_grad():
                    created.prime()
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
