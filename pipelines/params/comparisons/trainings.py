"""Generates the experiments that train one network of a comparison, within its budget."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from itertools import accumulate, pairwise
from typing import Any

from pipelines.params.comparisons import starts
from pipelines.params.comparisons.rows import Row
from pipelines.params.comparisons.schema import PAPERS, VALIDATIONS
from pipelines.params.comparisons.table import table
from pipelines.params.methods import IN_STEP, Profile
from pipelines.params.priors import NO_PRIOR
from pipelines.support.errors import VSRError

FINE_TUNING = 1 / 3
"""The factor on every method's learning rate when it starts from its shipped weights."""

_STEPS_BETWEEN_VALIDATIONS = 5000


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
        """The keys of a recipe that all rows share."""
        comparison = self.row.comparison
        return table().budgets[comparison.size] | comparison.common_keys

    def _within_budget(self, index: int, replaced: Mapping[str, Any]) -> dict[str, Any]:
        """The keys that fit the recipe of a stage to the comparison's budget."""
        stage = self.row.needs.stages[index]
        profile = self.row.profile(stage)
        keys = self.budget
        if starts.is_fine_tuned(self.row):
            rate = profile.training.rate if profile.training else table().default_recipe["rate"]
            keys.setdefault("rate", fine_tuning_rate(rate))
        if profile.training is None:
            keys = table().default_recipe | keys
            if "clip_length" in stage.keeps and profile.network:
                keys["clip_length"] = profile.network.frames
        else:
            keys = {name: value for name, value in keys.items() if name not in stage.keeps}
        keys |= stage.training | self.row.chosen.training | dict(replaced)
        first, end = self._steps(keys["iterations"])[index]
        keys["iterations"] = end - first
        if first:
            keys["samples_after"] = first
        spacing = validation_spacing(end - first, self.row.comparison.validations)
        return {"validate_every": spacing, **keys}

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
