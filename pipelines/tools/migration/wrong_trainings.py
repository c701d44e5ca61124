"""Recognises the trainings that an earlier release got wrong."""

from __future__ import annotations

import logging

from models.common.registry import is_foreign
from pipelines import networks
from pipelines.clips.levels import to_frame
from pipelines.clips.store import MANIFEST, Store
from pipelines.degradations.draw import all_steps
from pipelines.params import Training
from pipelines.params.methods import IN_STEP
from pipelines.params.own_code import entries_in
from pipelines.support import layout
from pipelines.support.detail import is_flat
from pipelines.support.errors import VSRError
from pipelines.tools.migration import repeated_footage
from pipelines.tools.migration.rising_rates import rate_rose
from pipelines.tools.migration.stored import Stored
from pipelines.training import saved_network
from pipelines.training.batches import samplers, symmetry
from pipelines.training.batches.shots import cuts_to_avoid
from pipelines.training.experiment import Setup
from pipelines.training.preflight import rehearsal

log = logging.getLogger(__name__)

_NOTE_OF_CUTS = "some samples span scene cuts"
"""What the releases 0.7 to 0.10 wrote into the record of such a training."""


def had_rising_rate(stored: Stored) -> bool:
    """Whether a group's learning rate rose towards `final_rate`."""
    return stored.recipe is not None and rate_rose(stored.recipe)


def had_still_scheduler(stored: Stored) -> bool:
    """Whether a recipe has one of timm's schedulers that counts updates, which 0.9 never advanced."""
    entries = entries_in(stored.recipe) if stored.recipe else ()
    return any(entry.options.get("t_in_epochs") is False for entry in entries)


def had_other_samples(stored: Stored) -> bool:
    """Whether flips moved LR against HR, or frames without detail helped to select the weights.

    If the clips are not here, only DUF's blur is recognised.
    """
    root, loaded, recipe = stored.root, stored.loaded, stored.recipe
    if not isinstance(recipe, Training):
        return False
    experiment = loaded.experiments[stored.stage.key]
    corpus, degradation = experiment.pairs[0]  # earlier releases had only one
    hr = root / layout.HR / corpus
    lr = root / layout.LR / corpus / degradation
    is_stored = degradation != IN_STEP
    flips = is_stored and bool(recipe.allowed_flips) and not recipe.keep_misregistration
    if not flips and not recipe.selects:
        return False
    try:
        plain = recipe.model_copy(update={"augment": None})  # its code need not be loaded
        source = samplers.source(plain, Store(hr), Store(lr) if is_stored else None, {})
        if flips and isinstance(source, samplers.Stored) and source.moved_by_flips:
            return True
        for view in source.views if recipe.selects else ():
            if any(is_flat(to_frame(frame)) for frame in source.middle(view, samplers.CPU)["hr"]):
                return True
    except VSRError:
        steps = all_steps(loaded.recipes.get(degradation, []))
        mirrors = {"horizontal", "vertical"} & set(recipe.allowed_flips)
        is_duf = any(getattr(step, "convention", None) == "duf" for step in steps)
        return flips and bool(mirrors) and is_duf
    return False


def was_wrong_up_to_0_10(stored: Stored) -> bool:
    """Whether the training of an experiment or a start has one of these faults.

    - Its moving average kept too much of the initial weights.
    - Its flips turned the blur of its LR clips.
    - Its samples spanned scene cuts, although its recipe did not ask for that.
    - Its saved network lacks plain attributes that the trained one needed.
    - It has seen a copy of a test or validation clip.
    """
    root, loaded, name, recipe = stored.root, stored.loaded, stored.stage.key, stored.recipe
    if recipe is None:
        return False
    if recipe.warms_up_average or repeated_footage.was_trained_on(root, loaded, name):
        return True
    if not isinstance(recipe, Training):
        return False
    setup = Setup(loaded, name, root)
    return (
        _flips_turned_the_blur(setup, recipe)
        or _spanned_cuts(setup, recipe)
        or _lacks_attributes(setup, recipe)
    )


def _flips_turned_the_blur(setup: Setup, recipe: Training) -> bool:
    corpus, degradation = setup.entry.pairs[0]  # earlier releases had only one
    try:
        turning = setup.turning_flips(recipe, corpus, degradation)
    except VSRError:  # the clips are not here, so only built-in steps tell
        turning = symmetry.turning_steps(setup.loaded.recipes.get(degradation, []))
    return not turning.isdisjoint(recipe.allowed_flips)


def _spanned_cuts(setup: Setup, recipe: Training) -> bool:
    if recipe.within_shots is not None:
        return False
    corpus = setup.entry.corpora[0]
    if (setup.root / layout.HR / corpus / MANIFEST).is_file():
        cuts, _ = cuts_to_avoid(setup.loaded, corpus, recipe, setup.root / layout.HR)
        return bool(cuts)
    record = setup.root / layout.TRAINED / setup.name / saved_network.RECORD
    return record.is_file() and _NOTE_OF_CUTS in record.read_text()


def _lacks_attributes(setup: Setup, recipe: Training) -> bool:
    """Whether a user's saved network needs plain attributes after one more step of its recipe."""
    weights = setup.root / layout.TRAINED / setup.name / saved_network.WEIGHTS
    if not weights.is_file():
        return False
    try:
        network = networks.load(weights)
        if not is_foreign(network) or network.frozen:
            return False
        return rehearsal.attributes_after_a_step(network, recipe).packed is not None
    except VSRError as error:
        log.warning("%s is kept without a check of its attributes: %s", setup.name, error)
        return False
