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
    """A paper's values of the claim's metric with and without the part, and where it prints them."""

    model_config = ConfigDict(serialize_by_alias=True)

    with_: FiniteFloat = Field(alias="with")
    without: FiniteFloat
    source: str | None = None


class Claim(Strict):
    """The claim that the experiments `with` a part are better than those `without` it.

    Each side names one experiment per seed. They are compared by `metric` under `degradation`, on
    the clips of `corpus`, or of all tested corpora together if it is not given. `protocol` replaces
    each corpus's lead protocol. The sides must have the same training data, steps and seeds, except
    for those that `subject` names. `note` is a caveat that is shown beside the verdict.

    An effect whose whole interval lies within ±`margin`, in the metric's unit, is negligible. With
    `by_corpus: true`, each corpus gets a verdict of its own.
    """

    model_config = ConfigDict(serialize_by_alias=True)

    title: str | None = None
    with_: Side = Field(alias="with")
    without: Side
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
