"""Converts the trainings of releases up to 0.10, which were trained on copies of held-out clips."""

from __future__ import annotations

from pathlib import Path

from pipelines.clips.store import MANIFEST, Store
from pipelines.graph.kinds import guidance, held_out
from pipelines.graph.registry import schedules
from pipelines.graph.stage_name import StageName
from pipelines.params import Params, Training, overlaps
from pipelines.params.methods import IN_STEP
from pipelines.runtime.dvc import cells_file, lockfile
from pipelines.runtime.dvc.lockfile import Entries
from pipelines.runtime.reuse.workspace import dvc_hash
from pipelines.support import layout
from pipelines.support.errors import VSRError


def convert(entries: Entries, root: Path, loaded: Params) -> None:
    """Make the trainings among these entries of dvc.lock depend on the held-out corpora, in place.

    If the clips are not here, `was_trained_on` cannot tell. The entry then gets a command that no
    stage has. So the stage runs once the clips are here, and reuses its weights if none repeats.
    """
    study = cells_file.study(root, loaded)
    for stage in entries.keys() & schedules(loaded).keys():
        network, entry = StageName(stage).key, entries[stage]
        training = overlaps.training_of(loaded, network)
        corpora = set(overlaps.held_out_corpora(loaded, network)).difference(study.unavailable)
        if training is None or not corpora or f"--{held_out.SELECTOR}" in entry["cmd"]:
            continue
        manifests = [root / layout.HR / name / MANIFEST for name in (*training.corpora, *corpora)]
        if not all(manifest.is_file() for manifest in manifests):
            entry["cmd"] += guidance.options({held_out.SELECTOR: ["unknown"]})
            continue
        values = held_out.values(study, network)
        entry["cmd"] += values["options"]
        added = [lockfile.item(path, str(dvc_hash(root, path))) for path in values["held_out"]]
        entry["deps"] = [*entry["deps"], *added]


def was_trained_on(root: Path, loaded: Params, network: str) -> bool:
    """Whether a training that left nothing out has seen a copy of a test or validation clip."""
    from pipelines.training import left_out  # it imports OpenCV

    return bool(left_out.find(root, loaded, network)) or _chose_on_copies(root, loaded, network)


def _chose_on_copies(root: Path, loaded: Params, network: str) -> bool:
    """Whether training clips repeat those of them that are held out to select the weights."""
    experiment = loaded.experiments.get(network)
    recipe = loaded.profile_of(network).training if experiment else None
    if experiment is None or not isinstance(recipe, Training) or not recipe.selects:
        return False
    from pipelines.training.batches import clip_sets, samplers  # these import torch

    corpus, degradation = experiment.pairs[0]  # earlier releases had only one
    stored = root / layout.LR / corpus / degradation
    plain = recipe.model_copy(update={"augment": None})  # its code need not be loaded
    try:
        lr = None if degradation == IN_STEP else Store(stored)
        source = samplers.source(plain, Store(root / layout.HR / corpus), lr, {})
    except VSRError as error:  # it names the copies if no other clip remains
        return clip_sets.REPEATS in str(error)
    return any(clip_sets.REPEATS in note for note in getattr(source, "notes", ()))
