"""Converts the trainings of releases up to 0.10, which were trained on copies of held-out clips."""

from __future__ import annotations

from pathlib import Path

from pipelines.clips.store import MANIFEST
from pipelines.graph.kinds import guidance, held_out
from pipelines.graph.registry import schedules
from pipelines.graph.stage_name import StageName
from pipelines.params import Params, overlaps
from pipelines.runtime.dvc import cells_file, lockfile
from pipelines.runtime.dvc.lockfile import Entries
from pipelines.runtime.reuse.workspace import dvc_hash
from pipelines.support import layout


def convert(entries: Entries, root: Path, loaded: Params) -> None:
    """Make the trainings among these entries of dvc.lock depend on the held-out corpora, in place.

    If the clips are not here, they cannot be searched for copies. The entry then gets a command that
    no stage has. So the stage runs once the clips are here, and reuses its weights if none repeats.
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
