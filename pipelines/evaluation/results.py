"""Types, readers and writers of the result files of the stages `restore`, `score` and `measure`.

All code accesses these files through this module.

| folder | file | type |
|---|---|---|
| `data/restored/<method>/<corpus>/<degradation>` | the store's `about` | `Restored` |
| `results/<method>/<corpus>/<degradation>` | `metrics.json` | `Result` |
| | `frames.parquet` | `FRAMES`, a row per `FrameValue` |
| | `samples/<clip>/` | images and a video of the clip, see `evaluation/pictures.py` |
| `results/<method>/<corpus>/_measured` | `cost.json` | `Cost` |
| | `timing.json` | `Timing`, which differs from run to run |
| | `<height>x<width>/` | the same two files for each further LR size |

Version 1 had no `_measured`: the cost was a part of `metrics.json`, and `timing.json` lay beside
it. It is still read, because rewriting an output would cut it off from DVC's cache and remotes.
"""

from __future__ import annotations

import json
import urllib.parse
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal, TypedDict

import pyarrow as pa
import pyarrow.parquet as pq
from pydantic import BaseModel, ConfigDict, Field, FiniteFloat, ValidationError, model_validator

from pipelines.support import layout
from pipelines.support.checkout import CELLS
from pipelines.support.disk.atomic import atomic_folder, file_name
from pipelines.support.errors import VSRError, check_version

if TYPE_CHECKING:
    import pandas as pd

VERSION = 2
"""The format version of the JSON files, stored in them as `version`."""

METRICS = "metrics.json"
VALUES = "frames.parquet"
SAMPLES = "samples"
VIDEO = "clip.mp4"
MEASURED = "_measured"
"""The folder of a cost measurement.

It lies beside the folders of the degradations, whose names never start with `_`.
"""
COST = "cost.json"
TIMING = "timing.json"
UNCOUNTED = "external"
"""An empty file that marks the measurement of an external tool.

Such a tool has no parameter or GMAC count, and has a timing only if it was run here.
"""

DEFERRED = "deferred"
"""The key in a restored store's `about` that says that it has no frames, as `score` makes them."""

LOSSY, MISALIGNED = "saved with a lossy codec", "not aligned with the ground truth"
"""Reasons why an external tool's scores may be too low; tables show them beside its name."""

FAILED_TRAINING = "the result of a failed training"
"""Shown beside the name of a method whose record has `failures`. Its notes say which."""

LEAKED = "possibly trained on its test clips, and so not ranked"
"""The caveat that `leaks.marked` adds to a loaded result."""

DIVERGED = "not scored, as its training diverged"
"""The `reason` of a result that `failed_seeds.marked` adds for a training without weights."""

SEED_DIVERGED = "scored without a seed that diverged, and so not ranked"
SEED_MISSING = "scored without a seed that has no result, and so not ranked"
"""The caveats that `failed_seeds.marked` adds to the results of a method's other seeds."""

_UNRANKED = frozenset({MISALIGNED, LEAKED, SEED_DIVERGED, SEED_MISSING})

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
    """One metric value under one protocol, for a frame or a whole clip (frame `WHOLE_CLIP`)."""

    clip: str
    frame: int
    protocol: str
    metric: str
    value: float


class Record(BaseModel):
    """Base class of the immutable records stored as JSON. Unknown keys are ignored."""

    model_config = ConfigDict(extra="ignore", frozen=True)


class ClipScores(Record):
    """The scores of one clip."""

    metrics: dict[str, FiniteFloat]
    frames: int
    lossless: int = 0
    """Number of frames identical to the ground truth; their PSNR counts as `metrics.PSNR_CAP`."""


class FlatFrames(Record):
    """The frames of a test pair whose ground truth has no detail, see `support/detail.py`."""

    clips: dict[str, int]
    """Their number in each clip that has any."""
    left_out: bool
    """Whether the scores and the numbers of frames lack them. A clip that has no other frames is
    then missing too. They count under the protocol of a paper, or if no frame has detail."""
    metrics_without: dict[str, FiniteFloat] = {}
    """If they count: the means without them, of the metrics that have a value per frame."""


class Scores(ClipScores):
    """The scores of a test pair under one protocol: means over clips, and total frame counts."""

    skipped: dict[str, str] = {}
    """Why a metric could not be computed, by metric."""
    clips: dict[str, ClipScores]
    flat: FlatFrames | None = Field(default=None, exclude_if=lambda flat: flat is None)


