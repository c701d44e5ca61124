"""Recognises the trainings that an earlier release got wrong."""

from __future__ import annotations

from collections.abc import Iterable

from models.common.registry import is_foreign
from pipelines import networks
from pipelines.clips.levels import to_frame
from pipelines.clips.store import MANIFEST, Store
from pipelines.degradations.draw import all_steps
from pipelines.params import BaseTraining, Training
from pipelines.params.methods import IN_STEP
from pipelines.params.optimisation import Learning
from pipelines.params.own_code import entries_in
from pipelines.support import layout
from pipelines.support.detail import is_flat
from pipelines.support.errors import VSRError
from pipelines.tools.migration.stored import Stored
from pipelines.training import left_out, saved_network
from pipelines.training.batches import clip_sets, samplers, symmetry
from pipelines.training.batches.shots import cuts_to_avoid
from pipelines.training.experiment import Setup
from pipelines.training.preflight import rehearsal

_NOTE_OF_CUTS = "some samples span scene cuts"
"""What the releases 0.7 to 0.10 wrote into the record of such a training."""


def had_rising_rate(stored: Stored) -> bool:
    """Whether a group's learning rate rose towards `final_rate`."""
    return stored.recipe is not None and rate_rose(stored.recipe)


def rate_rose(recipe: BaseTraining) -> bool:
    """Whether releases up to 0.8 trained this recipe with a rising learning rate.

    They did if the learning rate of any trained group of parameters, or of the discriminator,
    starts below the `final_rate` of a cosine schedule.
    """
    if not isinstance(recipe, Training):
        return _starts_below_final(recipe, [1.0])
    trained = [group for group in recipe.groups if group.frozen < recipe.iterations]
    factors = [group.rate for group in trained if group.rate > 0]
    if not any(group.matches("") for group in recipe.groups):
        factors.append(1.0)  # of the parameters in no group
    if recipe.adversarial and _starts_below_final(recipe.adversarial.discriminator, [1.0]):
        return True
    return _starts_below_final(recipe, factors)


def _starts_below_final(learning: Learning, factors: Iterable[float]) -> bool:
    if learning.schedule is not None or learning.final_rate is None:
        return False
    return any(learning.rate * factor < learning.final_rate for factor in factors)


def had_still_scheduler(stored: Stored) -> bool:
    """Whether a recipe has one of timm's schedulers that counts updates, which 0.9 never advanced."""
    entries = entries_in(stored.recipe) if stored.recipe else ()
    return any(entry.options.get("t_in_epochs") is False for entry in entries)


def had_other_samples(stored: Stored) -> bool:
    """Whether flips moved LR against HR, or frames without detail helped to select the weights.

    If the clips are not here, only DUF's blur is recognised.
    """
    loaded, recipe = stored.loaded, stored.recipe
    if not isinstance(recipe, Training):
        return False
    _, degradation = loaded.experiments[stored.stage.key].pairs[0]  # earlier releases had only one
    flips = (
        degradation != IN_STEP and bool(recipe.allowed_flips) and not recipe.keep_misregistration
    )
    if not flips and not recipe.selects:
        return False
    try:
        source = _samples(stored, recipe)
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


def kept_initial_weights(stored: Stored) -> bool:
    """Whether its moving average kept too much of the initial weights."""
    return stored.recipe is not None and stored.recipe.warms_up_average


def turned_the_blur(stored: Stored) -> bool:
    """Whether its flips turned the blur of its LR clips."""
    loaded, recipe = stored.loaded, stored.recipe
    if not isinstance(recipe, Training):
        return False
    setup = Setup(loaded, stored.stage.key, stored.root)
    corpus, degradation = setup.entry.pairs[0]  # earlier releases had only one
    try:
        turning = setup.turning_flips(recipe, corpus, degradation)
    except VSRError:  # the clips are not here, so only built-in steps tell
        turning = symmetry.turning_steps(loaded.recipes.get(degradation, []))
    return not turning.isdisjoint(recipe.allowed_flips)


def spanned_cuts(stored: Stored) -> bool:
    """Whether its samples spanned scene cuts, although its recipe did not ask for that."""
    root, name, recipe = stored.root, stored.stage.key, stored.recipe
    if not isinstance(recipe, Training) or recipe.within_shots is not None:
        return False
    corpus = stored.loaded.experiments[name].corpora[0]
    if (root / layout.HR / corpus / MANIFEST).is_file():
        cuts, _ = cuts_to_avoid(stored.loaded, corpus, recipe, root / layout.HR)
        return bool(cuts)
    record = root / layout.TRAINED / name / saved_network.RECORD
    return record.is_file() and _NOTE_OF_CUTS in record.read_text()


def lacks_attributes(stored: Stored) -> bool:
    """Whether a user's saved network needs plain attributes after one more step of its recipe."""
    weights = stored.root / layout.TRAINED / stored.stage.key / saved_network.WEIGHTS
    if not isinstance(stored.recipe, Training) or not weights.is_file():
        return False
    network = networks.load(weights)
    if not is_foreign(network) or network.frozen:
        return False
    return rehearsal.attributes_after_a_step(network, stored.recipe).packed is not None


def saw_held_out_clips(stored: Stored) -> bool:
    """Whether a training that left nothing out has seen a copy of a test or validation clip."""
    if stored.recipe is None:
        return False
    if left_out.find(stored.root, stored.loaded, stored.stage.key):
        return True
    if not isinstance(stored.recipe, Training) or not stored.recipe.selects:
        return False
    # Training clips may also repeat those of them that are held out to select the weights.
    try:
        notes = getattr(_samples(stored, stored.recipe), "notes", ())
    except VSRError as error:  # it names the copies if no other clip remains
        notes = [str(error)]
    return any(clip_sets.REPEATS in note for note in notes)


def _samples(stored: Stored, recipe: Training) -> samplers.Stored | samplers.Degraded:
    """The source of an experiment's samples. Raises `VSRError` if its clips are not here."""
    corpus, degradation = stored.loaded.experiments[stored.stage.key].pairs[0]
    lr = None if degradation == IN_STEP else Store(stored.root / layout.LR / corpus / degradation)
    plain = recipe.model_copy(update={"augment": None})  # its code need not be loaded
    return samplers.source(plain, Store(stored.root / layout.HR / corpus), lr, {})
