"""Recognises the trainings that every release up to 0.10 got wrong."""

from __future__ import annotations

import logging
from pathlib import Path

from models.common.registry import is_foreign
from pipelines import networks
from pipelines.clips.store import MANIFEST
from pipelines.params import Params, Schedule, Training
from pipelines.support import layout
from pipelines.support.errors import VSRError
from pipelines.training import saved_network
from pipelines.training.batches import symmetry
from pipelines.training.batches.shots import cuts_to_avoid
from pipelines.training.experiment import Setup
from pipelines.training.preflight import rehearsal

log = logging.getLogger(__name__)

_NOTE_OF_CUTS = "some samples span scene cuts"
"""What the releases 0.7 to 0.10 wrote into the record of such a training."""


def was_wrong(root: Path, loaded: Params, name: str, recipe: Schedule) -> bool:
    """Whether the training of an experiment or a start has one of these faults.

    - Its moving average kept too much of the initial weights.
    - Its flips turned the blur of its LR clips.
    - Its samples spanned scene cuts, although its recipe did not ask for that.
    - Its saved network lacks plain attributes that the trained one needed.
    """
    if recipe.warms_up_average:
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
