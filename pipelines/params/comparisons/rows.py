"""Finds the networks, profiles and priors that one row of a comparison is trained with."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from pipelines.params.comparisons import data_sets, networks
from pipelines.params.comparisons.generated import Generated
from pipelines.params.comparisons.schema import PAPERS, ComparedMethod, Comparison
from pipelines.params.comparisons.table import DataSet, Needs, Stage, table
from pipelines.params.methods import SCRATCH, Profile
from pipelines.params.priors import NO_PRIOR, names_in
from pipelines.support import checkout
from pipelines.support.errors import VSRError, unknown


@dataclass(frozen=True)
class Row:
    """One item of a comparison's `methods`.

    Attributes:
        key: the name of the comparison.
        corpora: those to train on.
        root: the workspace, which may have the user's networks.
    """

    key: str
    comparison: Comparison
    chosen: ComparedMethod
    corpora: list[str]
    generated: Generated
    root: Path

    @property
    def title(self) -> str:
        """Its name in tables and figures."""
        paper = table().methods.get(self.chosen.method)
        title = paper.title if paper else self.chosen.method
        if self.chosen.row != self.chosen.method:
            title += f" ({self.chosen.row})"
        return self.chosen.title or title

    @property
    def note(self) -> str | None:
        """What a reader of the table must know about the method, if anything."""
        if self.stands_apart:
            return "fine-tunes a large pretrained model, on a budget of its own"
        paper = table().methods.get(self.chosen.method)
        return paper.note if paper else None

    @property
    def start(self) -> str:
        """The `start` that it asks for: its own, or else the comparison's."""
        return self.chosen.start or self.comparison.start

    @property
    def stands_apart(self) -> bool:
        """Whether it has a budget like its paper's, while the other rows have a common one."""
        comparison = self.comparison
        has_common_budget = comparison.training != PAPERS
        return bool(self.needs.own_budget) and comparison.conventions and has_common_budget

    @property
    def data_sets(self) -> list[DataSet]:
        """The conventions of each corpus that it is trained on."""
        return [data_sets.of(name, self.comparison, self.generated) for name in self.corpora]

    @cached_property
    def needs(self) -> Needs:
        """The stages, priors and initial checkpoint of the method at the comparison's size.

        Raises:
            VSRError: the method or its profile is unknown.
        """
        needs = self._usual_needs()
        if self.comparison.size == "small" or self.chosen.profile or len(self.corpora) > 1:
            return needs
        stages = [self._on_data_set(stage, needs.keeps_profiles) for stage in needs.stages]
        return needs.model_copy(update={"stages": stages})

    def _usual_needs(self) -> Needs:
        """Like `needs`, on a corpus for which the papers have no profiles of their own."""
        word, profile = self.chosen.method, self.chosen.profile
        if word in table().methods and profile is None:
            needs: Needs = getattr(table().methods[word], self.comparison.size)
            return needs.of_generation(self.comparison.generation)
        if self.generated.written.methods.get(word):
            return self._needs_of_network()
        own = [file.stem for file in (self.root / checkout.NETWORKS).glob("[!_]*.py")]
        if word not in own and word in table().methods:
            raise self._no_profile(word, str(profile))
        if word not in own:
            raise unknown("method", word, [*table().methods, *own])
        self.generated.entries["methods", word, "compared"] = {}
        return Needs(stages=[Stage(method=word, profile="compared")])

    def _needs_of_network(self) -> Needs:
        """The needs of a method of recipes/methods.yaml."""
        chosen, comparison = self.chosen, self.comparison
        needs = networks.in_table(chosen, comparison.size) if comparison.conventions else None
        if needs is None:
            profiles = self.generated.written.methods[chosen.method]
            usual = comparison.size if comparison.size in profiles else next(iter(profiles))
            name = chosen.profile or usual
            if name not in profiles:
                raise unknown(f"profile of {chosen.method}", name, profiles)
            needs = Needs(stages=[networks.stage_of(chosen, name, profiles[name])])
            is_from_scratch = self.start == SCRATCH
            if comparison.size == "published" and comparison.conventions and not is_from_scratch:
                parts = networks.parts_of(chosen.method, profiles[name])
                return needs.model_copy(update={"parts": parts})
            return needs
        return needs.of_generation(comparison.generation)

    def _on_data_set(self, stage: Stage, keeps_profile: bool) -> Stage:
        """A stage as its paper trains it on the only corpus, if it has a profile for that."""
        variant = self.data_sets[0].profile
        name = variant if stage.profile == "published" else f"{variant}_{stage.profile}"
        profile = self.generated.written.methods.get(stage.method, {}).get(name or "")
        if variant is None or profile is None:
            return stage
        changes: dict[str, object] = {} if keeps_profile else {"profile": name}
        is_mirrored = profile.training and profile.training.mirror
        if is_mirrored and "mirror" not in self.comparison.common_keys:
            changes["training"] = stage.training | {"mirror": True}
        return stage.model_copy(update=changes)

    def _no_profile(self, word: str, profile: str) -> VSRError:
        """The error for a `profile` beside the word of a paper, whose network has another name."""
        needs: Needs = getattr(table().methods[word], self.comparison.size)
        network = needs.stages[-1].method
        advice = "remove `profile`"
        found = self.generated.written.methods.get(network, {}).get(profile)
        groups = found.training.groups if found and found.training else []
        # With a `profile`, a network gets no priors, and not always its pretrained parts.
        if found and not needs.prior and not any(each.frozen or not each.rate for each in groups):
            advice += f", or name its network, as in {{method: {network}, profile: {profile}}}"
        return VSRError(f"{word} brings its own profile: {advice}.")

    def profile(self, stage: Stage) -> Profile:
        """The profile of a stage, without the row's `options`."""
        return self.generated.profile(stage.method, stage.profile)

    def profile_name(self, stage: Stage) -> str:
        """The name of the profile that a stage trains. One with the row's `options` is added."""
        profile = self.profile(stage)
        if not self.chosen.options or not self._trains_its_network(stage):
            return stage.profile
        entry = profile.model_dump(mode="json", exclude_defaults=True)
        entry["options"] = profile.options | self.chosen.options
        name = f"{stage.profile}_{self.key}_{self.chosen.row}"
        if name in self.generated.written.methods.get(stage.method, {}):
            raise VSRError(
                f"it generates the profile {stage.method}.{name}, and that name is taken: rename one."
            )
        self.generated.entries["methods", stage.method, name] = entry
        return name

    def priors(self, stage: Stage) -> str | list[str]:
        """Add the priors of a stage, and return its `prior`."""
        if not self._trains_its_network(stage):
            return NO_PRIOR
        names = self.needs.prior if self.chosen.prior is None else names_in(self.chosen.prior)
        priors = [self.generated.prior(name, self.comparison.size) for name in names]
        return priors if len(priors) > 1 else next(iter(priors), NO_PRIOR)

    def _trains_its_network(self, stage: Stage) -> bool:
        """Whether a stage trains the tested network, and not another that it will start from."""
        return stage.method == self.needs.stages[-1].method
