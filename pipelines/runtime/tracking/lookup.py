"""Looks up runs and models that a user may have deleted."""

from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")


def if_exists(get: Callable[[str], T], name: str) -> T | None:
    """Look something up by a method of the client, such as `get_run`; None if the store lacks it."""
    from mlflow.exceptions import MlflowException

    try:
        return get(name)
    except MlflowException as error:
        if error.error_code != "RESOURCE_DOES_NOT_EXIST":
            raise
        return None
