"""Estimates: a value with an interval, or the reason why there is none."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True)
class Estimate:
    """An estimated value with its 90 % interval, `low` to `high`.

    The interval covers the true value in nine of ten clips. It has zero length for exact values.
    """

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
    """Convert an estimate, or nested dicts of them, to JSON values; `Unknown` becomes None."""
    if isinstance(value, Estimate):
        return value.as_json()
    if isinstance(value, Unknown):
        return None
    if isinstance(value, dict):
        return {key: plain(each) for key, each in value.items()}
    return value
