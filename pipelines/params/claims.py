"""The schema of claims: rows of an ablation table, which the report judges."""

from __future__ import annotations

from typing import Annotated, Literal

from pydantic import BeforeValidator, ConfigDict, Field, FiniteFloat

from pipelines.params.base import Name, Names, Strict, Term
from pipelines.params.protocols import ProtocolName

Subject = Literal["data", "steps", "seeds"]

_ONE_OR_MORE = BeforeValidator(lambda value: [value] if isinstance(value, str) else value)
Side = Annotated[Names, _ONE_OR_MORE, Field(min_length=1)]
Margin = Annotated[FiniteFloat, Field(ge=0)]


class PublishedFigures(Strict):
    """A paper's values of the claim's metric, to show beside the measured effect."""

    model_config = ConfigDict(serialize_by_alias=True)

    with_: FiniteFloat = Field(alias="with")
    """The paper's value with the part."""
    without: FiniteFloat
    """The paper's value without the part."""
    source: str | None = None
    """Where the values are printed, such as the paper and its table."""


class Claim(Strict):
    """An ablation: the claim that the experiments `with` some part beat those `without` it.

    Each of the two sides names a row of a comparison, which stands for all of its seeds, or lists
    one experiment per seed. If several comparisons have such rows, `comparison` says which is meant.
    Both sides must have the same training data, number of steps and seeds. If such a difference is
    what the claim tests, name it in `subject`.

    The sides are compared by `metric` under `degradation`, on the test clips of `corpus`. Without
    `corpus`, the clips of all tested corpora that have this metric are pooled. With
    `by_corpus: true`, each corpus gets its own verdict instead. The scores are those of `protocol`,
    by default each corpus's first one.

    If the effect's whole confidence interval lies within ±`margin`, in the metric's unit, the
    verdict is *negligible*. `note` is a caveat that the report shows beside the verdict.

    The subject `data` covers the corpus, the degradation, the batch, the size of the samples and
    pretrained weights. It also covers the augmentation, if anything else differs too. `steps`
    covers the `iterations`, with those of the initial checkpoints that are trained here. Baselines
    cannot be sides, because their training is unknown. The metric needs a value for each clip, so
    it cannot be FID.
    """

    model_config = ConfigDict(serialize_by_alias=True)

    title: str | None = None
    with_: Side = Field(alias="with")
    without: Side
    comparison: Name | None = None
    corpus: Name | None = None
    degradation: Name
    metric: Term
    protocol: ProtocolName | None = None
    subject: Annotated[list[Subject], _ONE_OR_MORE] = []
    published: PublishedFigures | None = None
    note: str | None = None
    margin: Margin | None = None
    by_corpus: bool = False

    @property
    def experiments(self) -> list[str]:
        """The experiments of both sides."""
        return [*self.with_, *self.without]
