"""Checks experiments before anything is trained, so that a fault shows within seconds.

Read `check` in this file first, which the stage `check` calls for an experiment. It creates the
network without weights, and tests that the recipe, the corpus and the prior fit it.
`samples.py` tests that the clips are long and large enough, and `frozen_parts.py` that no frozen
part has random weights. Three modules then run code that is not ours on random data:

- `trials.py` tries a user's optimiser, schedule, losses, augmentations and discriminator.
  `alignment.py` tests that priors still fit the augmented frames.
- `rehearsal.py` takes a foreign network, which is a user's or a library's, through one training
  step, saving, loading and restoring.
- `independence.py` tests that such a network restores a clip alike, whichever came before it.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from itertools import pairwise

import torch

from models import Network
from models.common.registry import is_foreign
from pipelines import networks, weights
from pipelines.degradations import recipes
from pipelines.degradations.draw import scale_of, time_scale_of
from pipelines.own_code import fresh
from pipelines.params import Baseline, Experiment, Params, Training, splits
from pipelines.params.optimisation import OwnDiscriminator
from pipelines.params.own_code import entries_in
from pipelines.params.references import place_of
from pipelines.priors import assignment
from pipelines.restoring.devices import gpu_allowed
from pipelines.support.console import notes
from pipelines.support.errors import VSRError
from pipelines.training.objectives import objective
from pipelines.training.preflight import frozen_parts, independence, rehearsal, samples, trials
from pipelines.training.restoration import check_recipe
from pipelines.training.starts import given_weights


def check(loaded: Params, name: str) -> None:
    """Check that the network of an experiment can be created, and that its recipe and prior fit.

    A foreign network is also rehearsed, and its warnings are printed.

    Raises:
        VSRError: an option is invalid, the discriminator or the prior is not one that the network
            uses, or the weights of a loss or an encoder are missing, or as `samples.check` and
            `frozen_parts.check`, or the rehearsal fails.
    """
    experiment = loaded.experiments[name]
    profile = loaded.profile_of(name)
    training = experiment.training(profile)
    row = next((each for each in loaded.compared.values() if name in each.stages), None)
    try:
        with torch.device("meta"):  # without memory for parameters
            network = networks.restorer(networks.create(experiment.method, **profile.arguments))
        if training is not None:
            for corpus in experiment.corpora:
                _check_splits(loaded, corpus)
            for corpus, degradation in experiment.pairs:
                samples.check(loaded, corpus, degradation, training)
            _check_mix(loaded, experiment, network, row is not None)
            frozen_parts.check(loaded, name, network, training, row)
            check_recipe(network, training)
            check_discriminator(network, training)
            objective.backbones(training.losses)
            recipes.check(training.degradation or [])
            if any(entries_in(training)):
                with fresh.comparing():
                    trials.try_on_samples(network, training, "cuda" if gpu_allowed() else "cpu")
        _check_priors(loaded, experiment, network)
        if training is not None and is_foreign(network) and not network.frozen:
            with fresh.comparing():
                notes.show(rehearsal.rehearse(_with_layers(loaded, name), training))
    except VSRError as error:
        raise VSRError(f"params.yaml: {place_of(loaded, name)}: {error}") from error


def check_baseline(loaded: Params, name: str) -> None:
    """Check that a baseline's foreign network restores a clip alike, whichever came before it.

    Raises:
        VSRError: it does not, or its weights cannot be loaded.
    """
    entry = loaded.baselines[name]
    options = loaded.methods[entry.method][entry.profile].arguments
    create = partial(independence.with_seed, entry.method, options)
    if entry.weights:
        create = partial(_with_given_weights, entry, entry.method, options)
    with fresh.comparing():
        notes.show(independence.check(create, rehearsal.SIDE))


def _with_given_weights(entry: Baseline, method: str, options: Mapping[str, object]) -> Network:
    assert entry.weights is not None
    path = weights.checkpoint(entry.weights, entry.sha256)
    return given_weights.load(entry, path, method, options)


def _check_priors(loaded: Params, entry: Experiment, network: Network) -> None:
    """Raise `VSRError` unless an experiment's priors are those that its network reads."""
    priors = entry.prior_names
    of_any_shape = loaded.own_priors | loaded.given_priors
    if priors and network.prior_shapes and of_any_shape.keys().isdisjoint(priors):
        raise VSRError(
            f"{entry.method} takes a prior of your own, and {priors[0]} is not one: set `prior` to "
            "an entry of `priors` with `backend: own` or `backend: given`."
        )
    assignment.assign(loaded, priors, entry.method, network.priors)


def _with_layers(loaded: Params, name: str) -> Network:
    """Create the network of the experiment `name` with all its layers, to rehearse it.

    A network such as `image` has no layers until it gets a checkpoint. In that case the result is
    the network of the experiment's initial checkpoint.
    """
    experiment = loaded.experiments[name]
    profile = loaded.profile_of(name)
    network = networks.create(experiment.method, **profile.arguments)
    if network.state_dict() or not network.needs_weights:
        return network
    if experiment.start in loaded.experiments:
        return _with_layers(loaded, experiment.start)
    start = loaded.baselines.get(experiment.start) or loaded.starts.get(experiment.start)
    if start is None or start.weights is None:
        raise VSRError(
            f"{network.name} is defined by a checkpoint: set `start` to a baseline with "
            f"`method: {network.name}` and `weights`."
        )
    return networks.load(weights.checkpoint(start.weights, start.sha256), network.name)


def _check_mix(loaded: Params, experiment: Experiment, network: Network, is_compared: bool) -> None:
    """Check that an experiment's degradations give samples that fit one batch and its network."""
    listed = [name for name in experiment.degradations if name in loaded.recipes]
    # `train: each` would not help, since all networks of a row have one scale.
    remedy = "remove one from `degradations`" if is_compared else "train a network for each"
    for name, other in pairwise(listed):
        for what, measure in ("scales", scale_of), ("frame rates", time_scale_of):
            if measure(loaded.recipes[name]) != measure(loaded.recipes[other]):
                raise VSRError(
                    f"{name} and {other} have different {what}, so their samples cannot be in one "
                    f"batch: {remedy}."
                )
    # A network without layers, such as `image`, gets its scale from its initial checkpoint.
    if listed and network.state_dict() and not network.any_scale:
        scale = scale_of(loaded.recipes[listed[0]])[0]
        if scale != network.scale:
            raise VSRError(
                f"the network has the scale {network.scale:g} and {listed[0]} has {scale:g}: train "
                "it on clips of its scale, or correct `scale` in its class or profile."
            )


def _check_splits(loaded: Params, corpus: str) -> None:
    if "train" not in splits(loaded.corpora[corpus]):
        raise VSRError(
            f"the corpus {corpus} has no clips to train on: set its `split` to train, or choose "
            "another corpus."
        )


def check_discriminator(network: Network, training: Training) -> None:
    """Check that the recipe's discriminator is the one that the network declares.

    An edit of the discriminator's code makes the training stale only if the network's file imports
    that code. Declaring it ensures the import. A user's own discriminator is not checked.

    Raises:
        VSRError: the network declares another discriminator, or none.
    """
    if training.adversarial is None:
        return
    if isinstance(training.adversarial.discriminator, OwnDiscriminator):
        return
    requested = training.adversarial.discriminator.network
    declared = network.discriminator
    if declared is None or declared.name != requested:
        declared_name = "none" if declared is None else repr(declared.name)
        raise VSRError(
            f"the recipe of {network.name} uses the discriminator {requested!r}, but the network "
            f"declares {declared_name}: import {requested} in models/{network.name}.py and set it "
            "as the network's `discriminator`."
        )
