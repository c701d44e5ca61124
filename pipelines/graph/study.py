"""What a declaration needs to know in order to list its stages."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from pipelines.graph.stage_name import StageName
from pipelines.params import RENDERED, Embedded, FramesPrior, Params, Split
from pipelines.params.cells import Selection, prior_stages, select
from pipelines.support import layout


@dataclass(frozen=True)
class Study:
    """The params of a workspace, and the work that they ask for.

    Attributes:
        targets: the names of further stages to select.
        from_dvc: the corpora whose footage DVC itself provides, as after `dvc add`.
        unavailable: the corpora that cannot be ingested here, and never were.
    """

    loaded: Params
    targets: Collection[str] = ()
    from_dvc: Collection[str] = ()
    unavailable: Collection[str] = ()

    @cached_property
    def selection(self) -> Selection:
        """The cells, LR clips and priors to make."""
        return select(self.loaded, self.targets)

    @cached_property
    def priors(self) -> dict[str, FramesPrior]:
        """The prior and the frames of each selected stage that computes a prior."""
        possible = prior_stages(self.loaded)
        return {stage: possible[stage] for stage in self.selection.stores if stage in possible}

    def stores(self, kind: str) -> list[tuple[StageName, Split | None]]:
        """The selected stages of a kind that makes LR clips or priors.

        Each comes with the only split that it has to make, or None for all clips.
        """
        named = [(StageName(stage), split) for stage, split in self.selection.stores.items()]
        return [(stage, split) for stage, split in named if stage.kind == kind]

    def priors_on(self, method: str, corpus: str, degradation: str) -> list[str]:
        """The names of the priors that a method gets on a pair; none if one cannot exist there."""
        names = self.loaded.priors_for(method)
        for name in names:
            is_rendered = name == degradation == RENDERED
            if not is_rendered and (name, corpus, degradation) not in self._computed:
                return []
        return names

    @cached_property
    def _computed(self) -> set[tuple[str, str, str | None]]:
        return {(each.prior, each.corpus, each.degradation) for each in self.priors.values()}

    def footage(self, corpus: str) -> str:
        """The path on which the stages depend that read a corpus's footage."""
        if corpus in local_footage(self.loaded) and corpus not in self.from_dvc:
            return checksum_file(corpus).as_posix()
        return self.loaded.corpora[corpus].source


def local_footage(loaded: Params) -> dict[str, str]:
    """The `source` of each corpus that is neither embedded nor in a bucket, by the corpus's name."""
    return {
        name: corpus.source
        for name, corpus in loaded.corpora.items()
        if not isinstance(corpus, Embedded) and "://" not in corpus.source
    }


def checksum_file(corpus: str) -> Path:
    """The path of the file in a workspace that has the checksum of a corpus's footage."""
    return Path(layout.SOURCES, f"{corpus}.json")


def split_option(split: Split | None) -> str:
    """The end of the command of a stage that makes only this split; empty for all clips."""
    return f" --split {split}" if split else ""
