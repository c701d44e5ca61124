"""Reads the errors of Ray's tasks and actors."""

from __future__ import annotations

from ray.exceptions import ActorDiedError, RayError, RayTaskError

from pipelines.runtime.workers import reason


def raised_by_worker(error: RayError) -> bool:
    """Whether the worker's code raised the error, rather than Ray losing a process or a result."""
    return isinstance(error, RayTaskError) and not isinstance(error.cause, RayError)


def cause_of(error: RayError, kind: type[RayError]) -> RayError | None:
    """Return the error of type `kind` that `error` is or wraps; None if it is of another type.

    Ray wraps an error that was raised inside a task in a `RayTaskError`.
    """
    cause = error.cause if isinstance(error, RayTaskError) else error
    return cause if isinstance(cause, kind) else None


def summarise(error: RayError) -> str:
    """The type name of a Ray error, or its last line if an actor's constructor failed."""
    died = cause_of(error, ActorDiedError)
    lines = [line.strip() for line in str(error).splitlines() if line.strip()]
    return (
        lines[-1]
        if isinstance(died, ActorDiedError) and died.actor_init_failed
        else type(error).__name__
    )


def worker_message(error: RayError) -> str:
    """The message that the worker raised, without Ray's traceback."""
    cause = (
        error.cause
        if isinstance(error, RayTaskError) and isinstance(error.cause, Exception)
        else error
    )
    return reason(cause, str(error))
