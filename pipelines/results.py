"""The files that the stages restore, score and measure write, and their types. All code reads and writes them through this module.

| folder | file | type |
|---|---|---|
| `data/restored/<method>/<corpus>/<degradation>` | the store's `about` | `Restored` |
| `results/<method>/<corpus>/<degradation>` | `metrics.json` | `Result` |
| | `frames.parquet` | `FRAMES`, a row per `FrameValue` |
| | `samples/<clip>/` | pictures and a video of the clip, see `pipelines/evaluation/pictures.py` |
| `results/<method>/<corpus>/_measured` | `cost.json` | `Cost` |
| | `timing.json` | `Timing`, which differs from run to run |

Version 1 had no `_measured`: the cost was a part of `metrics.json`, and `timing.json` lay beside it.
"""

from __future__ import annotations

import json
import urllib.parse
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypedDict, TypeVar

import pyarrow as pa
import pyarrow.parquet as pq
from pydantic import BaseModel, ConfigDict, Field, FiniteFloat, ValidationError, model_validator

from pipelines.support.atomic import atomic_folder, file_name
from pipelines.support.errors import VSRError, check_version

if TYPE_CHECKING:
    import pandas as pd

VERSION = 2
"""Of the format of the JSON files, which state it as `version`."""

METRICS = "metrics.json"
VALUES = "frames.parquet"
SAMPLES = "samples"
VIDEO = "clip.mp4"
MEASURED = "_measured"
"""The folder of a measurement. It lies beside the folders of the degradations, whose names never start with `_`."""
COST = "cost.json"
TIMING = "timing.json"
UNCOUNTED = "external"
"""An empty file in the measurement of another tool, which has no cost, and a timing only if it was run here."""

LOSSY, MISALIGNED = "saved with a lossy codec", "not aligned with the ground truth"
"""Why the scores of another tool may be too low; tables show it beside the tool's name."""

WHOLE_CLIP = -1
"""The frame number of a value that belongs to a whole clip."""

FRAMES = pa.schema(
    [
        ("clip", pa.string()),
        ("frame", pa.int32()),
        ("protocol", pa.string()),
        ("metric", pa.string()),
        ("value", pa.float64()),
    ]
)


class FrameValue(TypedDict):
    """The value of a metric by a protocol, for one frame of a clip or for the whole clip (frame `WHOLE_CLIP`)."""

    clip: str
    frame: int
    protocol: str
    metric: str
    value: float


class Record(BaseModel):
    """A JSON file. Unknown keys are ignored."""

    model_config = ConfigDict(extra="ignore", frozen=True)


class ClipScores(Record):
    """The scores of one clip."""

    metrics: dict[str, FiniteFloat]
    frames: int
    lossless: int = 0
    """Number of frames that equal the truth. Their PSNR would be infinite and counts as `metrics.PSNR_CAP`."""


class Scores(ClipScores):
    """The scores of a test pair by one protocol: means over its clips, and sums of their frame counts."""

    skipped: dict[str, str] = {}
    """Why a metric could not be computed, by metric."""
    clips: dict[str, ClipScores]


class Restored(Record):
    """The record of the clips that a method restored of a test pair."""

    method: str
    network: str
    profile: str | None = None
    """The profile of the method."""
    weights: str | None = None
    """The name of its pretrained weights, if it has any."""
    prior: dict[str, Any] | None = None
    """The `kind`, `name` and `model` of the prior that it used, if any."""
    corpus: str
    degradation: str
    split: str
    lr: tuple[int, int] | None = None
    """(height, width) of the LR frames of the first clip."""
    applicable: bool
    reason: str | None = None
    """Why the method cannot be applied to the pair, as part of a sentence."""
    notes: tuple[str, ...] = ()
    partial: bool = False
    """Whether the restored frames cover only a part of the ground truth, as those of another tool may."""
    caveats: tuple[str, ...] = Field(default=(), exclude_if=lambda caveats: not caveats)
    """`LOSSY` and `MISALIGNED`, where they apply. `notes` has the details."""
    inputs: dict[str, str] = {}
    """DVC hashes of the input data by path."""
    trained_on: str | None = None
    random: tuple[str, ...] = ()
    """Parts that are networks of their own and started training from random parameters."""
    device: str | None = None
    """Where the frames were restored: `cpu`, `cuda`, or `cpu+cuda` if the stage was resumed on the other one. None if it is unknown, as for
    other tools."""
    training_device: str | None = None
    training_precision: str | None = None
    run_key: str | None = None
    """Of its training, as is `seed`."""
    seed: int | None = None

    @model_validator(mode="after")
    def _explained(self) -> Restored:
        if not self.applicable and not self.reason:
            raise ValueError("'reason' must say why the method is not applicable")
        return self


