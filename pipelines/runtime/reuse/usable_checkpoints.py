"""Finds the checkpoints from which a training can continue.

A checkpoint is in the work folder of an interrupted training, or in `KEPT` if its training has
finished. A small file beside it, the `Label`, says which training wrote it. That training may have
had another name or fewer `iterations`, as long as its steps were the same.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any

from pipelines.graph.key import Key
from pipelines.params.optimisation import keeps_initial_weights
from pipelines.runtime.dvc import lineage
from pipelines.support.disk import atomic

KEPT = Path(".vsr/states")
"""Has a folder with the final state of each finished training that can be made longer."""

ITERATIONS = "training.iterations"
_PERIODS = "training.periods"
_LOSSES = "training.losses"
_LABEL = "training.json"


@dataclass(frozen=True)
class Label:
    """Describes the training that the checkpoints in a folder belong to.

    Attributes:
        stage, run_key: those of its run.
        key: the digest of its key.
        procedure: the digest of its key without the inputs.
        iterations: the length of its recipe.
        is_extensible: whether a longer training would take the same first steps.
        data: DVC's hashes of its inputs, which unlike the key change with a test clip.
        point: the name of the DVC experiment, if it ran in a copy of the workspace, as the points
            of a sweep do.
    """

    stage: str
    run_key: str
    key: str
    procedure: str
    iterations: int
    is_extensible: bool
    data: list[str]
    point: str | None

    def write(self, folder: Path) -> None:
        """Store the label in the folder of its checkpoints."""
        atomic.write(folder / _LABEL, json.dumps(asdict(self)).encode())

    def leads_to(self, key: Key, *, on_any_inputs: bool = False) -> bool:
        """Whether the labelled training is the one with `key`, or its beginning."""
        iterations = key.settings.get(ITERATIONS, 0)
        if self.iterations > iterations or (
            self.iterations < iterations and not self.is_extensible
        ):
            return False
        if self.iterations < iterations:
            if averages_differently(key, self.iterations):
                return False
            key = shortened(key, self.iterations)
        return self.procedure == procedure_of(key) if on_any_inputs else self.key == key.digest


def label_of(folder: Path) -> Label | None:
    """The label in a folder; None if it has none that this release can read."""
    with suppress(OSError, ValueError, TypeError):
        return Label(**json.loads((folder / _LABEL).read_bytes()))
    return None


def procedure_of(key: Key) -> str:
    """The digest of a key's kind, settings and code."""
    return replace(key, inputs={}).digest


def labelled(parent: Path) -> Iterator[tuple[Path, Label]]:
    """Yield each folder in `parent` that has a label and a checkpoint, with the label."""
    for folder in sorted(parent.glob("[!.]*")):
        label = label_of(folder)
        if label and any(folder.glob("*.pt")):
            yield folder, label


def leading_to(key: Key, home: Path) -> Iterator[tuple[Path, Label]]:
    """Yield the folders of the workspace `home` from which the training with `key` can go on."""
    for parent in lineage.WORK, KEPT:
        for folder, label in labelled(home / parent):
            if label.leads_to(key):
                yield folder, label


def averages_differently(key: Key, iterations: int) -> bool:
    """Whether the moving average warms up with fewer `iterations`, but not with those of `key`."""
    if key.settings.get("as_published"):
        return False
    ema = key.settings.get("training.ema")
    is_short = keeps_initial_weights(ema, key.settings[ITERATIONS])
    return keeps_initial_weights(ema, iterations) and not is_short


def shortened(key: Key, iterations: int) -> Key:
    """The key of a training with fewer `iterations`, and without the periods that begin later."""
    settings = {**key.settings, ITERATIONS: iterations}
    if _PERIODS in settings:
        settings[_PERIODS] = _periods_before(settings[_PERIODS], iterations)
    if _LOSSES in settings:
        settings[_LOSSES] = [_shortened_loss(loss, iterations) for loss in settings[_LOSSES]]
    return replace(key, settings=settings)


def _shortened_loss(loss: Mapping[str, Any], iterations: int) -> Mapping[str, Any]:
    """A loss's settings without the later periods of its discriminator, if it has any."""
    discriminator = loss.get("discriminator", {})
    if not discriminator.get("periods"):
        return loss
    periods = _periods_before(discriminator["periods"], iterations)
    return {**loss, "discriminator": {**discriminator, "periods": periods}}


def _periods_before(periods: list[dict[str, Any]], step: int) -> list[dict[str, Any]]:
    begun, begin = [], 0
    for period in periods:
        if begin < step:
            begun.append(period)
        begin += period["iterations"]
    return begun
