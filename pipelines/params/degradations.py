"""The schema of degradation recipes, and the value types that their steps share.

Pixel values are in 8-bit levels, 0 to 255; sizes and sigmas are in pixels. The steps are plug-ins:
each is a class in `pipelines/degradations/steps/<op>.py`, which `step_classes` finds by its name.
"""

from __future__ import annotations

import importlib
import pkgutil
from contextvars import ContextVar
from functools import cache
from typing import Annotated, Any, Literal, TypeVar, Union, get_args

from pydantic import (
    AfterValidator,
    Field,
    GetCoreSchemaHandler,
    GetJsonSchemaHandler,
    PositiveInt,
    TypeAdapter,
    model_validator,
)
from pydantic_core import CoreSchema, core_schema

from pipelines.params.base import Strict
from pipelines.support.errors import VSRError


class Range(Strict):
    """A number drawn uniformly between `low` and `high` for every clip.

    If `walk` is above 0, the number also changes from frame to frame, by an amount drawn uniformly
    within ±walk. It is clipped to the range.
    """

    low: float
    high: float
    walk: Annotated[float, Field(ge=0)] = 0.0

    @model_validator(mode="after")
    def _check(self) -> Range:
        if self.low > self.high:
            raise ValueError(f"low is {self.low:g}, which is above high, {self.high:g}")
        return self


Drawn = float | Range
"""A fixed number, or a range from which it is drawn."""


def low(value: Drawn) -> float:
    """Return the lower bound of a range, or a fixed number itself."""
    return value.low if isinstance(value, Range) else value


def high(value: Drawn) -> float:
    """Return the upper bound of a range, or a fixed number itself."""
    return value.high if isinstance(value, Range) else value


def middle(value: Drawn) -> float:
    """Return the midpoint of a range, or a fixed number itself."""
    return (low(value) + high(value)) / 2


def _positive(value: Drawn) -> Drawn:
    if low(value) <= 0:
        raise ValueError("it must be above 0")
    return value


def _not_negative(value: Drawn) -> Drawn:
    if low(value) < 0:
        raise ValueError("it must be 0 or above")
    return value


Positive = Annotated[Drawn, AfterValidator(_positive)]
NotNegative = Annotated[Drawn, AfterValidator(_not_negative)]


def _odd(size: int) -> int:
    if size % 2 == 0:
        raise ValueError("it must be odd")
    return size


Odd = Annotated[PositiveInt, AfterValidator(_odd)]
Scale = Annotated[float, Field(ge=1)]
Share = Annotated[float, Field(ge=0, le=1)]
Kernel = Literal[
    "iso", "aniso", "generalized_iso", "generalized_aniso", "plateau_iso", "plateau_aniso", "sinc"
]
Mode = Literal["area", "bilinear", "bicubic"]
K = TypeVar("K")


def _shares[K](shares: dict[K, float]) -> dict[K, float]:
    """Return probabilities unchanged, or raise `ValueError` if they do not add up to 1."""
    if abs(sum(shares.values()) - 1) > 1e-6:
        raise ValueError(f"the shares must add up to 1, not {sum(shares.values()):g}")
    return shares


Shares = Annotated[dict[K, Share], AfterValidator(_shares)]
"""Probabilities by key, which add up to 1."""


_describing = ContextVar("describing", default=False)
"""Whether the JSON schema of `Step` is being generated; it refers to itself."""


class Step(Strict):
    """A step of a recipe. As the type of a field, it accepts every step and selects it by `op`."""

    op: str

    def scale_range(self) -> Range | None:
        """The range from which training samples this step's scale; None if the scale is fixed."""
        return None

    @classmethod
    def __get_pydantic_core_schema__(
        cls, source: Any, handler: GetCoreSchemaHandler, /
    ) -> CoreSchema:
        if source.__base__ is not Strict:
            return handler(source)
        # The union is built at the first validation, because the steps import this module.
        return core_schema.no_info_plain_validator_function(
            lambda value: _any_step().validate_python(value)
        )

    @classmethod
    def __get_pydantic_json_schema__(
        cls, schema: CoreSchema, handler: GetJsonSchemaHandler, /
    ) -> dict[str, Any]:
        if cls is not Step:
            return handler(schema)
        reference = core_schema.definition_reference_schema("Step")
        if _describing.get():  # within a choice; pydantic would resolve a bare reference too early
            return {"anyOf": [handler(reference)]}
        token = _describing.set(True)
        try:
            union = core_schema.union_schema([_any_step().core_schema], ref="Step")
            return handler(core_schema.definitions_schema(reference, [union]))
        finally:
            _describing.reset(token)


Recipe = Annotated[list[Step], Field(min_length=1)]


def scale_range(recipe: list[Step]) -> Range | None:
    """The range from which training samples a recipe's scale; None if the scale is fixed."""
    return next(filter(None, (step.scale_range() for step in recipe)), None)


class Option(Strict):
    """One option of a choice: steps, and the probability `share` of taking them."""

    share: Share
    steps: list[Step]


class Choice(Step):
    """One of several lists of steps, drawn for every clip.

    It expresses a step that is sometimes skipped, one of several codecs, or a random order.
    """

    op: Literal["choice"]
    of: Annotated[list[Option], Field(min_length=1)]

    @model_validator(mode="after")
    def _check(self) -> Choice:
        _shares(dict(enumerate(option.share for option in self.of)))
        return self


STEPS = "..degradations.steps"
"""The package of the steps, relative to this one."""


@cache
def step_classes() -> dict[str, Any]:
    """The class of every step in `STEPS`, by its `op`.

    Raises:
        VSRError: a step is in a file that is not named like its `op`.
    """
    package = importlib.import_module(STEPS, __package__)
    classes = {}
    for file in pkgutil.iter_modules(package.__path__):
        module = importlib.import_module(f".{file.name}", package.__name__)
        for value in vars(module).values():
            if (
                isinstance(value, type)
                and issubclass(value, Step)
                and value.__module__ == module.__name__
            ):
                for op in get_args(value.model_fields["op"].annotation):
                    if op != file.name:
                        raise VSRError(
                            f"{module.__file__} defines the step {op!r}: move it to {op}.py."
                        )
                    classes[op] = value
    return classes


@cache
def _any_step() -> TypeAdapter[Step]:
    """A validator that accepts every kind of step, and chooses the class by the key `op`."""
    union: Any = Annotated[Union[*step_classes().values(), Choice], Field(discriminator="op")]
    return TypeAdapter(union)
