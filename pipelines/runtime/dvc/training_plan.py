"""Tells before a run which networks will be trained and why, and which are reused."""

from __future__ import annotations

from collections.abc import Collection
from contextlib import suppress
from dataclasses import replace
from functools import cache
from pathlib import Path

from pipelines.params import Params
from pipelines.priors import guides
from pipelines.runtime.dvc import finished, ingested, lineage
from pipelines.runtime.dvc.freshness import Freshness
from pipelines.runtime.dvc.history import History
from pipelines.runtime.dvc.plan import Graph, kind
from pipelines.runtime.dvc.stage_name import StageName
from pipelines.support import digests
from pipelines.support.errors import VSRError
from pipelines.support.notes import briefly
from pipelines.workspace import costs


def explain(
    root: Path, loaded: Params, graph: Graph, todo: Collection[str]
) -> tuple[list[str], set[str]]:
    """Return the lines that explain the trainings among the `todo` stages, and those reused."""
    trainings = sorted(stage for stage in costs.schedules(loaded) if stage in todo)
    if not trainings:
        return [], set()
    freshness = Freshness(root)
    history = History(root, pull=False)

    @cache
    def changed_clips(stage: str) -> list[str] | None:
        """The training clips that differ in all that a stage is made from; None if more may differ."""
        if kind(stage) in ("code", "source"):
            return []
        if stage not in freshness.entries or kind(stage) == "given" and stage in todo:
            return None
        if kind(stage) == "ingest" and not freshness.code_edit(stage):
            corpus = StageName(stage).key
            with suppress(VSRError):  # the stage reports it
                if freshness.reason(stage):
                    return ingested.changed_training_clips(root, corpus, loaded.corpora[corpus])
            return None if freshness.reason(stage) else []
        # A guide depends on all corpora, but holds only a prior and a prompt.
        if kind(stage) != "guide" and freshness.edit(stage) or not freshness.has_its_inputs(stage):
            return None
        found = [changed_clips(need) for need in graph[stage]]
        return None if None in found else sorted({clip for each in found for clip in each or ()})

    lines, new, reused = [], [], set()
    for stage in trainings:
        name = StageName(stage).key
        guided = (graph[need] for need in graph[stage] if kind(need) == "guide")
        pending = any(
            need in todo and kind(need) not in ("code", "guide")
            for need in graph[stage].union(*guided)
        )
        if not pending and (twin := _find(root, loaded, stage, history)):
            lines.append(
                f"Will be reused: {name} (the finished training of {twin.record['name']})."
            )
            reused.add(stage)
        elif stage not in freshness.entries:
            new.append(name)
        elif pending and (clips := changed_clips(stage)) is not None:
            if clips:
                lines.append(f"Will be retrained: {name} (its clips changed: {briefly(clips)}).")
            else:
                lines.append(f"Will be reused: {name} (none of its training clips changed).")
                reused.add(stage)
        elif pending and not freshness.edit(stage):
            reason = freshness.reason(stage) or "its inputs are made again"
            lines.append(
                f"Will be retrained only if its training clips or initial weights differ: {name} ({reason})."
            )
        else:
            lines.append(
                f"Will be retrained: {name} ({freshness.reason(stage) or 'its weights are not here'})."
            )
    if new:
        lines.append(f"Will be trained for the first time: {', '.join(new)}.")
    return lines, reused


def _find(root: Path, loaded: Params, name: str, history: History) -> finished.Training | None:
    """Call `finished.find_training` for a stage whose guide may not be written yet."""
    try:
        stage = lineage.planned(name, root, guides.FOLDER)
    except VSRError:  # an input is only on the remote
        return None
    hashes = dict(stage.hashes)
    for path in (path for path in hashes if path.startswith(guides.FOLDER)):
        content = guides.content(root, loaded, *guides.cell_of(path))
        hashes[path] = digests.md5(content)
        history.unwritten[hashes[path]] = content
    return finished.find_training(replace(stage, hashes=hashes), history)
