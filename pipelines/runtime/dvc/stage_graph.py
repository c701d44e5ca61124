"""The graph of DVC's stages, and which of them are outdated."""

from __future__ import annotations

import os
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

from pipelines import params
from pipelines.clips.datasets.locations import how_to_get
from pipelines.graph.kind import Unit
from pipelines.graph.registry import kind_of, kind_writing
from pipelines.graph.stage_name import StageName
from pipelines.graph.study import checksum_file
from pipelines.runtime.dvc import cells_file, dvc_lock
from pipelines.support import layout
from pipelines.support.errors import VSRError

if TYPE_CHECKING:
    from dvc.stage import PipelineStage

Graph = Mapping[str, set[str]]
"""The stages that each stage depends on."""


def is_refreshed(stage: str) -> bool:
    """Whether DVC may report a stage as always changed.

    `vsr repro` refreshes the outputs of such a stage beforehand, so a real change adds another
    reason.
    """
    return kind_of(stage).writes(layout.CODE) or kind_of(stage).always_changed is not None


class StageGraph:
    """The stages of a DVC repository, read once. `needs` maps each to its direct dependencies.

    Raises:
        VSRError: this is not a DVC repository, or its dvc.yaml, params.yaml or dvc.lock cannot be
            read.
    """

    def __init__(self, root: Path) -> None:
        from dvc.repo import Repo

        from pipelines.runtime.shortcuts import dvc_params

        dvc_params.install()
        self._root = root
        if cells_file.is_used(root):
            cells_file.refresh(root, params.load(root / "params.yaml"))
        with self._translate_errors():
            self._repo = Repo(str(root), _wait_for_lock=True)  # waits for other commands of DVC
            index = self._repo.index
            self._stages = {_name(stage): stage for stage in index.stages}
            self.needs = {
                _name(stage): {*map(_name, index.graph.successors(stage))} for stage in index.graph
            }

    def stage(self, name: str) -> PipelineStage:
        """DVC's stage of that name."""
        return self._stages[name]

    def changed(self, names: Collection[str]) -> set[str]:
        """Those of the named stages whose own dependencies or outputs changed since their last run.

        Raises:
            VSRError: DVC cannot compare them.
        """
        stages = {name: self._stages[name] for name in names}
        with self._translate_errors(), dvc_lock.hold(self._repo):
            reasons = {
                name: stage.status().get(stage.addressing, []) for name, stage in stages.items()
            }
        return {
            name
            for name, changes in reasons.items()
            if changes and not (changes == ["always changed"] and is_refreshed(name))
        }

    def check_inputs(self, names: Collection[str]) -> None:
        """Check that the stages' inputs that no stage produces, such as a corpus's footage, exist.

        Raises:
            VSRError: some are missing; the message has one line for each.
        """
        messages: dict[str, str] = {}
        for name, path in self._find_missing(names):
            messages.setdefault(
                path, f"{name} needs {path}, which does not exist: {how_to_get(path)}."
            )
        if messages:
            raise VSRError("\nerror: ".join(messages.values()))

    def missing_inputs(self, names: Collection[str]) -> dict[str, str]:
        """Map each stage that lacks an input, such as footage, to a message on how to get it."""
        return {
            name: f"{path} does not exist: {how_to_get(path)}"
            for name, path in self._find_missing(names)
        }

    def _find_missing(self, names: Collection[str]) -> Iterator[tuple[str, str]]:
        """Yield (stage, path) for each local input that does not exist and that no stage writes."""
        outputs: set[Path] = set()
        for stage in self._stages.values():
            outputs.update(Path(out.fs_path) for out in stage.outs)
        output_parents: set[Path] = set()
        for output in outputs:
            output_parents.update(output.parents)
        for name in sorted(names, key=lambda name: (not kind_of(name).writes(layout.HR), name)):
            if footage := self._missing_footage(name):
                yield name, footage
            for needed in self._stages[name].deps:
                path = Path(needed.fs_path)
                contains_output = path in output_parents
                is_in_output = not outputs.isdisjoint((path, *path.parents))
                will_be_written = contains_output or is_in_output
                if needed.protocol == "local" and not will_be_written and not path.exists():
                    yield name, str(needed.def_path)

    def _missing_footage(self, name: str) -> str | None:
        """The path of the footage that a stage reads through a checksum file, if it is missing."""
        stage, kind = StageName(name), kind_of(name)
        has_checksum = kind_writing(layout.SOURCES).stage(stage.key) in self._stages
        reads_frames = kind.unit is Unit.FOOTAGE
        if not has_checksum or not (kind.writes(layout.SOURCES) or reads_frames):
            return None
        corpus = params.load(self._root / "params.yaml").corpora[stage.key]
        if (self._root / corpus.source).exists():
            return None
        if not (self._root / checksum_file(stage.key)).is_file():
            return corpus.source
        has_lr = isinstance(corpus, params.Pairs | params.Unpaired)
        reads = kind.writes(layout.HR) or (reads_frames and has_lr)
        return corpus.source if reads and self.changed([name]) else None

    def close(self) -> None:
        """Release the files that DVC holds open."""
        self._repo.close()

    @property
    def has_remote(self) -> bool:
        """Whether a DVC remote is configured."""
        return bool(self._repo.config["remote"])

    @contextmanager
    def _translate_errors(self) -> Iterator[None]:
        """Turn errors of DVC into a `VSRError`."""
        from dvc.exceptions import DvcException, NotDvcRepoError

        try:
            yield
        except NotDvcRepoError as error:
            raise VSRError(
                f"{self._root} is not a DVC repository: run `dvc init` there."
            ) from error
        except (DvcException, OSError) as error:
            home = os.path.expanduser("~")
            advice = (
                ""
                if os.path.isdir(home)
                else f"; set HOME, which is {home}, to a folder that you own"
            )
            raise VSRError(
                f"DVC cannot read the stages of {self._root}: "
                f"{' '.join(str(error).split())}{advice}."
            ) from error


def _name(stage: PipelineStage) -> str:
    """A stage's name in dvc.yaml, or its DVC address if it comes from a .dvc file."""
    return str(getattr(stage, "name", None) or stage.addressing)
