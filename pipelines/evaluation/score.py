"""Scores clips frame by frame.

A clip's score is the mean over its frames, and a test set's the mean over its clips. Some metrics,
such as VMAF and FID, give one value per clip or test set instead. Frames whose ground truth has no
detail are left out and counted, except under the protocols of papers.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from itertools import zip_longest
from typing import Any, runtime_checkable
from typing import Protocol as TypingProtocol

import numpy as np

from pipelines.evaluation import metrics as registry
from pipelines.evaluation.metrics import Metric
from pipelines.evaluation.metrics.framewise import Framewise
from pipelines.evaluation.protocols import Protocol
from pipelines.evaluation.results import WHOLE_CLIP, ClipScores, FlatFrames, FrameValue, Scores
from pipelines.own_code import OwnCodeError
from pipelines.params.suites import Sparsity
from pipelines.support.detail import is_flat
from pipelines.support.errors import VSRError


@runtime_checkable
class Detailed(TypingProtocol):
    """A measure that reports the versions and settings of its tools, such as ffmpeg's version.

    A measure is the object that computes one metric for one clip.
    """

    def details(self) -> dict[str, str]:
        """The versions and settings; call it after `finish`."""
        ...


@dataclass(frozen=True)
class LeftOut:
    """The number of frames that a metric could not score, and the first error message."""

    frames: int
    reason: str


@dataclass(frozen=True)
class ClipScore:
    """The scores of a clip under one protocol."""

    clip: str
    protocol: str
    measured: list[FrameValue]
    """All values of frames and of the clip."""
    values: dict[str, float]
    """The value of the clip by metric."""
    set_parts: dict[str, object]
    """The contribution of the clip to metrics of the whole test set, by metric."""
    frames: int
    """Number of scored frames."""
    lossless: int
    """Number of scored frames identical to the ground truth, whose PSNR is capped."""
    details: dict[str, dict[str, str]]
    """Versions and settings of the tools used, by metric."""
    left_out: dict[str, LeftOut] = field(default_factory=dict)
    """The frames that a lenient `Scorer` skipped, by metric.

    A metric that scored no frame has no entry in `values`.
    """
    flat: int = 0
    """Number of frames whose ground truth has no detail."""
    has_detail: bool = True
    """Whether any frame has detail. If none has, `values` are those of the flat frames."""
    without_flat: dict[str, float] | None = None
    """Under a protocol that counts flat frames: the means over the other frames, by metric."""


class Scorer:
    """Scores a clip under one protocol, frame by frame.

    Args:
        clip: name of the clip, for results and errors.
        frames: number of frames of the clip.
        protocol: the protocol.
        metrics: names of metrics that are available on this machine.
        device: where neural networks of metrics run, `cpu` or `cuda`.
        time_scale: every `time_scale`-th frame was given as an LR frame, the others were
            interpolated.
        lenient: skip and count the frames that a metric cannot score, instead of raising. It is
            still an error if no metric can score any frame.
        has_truth: false if the restored frames stand in for a missing ground truth. No frame then
            counts as flat, since that would depend on the method.

    Raises:
        VSRError: a metric is unknown, or the protocol scores none of the frames.
    """

    def __init__(
        self,
        clip: str,
        frames: int,
        protocol: Protocol,
        metrics: Sequence[str],
        device: str = "cpu",
        time_scale: int = 2,
        lenient: bool = False,
        has_truth: bool = True,
    ) -> None:
        self.clip = clip
        self.protocol = protocol
        self._expected = frames
        self._scored = protocol.scored_frames(frames, time_scale)
        self._metrics = [registry.get(name) for name in dict.fromkeys(metrics)]
        if not self._scored:
            skipped = (
                f", of which protocol {protocol.name!r} skips {2 * protocol.skip}"
                if protocol.skip
                else ""
            )
            raise VSRError(
                f"clip {clip!r} has {frames} frames{skipped}: nothing is left to score, "
                "use a longer clip."
            )
        self._measures = {metric.name: metric.build(device) for metric in self._metrics}
        self._sparse = {
            name: _sparse_frames(self._scored, sparsity, time_scale)
            for name, sparsity in protocol.sparse
        }
        for name in self._sparse.keys() & self._measures.keys():
            if not isinstance(self._measures[name], Framewise):
                raise VSRError(f"{name} does not score single frames: remove it from `sparse`.")
        sides = [metric.smallest for metric in self._metrics] or [1]
        self._smallest = 2 * protocol.border + (min(sides) if lenient else max(sides))
        self._lenient = lenient
        self._left_out: dict[str, LeftOut] = {}
        self._frames = 0
        self._lossless = 0
        self._measured: list[FrameValue] = []
        self._device = device
        self._has_truth = has_truth
        self._flat: set[int] = set()
        self._has_detail = False
        self._error_on_flat: VSRError | None = None

    def add(self, restored: np.ndarray, truth: np.ndarray) -> None:
        """Score the next frame.

        Args:
            restored: (H, W, 3) uint8 RGB.
            truth: (H, W, 3) uint8 RGB.

        Raises:
            VSRError: the sizes differ, the frame is too small for the border and metrics, or a
                metric has no finite value.
        """
        frame, self._frames = self._frames, self._frames + 1
        where = f"clip {self.clip!r} frame {frame}"
        _check(restored, where, "restored")
        _check(truth, where, "true")
        if restored.shape != truth.shape:
            raise VSRError(
                f"{where}: the restored frame is {_size(restored)}, "
                f"but the true one is {_size(truth)}: both must have the same size."
            )
        if min(truth.shape[:2]) < self._smallest:
            names = " and ".join(metric.name for metric in self._metrics)
            raise VSRError(
                f"{where} is {_size(truth)}, too small for protocol {self.protocol.name!r} with "
                f"{names}: use frames of at least {self._smallest}x{self._smallest} or a protocol "
                "with a smaller border."
            )
        if frame not in self._scored:
            return
        height, width = truth.shape[:2]
        border = self.protocol.border
        if self._has_truth and is_flat(truth[border : height - border, border : width - border]):
            self._add_flat(frame, restored, truth)
            return
        if self._flat and not self._has_detail and not self.protocol.keeps_flat:
            self._start_again()
        self._has_detail = True
        self._measure(frame, restored, truth)

    def _add_flat(self, frame: int, restored: np.ndarray, truth: np.ndarray) -> None:
        """Count a frame without detail, and measure it only if its values may be needed."""
        self._flat.add(frame)
        if self.protocol.keeps_flat:
            self._measure(frame, restored, truth)
        elif not self._has_detail and self._error_on_flat is None:
            # Its values, or the error, count only if no frame with detail follows.
            try:
                self._measure(frame, restored, truth)
            except VSRError as error:
                self._error_on_flat = error

    def _start_again(self) -> None:
        """Discard all that was measured on the flat frames at the start of the clip."""
        for measure in self._measures.values():
            with suppress(VSRError):
                measure.finish()  # ends its processes
        self._measures = {metric.name: metric.build(self._device) for metric in self._metrics}
        self._measured, self._left_out = [], {}
        self._lossless = 0
        self._error_on_flat = None

    def _measure(self, frame: int, restored: np.ndarray, truth: np.ndarray) -> None:
        """Apply the metrics to one frame, and record their values."""
        where = f"clip {self.clip!r} frame {frame}"
        pair = self.protocol.select(restored), self.protocol.select(truth)
        pairs = {"protocol": pair}
        psnr = None
        for metric in self._active_metrics():
            if frame not in self._sparse.get(metric.name, [frame]):
                continue
            if metric.channel not in pairs:
                pairs[metric.channel] = (
                    self.protocol.select(restored, metric.channel),
                    self.protocol.select(truth, metric.channel),
                )
            # A stateful measure cannot continue after an error, so it loses the whole clip.
            is_framewise = isinstance(self._measures[metric.name], Framewise)
            with self._skip_on_error(metric, 1 if is_framewise else len(self._scored)):
                with _prefix_errors(where, metric):
                    if min(pair[0].shape[:2]) < metric.smallest:
                        raise VSRError(
                            f"it needs frames of at least {metric.smallest}x{metric.smallest} "
                            "inside the border."
                        )
                    value = self._measures[metric.name].add(*pairs[metric.channel])
                if value is not None:
                    self._record(frame, metric, value, where)
                if metric.name == "psnr":
                    psnr = value
        if psnr is None:  # not among the metrics, but needed to count lossless frames
            psnr = registry.psnr(*pair)
        self._lossless += psnr >= registry.PSNR_CAP

    def finish(self) -> ClipScore:
        """Return the scores of the clip. Call it after the last frame.

        Raises:
            VSRError: the number of frames is not the expected one, or a metric has no finite value.
        """
        if self._frames != self._expected:
            raise VSRError(
                f"clip {self.clip!r} has {self._frames} frames instead of {self._expected}: "
                "it is incomplete, make it again from its source."
            )
        if self._error_on_flat:
            raise self._error_on_flat
        where = f"clip {self.clip!r}"
        frames = len(self._scored)
        if self._has_detail and not self.protocol.keeps_flat:
            frames -= len(self._flat)
        values: dict[str, float] = {}
        set_parts: dict[str, Any] = {}
        for metric in self._active_metrics():
            with self._skip_on_error(metric, frames):
                with _prefix_errors(where, metric):
                    clip_value = self._measures[metric.name].finish()
                if metric.combine is not None:
                    set_parts[metric.name] = clip_value
                elif clip_value is not None:
                    values[metric.name] = self._record(WHOLE_CLIP, metric, clip_value, where)
                elif of_frames := self._values_of_frames(metric):
                    values[metric.name] = _mean(list(of_frames.values()))
        finished = values.keys() | set_parts.keys()
        if self._left_out and not finished:
            raise VSRError(next(iter(self._left_out.values())).reason)
        return ClipScore(
            self.clip,
            self.protocol.name,
            self._measured,
            values,
            set_parts,
            frames,
            self._lossless,
            details={
                name: measure.details()
                for name, measure in self._measures.items()
                if name in finished and isinstance(measure, Detailed)
            },
            left_out=self._left_out,
            flat=len(self._flat),
            has_detail=self._has_detail,
            without_flat=self._means_without_flat() if self.protocol.keeps_flat else None,
        )

    def _values_of_frames(self, metric: Metric) -> dict[int, float]:
        """Return a metric's recorded values by frame, without that of the whole clip."""
        rows = [row for row in self._measured if row["metric"] == metric.name]
        return {row["frame"]: row["value"] for row in rows if row["frame"] != WHOLE_CLIP}

    def _means_without_flat(self) -> dict[str, float]:
        """Return the mean over the frames with detail, for each metric that has values on any."""
        means = {}
        for metric in self._metrics:
            of_frames = self._values_of_frames(metric)
            if values := [value for frame, value in of_frames.items() if frame not in self._flat]:
                means[metric.name] = _mean(values)
        return means

    def _active_metrics(self) -> list[Metric]:
        """Return the metrics that have not yet failed for the whole clip."""
        given_up = {
            name
            for name, left_out in self._left_out.items()
            if left_out.frames >= len(self._sparse.get(name, self._scored))
        }
        return [metric for metric in self._metrics if metric.name not in given_up]

    @contextmanager
    def _skip_on_error(self, metric: Metric, frames: int) -> Iterator[None]:
        """If lenient, catch a `VSRError` in the block and count `frames` frames as skipped.

        A fault of a user's metric is never caught: a mean over the other frames would hide it.
        """
        try:
            yield
        except OwnCodeError:
            raise
        except VSRError as error:
            if not self._lenient:
                raise
            previous = self._left_out.get(metric.name, LeftOut(0, str(error)))
            self._left_out[metric.name] = LeftOut(
                min(previous.frames + frames, len(self._scored)), previous.reason
            )

    def _record(self, frame: int, metric: Metric, value: float, where: str) -> float:
        """Add a metric's value for a frame, or for `WHOLE_CLIP`, to the rows; return it as a float.

        Raises:
            VSRError: the value is not finite. `where` begins the message.
        """
        value = float(value)
        if not math.isfinite(value):
            raise VSRError(
                f"{where}: {metric.name} is {value}, not a finite number: leave {metric.name} out."
            )
        self._measured.append(
            FrameValue(
                clip=self.clip,
                frame=frame,
                protocol=self.protocol.name,
                metric=metric.name,
                value=value,
            )
        )
        return value