class Result(Restored):
    """The scores of a method on a test pair."""

    lead_protocol: str | None = None
    """The protocol whose scores the report shows first."""
    protocols: dict[str, Scores] = {}
    measured_with: dict[str, dict[str, str]] = {}
    """Versions and settings of the tools used, by metric."""
    scoring_device: str | None = None
    """Where the networks of metrics ran, as `device`; `cpu` if no metric has one."""

    @model_validator(mode="after")
    def _complete(self) -> Result:
        if self.applicable and self.lead_protocol not in self.protocols:
            raise ValueError(f"the lead protocol {self.lead_protocol!r} has no scores")
        return self

    @property
    def lead(self) -> Scores:
        """The scores by the lead protocol; only of an applicable method."""
        assert self.lead_protocol is not None
        return self.protocols[self.lead_protocol]


class Cost(Record):
    """The number of parameters of a network, and its GMAC per frame for LR frames of (height, width) `lr`.

    `gmacs_without_deform` leaves out the deformable convolutions themselves.
    """

    parameters: int
    gmacs: float
    gmacs_without_deform: float
    lr: tuple[int, int]


class Timing(Record):
    """The speed and memory of a network, measured while nothing else of this project runs.

    Version 1 timed a network while it was scored. It has None for the percentiles, `frames`, `throughput`, the delays and `fps`.
    """

    seconds_per_frame: FiniteFloat
    """Median time of the network alone. `seconds_p95` and `seconds_p99` are percentiles of the same times, None where too few calls
    were timed for them, and `seconds_max` is the longest."""
    seconds_p95: FiniteFloat | None
    seconds_p99: FiniteFloat | None
    seconds_max: FiniteFloat | None = None
    frames: int | None
    """Number of frames timed."""
    throughput: FiniteFloat | None
    """Frames per second from LR frames on disk to restored frames on disk."""
    delay: FiniteFloat | None
    """Maximum time in seconds from the arrival of a frame, at `fps` frames per second, to the restored frame."""
    delay_frames: int | None
    """Number of later frames that have to arrive before a frame can be restored."""
    fps: FiniteFloat | None
    peak_memory: int | None
    """Bytes above what was in use before the network was loaded; None if the machine does not report it."""
    device: str
    hardware: str
    threads: int
    precision: str
    window: int
    """Frames per pass."""
    lr: tuple[int, int]
    """(height, width) of LR frames."""
    disturbed: bool | None = None
    """Whether other programs took its cores in every attempt. None if that was not checked: on a GPU, and by earlier releases."""

    @property
    def place(self) -> str:
        """The hardware and settings of the measurement as text."""
        if self.device == "external":
            return f"{self.hardware}, a command of its own, with its start, {self.window} frames at once"
        threads = f"{self.threads} thread{'' if self.threads == 1 else 's'}"
        busy = ", while other work ran" if self.frames is None or self.disturbed else ""
        return f"{self.hardware or self.device}, {threads}, {self.precision}, passes of {self.window}{busy}"


class Cell(Result):
    """The result of a method on a test pair, with the cost of the method if it was measured on LR frames of that size. `folder` holds the
    frame values and pictures."""

    cost: Cost | None = None
    timing: Timing | None = None
    folder: Path

    def frames(self) -> pd.DataFrame:
        """The values of frames and clips, with the columns of `FRAMES`; empty if there are none."""
        import pandas as pd

        path = self.folder / VALUES
        return pd.read_parquet(path) if path.is_file() else pd.DataFrame(columns=FRAMES.names)

    def samples(self) -> dict[str, Path]:
        """The folders with pictures, by name of the clip."""
        return samples(self.folder)


T = TypeVar("T", bound=Record)


def samples(folder: Path) -> dict[str, Path]:
    """The folders with pictures in the folder of a result, by name of the clip, sorted."""
    return {urllib.parse.unquote(path.name): path for path in sorted((folder / SAMPLES).glob("*"))}


def sample(folder: Path, clip: str) -> Path:
    """The folder with the pictures of a clip, in the folder of a result."""
    return folder / SAMPLES / file_name(clip)


def write(
    folder: Path,
    result: Result,
    values: Iterable[FrameValue],
    pictures: Mapping[str, Mapping[str, bytes]],
) -> None:
    """Write a result, replacing an older one atomically. The same result gives the same bytes.

    Args:
        folder: `results/<method>/<corpus>/<degradation>`.
        result: the content of `metrics.json`.
        values: the values of all frames and clips; none for a method that is not applicable.
        pictures: for every clip, the content of files by their name.
    """
    with atomic_folder(folder) as building:
        write_json(building / METRICS, result)
        rows = [dict(value) for value in values]
        if result.applicable:
            pq.write_table(pa.Table.from_pylist(rows, schema=FRAMES), building / VALUES)
        for clip, files in pictures.items():
            place = sample(building, clip)
            place.mkdir(parents=True)
            for name, data in files.items():
                (place / name).write_bytes(data)


