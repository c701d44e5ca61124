"""Steps as separate functions, the interface of release 0.3. New steps subclass `BaseStep`."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, get_args

from pipelines.degradations.base import REGISTERED, BaseStep, step_class
from pipelines.degradations.entries import Entry, Scale
from pipelines.degradations.streams import Apply
from pipelines.params.base import Strict


@dataclass(frozen=True)
class Operation:
    """The methods `draw`, `apply_to_stream` and `scale_after` of a step."""

    draw: Callable[..., list[Entry]]
    apply: Apply
    scale: Callable[[Any, Scale], Scale]


def register(
    schema: type[Strict],
    draw: Callable[..., list[Entry]],
    apply: Apply,
    *,
    scale: Callable[[Any, Scale], Scale] = BaseStep.scale_after,
) -> None:
    """Make instances of `schema` usable as steps in this process; see `Operation`."""
    (op,) = get_args(schema.model_fields["op"].annotation)
    methods = {"draw": draw, "apply_to_stream": staticmethod(apply), "scale_after": scale}
    bases = (schema,) if issubclass(schema, BaseStep) else (schema, BaseStep)
    REGISTERED[op] = type(schema.__name__, bases, {"__module__": schema.__module__, **methods})


def operation(op: str) -> Operation:
    """The functions of the step with this `op`. Raises as `step_class` does."""
    cls = step_class(op)
    return Operation(cls.draw, cls.apply_to_stream, cls.scale_after)
