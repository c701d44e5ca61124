"""Imports a user's function or class, and fits options from YAML to its signature."""

from __future__ import annotations

import bdb
import copy
import importlib
import inspect
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from pipelines.support.errors import VSRError, unknown
from pipelines.support.importing import user_code


class OwnCodeError(VSRError):
    """A user's code has failed, or has returned something wrong. `__cause__` is its exception."""


@contextmanager
def explained(failure: str, remedy: str = "correct that") -> Iterator[None]:
    """Turn an exception in the block into an `OwnCodeError` that names the user's file and line."""
    try:
        yield
    except OwnCodeError, bdb.BdbQuit:
        raise
    except VSRError as error:
        raise OwnCodeError(f"{failure}: {error}") from error
    except (Exception, SystemExit) as error:  # scripts parse their arguments when they are imported
        from models.common import foreign

        raise OwnCodeError(f"{failure}: {foreign.explain(error)}; {remedy}.") from error


@contextmanager
def imported(reference: str, root: Path) -> Iterator[Callable[..., Any]]:
    """Yield a user's class or function, while its neighbours can be imported by their names.

    Args:
        reference: `file.py:name` or `package.module.name`.
        root: the workspace.

    Raises:
        VSRError: the file is missing, its import fails, or it has no such class or function.
    """
    place, name = user_code.split(reference)
    with user_code.importable(place, root) as module_name:
        with explained(f"{place} cannot be imported", "install or correct that"):
            module = importlib.import_module(module_name)
            code = getattr(module, name, None)
        if not callable(code):
            known = [key for key, value in vars(module).items() if _is_code(value)]
            raise unknown(f"class or function of {place}", name, known)
        yield code


def create[T](reference: str, root: Path, call: Callable[[Callable[..., Any]], T]) -> T:
    """Import a user's class or function, and return `call(code)`. Raises like `imported`.

    A class may look others up in a registry, which only an `__init__.py` that was put off would
    fill (`support/importing/package_inits.py`). If it fails, those files run and it is tried again.
    """
    with imported(reference, root) as code:
        try:
            return call(code)
        except (VSRError, ValueError) as error:
            repository = user_code.repository_of(user_code.split(reference)[0], root)
            is_lookup = isinstance(error.__cause__, KeyError)
            if not (is_lookup and repository and repository.run_catalogues()):
                raise
        return call(code)


def _is_code(value: object) -> bool:
    return inspect.isclass(value) or inspect.isfunction(value)


def parameters_of(code: Callable[..., Any]) -> Mapping[str, inspect.Parameter] | None:
    """The parameters of a function or constructor; None for compiled code that states none."""
    try:
        return inspect.signature(code).parameters
    except TypeError, ValueError:
        return None


def keywords(code: Callable[..., Any], options: Mapping[str, Any]) -> dict[str, Any]:
    """Return a copy of the options, with tuples for lists where the signature expects tuples.

    YAML has no tuples, but libraries such as kornia insist on them.

    Raises:
        VSRError: the code has no parameter for one of the options.
    """
    arguments = copy.deepcopy(dict(options))  # the code may change them
    parameters = parameters_of(code)
    if parameters is None:
        return arguments
    takes_any = any(each.kind == each.VAR_KEYWORD for each in parameters.values())
    for name, value in arguments.items():
        if name not in parameters:
            if not takes_any:
                raise unknown("option", name, parameters)
        elif isinstance(value, list) and _expects_tuple(parameters[name]):
            arguments[name] = _as_tuple(value)
    return arguments


def _expects_tuple(parameter: inspect.Parameter) -> bool:
    annotation = str(parameter.annotation).lower()
    names_only_tuple = "tuple" in annotation and "list" not in annotation
    return isinstance(parameter.default, tuple) or names_only_tuple


def _as_tuple(value: Any) -> Any:
    return tuple(map(_as_tuple, value)) if isinstance(value, list) else value