def write_measured(folder: Path, cost: Cost | None, timing: Timing | None) -> None:
    """Write the cost of a method, replacing an older measurement atomically. Only external methods lack `cost` or `timing`."""
    with atomic_folder(folder) as building:
        if cost:
            write_json(building / COST, cost)
        else:
            (building / UNCOUNTED).touch()
        if timing:
            write_json(building / TIMING, timing)


def write_json(path: Path, record: Record) -> None:
    """Write a record as JSON with sorted keys, and the version of the format."""
    content = {**record.model_dump(mode="json"), "version": VERSION}
    path.write_text(json.dumps(content, indent=2, sort_keys=True, allow_nan=False) + "\n")


def load(results: Path) -> list[Cell]:
    """All results under `results`, sorted by method, corpus and degradation.

    Raises:
        VSRError: a file is damaged or of a newer format, or a result is in the wrong folder.
    """
    return [_cell(path) for path in sorted(results.glob(f"*/*/*/{METRICS}"))]


def read_measured(folder: Path) -> tuple[Cost | None, Timing | None]:
    """The cost of a method on a corpus, from the folder of the measurement; None if it was not measured.

    Raises:
        VSRError: a file is damaged or of a newer format.
    """
    if not folder.is_dir():
        return None, None
    if (folder / UNCOUNTED).exists():
        return None, _parse(Timing, _read(folder, TIMING), folder, TIMING) if (
            folder / TIMING
        ).exists() else None
    return _parse(Cost, _read(folder, COST), folder, COST), _parse(
        Timing, _read(folder, TIMING), folder, TIMING
    )


def read(folder: Path) -> Result:
    """The result in a folder.

    Raises:
        VSRError: its file is missing, damaged or of a newer format.
    """
    return _result(_read(folder, METRICS), folder)


def _result(found: dict[str, Any], folder: Path) -> Result:
    if isinstance(found.get("cost"), dict):  # version 1
        found = {"lr": found["cost"].get("lr"), **found}
    if found.get("masks"):  # likewise; it did not name the prior
        found = {"prior": {"kind": "masks", "name": None, "model": found["masks"]}, **found}
    return _parse(Result, found, folder, METRICS)


def _measured_by_version_1(found: Mapping[str, object], folder: Path) -> tuple[Cost, Timing | None]:
    """The cost in the content of a `metrics.json`, and the timing beside it."""
    cost = _parse(Cost, found["cost"], folder, METRICS)
    if not (folder / TIMING).is_file():
        return cost, None
    unknown = dict.fromkeys(
        ("seconds_p95", "seconds_p99", "frames", "throughput", "delay", "delay_frames", "fps")
    )
    return cost, _parse(Timing, {**unknown, **_read(folder, TIMING)}, folder, TIMING)


def _cell(path: Path) -> Cell:
    folder = path.parent
    found = _read(folder, METRICS)
    result = _result(found, folder)
    place = folder.parts[-3:]
    if place != (result.method, result.corpus, result.degradation):
        raise VSRError(
            f"{path} is in the wrong folder, it is the result of {result.method} on {result.corpus}/{result.degradation}: "
            f"delete the folder {'/'.join(place)} and run `vsr repro`."
        )
    cost, timing = read_measured(folder.with_name(MEASURED)) if result.applicable else (None, None)
    if (
        measured := cost or timing
    ) and measured.lr != result.lr:  # networks for any scale are measured at one
        cost = timing = None
    if cost is None and found.get("cost"):
        cost, timing = _measured_by_version_1(found, folder)
    return Cell(**result.model_dump(), cost=cost, timing=timing, folder=folder)


def _read(folder: Path, name: str) -> dict[str, object]:
    try:
        found = json.loads((folder / name).read_text(encoding="utf-8"))
    except (OSError, ValueError) as error:
        raise _damaged(folder, f"{name}: {error}") from error
    if not isinstance(found, dict):
        raise _damaged(folder, f"{name} is not a mapping")
    check_version(
        "result" if name == METRICS else "measurement", folder / name, found.get("version"), VERSION
    )
    return found


def _parse(kind: type[T], found: object, folder: Path, name: str) -> T:
    try:
        return kind.model_validate(found)
    except ValidationError as error:
        fault = error.errors()[0]
        raise _damaged(
            folder, f"{'.'.join(map(str, fault['loc'])) or name}: {fault['msg']}"
        ) from error


def _damaged(folder: Path, fault: str) -> VSRError:
    return VSRError(
        f"the result in {folder} is damaged ({fault}): delete the folder and run `vsr repro`."
    )