class Restored(Record):
    """Metadata of the clips that one method restored for one test pair."""

    method: str
    network: str
    profile: str | None = None
    """The profile of the method."""
    weights: str | None = None
    """The name of its pretrained weights, if it has any."""
    prior: dict[str, Any] | None = None
    """The `kind`, `name` and `model` of the prior that it used, if any; several are its `parts`."""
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
    """Whether the restored frames cover only part of the ground truth (external tools only)."""
    caveats: tuple[str, ...] = Field(default=(), exclude_if=lambda caveats: not caveats)
    """`LOSSY`, `MISALIGNED` and `FAILED_TRAINING`, where they apply. `notes` has the details."""
    inputs: dict[str, str] = {}
    """DVC hashes of the input data by path."""
    trained_on: str | None = None
    random: tuple[str, ...] = ()
    """Sub-networks that were trained from random initialisation, not from pretrained weights."""
    device: str | None = None
    """Where the frames were restored: `cpu`, `cuda`, or None if unknown, as for external tools.

    It is `cpu+cuda` if the stage was resumed on the other device.
    """
    training_device: str | None = None
    training_precision: str | None = None
    run_key: str | None = None
    """The run key of the method's training; `seed` is the seed of that training."""
    seed: int | None = None

    @property
    def store(self) -> str:
        """The path of the restored frames in the workspace."""
        return f"{layout.RESTORED}/{self.method}/{self.corpus}/{self.degradation}"

    @model_validator(mode="after")
    def _require_reason(self) -> Restored:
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
    sparse: dict[str, int | Literal["middle"]] = Field(
        default={}, exclude_if=lambda sparse: not sparse
    )
    """The metrics that scored only every n-th frame, each with its n, or only the `middle` one."""
    scoring_device: str | None = None
    """Where network-based metrics ran, in the format of `device`; `cpu` if there are none."""

    @model_validator(mode="after")
    def _complete(self) -> Result:
        if self.applicable and self.lead_protocol not in self.protocols:
            raise ValueError(f"the lead protocol {self.lead_protocol!r} has no scores")
        return self

    @property
    def lead(self) -> Scores:
        """The scores under the lead protocol. The method must be applicable."""
        assert self.lead_protocol is not None
        return self.protocols[self.lead_protocol]

    def gaps(self, protocol: str) -> dict[str, str]:
        """The metrics that have no value on some frames under a protocol, each with its `gap_note`.

        The stored mean of such a metric is over the other frames.
        """
        found = {}
        for note in self.notes:
            metric, is_gap, _ = note.partition(_GAP.format(protocol=protocol))
            if is_gap:
                found[metric] = note
        return found

    def complete_metrics(self, protocol: str) -> dict[str, float]:
        """The means under a protocol that cover all of its frames; none if the result is `partial`.

        Only these may go where they are compared without their notes, as in DVC's experiments.
        """
        if self.partial:
            return {}
        gaps = self.gaps(protocol)
        means = self.protocols[protocol].metrics
        return {metric: mean for metric, mean in means.items() if metric not in gaps}


_GAP = " ({protocol}) leaves out "


def gap_note(metric: str, protocol: str, missing: int, frames: int, reason: str) -> str:
    """The note of a result whose metric has no value on `missing` of its `frames` frames.

    `Result.gaps` recognises these notes in stored results, so their wording is part of the format.
    """
    return f"{metric}{_GAP.format(protocol=protocol)}{missing} of {frames} frames: {reason}"


class Cost(Record):
    """A network's parameter count, and its GMAC per frame at the LR size `lr` (height, width).

    The parameters of a user's network count only if restoring uses them.
    `gmacs_without_deform` leaves out the deformable convolutions themselves.
    """

    parameters: int
    gmacs: float
    gmacs_without_deform: float
    lr: tuple[int, int]


