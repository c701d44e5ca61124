"""The output folder of a stage that makes a network: the weights and a record that describes them."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypedDict, cast

from safetensors import safe_open

from pipelines import params
from pipelines.support import files
from pipelines.support.atomic import atomic_folder
from pipelines.support.errors import VSRError, check_version

if TYPE_CHECKING:  # importing torch takes seconds, and reading a record does not need it
    from models import Network
    from pipelines.training.optimisation.selection import Outcome

WEIGHTS = "model.safetensors"
RECORD = "model.json"
VERSION = 2
"""Of the format of a record, which states it as `version`. In a join, each of the `parts` does."""


class PriorRecord(TypedDict):
    """The prior that a network was trained with: its kind, its name in params.yaml, and the provenance of the model that computed it."""

    kind: str
    name: str
    model: dict[str, object] | None


class Record(TypedDict, total=False):
    """The model card of a network, as `model.json` holds it. `write` adds what the network itself tells, from `network` to `sha256`."""

    name: str
    method: str
    run_key: str
    notes: list[str]
    params: dict[str, Any]
    """All that params.yaml and the recipes say of it, see `flat`."""
    corpus: str | None
    degradation: str | None
    trained_on: str | None
    precision: str
    device: str | None
    """Of the training, as is `precision`."""
    frozen: dict[str, str]
    """The SHA-256 of pretrained networks in its losses, by name."""
    random: list[str]
    """The subnetworks that began with random weights."""
    prior: PriorRecord
    kept: Outcome
    """The step whose weights were kept, if the validation chose it, stopped the training or collapsed."""
    adaptation: dict[str, Any]
    """`params.Adaptation`, if the network adapts to every clip before restoring it."""
    prompt: str
    """What the network was told that its training clips show."""
    latents: str
    """The pair whose latents are stored beside the network."""
    network: str
    scale: float
    time_scale: int
    any_scale: bool
    priors: list[str]
    """These four are those of `models.Network`, and decide which pairs it can be tested on."""
    pretrained: dict[str, dict[str, str | None]]
    """The location, SHA-256 and licence of each frozen part."""
    sha256: str
    version: int
    parts: list[Record]
    """Of a join and of `scratch`, in place of most of the above: the records of their networks, each with its `file`."""
    file: str


@dataclass(frozen=True)
class Origin:
    """A trained network to start from: its name, a short description, its weights, and its subnetworks with random initial weights."""

    name: str
    note: str
    weights: Path
    random: tuple[str, ...]


def flat(tree: Mapping[str, object], prefix: str = "") -> dict[str, object]:
    """Flatten nested params to `a.b.c: value`, the form in records."""
    leaves: dict[str, object] = {}
    for key, value in tree.items():
        name = f"{prefix}{key}"
        leaves |= flat(value, f"{name}.") if isinstance(value, Mapping) else {name: value}
    return leaves


def write(folder: Path, network: Network, record: Record) -> Record:
    """Write a network and its record to a folder atomically; returns the completed record."""
    import models

    of_network: Record = {"network": network.name, "priors": list(network.priors)}
    of_network |= {
        "scale": network.scale,
        "time_scale": network.time_scale,
        "any_scale": network.any_scale,
    }
    if sources := {name: asdict(source) for name, source in network.frozen_sources.items()}:
        of_network["pretrained"] = sources
    with atomic_folder(folder) as building:
        models.save(network, building / WEIGHTS)
        sha256 = hashlib.sha256((building / WEIGHTS).read_bytes()).hexdigest()
        record = {**record, **of_network, "sha256": sha256, "version": VERSION}
        (building / RECORD).write_text(json.dumps(record, indent=2, sort_keys=True) + "\n")
    return record


def read(folder: Path) -> Record:
    """Read the record in a folder. One of version 1 is completed with the entries that it lacks.

    Raises:
        VSRError: there is none, or it is of a newer format.
    """
    try:
        record = json.loads(files.local(folder / RECORD).read_text())
    except (OSError, ValueError) as error:
        raise VSRError(
            f"{folder} holds no trained network ({error}): run its stage, or `dvc pull {folder}`."
        ) from error
    return cast(Record, _current(record, folder / RECORD))


def _current(record: dict[str, Any], path: Path) -> dict[str, Any]:
    check_version("record of a network", path, record.get("version"), VERSION)
    if "parts" in record:
        return {**record, "parts": [_current(part, path) for part in record["parts"]]}
    if "scale" in record or "network" not in record:
        return record
    # Version 1. It had few networks, and their names tell the rest without the seconds that importing torch takes.
    network = record["network"]
    filled = {
        "scale": 1 if network == "spynet" else record["params"].get("options.scale", 4),
        "time_scale": 1,
        "any_scale": network.endswith(("bicubic", "_metasr", "_liif", "_lte", "_dcgu")),
        "priors": ["masks"] if network.startswith("seem_") else [],
    }
    if "masks_model" in record:
        model = record["masks_model"]
        fixed = (
            {"masks_per_point": 3} if "points_per_side" in model else {}
        )  # SAM had no such option
        filled["prior"] = {"kind": "masks", "name": record["masks"], "model": {**model, **fixed}}
    return {**record, **filled}


def has_weights(folder: Path) -> bool:
    """Whether the method in a folder has any weights; bicubic interpolation has none."""
    with safe_open(files.local(folder / WEIGHTS), framework="numpy") as stored:
        return bool(stored.keys())


def adaptation(record: Record) -> params.Adaptation | None:
    """How a network adapts to every clip before restoring it; None if it does not."""
    found = record.get("adaptation")
    return None if found is None else params.Adaptation.model_validate(found)


def origins(folder: Path) -> list[Origin]:
    """The networks in a folder: one, the two of a join, or none for `scratch`.

    Raises:
        VSRError: as `read`.
    """
    record = read(folder)
    alone: Record = {**record, "file": WEIGHTS}
    found = record.get("parts", [alone])
    return [
        Origin(part["name"], part["notes"][0], folder / part["file"], tuple(part.get("random", ())))
        for part in found
    ]