def _sparse_frames(frames: Sequence[int], sparsity: Sparsity, time_scale: int) -> list[int]:
    """Those of the `frames` that a sparse metric scores: the middle one of every so many.

    Given frames are counted apart from the interpolated ones at each place between them. Otherwise
    the length of a clip, or an even step, would decide that only one kind is scored.
    """
    chosen: list[int] = []
    for place in range(time_scale):
        if alike := [frame for frame in frames if frame % time_scale == place]:
            step = len(alike) if sparsity == "middle" else sparsity
            chosen += alike[min(step, len(alike)) // 2 :: step]
    return sorted(chosen)


def metrics_by_protocol(
    protocols: Sequence[Protocol], metrics: Sequence[str]
) -> dict[str, list[str]]:
    """Assign metrics to protocols; returns the metric names keyed by protocol name.

    The first protocol measures all metrics, the others only those that depend on the protocol's
    channel.

    Raises:
        VSRError: a metric is unknown.
    """
    dependent = [name for name in metrics if registry.get(name).channel == "protocol"]
    assigned = {}
    for index, protocol in enumerate(protocols):
        assigned[protocol.name] = list(metrics) if index == 0 else dependent
    return assigned


def unavailable(metrics: Iterable[str]) -> dict[str, str]:
    """Return the metrics that cannot be computed on this machine, each with the reason."""
    reasons = {}
    for name in metrics:
        reason = registry.unavailable(registry.get(name))
        if reason:
            reasons[name] = reason
    return reasons


def available(
    metrics: Sequence[str], no_redegrading: str | None
) -> tuple[list[str], dict[str, str]]:
    """Split metrics into those to compute and those to skip.

    Args:
        metrics: names of metrics.
        no_redegrading: why restored frames cannot be degraded as their LR clips were, or None if
            they can; see `consistency.unavailable`.

    Returns:
        The names of the metrics to compute, and the reason for every other one, a phrase such as
        "needs …".

    Raises:
        VSRError: a metric is unknown, its weights, library or tool are not on this machine, or none
            applies.
    """
    requested = {name: registry.get(name) for name in metrics}
    missing = [f"{name} {reason}" for name, reason in unavailable(metrics).items()]
    if missing:
        raise VSRError(
            f"not all metrics can be computed here ({'; '.join(missing)}): install what they need, "
            "or leave them out."
        )
    skipped = {
        name: no_redegrading
        for name, metric in requested.items()
        if metric.degraded and no_redegrading
    }
    measured = [name for name in requested if name not in skipped]
    if not measured:
        raise VSRError(f"{' and '.join(skipped)} {no_redegrading}: choose another metric, too.")
    return measured, skipped


def score_clip(
    restored: Iterable[np.ndarray],
    truth: Iterable[np.ndarray],
    protocol: Protocol,
    metrics: Sequence[str] = ("psnr", "ssim"),
    *,
    clip: str,
    frames: int,
    device: str = "cpu",
    has_truth: bool = True,
    time_scale: int = 2,
) -> ClipScore:
    """Score a clip under one protocol, with one pair of frames in memory at a time.

    Args:
        restored: frames (H, W, 3) uint8 RGB.
        truth: the ground-truth frames, of the same number and size.
        protocol: the protocol.
        metrics: names of metrics that are available on this machine.
        clip: name of the clip, for results and errors.
        frames: number of frames of the clip.
        device: where neural networks of metrics run, `cpu` or `cuda`.
        has_truth, time_scale: see `Scorer`.

    Raises:
        VSRError: frame counts or sizes differ, nothing is left to score, or a metric is unknown or
            has no finite value.
    """
    scorer = Scorer(clip, frames, protocol, metrics, device, time_scale, has_truth=has_truth)
    for pair in frame_pairs(restored, truth, clip):
        scorer.add(*pair)
    return scorer.finish()


def frame_pairs(
    restored: Iterable[np.ndarray], truth: Iterable[np.ndarray], clip: str
) -> Iterator[tuple[np.ndarray, np.ndarray]]:
    """Yield (restored, ground truth) frame pairs, checking that both clips are equally long.

    Raises:
        VSRError: one clip ends before the other.
    """
    for frame, (restored_frame, truth_frame) in enumerate(zip_longest(restored, truth)):
        if restored_frame is None or truth_frame is None:
            shorter, longer = (
                ("restored", "true") if restored_frame is None else ("true", "restored")
            )
            raise VSRError(
                f"clip {clip!r}: the {shorter} clip ends after {frame} frames, but the {longer} "
                "one has more: both must have the same number of frames."
            )
        yield restored_frame, truth_frame


def summarise(
    scores: Sequence[ClipScore], skipped: Mapping[str, str], lenient: bool = False
) -> Scores:
    """Aggregate clip scores under one protocol into the scores of the test set.

    Most metrics are averaged over the clips; set-level metrics such as FID are computed from the
    contributions of all clips. A clip without any detail is left out, as `FlatFrames` describes.

    Args:
        scores: one per clip. The mean of a metric is over the clips that have it.
        skipped: metrics that could not be computed, with the reason.
        lenient: skip a set-level metric that fails, provided that another metric has a value.

    Raises:
        VSRError: there are no scores, they have different protocols, or a set-level metric has no
            finite value.
    """
    protocols = {score.protocol for score in scores}
    if len(protocols) != 1:
        raise VSRError(
            f"cannot average scores of {len(protocols)} protocols: use the scores of one."
        )
    scores = sorted(scores, key=lambda score: score.clip)
    flat = _flat_frames(scores)
    if flat and flat.left_out:
        scores = [score for score in scores if score.has_detail]
    values_by_metric = defaultdict(list)
    scores_by_set_metric = defaultdict(list)
    clips = {}
    for score in scores:
        for name, value in score.values.items():
            values_by_metric[name].append(value)
        for name in score.set_parts:
            scores_by_set_metric[name].append(score)
        clips[score.clip] = ClipScores(
            metrics=score.values, frames=score.frames, lossless=score.lossless
        )

    means = {name: _mean(values) for name, values in values_by_metric.items()}
    skipped = dict(skipped)
    for name, contributing in scores_by_set_metric.items():
        try:
            means[name] = _set_value(name, contributing)
        except VSRError as error:
            if not (lenient and means):
                raise
            skipped[name] = str(error)
    frames = sum(score.frames for score in scores)
    lossless = sum(score.lossless for score in scores)
    return Scores(
        metrics=means, frames=frames, lossless=lossless, skipped=skipped, clips=clips, flat=flat
    )


def _flat_frames(scores: Sequence[ClipScore]) -> FlatFrames | None:
    """Describe the flat frames among the scores of one protocol; None if there are none."""
    counts = {score.clip: score.flat for score in scores if score.flat}
    if not counts:
        return None
    if all(score.without_flat is None for score in scores):
        return FlatFrames(clips=counts, left_out=any(score.has_detail for score in scores))
    values_by_metric = defaultdict(list)
    for score in scores:
        for name, value in (score.without_flat or {}).items():
            values_by_metric[name].append(value)
    means = {name: _mean(values) for name, values in values_by_metric.items()}
    return FlatFrames(clips=counts, left_out=False, metrics_without=means)


def _set_value(name: str, scores: Sequence[ClipScore]) -> float:
    """Compute a set-level metric such as FID from the contributions of the clips."""
    metric = registry.get(name)
    assert metric.combine is not None
    where = f"the set of {len(scores)} clips"
    with _prefix_errors(where, metric):
        value = float(metric.combine([score.set_parts[name] for score in scores]))
    if not math.isfinite(value):
        raise VSRError(f"{where}: {name} is {value}, not a finite number: leave {name} out.")
    return value


@contextmanager
def _prefix_errors(where: str, metric: Metric) -> Iterator[None]:
    """Prefix errors of a metric with the frame or clip and the name of the metric."""
    try:
        yield
    except VSRError as error:
        kind = OwnCodeError if isinstance(error, OwnCodeError) else VSRError
        raise kind(f"{where}, {metric.name}: {error}") from error


def _mean(values: Sequence[float]) -> float:
    return float(np.mean(values))


def _check(frame: np.ndarray, where: str, kind: str) -> None:
    if frame.dtype != np.uint8 or frame.ndim != 3 or frame.shape[2] != 3:
        raise VSRError(
            f"{where}: the {kind} frame is {frame.dtype} of shape {frame.shape}: "
            "it has to be (H, W, 3) uint8 RGB."
        )


def _size(frame: np.ndarray) -> str:
    return f"{frame.shape[1]}x{frame.shape[0]}"
