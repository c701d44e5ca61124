"""What an earlier release stored for one stage, as the functions that look for faults see it."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from pipelines.graph.registry import kind_of, schedules
from pipelines.graph.run import hashes
from pipelines.graph.stage_name import StageName
from pipelines.params import BaseTraining, Corpus, Params
from pipelines.runtime.dvc.lockfile import Entry


@dataclass(frozen=True)
class Stored:
    """The result of a stage, or the checkpoints of an interrupted training.

    Attributes:
        root: the workspace.
        loaded: its params.
        entry: the stage's entry of dvc.lock; empty for an interrupted training.
    """

    root: Path
    loaded: Params
    stage: StageName
    entry: Entry

    @property
    def name(self) -> str:
        """The stage's name, as in `train@tiny`."""
        return f"{self.stage.kind}@{self.stage.key}"

    @property
    def output(self) -> Path:
        """Its first output, which need not be on the disk."""
        return self.root / next(iter(hashes(self.entry, "outs")), "")

    @cached_property
    def recipe(self) -> BaseTraining | None:
        """The recipe by which it was trained; None if the stage trains nothing."""
        return schedules(self.loaded).get(self.name) if kind_of(self.name).schedules else None

    @property
    def corpus(self) -> Corpus | None:
        """The corpus whose footage it was made from; None if the stage reads no footage."""
        reads_footage = self.stage.kind in ("split", "ingest", "given")
        return self.loaded.corpora.get(self.stage.key) if reads_footage else None
