"""Finds published weights by name, and the user's own weights by path.

Published weights are looked up in the folders of `VSR_WEIGHTS`, then in the cache
`$XDG_CACHE_HOME/vsr` (`~/.cache/vsr`), and are otherwise downloaded from the publisher to the
cache. A file is used only if its sha256 is the published one.
"""

from pipelines.params.base import is_path
from pipelines.weights.files import (
    Missing,
    checkpoint,
    describe,
    digest,
    how_to_get,
    local,
    record,
    resolve,
)
from pipelines.weights.priors import provenance
from pipelines.weights.registry import REGISTRY, Weights, find, published

# With this list, a stage's fingerprint has only the modules behind the names that it uses.
__all__ = [
    "REGISTRY",
    "Missing",
    "Weights",
    "checkpoint",
    "describe",
    "digest",
    "find",
    "how_to_get",
    "is_path",
    "local",
    "provenance",
    "published",
    "record",
    "resolve",
]