class Timing(Record):
    """The speed and memory of a network, measured while nothing else of this project runs.

    A slow network is timed on as many frames as it restores in 20 s, or on its shortest clip, and
    `peak_memory` is then that of the shorter pass. On a CPU, a clip of more than 2 s is warmed up
    only on its first frames.

    Format version 1 timed a network during scoring. Its records have None for the percentiles,
    `frames`, `throughput`, the delays and `fps`.
    """

    seconds_per_frame: FiniteFloat
    """Median time of the network, with its adaptation and the computation of its priors.

    `seconds_p95` and `seconds_p99` are percentiles of the same times (None if too few calls were
    timed), and `seconds_max` is the longest.
    """
    seconds_p95: FiniteFloat | None
    seconds_p99: FiniteFloat | None
    seconds_max: FiniteFloat | None = None
    frames: int | None
    """Number of frames timed."""
    throughput: FiniteFloat | None
    """Frames per second from LR frames on disk to restored frames on disk."""
    delay: FiniteFloat | None
    """Maximum seconds from a frame's arrival to its restoration, at an input rate of `fps`."""
    delay_frames: int | None
    """Number of later frames that have to arrive before a frame can be restored."""
    fps: FiniteFloat | None
    peak_memory: int | None
    """Peak bytes above the usage before the network was loaded; None if the machine cannot tell."""
    device: str
    hardware: str
    threads: int
    precision: str
    window: int
    """Frames per pass."""
    lr: tuple[int, int]
    """(height, width) of LR frames."""
    disturbed: bool | None = None
    """Whether other programs competed for the cores in every timing attempt.

    None if this was not checked, as on a GPU.
    """
    prior_seconds: FiniteFloat | None = None
    """The part of each time that computes priors; None without any."""
    without_priors: bool = False
    """Whether the times lack priors that the method needs, because their weights were missing."""
    engine: str | None = None
    """`pytorch`. It is None for external tools."""
    native_seconds: FiniteFloat | None = None
    """The time per frame with our native CPU kernels, for the networks that can use them."""

    @property
    def place(self) -> str:
        """The hardware and settings of the measurement as text."""
        return self.setting(passes=True)

    def setting(self, passes: bool) -> str:
        """Like `place`, with the length of a pass only if `passes`: it differs between networks."""
        if self.device == "external":
            return (
                f"{self.hardware}, external command including its start-up, "
                f"{self.window} frames at once"
            )
        threads = "1 thread" if self.threads == 1 else f"{self.threads} threads"
        parts = [self.hardware or self.device, threads, self.precision]
        if passes:
            parts.append(f"passes of {self.window}")
        if self.frames is None or self.disturbed:  # format version 1 timed during scoring
            parts.append("while other work ran")
        if self.without_priors:
            parts.append("without priors")
        if self.engine:
            parts.append("plain PyTorch")
        return ", ".join(parts)


class Cell(Result):
    """A loaded result of a method on a test pair, with the method's cost and timing.

    `cost` and `timing` are None unless they were measured at the LR size of this pair. `folder`
    holds the per-frame values and the sample images.
    """

    cost: Cost | None = None
    timing: Timing | None = None
    folder: Path
    outdated: str | None = None
    """Why today's workspace would not give this result; set by `freshness.load_results`."""

    @property
    def competes(self) -> bool:
        """Whether it may be ranked: it is not `partial`, misaligned or leaked, and lacks no seed."""
        return not self.partial and _UNRANKED.isdisjoint(self.caveats)

    @property
    def why_no_scores(self) -> str:
        """What a table shows in place of a result that is not applicable."""
        return DIVERGED if self.reason == DIVERGED else f"not applicable: {self.reason}"

    def frames(self) -> pd.DataFrame:
        """Read the per-frame and per-clip values (columns of `FRAMES`); empty if there are none."""
        import pandas as pd

        path = self.folder / VALUES
        return pd.read_parquet(path) if path.is_file() else pd.DataFrame(columns=FRAMES.names)

    def samples(self) -> dict[str, Path]:
        """Return the folders of this result's sample images, keyed by clip name."""
        return samples(self.folder)


def samples(folder: Path) -> dict[str, Path]:
    """Return the folders of sample images inside a result folder, keyed by clip name and sorted."""
    return {urllib.parse.unquote(path.name): path for path in sorted((folder / SAMPLES).glob("*"))}


def sample(folder: Path, clip: str) -> Path:
    """Return the folder for one clip's sample images inside a result folder."""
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
        pictures: the sample files of each clip, as contents keyed by file name.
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


def write_measured(
    folder: Path,
    cost: Cost | None,
    timing: Timing | None,
    others: Iterable[tuple[Cost, Timing]] = (),
) -> None:
    """Write a method's cost and timing, replacing an older measurement atomically.

    Only external methods lack `cost` or `timing`. `others` are those at further LR sizes.
    """
    with atomic_folder(folder) as building:
        if cost:
            write_json(building / COST, cost)
        else:
            (building / UNCOUNTED).touch()
        if timing:
            write_json(building / TIMING, timing)
        for other in others:
            write_measured(_of_size(building, other[0].lr), *other)


def _of_size(measured: Path, lr: tuple[int, int]) -> Path:
    return measured / f"{lr[0]}x{lr[1]}"


def write_json(path: Path, record: Record) -> None:
    """Write a record as JSON with sorted keys, and the version of the format."""
    content = {**record.model_dump(mode="json"), "version": VERSION}
    path.write_text(json.dumps(content, indent=2, sort_keys=True, allow_nan=False) + "\n")


def load(results: Path) -> list[Cell]:
    """All results under `results`, sorted by method, corpus and degradation.

    Under `cells: named`, a method's results on pairs where it is not tested any more are left out,
    because no stage keeps them up to date.

    Raises:
        VSRError: a file is damaged or of a newer format, or a result is in the wrong folder.
    """
    named = _named_cells(results.parent / CELLS)
    methods = {method for method, *_ in named}
    return [
        _cell(path)
        for path in sorted(results.glob(f"*/*/*/{METRICS}"))
        if path.parts[-4] not in methods or path.parts[-4:-1] in named
    ]


