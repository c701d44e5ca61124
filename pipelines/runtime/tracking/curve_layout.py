"""Places a training's curves in MLflow so that its charts compare trainings without any setting.

A later stage of training counts its steps from 0, but is drawn after the earlier stages.

After a reload, MLflow forgets a view's charts, and sorts its own by the part of a metric's name
before the `/`. That would put every term of every loss first. So the gain and the PSNR are also
logged under `Curves/`, whose capital letter sorts before all other names.
"""

from __future__ import annotations

from collections.abc import Mapping

STEPS_BEFORE = "vsr.steps_before"
"""The tag with the number of steps by which a run's curves are shifted."""

SPLITS = ("validation", "test", "train")
"""The clips on which a training is watched. Without validation clips, the others stand in."""

_COPIES = {
    f"{split}/{name}": f"Curves/{split} {name}" for split in SPLITS for name in ("gain", "psnr")
}

Curves = Mapping[int, Mapping[str, float]]
"""Values as `{step: {name: value}}`."""


def steps_before(tags: Mapping[str, str]) -> int:
    """The step at which the curves of the run with these tags begin."""
    return int(tags.get(STEPS_BEFORE, 0))


def to_mlflow(points: Curves, tags: Mapping[str, str]) -> dict[int, dict[str, float]]:
    """The points to log to the run with these tags: shifted, and with the copies under `Curves/`."""
    placed = {}
    for step, values in points.items():
        copies = {_COPIES[name]: values[name] for name in values if name in _COPIES}
        placed[step + steps_before(tags)] = {**values, **copies}
    return placed


def from_mlflow(points: Curves, tags: Mapping[str, str]) -> dict[int, dict[str, float]]:
    """The inverse of `to_mlflow`: the points as the training has measured them."""
    measured = {}
    for step, values in points.items():
        own = {name: values[name] for name in values if name not in _COPIES.values()}
        measured[step - steps_before(tags)] = own
    return measured
