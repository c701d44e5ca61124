"""Recovers the held-out clips of a corpus whose file in `splits/` is lost."""

from __future__ import annotations

from pathlib import Path
from typing import cast

from pipelines.graph.registry import kind_writing
from pipelines.graph.run import Run
from pipelines.params import Footage, Split
from pipelines.runtime.dvc import lockfile
from pipelines.runtime.reuse.held_out import Choice, choice_in
from pipelines.runtime.reuse.workspace import FinishedWork
from pipelines.support import layout


def of_last_ingest(root: Path, name: str, pull: bool) -> list[Choice]:
    """Recover the held-out clips of the corpus `name` from its store, which dvc.lock records.

    This stands in for a file in `splits/` that was deleted or never committed. The result is a list
    of one choice. It is empty if the corpus was ingested without `hold_out`, or its manifest is not
    available. With `pull`, the manifest may come from the DVC remote.

    Raises:
        VSRError: dvc.lock is damaged, or with `pull` the remote fails.
    """
    run = Run.from_entry(lockfile.read(root).get(kind_writing(layout.HR).stage(name), {}))
    written = run.params.get("params.yaml", {}).get(f"corpora.{name}", {})
    if not written.get("hold_out"):
        return []
    clips = FinishedWork(root, pull=pull).contents.clips(run.output(layout.HR)) or {}
    ingested = {clip: cast(Split, stored.split) for clip, stored in clips.items()}
    return [choice_in(ingested, Footage.model_validate(written))] if ingested else []
