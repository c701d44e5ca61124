"""Generates the experiments that train one network of a comparison, within its budget."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from itertools import accumulate, pairwise
from typing import Any

from pipelines.params.comparisons import adjustments, data_sets, starts
from pipelines.params.comparisons.generated import shipped_methods
from pipelines.params.comparisons.rows import Row
from pipelines.params.comparisons.schema import PAPERS, VALIDATIONS
from pipelines.params.comparisons.table import Stage, table
from pipelines.params.methods import IN_STEP, Profile
from pipelines.params.priors import NO_PRIOR
from pipelines.params.training import Training
from pipelines.support.errors import VSRError

FINE_TUNING = 1 / 3
"""The factor on every method's learning rate when it starts from its shipped weights."""

_STEPS_BETWEEN_VALIDATIONS = 5000

_UNAUGMENTED: dict[str, Any] = {"upright": True, "mirror": False}
_UNAUGMENTED |= dict.fromkeys(("flips", "reverse", "intervals", "augment"))
"""The keys of a stage that reads stored latents, which cannot follow a change of their frames."""


def validation_spacing(steps: int, validations: int = VALIDATIONS) -> int:
    """The `validate_every` of a stage of so many steps, given the comparison's `validations`."""
    return min(_STEPS_BETWEEN_VALIDATIONS, -(-steps // validations))


def fine_tuning_rate(rate: float) -> float:
    """The learning rate that fine-tunes a network which was trained at `rate`."""
    return float(f"{rate * FINE_TUNING:.3g}")


@dataclass(frozen=True)
class Trainings:
    """The trainings of a row on the degradations `learnt`."""

    row: Row
    learnt: list[str]

    def add(
        self,
        name: str,
        seed: int,
        search: Mapping[str, Any] | None = None,
        replaced: Mapping[str, Any] | None = None,
    ) -> dict[str, dict[str, Any]]:
        """Add the experiments that train one network, and return their entries by name, in order.

        The last is called `name`, and only it is tested. All stages get the winner of the
        `search`, and the keys `replaced` in place of those of the budget and the row. The caller
        may complete the entries.

        Raises:
            VSRError: the method is unknown, has more stages than steps, or does not fit the
                comparison's clips, or a name is taken.
        """
        row, stages = self.row, self.row.needs.stages
        names = [*(f"{name}_stage{number}" for number in range(1, len(stages))), name]
        start = starts.first(row)
        entries = {}
        for index, stage in enumerate(stages):
            if index:
                start = starts.later(row, names[index - 1], stage, self.learnt)
            entry: dict[str, Any] = {
                "method": stage.method,
                "profile": row.profile_name(stage),
                "corpus": row.corpora,
                "degradation": self.learnt,
                "prior": row.priors(stage),
                "start": start,
                "seed": seed,
            }
            if names[index] != name:
                entry["tested_under"] = []
            if search:
                entry["search"] = search
            profile = row.profile(stage)
            recipe = profile.training
            if row.comparison.training != PAPERS or recipe is None:
                entry["training"] = self._within_budget(index, replaced or {})
            elif row.chosen.training:
                entry["training"] = row.chosen.training
            if row.comparison.training == PAPERS and recipe and recipe.degradation:
                entry["degradation"] = IN_STEP
            self._check_clips(entry, profile)
            entries[row.generated.add("experiments", names[index], entry)] = entry
        return entries

    def _check_clips(self, entry: dict[str, Any], profile: Profile) -> None:
        """Refuse an experiment that needs stored LR clips and has none, or the reverse.

        The checks of experiments would advise to change its `degradation`, which no file has.
        """
        word, keys = self.row.chosen.row, entry.get("training", {})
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

    @property
    def budget(self) -> dict[str, Any]:
        """The keys of a recipe that all rows share, unless they stand apart."""
        return self._common_budget({})

    def _common_budget(self, own: Mapping[str, Any]) -> dict[str, Any]:
        """Like `budget`, with a method's `own` keys in place of the size's."""
        comparison = self.row.comparison
        keys = table().budgets[comparison.size] | dict(own)
        if comparison.conventions and comparison.size in table().precisions:
            keys["precision"] = table().precisions[comparison.size]
        return data_sets.fitted(keys, self.row.data_sets) | comparison.common_keys

    def _own_budget(self, stage: Stage) -> dict[str, Any]:
        """The budget of a stage of a row that stands apart. Its `iterations` are those of all stages.

        They are the steps of its recipes if the comparison has its default steps, and change in
        proportion to those.
        """
        row, stages = self.row, self.row.needs.stages
        recipe = self._recipe(stage)
        keys = self._common_budget({name: getattr(recipe, name) for name in row.needs.own_budget})
        if type(keys["iterations"]) is int and keys["iterations"] > 0:  # else it is refused
            share = keys["iterations"] / table().budgets[row.comparison.size]["iterations"]
            steps = sum(self._recipe(each).iterations for each in stages)
            keys["iterations"] = max(len(stages), round(share * steps))
        return keys | _UNAUGMENTED if stage.from_latents else keys

    def _recipe(self, stage: Stage) -> Training:
        """The recipe of a stage's profile, or for a profile without any the default one."""
        default = table().budgets[self.row.comparison.size] | self._default_recipe
        return self.row.profile(stage).training or Training(**default, validate_every=1)

    @property
    def _default_recipe(self) -> dict[str, Any]:
        """The keys beside the budget's for a network without a recipe."""
        comparison = self.row.comparison
        return table().default_recipes[comparison.size if comparison.conventions else "small"]

    def _within_budget(self, index: int, replaced: Mapping[str, Any]) -> dict[str, Any]:
        """The keys that fit the recipe of a stage to the comparison's budget."""
        row, comparison = self.row, self.row.comparison
        stage = row.needs.stages[index]
        profile = row.profile(stage)
        keys = self._own_budget(stage) if row.stands_apart else self.budget
        if starts.is_fine_tuned(row):
            keys.setdefault("rate", fine_tuning_rate(self._recipe(stage).rate))
        if profile.training:
            keys = {name: value for name, value in keys.items() if name not in stage.keeps}
        elif "clip_length" in stage.keeps and profile.network:
            keys["clip_length"] = profile.network.frames
        keys |= stage.training | row.chosen.training
        first, end = self._steps(replaced.get("iterations", keys["iterations"]))[index]
        keys["iterations"] = end - first
        # A point is adjusted like the full training, which gets only the winner's values.
        if self._has_published_recipe(stage):
            keys = adjustments.for_budget(self._recipe(stage), keys) | keys
        keys |= {**replaced, "iterations": end - first}
        match keys.get("periods"):
            case [dict() as only] if len(row.needs.stages) > 1:  # each stage has its own cosine
                keys["periods"] = [only | {"iterations": end - first}]
        if first:
            keys["samples_after"] = first
        if profile.training is None:
            keys = self._default_recipe | keys
        spacing = validation_spacing(end - first, comparison.validations)
        return {"validate_every": spacing, **keys}

    def _has_published_recipe(self, stage: Stage) -> bool:
        """Whether the recipe of a stage is a paper's, and so is adjusted to the budget.

        A user's own recipe is taken as it is written.
        """
        comparison, profile = self.row.comparison, self.row.profile(stage)
        if comparison.size != "published" or not comparison.conventions:
            return False
        of_papers = ("published", "video")  # RDG's recipe for video is its paper's too
        is_ours = stage.method in shipped_methods() and stage.profile in of_papers
        return is_ours or profile.training is None or bool(profile.as_published)

    def _steps(self, total: object) -> list[tuple[int, int]]:
        """Divide the budget's steps among the stages; return where each begins and ends."""
        shares = [stage.share for stage in self.row.needs.stages]
        if not isinstance(total, int) or total < len(shares):
            raise VSRError(
                f"`iterations` is {total!r}: set it to a whole number of at least {len(shares)}."
            )
        bounds = [0]
        for index, reached in enumerate(accumulate(shares), 1):
            latest = total - (len(shares) - index)  # each later stage needs a step
            bounds.append(min(latest, max(bounds[-1] + 1, round(total * reached / sum(shares)))))
        return list(pairwise(bounds))
