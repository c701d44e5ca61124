"""The schema of an entry of `comparisons`, and the description of the rows that it becomes."""

from __future__ import annotations

import re
from dataclasses import dataclass
from itertools import product
from typing import Annotated, Any, Literal, Self

from pydantic import AfterValidator, BeforeValidator, Field, PositiveInt, model_validator

from pipelines.params.base import Name, Names, OneOrMore, Seed, Strict, _check_unique, as_list
from pipelines.params.priors import PriorNames
from pipelines.params.yaml_files import WITH_EXPONENT

Size = Literal["small", "published"]

PAPERS = "papers"
"""The `training` of a comparison in which each method has its paper's own recipe."""

SHIPPED = "shipped"
"""The `start` of a method that begins with the weights that come with it."""

PRETRAINED = "pretrained"
"""The `start` of a row that is first trained like the shipped weights."""

VALIDATIONS = 8
"""How often a stage is validated by default. That is enough to tell whether it still improves."""

STEPS = "iterations"
"""The key of `tune` that is not searched, but sets the length of the points."""

_NOT_TUNED = {"seed", "samples_after", "periods", "inherits", "degradation", "keep", "patience"}
_NOT_TUNED |= {"validate_by", "validate_every", "validate_on"}
"""The keys of a recipe that the points of a search must share, for their scores to be comparable."""


class ComparedMethod(Strict):
    """A row of a comparison with settings of its own. Without any, the method's name will do."""

    method: Name
    """One of the words listed under `methods` of the comparison."""
    name: Name | None = None
    """The name of the row, which a second row of one method needs. Its experiment is
    `<comparison>_<name>`, and a claim can name it."""
    options: dict[str, Any] = {}
    """Arguments of the network's class that replace those of its profile. If its shipped weights
    then have other shapes, it is refused, unless it has another `start`."""
    start: Name | None = None
    """Its initial checkpoint, in place of the comparison's: `scratch`, `shipped`, an entry of
    `starts`, an experiment, or the name of published weights. With `pretrained`, it first gets the
    corpus, the search and the training that made the shipped weights."""
    profile: Name | None = None
    """For a method that is not one of the nine, the profile with its options, losses and learning
    rate. By default it is the one named like the size, or else the first. A row that names one has
    no earlier stages."""
    prior: PriorNames | None = None
    """The priors that it reads. The nine methods have theirs already."""
    training: dict[str, Any] = {}
    """Keys of a training recipe for this method alone, such as `rate`. They are not tuned."""
    title: str | None = None
    """Its name in tables and figures, such as `Ours`. Changing it trains nothing again."""

    @property
    def row(self) -> str:
        """What identifies it in its comparison: its `name`, or else its `method`."""
        return self.name or self.method


def _as_entry(method: object) -> object:
    return {"method": method} if isinstance(method, str) else method


def _check_each_once(methods: list[ComparedMethod]) -> list[ComparedMethod]:
    try:
        _check_unique([each.row for each in methods])
    except ValueError as error:
        raise ValueError(f"{error}, or give it another `name`") from error
    return methods


def _as_number(value: object) -> object:
    """Read `1e-3` as a number, since only numbers can lie at the edge of a search."""
    return float(value) if isinstance(value, str) and WITH_EXPONENT.fullmatch(value) else value


def _check_tune(tune: dict[str, Any]) -> dict[str, Any]:
    for key, values in tune.items():
        if key == STEPS:
            if type(values) is not int or values < 1:
                raise ValueError(f"`{STEPS}` is the length of each point: set it to one number")
        elif not re.fullmatch("[a-z0-9_]+", key):  # it becomes a part of the points' names
            raise ValueError(
                f"`{key}` is no key of a recipe: list whole values of one, such as `rate` or "
                "`optimiser`"
            )
        elif key in _NOT_TUNED:
            raise ValueError(f"`{key}` cannot be tuned: remove it")
        elif not isinstance(values, list) or len(values) < 2:
            raise ValueError(f"list at least two values of `{key}`, or set it under `training`")
        else:
            tune[key] = [_as_number(value) for value in values]
            _check_unique(tune[key])
    return tune


