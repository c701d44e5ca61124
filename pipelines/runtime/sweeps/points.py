"""A point of a sweep: its values, the trainings that they vary, and advice on comparing them."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass

from pipelines.graph.registry import all_kinds, creates_by_training
from pipelines.graph.stage_name import StageName
from pipelines.params import Params
from pipelines.params.splits import splits
from pipelines.runtime.sweeps.overrides import key_of

VARIABLE = "DVC_EXP_POINT_OF_VSR"
"""The environment variable in which a `Point` travels through DVC's queue, as JSON."""


@dataclass(frozen=True)
class Point:
    """One experiment of `dvc exp run --set-param`.

    Args:
        name: DVC's name for it, such as `rate-2`.
        values: what `--set-param` gave each dotted key.
        targets: the stages that it runs, with their dependencies; empty for all.
    """

    name: str
    values: dict[str, str]
    targets: list[str]

    @classmethod
    def of(cls, name: str, overrides: Iterable[str], targets: Iterable[str]) -> Point:
        """Make a point from DVC's arguments, which may name a stage as `dvc.yaml:STAGE`."""
        values = {key_of(override): override.partition("=")[2] for override in overrides}
        return cls(name, values, [target.rpartition(":")[2] for target in targets])

    @classmethod
    def from_environment(cls, environment: Mapping[str, str]) -> Point | None:
        """Read the point of a running experiment; None if it sets no param."""
        return cls(**json.loads(environment[VARIABLE])) if VARIABLE in environment else None

    def to_json(self) -> str:
        """The value of `VARIABLE` for this point."""
        return json.dumps(asdict(self))

    @property
    def sweep(self) -> str:
        """The name of the sweep that this point belongs to.

        DVC numbers the points of `--name rate` as `rate-1`, `rate-2` and so on, which gives `rate`.
        If the point's name has no such number, the last parts of the swept keys are joined by `-`.
        """
        numbered = re.fullmatch(r"(.+)-\d+", self.name)
        if numbered:
            return numbered[1]
        return "-".join(key.rpartition(".")[2] for key in self.values)

    def experiments(self, loaded: Params) -> list[str]:
        """The names of the entries of `experiments` whose trainings the sweep compares.

        If the point has `train@` targets, these name them. Otherwise they are the experiments whose
        entry, profile or comparison has a swept key. If no experiment has one, the key belongs to
        an earlier stage, such as a degradation, and all experiments count.
        """
        named = [StageName(stage).key for stage in self.targets if creates_by_training(stage)]
        trained = [name for name in named if name in loaded.experiments]
        if trained:
            return trained
        for name, entry in loaded.experiments.items():
            prefixes = [f"experiments.{name}.", f"{entry.method}.{entry.profile}."]
            if name in loaded.compared:
                prefixes.append(f"comparisons.{loaded.compared[name].comparison}.")
            if any(key.startswith(tuple(prefixes)) for key in self.values):
                trained.append(name)
        return trained or list(loaded.experiments)

    def advice(self, loaded: Params) -> list[str]:
        """Warnings for the person who queues the point, if test clips would decide the sweep."""
        experiments = self.experiments(loaded)
        warnings = without_validation(loaded, experiments)
        if experiments and not self.targets:
            training = next(filter(creates_by_training, all_kinds()))
            warnings.append(
                "this sweep also scores the test clips, on which nothing should be chosen: to stop "
                f"after the training, add {training}@{experiments[0]} to the command."
            )
        return warnings


def without_validation(loaded: Params, experiments: Sequence[str]) -> list[str]:
    """Return warnings about those `experiments` that get no validation score to be chosen by.

    There is one warning for each corpus that lacks validation clips, and it says how to add some.
    """
    lacking: dict[str, list[str]] = {}
    for name in experiments:
        entry = loaded.experiments[name]
        training = entry.training(loaded.profile_of(name))
        if training is None or training.selects:  # such a recipe holds out training clips itself
            continue
        for corpus in entry.corpora:
            if "validation" not in splits(loaded.corpora[corpus]):
                lacking.setdefault(corpus, []).append(name)
    return [_how_to_validate(loaded, corpus, names) for corpus, names in lacking.items()]


def _how_to_validate(loaded: Params, corpus: str, experiments: Sequence[str]) -> str:
    remedy = "set `keep: best` in the recipe, which holds out some training clips"
    if hasattr(loaded.corpora[corpus], "hold_out"):
        remedy = f"add `hold_out: {{validation: 2}}` to corpora.{corpus}, or {remedy}"
    return (
        f"the corpus {corpus} has no validation clips, so there is no score to choose "
        f"{', '.join(experiments)} by: {remedy}."
    )
