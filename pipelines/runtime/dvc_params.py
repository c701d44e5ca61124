"""DVC parses a file of params whenever it needs a value, several times for every stage. Here it parses each version once."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from functools import lru_cache, partial
from typing import Any
from unittest.mock import patch


@contextmanager
def cached_params() -> Iterator[None]:
    """Within the block, DVC parses a YAML file of params only if this process has not seen its text. So edits are still noticed."""
    from dvc.utils.serialize import LOADERS, _common

    with patch.dict(LOADERS, {".yaml": partial(_common._load_data, parser=_parse)}):
        yield


@lru_cache(maxsize=8)
def _parse(text: str, path: str) -> Any:
    from dvc.utils.serialize import parse_yaml

    return parse_yaml(text, path)
