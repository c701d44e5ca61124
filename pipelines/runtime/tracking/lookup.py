"""Looks up runs and models that a user may have deleted, and lists more than one page."""

from collections.abc import Callable
from typing import Any


def if_exists[T](get: Callable[[str], T], name: str) -> T | None:
    """Look something up by a method of the client, such as `get_run`; None if the store lacks it."""
    from mlflow.exceptions import MlflowException

    try:
        return get(name)
    except MlflowException as error:
        if error.error_code != "RESOURCE_DOES_NOT_EXIST":
            raise
        return None


def all_pages[T](search: Callable[..., list[T]], *arguments: Any, **options: Any) -> list[T]:
    """All results of a search of the client, such as `search_experiments`, which returns only 1,000."""
    found: list[T] = []
    token = None
    while True:
        page = search(*arguments, **options, page_token=token)
        found += page
        token = page.token  # type: ignore[attr-defined]
        if not token:
            return found
