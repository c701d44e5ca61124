"""Keeps the trainings and scores outdated that a corrected fault changes.

docs/upgrading.md lists the faults that release 0.11 corrects. The migration also outdates these
results, if they are older than the release in front:

- 0.10: Scores of a corpus with frames without detail, and trainings that selected their weights on
  such frames.
- 0.10: A training with a scheduler of timm that has `t_in_epochs: false`, whose learning rate never
  moved.
- 0.10: Tests of a network with a prior that it does not read. The entry gets `prior: none`, and its
  training is kept.
- 0.10: A corpus with names such as `Kimono_1920x1080_100.yuv`, whose count of frames was taken for
  the frame rate.
- 0.9: A training in which a group's learning rate rose towards `final_rate`. No shipped recipe is
  among them.
- 0.9: Tests of a network or metric of your own that keeps a state on `self`. A network is kept if a
  short trial shows that the state changes no frame.
- 0.8: The timings of networks.
- 0.6: A corpus with EXR frames in other primaries than those of Rec. 709.
"""

from __future__ import annotations

from functools import cache, partial
from pathlib import Path

from pipelines.clips.store import MANIFEST, Store
from pipelines.degradations.draw import all_steps
from pipelines.graph.registry import schedules
from pipelines.graph.stage_name import StageName
from pipelines.params import Experiment, Params, Schedule, Training
from pipelines.params.methods import IN_STEP
from pipelines.params.own_code import entries_in
from pipelines.runtime.dependencies import fingerprints
from pipelines.runtime.dvc.lockfile import Entries, Entry
from pipelines.support import layout
from pipelines.support.detail import is_flat
from pipelines.support.disk import digests
from pipelines.support.errors import VSRError
from pipelines.tools.migration import repeated_footage
from pipelines.tools.migration.rising_rates import rate_rose

_OUTDATED = digests.md5(b"a learning rate that rose towards final_rate")
"""A fingerprint's hash that no workspace has. Release 0.9 wrote it for its one correction."""


def outdate_corrected(
    root: Path, loaded: Params, recorded: Entries, entries: Entries, release: str | None
) -> None:
    """Mark the converted `entries` of dvc.lock whose stages give another result today, in place.

    `recorded` are the entries before the conversion. Those that it left as they are stay current.
    `release` has written them, see `releases.of_lock`.
    """
    counted_flat_frames = release != "0.10"
    has_flat_frames = cache(partial(_has_flat_frames, root, loaded))
    converted = {name: entry for name, entry in entries.items() if entry != recorded.get(name, {})}
    repeated_footage.convert(converted, root, loaded)
    for name, entry in converted.items():
        old = recorded.get(name, {})
        stage = StageName(name)
        if any(dependency.get("md5") == _OUTDATED for dependency in old.get("deps", ())):
            outdate(entry)  # an earlier migration found that, and the stage has not run since
        elif stage.kind == "score":
            if counted_flat_frames and has_flat_frames(stage.keys[-2]):
                outdate(entry)
        elif trains_differently(root, loaded, name, release):
            outdate(entry)


def outdate(entry: Entry) -> None:
    """Give an entry of dvc.lock a recipe's fingerprint that no workspace has, in place."""
    recipes = fingerprints.PROFILES, fingerprints.STARTS, fingerprints.RECIPES
    for dependency in entry["deps"]:
        if Path(dependency["path"]).parent in recipes:
            dependency["md5"] = _OUTDATED


def trains_differently(root: Path, loaded: Params, stage: str, release: str | None) -> bool:
    """Whether a stage gives other weights today than in an earlier `release`, None before 0.9."""
    recipe = schedules(loaded).get(stage)
    if recipe is None:
        return False
    from pipelines.tools.migration import wrong_trainings  # it imports torch, which takes seconds

    if wrong_trainings.was_wrong(root, loaded, StageName(stage).key, recipe):
        return True
    if repeated_footage.was_trained_on(root, loaded, StageName(stage).key):
        return True
    if release == "0.10":  # it had fixed the faults below
        return False
    if (release is None and rate_rose(recipe)) or _scheduler_stood_still(recipe):
        return True
    if not isinstance(recipe, Training):
        return False
    return _samples_differ(root, loaded, loaded.experiments[StageName(stage).key], recipe)


def _scheduler_stood_still(recipe: Schedule) -> bool:
    """Whether a recipe has one of timm's schedulers that counts updates, which 0.9 never advanced."""
    return any(entry.options.get("t_in_epochs") is False for entry in entries_in(recipe))


def _samples_differ(root: Path, loaded: Params, experiment: Experiment, recipe: Training) -> bool:
    """Whether flips moved LR against HR, or frames without detail helped to select the weights.

    If the clips are not here, only DUF's blur is recognised.
    """
    from pipelines.clips.levels import to_frame  # these import torch, which takes seconds
    from pipelines.training.batches import samplers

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


def _has_flat_frames(root: Path, loaded: Params, corpus: str) -> bool:
    """Whether a tested clip of a corpus has a frame without detail; false if they are not here."""
    folder = root / layout.HR / corpus
    if corpus not in loaded.tests.corpora or not (folder / MANIFEST).is_file():
        return False
    store = Store(folder)
    for name, clip in store.clips.items():
        is_tested = clip.attributes.split == loaded.tests.corpora[corpus].split
        if is_tested and any(map(is_flat, store.frames(name))):
            return True
    return False
