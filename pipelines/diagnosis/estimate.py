"""Estimates: a value with an interval, or the reason why there is none."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True)
class Estimate:
    """A value with the interval that covers the truth in nine of ten clips. Exact values have an interval of zero length."""

    value: float
    low: float
    high: float

    @classmethod
    def exact(cls, value: float) -> Estimate:
        return cls(value, value, value)

    def as_json(self) -> dict[str, float]:
        return {
            "value": round(self.value, 4),
            "low": round(self.low, 4),
            "high": round(self.high, 4),
        }

    def __str__(self) -> str:
        if self.low == self.high:
            return f"{self.value:g}"
        return f"{self.value:.3g} ({self.low:.3g} to {self.high:.3g})"


@dataclass(frozen=True)
class Unknown:
    """The reason why something cannot be estimated."""

    reason: str


def plain(value: object) -> object:
    """Estimates and mappings of estimates as JSON values; None for `Unknown`."""
    if isinstance(value, Estimate):
        return value.as_json()
    if isinstance(value, Unknown):
        return None
    if isinstance(value, dict):
        return {key: plain(each) for key, each in value.items()}
    return value
