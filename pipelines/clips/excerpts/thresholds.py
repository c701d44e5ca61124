"""The thresholds that tell sound footage from the rest.

Their defaults stand here and not in the schema, because stages depend on this file: a new default
outdates the excerpts that the old one chose.
"""

from __future__ import annotations

from dataclasses import dataclass, fields

from pipelines.params.corpora import Excerpts


@dataclass(frozen=True)
class Thresholds:
    """The values of the keys of `Excerpts` that have these names."""

    min_sharpness: float = 0.45
    max_noise: float = 4
    max_blockiness: float = 0.25
    min_contrast: float = 3
    min_motion: float = 4
    max_jitter: float = 0.3


def thresholds(settings: Excerpts) -> Thresholds:
    """Return the thresholds that a corpus sets, with the defaults for the others."""
    keys = {field.name for field in fields(Thresholds)}
    return Thresholds(**settings.model_dump(include=keys, exclude_none=True))
