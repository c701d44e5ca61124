"""How each step of a recipe is drawn and applied, by its `op`. The modules of `steps` register themselves here."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Generic, TypeVar, cast, get_args

import numpy as np

from pipelines.degradations.entries import ClipState, Entry, Scale
from pipelines.degradations.streams import Apply
from pipelines.params.base import Strict
from pipelines.support.errors import unknown

S = TypeVar("S", bound=Strict)


@dataclass(frozen=True)
class Operation(Generic[S]):
    """What a step with the schema `S` does; see `register`."""

    draw: Callable[[S, np.random.Generator, ClipState], list[Entry]]
    apply: Apply
    scale: Callable[[S, Scale], Scale]


OPERATIONS: dict[str, Operation[Strict]] = {}


def register(
    schema: type[S],
    draw: Callable[[S, np.random.Generator, ClipState], list[Entry]],
    apply: Apply,
    *,
    scale: Callable[[S, Scale], Scale] = lambda step, before: before,
) -> None:
    """Make a step usable in recipes.

    Args:
        schema: its class in `pipelines.params.degradations`.
        draw: draws all that is random, and updates the state if the step changes the clip's size or length.
        apply: applies an entry; deterministic. See `framewise`.
        scale: the scale of a recipe after this step, from the scale before it.
    """
    (op,) = get_args(schema.model_fields["op"].annotation)
    OPERATIONS[op] = cast(Operation[Strict], Operation(draw, apply, scale))


def operation(op: str) -> Operation[Strict]:
    """What a step does.

    Raises:
        VSRError: no step has this name, as in the manifest of a later release.
    """
    if op not in OPERATIONS:
        raise unknown("degradation step", op, OPERATIONS)
    return OPERATIONS[op]
