"""Finds weights by the name of published ones, or by the path of your own file or folder.

Published weights are searched in the folders of `VSR_WEIGHTS`, then in the cache `$XDG_CACHE_HOME/vsr` (`~/.cache/vsr`). If they are in
neither, they are downloaded from the publisher to the cache. A file is used only if its sha256 is the published one.
"""

from __future__ import annotations

from pipelines.params.base import is_path
from pipelines.weights.files import (
    Missing,
    checkpoint,
    describe,
    digest,
    how_to_get,
    identify,
    local,
    record,
    resolve,
)
from pipelines.weights.priors import provenance
from pipelines.weights.registry import REGISTRY, Weights, find, published

__all__ = [
    "REGISTRY",
    "Missing",
    "Weights",
    "checkpoint",
    "describe",
    "digest",
    "find",
    "how_to_get",
    "identify",
    "is_path",
    "local",
    "provenance",
    "published",
    "record",
    "resolve",
]
