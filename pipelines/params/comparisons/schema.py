"""The schema of an entry of `comparisons`, and the description of the rows that it becomes."""

from __future__ import annotations

from dataclasses import dataclass
from itertools import product
from typing import Annotated, Any, Literal, Self

from pydantic import AfterValidator, BeforeValidator, Field, model_validator

from pipelines.params.base import Name, Names, OneOrMore, Seed, Strict, _check_unique, as_list
from pipelines.params.priors import PriorNames

Size = Literal["small", "published"]

PAPERS = "papers"
"""The `training` of a comparison in which each method has its paper's own recipe."""


class ComparedMethod(Strict):
    """A method of a comparison with settings of its own. Without any, its name alone will do."""

    method: Name
    """One of the words listed under `methods` of the comparison."""
    profile: Name | None = None
    """For a method that is not one of the nine, the profile with its options, losses and learning
    rate. By default it is the one named like the size, or else the first."""
    prior: PriorNames | None = None
    """The priors that it reads. The nine methods have theirs already."""
    training: dict[str, Any] = {}
    """Keys of a training recipe for this method alone, such as `rate`."""
    title: str | None = None
    """Its name in tables and figures, such as `Ours`. Changing it trains nothing again."""


def _as_entry(method: object) -> object:
    return {"method": method} if isinstance(method, str) else method


def _check_each_once(methods: list[ComparedMethod]) -> list[ComparedMethod]:
    _check_unique([each.method for each in methods])
    return methods


class Comparison(Strict):
    """Several methods that are trained alike and tested in one table.

    All methods get the same samples in the same order for the same number of steps, and keep the
    weights with the best PSNR on the validation clips. The experiment of a method is named
    `<comparison>_<method>`, and the table is the suite `<comparison>`.
    """

    methods: Annotated[
        list[Annotated[ComparedMethod, BeforeValidator(_as_entry)]],
        Field(min_length=1),
        AfterValidator(_check_each_once),
    ]
    """The methods to train: `dcgu`, `seem`, `dap`, `rdg`, `ada_vsr`, `sdatc`, `star`, `basicvsr`,
    `edvr`, another method of recipes/methods.yaml, or the name of your own network."""
    size: Size = "small"
    """`small` networks train on a CPU. `published` gives the papers' networks with their
    pretrained parts, for GPUs."""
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

    def seed_of(self, chosen: ComparedMethod, listed: int) -> int:
        """The seed of a method's training for one of the `seeds`. A `training` may name another."""
        common = self.training if isinstance(self.training, dict) else {}
        seed: int = (common | chosen.training).get("seed", listed)
        return seed

    @model_validator(mode="after")
    def _check_seeds(self) -> Self:
        for chosen, listed in product(self.methods, self.seeds):
            seed = self.seed_of(chosen, listed)
            if type(seed) is not int or not 0 <= seed < 2**63:
                raise ValueError(
                    f"the `seed` of {chosen.method} is {seed!r}: set it to 0 or another whole number"
                )
            if seed != listed and self.seeds != [0]:
                raise ValueError(
                    f"`seed: {seed}` in the `training` of {chosen.method} contradicts `seeds`: "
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
        return self


@dataclass(frozen=True)
class Compared:
    """The place of a generated experiment in the table of its comparison.

    Attributes:
        method: the word in the comparison's list. The experiments of one word are one row.
        title: the method's name in tables and figures.
        note: how the method differs here from its paper, if it does.
        degradations: those under which this experiment is tested.
        stages: the experiments that train its network one after the other. It is the last.
    """

    comparison: str
    method: str
    title: str
    note: str | None
    seed: int
    degradations: tuple[str, ...]
    stages: tuple[str, ...]
