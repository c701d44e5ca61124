"""Refuses params that have a password or a signature inside an address.

Params are copied into dvc.lock, the records of networks and results, the report, MLflow and the
jobs of a cluster. A secret cannot be kept out of all these, so no work begins with one.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping

from pipelines.support.errors import VSRError

_SECRET = re.compile(
    r"""
    \w:// [^\s/@:]* : (?![${]) [^\s/]+ @                # user:password@, but not user:$VARIABLE@
    | https?:// (?![${]) [^\s/@:]{20,} @                # a token in place of the user
    | \w:// \S* [?&] (?:[\w-]*(?:signature|token|password|secret|api_?key)|sig) = (?![${]) [^\s&]
    """,
    re.IGNORECASE | re.VERBOSE,
)


def refuse_in(tree: Mapping[str, object]) -> None:
    """Check the values of params.yaml and the recipe files, by their nested keys.

    Raises:
        VSRError: an address has a secret. The message names its key, and not the address.
    """
    for key, text in _texts(tree, ""):
        if _SECRET.search(text):
            raise VSRError(
                f"{key} has an address with a password or a signature, which would reach dvc.lock "
                "and MLflow: take it out, and let your code read it from an environment variable."
            )


def _texts(value: object, key: str) -> Iterator[tuple[str, str]]:
    """Yield each text in nested values, with its dotted key."""
    if isinstance(value, str):
        yield key.removeprefix("."), value
    elif isinstance(value, Mapping):
        for name, each in value.items():
            yield from _texts(each, f"{key}.{name}")
    elif isinstance(value, list):
        for each in value:
            yield from _texts(each, key)
