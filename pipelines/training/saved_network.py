"""Reads and writes a saved network: a folder with its weights and a record that describes them."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, NotRequired, TypedDict, cast

from safetensors import safe_open

from pipelines import params
from pipelines.support.disk import digests, files
from pipelines.support.errors import VSRError, check_version

if TYPE_CHECKING:  # importing torch takes seconds, and reading a record does not need it
    from models import Network
    from pipelines.training.optimisation.selection import Outcome

WEIGHTS = "model.safetensors"
RECORD = "model.json"
VERSION = 2
"""The format version of a record, stored as `version`. In a join, each of the `parts` has it."""


class PriorRecord(TypedDict):
    """The prior that a network was trained with.

    It has the prior's kind, its name in params.yaml, and the provenance of the model that computed
    it. Several priors are the `parts` of one record of the kind `several`, which has no model.
    """

    kind: str
    name: str
    model: dict[str, object] | None
    parts: NotRequired[list[PriorRecord]]


def join_priors(priors: list[PriorRecord]) -> PriorRecord:
    """Make one record of a network's priors. That of a single prior stays as it is."""
    if len(priors) == 1:
        return priors[0]
    name = " and ".join(prior["name"] for prior in priors)
    return {"kind": "several", "name": name, "model": None, "parts": priors}


def split_priors(prior: PriorRecord | None) -> list[PriorRecord]:
    """The record of each single prior; the inverse of `join_priors`."""
    return prior.get("parts", [prior]) if prior else []


class Repeat(TypedDict):
    """A training `clip` that `repeats` a test or validation clip `of` a corpus."""

    clip: str
    repeats: str
    of: str


class SearchPoint(TypedDict):
    """A short training of a search: the keys of its recipe, and its PSNR on the validation clips.

    `psnr` is None if the training diverged.
    """

    values: dict[str, Any]
    psnr: float | None


class Search(TypedDict):
    """The search that chose keys of a network's recipe, such as `rate`.

    Each of the `points` was trained for `steps`. `at_edge` names the keys whose `chosen` value is
    the lowest or the highest that was tried.
    """

    steps: int
    points: list[SearchPoint]
    chosen: dict[str, Any]
    at_edge: list[str]


class History(TypedDict):
    """The PSNR on Y of the validation clips during a training, in dB, after each of the `steps`.

    A training that keeps its last weights and has no `patience` stores only its first and its last
    validation. `bicubic` is the PSNR of bicubic upscaling on the same frames. `aims_at_psnr` is false
    if the recipe gives up PSNR on purpose, as one with a perceptual loss does.

    `halfway` is the step by which the training had spent half of its summed learning rate. Under a
    cosine, that is after about a quarter of the steps.
    """

    steps: list[int]
    psnr: list[float]
    bicubic: float
    halfway: int
    aims_at_psnr: bool


class Record(TypedDict, total=False):
    """The model card of a network, as stored in `model.json`.

    `write` fills in the fields from `network` to `version`.
    """

    name: str
    method: str
    run_key: str
    notes: list[str]
    params: dict[str, Any]
    """The network's settings from params.yaml and the recipes, flattened by `flat`."""
    corpus: str | None
    degradation: str | None
    trained_on: str | None
    left_out: list[Repeat]
    """The clips of `corpus` that it was not trained on, because they repeat held-out clips."""
    precision: str
    device: str | None
    """The device that the network was trained on. `precision` also refers to the training."""
    steps_ran: str
    """After a training on a GPU: whether its steps were CUDA graphs, and what else was tried."""
    frozen: dict[str, str]
    """The SHA-256 of each pretrained network used in the training's losses, by name."""
    random: list[str]
    """The subnetworks that began with random weights."""
    prior: PriorRecord
    kept: Outcome
    """How the training ended, if it selected its weights, stopped early or collapsed."""
    failures: list[str]
    """The ways in which the training has failed, if any; see `failures.py`. `notes` has them too."""
    validation_psnr: float
    """The PSNR on Y of the saved weights, in dB, if the training had validation clips."""
    history: History
    neighbours_gain: float
    """The dB that the saved weights gain from neighbouring frames, see `neighbours.py`.

    Like `history`, it is measured on validation clips, and is absent without them.
    """
    search: Search
    adaptation: dict[str, Any]
    """`params.Adaptation`, if the network adapts to every clip before restoring it."""
    prompt: str
    """The text prompt that the network was trained with."""
    latents: str
    """The pairs whose latents are stored beside the network."""
    network: str
    scale: float
    time_scale: int
    any_scale: bool
    priors: list[str]
    """The fields from `scale` to `priors` copy the attributes of `models.Network`.

    They decide which pairs the network can be tested on, without the need to load it.
    """
    pretrained: dict[str, dict[str, str | None]]
    """The location, SHA-256 and licence of each frozen part."""
    sha256: str
    version: int
    parts: list[Record]
    """The records of the networks in a join, each with its `file`.

    A record with `parts` lacks most of the fields above.
    """
    file: str