def _named_cells(file: Path) -> set[tuple[str, ...]]:
    """The (method, corpus, degradation) that a cells.json scores; none without `cells: named`."""
    try:
        content = json.loads(file.read_bytes()) if file.is_file() else {}
    except ValueError as error:
        raise VSRError(f"{file} is damaged ({error}): delete it and run `vsr repro`.") from error
    if content.get("cells") != "named":
        return set()
    cells: set[tuple[str, ...]] = set()
    for group, keys in content["graph"].items():
        if group.startswith("score"):
            cells.update(tuple(key.split("-")) for key in keys)
    return cells


def read_measured(folder: Path) -> tuple[Cost | None, Timing | None]:
    """Read a method's cost and timing from a measurement folder; each is None if not measured.

    Raises:
        VSRError: a file is damaged or of a newer format.
    """
    if not folder.is_dir():
        return None, None
    if (folder / UNCOUNTED).exists():
        timed = (folder / TIMING).exists()
        return None, _parse(Timing, _read(folder, TIMING), folder, TIMING) if timed else None
    cost = _parse(Cost, _read(folder, COST), folder, COST)
    return cost, _parse(Timing, _read(folder, TIMING), folder, TIMING)


def read(folder: Path) -> Result:
    """Read the `metrics.json` of a result folder.

    Raises:
        VSRError: the file is missing, damaged or of a newer format.
    """
    return _result(_read(folder, METRICS), folder)


def _result(content: dict[str, Any], folder: Path) -> Result:
    if isinstance(content.get("cost"), dict):  # version 1
        content = {"lr": content["cost"].get("lr"), **content}
    if content.get("masks"):  # version 1, which did not name the prior
        content = {"prior": {"kind": "masks", "name": None, "model": content["masks"]}, **content}
    return _parse(Result, content, folder, METRICS)


def _measured_by_version_1(
    content: Mapping[str, object], folder: Path
) -> tuple[Cost, Timing | None]:
    """Read the cost from a version 1 `metrics.json`, and the timing from the file beside it."""
    cost = _parse(Cost, content["cost"], folder, METRICS)
    if not (folder / TIMING).is_file():
        return cost, None
    unknown = dict.fromkeys(
        ("seconds_p95", "seconds_p99", "frames", "throughput", "delay", "delay_frames", "fps")
    )
    return cost, _parse(Timing, {**unknown, **_read(folder, TIMING)}, folder, TIMING)


def _cell(path: Path) -> Cell:
    """Load the result in a `metrics.json`, with the cost and timing for its LR size."""
    folder = path.parent
    content = _read(folder, METRICS)
    result = _result(content, folder)
    place = folder.parts[-3:]
    if place != (result.method, result.corpus, result.degradation):
        raise VSRError(
            f"{path} is in the wrong folder, "
            f"it is the result of {result.method} on {result.corpus}/{result.degradation}: "
            f"delete the folder {'/'.join(place)} and run `vsr repro`."
        )
    cost, timing = read_measured(folder.with_name(MEASURED)) if result.applicable else (None, None)
    measured = cost or timing
    if measured and measured.lr != result.lr:  # this degradation has LR frames of another size
        cost, timing = read_measured(_of_size(folder.with_name(MEASURED), result.lr or (0, 0)))
    if cost is None and content.get("cost"):
        cost, timing = _measured_by_version_1(content, folder)
    return Cell(**result.model_dump(), cost=cost, timing=timing, folder=folder)


def _read(folder: Path, name: str) -> dict[str, object]:
    try:
        content = json.loads((folder / name).read_text(encoding="utf-8"))
    except (OSError, ValueError) as error:
        raise _damage_error(folder, f"{name}: {error}") from error
    if not isinstance(content, dict):
        raise _damage_error(folder, f"{name} is not a mapping")
    check_version(
        "result" if name == METRICS else "measurement",
        folder / name,
        content.get("version"),
        VERSION,
    )
    return content


def _parse[T: Record](kind: type[T], content: object, folder: Path, name: str) -> T:
    try:
        return kind.model_validate(content)
    except ValidationError as error:
        fault = error.errors()[0]
        raise _damage_error(
            folder, f"{'.'.join(map(str, fault['loc'])) or name}: {fault['msg']}"
        ) from error


def _damage_error(folder: Path, fault: str) -> VSRError:
    return VSRError(
        f"the result in {folder} is damaged ({fault}): delete the folder and run `vsr repro`."
    )
