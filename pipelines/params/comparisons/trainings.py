"""Generates the experiments that train one method of a comparison."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property
from itertools import accumulate, pairwise
from pathlib import Path
from typing import Any

from pipelines.params.comparisons.generated import Generated
from pipelines.params.comparisons.schema import PAPERS, ComparedMethod, Comparison
from pipelines.params.comparisons.table import Needs, Stage, table
from pipelines.params.methods import IN_STEP, SCRATCH, Profile
from pipelines.params.priors import NO_PRIOR, names_in
from pipelines.support import checkout
from pipelines.support.errors import VSRError, unknown

FINE_TUNING = 1 / 3
"""The factor on every method's learning rate when it starts from its shipped weights."""

_STEPS_BETWEEN_VALIDATIONS = 5000
_LEAST_VALIDATIONS = 2


def validation_spacing(steps: int) -> int:
    """The `validate_every` that a comparison gives a stage of so many steps by default."""
    return min(_STEPS_BETWEEN_VALIDATIONS, -(-steps // _LEAST_VALIDATIONS))


@dataclass(frozen=True)
class Trainings:
    """The trainings of one method in a comparison.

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

    def add(self, name: str, learnt: list[str], tested: list[str], seed: int) -> list[str]:
        """Add the experiments that train one network, and return their names in order.

        The last is called `name`. It is tested under the degradations `tested`.

        Raises:
            VSRError: the method is unknown, has more stages than steps, or does not fit the
                comparison's clips, or a name is taken.
        """
        stages = self._needs.stages
        names = [*(f"{name}_stage{number}" for number in range(1, len(stages))), name]
        start = self._first_start()
        for index, stage in enumerate(stages):
            entry: dict[str, Any] = {
                "method": stage.method,
                "profile": stage.profile,
                "corpus": self.corpora,
                "degradation": learnt,
                "prior": self._priors(stage),
                "start": self._later_start(names[index - 1], stage, learnt) if index else start,
                "seed": seed,
            }
            if names[index] != name:
                entry["tested_under"] = []
            elif self.comparison.train == "each":  # else other suites may test it under more
                entry["tested_under"] = tested
            profile = self.generated.profile(stage.method, stage.profile)
            recipe = profile.training
            if self.comparison.training != PAPERS or recipe is None:
                entry["training"] = self._within_budget(index)
            elif self.chosen.training:
                entry["training"] = self.chosen.training
            if self.comparison.training == PAPERS and recipe and recipe.degradation:
                entry["degradation"] = IN_STEP
            self._check_clips(entry, profile)
            self.generated.add("experiments", names[index], entry)
        return names

    def _check_clips(self, entry: dict[str, Any], profile: Profile) -> None:
        """Refuse an experiment that needs stored LR clips and has none, or the reverse.

        The checks of experiments would advise to change its `degradation`, which no file has.
        """
        word, keys = self.chosen.method, entry.get("training", {})
        if entry["degradation"] == IN_STEP:
            if entry["prior"] != NO_PRIOR:
                raise VSRError(
                    f"{word}: its paper's recipe stores no LR clips to compute a prior of: remove "
                    "`training: papers`, or leave that method out."
                )
        elif keys.get("degradation") is not None:
            raise VSRError(
                f"{word}: a comparison trains on stored LR clips: remove `degradation` from "
                "`training`, and list a recipe with those steps under `degradations`."
            )
        elif profile.adaptation and not keys.get(
            "drop_frames", profile.training and profile.training.drop_frames
        ):
            raise VSRError(
                f"{word}: its profile adapts the network to every clip, which it cannot learn from "
                "stored LR clips: choose a `profile` without `adaptation`, or leave that method out."
            )

    @cached_property
    def _needs(self) -> Needs:
        """The stages, priors and initial checkpoint of the method at the comparison's size."""
        word, profile = self.chosen.method, self.chosen.profile
        if word in table().methods and profile is None:
            needs: Needs = getattr(table().methods[word], self.comparison.size)
            return needs
        profiles = self.generated.written.methods.get(word)
        if profiles:
            size = self.comparison.size
            profile = profile or (size if size in profiles else next(iter(profiles)))
            if profile not in profiles:
                raise unknown(f"profile of {word}", profile, profiles)
            network = profiles[profile].network
            keeps = ["clip_length"] if network and network.takes == "window" else []
            return Needs(stages=[Stage(method=word, profile=profile, keeps=keeps)])
        own = [file.stem for file in (self.root / checkout.NETWORKS).glob("[!_]*.py")]
        if word not in own and word in table().methods:
            raise self._no_profile(word, str(profile))
        if word not in own:
            raise unknown("method", word, [*table().methods, *own])
        self.generated.entries["methods", word, "compared"] = {}
        return Needs(stages=[Stage(method=word, profile="compared")])

    def _no_profile(self, word: str, profile: str) -> VSRError:
        """The error for a `profile` beside the word of a paper, whose network has another name."""
        needs: Needs = getattr(table().methods[word], self.comparison.size)
        network = needs.stages[-1].method
        advice = "remove `profile`"
        found = self.generated.written.methods.get(network, {}).get(profile)
        groups = found.training.groups if found and found.training else []
        # Under the name of its network, a method gets neither priors nor pretrained parts.
        if found and not needs.prior and not any(each.frozen or not each.rate for each in groups):
            advice += f", or name its network, as in {{method: {network}, profile: {profile}}}"
        return VSRError(f"{word} brings its own profile: {advice}.")

    @property
    def _shipped(self) -> str | None:
        """The name of the shipped weights that it starts from, if any."""
        return self._needs.weights if self.comparison.start == "shipped" else None

    def _priors(self, stage: Stage) -> str | list[str]:
        if stage.method != self._needs.stages[-1].method:
            return NO_PRIOR
        names = self._needs.prior if self.chosen.prior is None else names_in(self.chosen.prior)
        priors = [self.generated.prior(name, self.comparison.size) for name in names]
        return priors if len(priors) > 1 else next(iter(priors), NO_PRIOR)

    def _first_start(self) -> str:
        """Add the initial checkpoint of the first stage, and return its name."""
        entry: dict[str, Any]
        if self._shipped:
            last = self._needs.stages[-1]
            options = self.generated.profile(last.method, last.profile).options
            entry = {"network": last.method, "options": options, "weights": self._shipped}
            name = f"{self.key}_{self.chosen.method}_start"
        elif (part := self._needs.part) is None or part in self.generated.written.starts:
            return part or SCRATCH
        else:
            entry, name = table().parts[part], f"{self.key}_{part}"
            if "weights" in entry and self.comparison.start == SCRATCH:
                raise VSRError(
                    f"{self.chosen.method} builds on the pretrained part {part}, and so cannot begin "
                    "with random weights: remove `start`, or leave that method out."
                )
        return self.generated.add("starts", name, {**entry, "corpus": self.corpora[0]})

    def _later_start(self, before: str, stage: Stage, learnt: list[str]) -> str:
        """Add what a later stage starts from, given the stage `before`, and return its name."""
        if self._shipped:  # it has the modules that the stage before lacks
            entry = {"first": self._first_start(), "second": before}
            return self.generated.add("joins", f"{before}_joined", entry)
        has_one_pair = len(self.corpora) == len(learnt) == 1
        # Stored latents cannot be flipped, so on a common budget the stage samples them itself.
        if stage.from_latents and has_one_pair and self.comparison.training == PAPERS:
            entry = {"start": before, "corpus": self.corpora[0], "degradation": learnt[0]}
            return self.generated.add("latents", f"{before}_latents", entry)
        return before

    def _within_budget(self, index: int) -> dict[str, Any]:
        """The keys that fit the recipe of a stage to the comparison's budget."""
        stage = self._needs.stages[index]
        profile = self.generated.profile(stage.method, stage.profile)
        common = self.comparison.training if isinstance(self.comparison.training, dict) else {}
        keys = {**table().budgets[self.comparison.size], **common}
        if profile.training is None:
            keys = table().default_recipe | keys
            if "clip_length" in stage.keeps and profile.network:
                keys["clip_length"] = profile.network.frames
        else:
            keys = {name: value for name, value in keys.items() if name not in stage.keeps}
            if self._shipped:
                keys.setdefault("rate", float(f"{profile.training.rate * FINE_TUNING:.3g}"))
        keys |= stage.training | self.chosen.training
        first, end = self._steps(keys["iterations"])[index]
        keys["iterations"] = end - first
        if first:
            keys["samples_after"] = first
        return {"validate_every": validation_spacing(end - first), **keys}

    def _steps(self, total: object) -> list[tuple[int, int]]:
        """Divide the budget's steps among the stages; return where each begins and ends."""
        shares = [stage.share for stage in self._needs.stages]
        if not isinstance(total, int) or total < len(shares):
            raise VSRError(
                f"`iterations` is {total!r}: set it to a whole number of at least {len(shares)}."
            )
        bounds = [0]
        for index, reached in enumerate(accumulate(shares), 1):
            latest = total - (len(shares) - index)  # each later stage needs a step
            bounds.append(min(latest, max(bounds[-1] + 1, round(total * reached / sum(shares)))))
        return list(pairwise(bounds))