@dataclass(frozen=True)
class Origin:
    """A trained network that serves as an initial checkpoint.

    Attributes:
        name: its name in params.yaml.
        note: the first note of its record, which says how it was made.
        weights: its weights file.
        random: the names of its subnetworks that began with random weights.
    """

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
    """Write a network and its record to a folder atomically; return the completed record."""
    import models

    of_network: Record = {"network": network.name, "priors": list(network.priors)}
    of_network |= {
        "scale": network.scale,
        "time_scale": network.time_scale,
        "any_scale": network.any_scale,
    }
    sources = {name: asdict(source) for name, source in network.frozen_sources.items()}
    if sources:
        of_network["pretrained"] = sources
    with files.outgoing(folder) as building:
        models.save(network, building / WEIGHTS)
        sha256 = digests.sha256(building / WEIGHTS)
        record = {**record, **of_network, "sha256": sha256, "version": VERSION}
        (building / RECORD).write_text(json.dumps(record, indent=2, sort_keys=True) + "\n")
    return record


def read(folder: Path) -> Record:
    """Read the record in a network's folder, filling in the fields that version 1 lacks.

    Raises:
        VSRError: the folder has no record, or its format is newer.
    """
    try:
        record = json.loads(files.local(folder / RECORD).read_text())
    except (OSError, ValueError) as error:
        raise VSRError(
            f"{folder} holds no trained network ({error}): run its stage, or `dvc pull {folder}`."
        ) from error
    return cast(Record, _current(record, folder / RECORD))


def read_if_pulled(folder: Path) -> Record:
    """Like `read`, but empty if the folder has no record, as in a clone that has not pulled it."""
    return read(folder) if (folder / RECORD).is_file() else {}


def _current(record: dict[str, Any], path: Path) -> dict[str, Any]:
    """Return a record in the current format. `path` is its file, for the error if it is too new."""
    check_version("record of a network", path, record.get("version"), VERSION)
    if "parts" in record:
        return {**record, "parts": [_current(part, path) for part in record["parts"]]}
    if record.get("priors") == []:
        # Up to release 0.9, a record also named a prior that its network did not read.
        record = {key: value for key, value in record.items() if key != "prior"}
    if "scale" in record or "network" not in record:
        return record
    # Version 1 had few networks, so the missing fields follow from the name. That avoids importing
    # torch, which takes seconds.
    network = record["network"]
    scale = 1 if network == "spynet" else record["params"].get("options.scale", 4)
    filled = {
        "scale": scale,
        "time_scale": 1,
        "any_scale": network.endswith(("bicubic", "_metasr", "_liif", "_lte", "_dcgu")),
        "priors": ["masks"] if network.startswith("seem_") else [],
    }
    if "masks_model" in record:
        model = record["masks_model"]
        # In version 1, SAM had no option `masks_per_point`.
        fixed = {"masks_per_point": 3} if "points_per_side" in model else {}
        filled["prior"] = {"kind": "masks", "name": record["masks"], "model": {**model, **fixed}}
    return {**record, **filled}


def has_weights(folder: Path) -> bool:
    """Return whether the network in a folder has any weights; bicubic interpolation has none."""
    with safe_open(files.local(folder / WEIGHTS), framework="numpy") as stored:
        return bool(stored.keys())


def adaptation(record: Record) -> params.Adaptation | None:
    """Return the settings by which a network adapts to each clip; None if it does not adapt."""
    settings = record.get("adaptation")
    return None if settings is None else params.Adaptation.model_validate(settings)


def origins(folder: Path) -> list[Origin]:
    """Return the initial checkpoints in a folder: one, or two for a join.

    Raises:
        VSRError: as `read`.
    """
    record = read(folder)
    alone: Record = {**record, "file": WEIGHTS}
    parts = record.get("parts", [alone])
    return [
        Origin(part["name"], part["notes"][0], folder / part["file"], tuple(part.get("random", ())))
        for part in parts
    ]