class Comparison(Strict):
    """Several methods that are trained alike and tested in one table.

    All methods get the same samples in the same order for the same number of steps, and keep the
    weights with the best PSNR on the validation clips. Only the published SDATC and STAR have
    budgets of their own. The experiment of a method is named `<comparison>_<method>`, and the table
    is the suite `<comparison>`.
    """

    methods: Annotated[
        list[Annotated[ComparedMethod, BeforeValidator(_as_entry)]],
        Field(min_length=1),
        AfterValidator(_check_each_once),
    ]
    """The methods to train: `dcgu`, `seem`, `dap`, `rdg`, `ada_vsr`, `sdatc`, `star`, `basicvsr`,
    `edvr`, another method of recipes/methods.yaml such as `basicvsr_plusplus`, or the name of your
    own network."""
    size: Size = "small"
    """`small` networks train on a CPU. `published` gives the papers' networks with their
    pretrained parts, for GPUs."""
    generation: Literal[1, 2] = 2
    """Which small networks and shipped weights the nine methods have. Those of generation 1 gain
    almost nothing from neighbouring frames."""
    corpus: OneOrMore
    """A corpus, or several. The methods are trained on the training clips of all of them, and
    tested on the test clips of each."""
    degradations: Annotated[Names, Field(min_length=1)]
    """The degradations to train and test under. One that drops frames is trained on with all of
    its frames."""
    curves: Names = []
    """Further degradations that are only tested. The report draws the quality against their CRF
    or their blur."""
    train: Literal["mixed", "each"] = "mixed"
    """With `mixed`, one network of each method learns all the degradations. With `each`, one is
    trained for every degradation."""
    training: dict[str, Any] | Literal["papers"] = {}
    """Keys of a training recipe that replace those of the size's budget, such as `iterations`,
    `batch` or `crop`. With `papers`, each method has its paper's own recipe, and no common budget."""
    tune: Annotated[dict[str, Any], AfterValidator(_check_tune)] | Literal[False] = {}
    """The values to try for keys of the recipe, as in `{rate: [1.0e-3, 3.0e-3, 1.0e-2]}`. Each
    row is trained briefly with every combination, and then in full with the one that has the best
    PSNR on the validation clips. `iterations` here is the length of the brief trainings, by default
    a fifth of the full one. Without values, only the small networks that have no recipe are tuned,
    over the learning rates that the shipped ones had. With `false`, none is."""
    validations: PositiveInt = VALIDATIONS
    """How often each stage of a training is validated, if that is at least every 5,000 steps."""
    conventions: bool = True
    """Follow the papers on published data sets and at the published size. With `false`, a data set
    is trained and tested on like your own clips, recipes keep their precision and learning rates,
    and SDATC and STAR get the common budget. Only the nine methods then bring parts and stages, and
    a network without a recipe gets the small one."""
    start: Literal["shipped", "scratch"] = "shipped"
    """Small networks are fine-tuned from the `shipped` weights, which were trained alike on
    synthetic clips. With `scratch`, they begin with random weights, as your own network does. That
    is refused for a `published` network that builds on a pretrained part, such as SPyNet."""
    seeds: Annotated[list[Seed], Field(min_length=1), AfterValidator(_check_unique)] = [0]
    """Each method is trained once for every seed. The table has their mean and spread."""
    references: Annotated[list[str], AfterValidator(_check_unique)] = ["bicubic"]
    """Rows that are not trained: `bicubic`, the name of published weights, or an entry of
    `baselines`, `experiments` or `externals`."""
    title: str | None = None
    """The heading of the table."""

    @property
    def corpora(self) -> list[str]:
        """The names under `corpus`."""
        return as_list(self.corpus)

    @property
    def common_keys(self) -> dict[str, Any]:
        """The keys of a recipe under `training`."""
        return self.training if isinstance(self.training, dict) else {}

    @property
    def grid(self) -> dict[str, list[Any]]:
        """The values that `tune` lists for each key of a recipe."""
        return {key: values for key, values in (self.tune or {}).items() if key != STEPS}

    def listed(self, row: str) -> ComparedMethod:
        """The item of `methods` that is a row, given `Compared.method`."""
        return next(each for each in self.methods if each.row == row)

    def seed_of(self, chosen: ComparedMethod, listed: int) -> int:
        """The seed of a method's training for one of the `seeds`. A `training` may name another."""
        seed: int = (self.common_keys | chosen.training).get("seed", listed)
        return seed

    @model_validator(mode="after")
    def _check_seeds(self) -> Self:
        for chosen, listed in product(self.methods, self.seeds):
            seed = self.seed_of(chosen, listed)
            if type(seed) is not int or not 0 <= seed < 2**63:
                raise ValueError(
                    f"the `seed` of {chosen.row} is {seed!r}: set it to 0 or another whole number"
                )
            if seed != listed and self.seeds != [0]:
                raise ValueError(
                    f"`seed: {seed}` in the `training` of {chosen.row} contradicts `seeds`: "
                    "remove it"
                )
        return self

    @model_validator(mode="after")
    def _check_combination(self) -> Self:
        _check_unique([*self.degradations, *self.curves])
        if self.curves and self.train == "each":
            raise ValueError("with `train: each`, no network is trained for `curves`: remove one")
        if self.training == PAPERS and self.size != "published":
            raise ValueError("the papers' recipes are for their networks: set `size: published`")
        if self.training == PAPERS and self.grid:
            raise ValueError("the papers' recipes are not tuned: remove `tune` or `training`")
        for key in self.grid.keys() & self.common_keys.keys():
            raise ValueError(f"`{key}` is under both `training` and `tune`: remove one")
        return self


@dataclass(frozen=True)
class Compared:
    """The place of a generated experiment in the table of its comparison.

    Attributes:
        method: the row's `name`, or else the word in the comparison's list.
        title: the method's name in tables and figures.
        note: how the method differs here from its paper, if it does.
        degradations: those under which this experiment is tested.
        stages: the experiments that train its network one after the other. It is the last.
        preparing: the other experiments that it needs, such as the points of its search.
        pretrained: the one of those that it starts from, if it has `start: pretrained`.
        stands_apart: whether it has a budget of its own, and so is not ranked against the others.
    """

    comparison: str
    method: str
    title: str
    note: str | None
    seed: int
    degradations: tuple[str, ...]
    stages: tuple[str, ...]
    preparing: tuple[str, ...] = ()
    pretrained: str | None = None
    stands_apart: bool = False

    @property
    def row(self) -> tuple[str, str]:
        """What the experiments of one row share."""
        return self.comparison, self.method
