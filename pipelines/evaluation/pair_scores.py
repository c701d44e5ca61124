"""Scores a method's restored clips on a test pair, and combines the scores into its result."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import chain, islice, repeat
from pathlib import Path

import numpy as np

from pipelines.clips import fit
from pipelines.clips.store import Store
from pipelines.clips.video.images import encode_png
from pipelines.evaluation import flat_frames
from pipelines.evaluation import protocols as registry
from pipelines.evaluation.metrics import get as registered
from pipelines.evaluation.pictures import HALLUCINATION_MAP, ClipPictures
from pipelines.evaluation.profiles import most_active_row
from pipelines.evaluation.protocols import Protocol, with_parts
from pipelines.evaluation.redegrade import hallucination_map, redegrade
from pipelines.evaluation.results import VIDEO, Restored, Result, Scores, gap_note
from pipelines.evaluation.score import (
    ClipScore,
    Scorer,
    frame_pairs,
    metrics_by_protocol,
    score_clip,
    summarise,
)
from pipelines.params.suites import Sparsity
from pipelines.support.errors import VSRError, unknown


@dataclass(frozen=True)
class ClipResult:
    """The scores of one clip under every protocol that applies to it, and its sample files.

    `pictures` holds the contents of the sample images and video by file name; it may be empty.
    """

    clip: str
    scores: list[ClipScore]
    frames: int
    pictures: dict[str, bytes]


@dataclass(frozen=True)
class Clip:
    """A restored clip to score. All frames are (H, W, 3) uint8."""

    name: str
    restored: Iterable[np.ndarray]
    truth: Iterable[np.ndarray]
    lr: Iterable[np.ndarray]
    frames: int
    """Number of restored frames."""
    fps: float
    row: int | None
    """The pixel row that the temporal profiles show; None to save no sample images."""
    time_scale: int = 1
    """Every `time_scale`-th restored frame has an LR frame; those in between were interpolated."""
    filmed: bool = True
    """Whether to save a sample video along with the images."""


class Score:
    """A worker that scores restored clips by name.

    Args:
        restored, hr, lr: paths of the stores of restored, HR and LR frames.
        protocols: names of protocols.
        metrics: names of metrics that are available on this machine. `metrics_by_protocol` assigns
            them to the protocols.
        device: where neural networks of metrics run, `cpu` or `cuda`.
        pictured: the clips to save sample images of; None for all.
        filmed: whether to save a sample video along with the images.
        motions: the motion class of clips by name (`slow`, `medium` or `fast`), for clips whose HR
            store lacks it. Some protocols score only one class.
        sparse: pairs (metric, n) for the metrics that score only every n-th frame, or the middle one.

    Raises:
        VSRError: a store cannot be read, or a protocol or metric is unknown.
    """

    def __init__(
        self,
        restored: Path,
        hr: Path,
        lr: Path,
        protocols: Sequence[str],
        metrics: Sequence[str],
        device: str = "cpu",
        pictured: Collection[str] | None = None,
        filmed: bool = True,
        motions: Mapping[str, str] | None = None,
        sparse: tuple[tuple[str, Sparsity], ...] = (),
    ) -> None:
        self._motions = motions or {}
        self._protocols = [replace(registry.get(name), sparse=sparse) for name in protocols]
        self._lr_metrics = [name for name in metrics if registered(name).degraded]
        self._metrics = [name for name in metrics if name not in self._lr_metrics]
        self._restored, self._hr, self._lr = Store(restored), Store(hr), Store(lr)
        self._device = device
        self._pictured, self._filmed = pictured, filmed

    def __call__(self, name: str) -> Iterator[ClipResult]:
        """Score the clip of that name; yields one result."""
        clip = self._clip(name)
        if self._pictured is None or name in self._pictured:
            clip = replace(clip, row=most_active_row(self._hr.frames(name)))
        protocols = with_parts(self._protocols, clip.time_scale)
        applicable = [
            protocol
            for protocol in protocols
            if protocol.applies_to(
                self._hr.clips[name].attributes.parameters, self._motions.get(name)
            )
        ]
        result = score(
            clip,
            applicable,
            metrics_by_protocol(protocols, self._metrics),
            self._device,
            lenient=True,
        )
        # Only the lead protocol, which is the first, has the metrics that compare with LR frames.
        # It may not apply to this clip.
        lead_applies = applicable[:1] == protocols[:1]
        yield self._add_lr_metrics(result) if self._lr_metrics and lead_applies else result

    def video(self, name: str) -> bytes:
        """Encode the MP4 sample video of the named clip, see `ClipPictures.video`."""
        clip = self._clip(name)
        pictures = ClipPictures(clip.frames, 0)
        for index, frames in enumerate(islice(_aligned_frames(clip), pictures.in_video[-1] + 1)):
            pictures.add(index, *frames)
        return pictures.video(clip.fps)

    def _clip(self, name: str) -> Clip:
        """Open the restored, HR and LR frames of a clip, which are read as they are scored."""
        for store in (self._restored, self._hr, self._lr):
            if name not in store.clips:
                raise unknown(f"clip of {store.path}", name, store.clips)
        lr = self._lr.clips[name]
        return Clip(
            name,
            self._restored.frames(name),
            (self._hr.frame(name, index) for index in fit.spanned(lr)),
            self._lr.frames(name),
            self._restored.clips[name].frames,
            self._hr.clips[name].attributes.fps,
            None,
            fit.time_factor(lr),
            self._filmed,
        )

    def _add_lr_metrics(self, result: ClipResult) -> ClipResult:
        """Add the metrics that compare the restored frames, degraded again, with the LR frames.

        They use the lead protocol without its border. If the result has sample images, the
        hallucination map of the middle frame is added to them.
        """
        lead, *others = result.scores
        lr = self._lr.clips[result.clip]
        clip = result.clip
        frames = lr.frames
        protocol = replace(registry.get(lead.protocol), border=0, sparse=self._protocols[0].sparse)
        pictures = dict(result.pictures)

        def redegraded() -> Iterator[np.ndarray]:
            restored = redegrade(lr.attributes.parameters, self._restored.frames(clip))
            for index, (frame, target) in enumerate(
                zip(restored, self._lr.frames(clip), strict=True)
            ):
                if pictures and index == frames // 2:
                    pictures[f"{HALLUCINATION_MAP}.png"] = encode_png(
                        hallucination_map(frame, target)
                    )
                yield frame

        lr_score = score_clip(
            redegraded(),
            self._lr.frames(clip),
            protocol,
            self._lr_metrics,
            clip=clip,
            frames=frames,
        )
        lead = replace(
            lead,
            measured=[*lead.measured, *lr_score.measured],
            values={**lead.values, **lr_score.values},
        )
        return replace(result, scores=[lead, *others], pictures=pictures)


def score(
    clip: Clip,
    protocols: Sequence[Protocol],
    metrics: Mapping[str, Sequence[str]],
    device: str = "cpu",
    lenient: bool = False,
) -> ClipResult:
    """Score a restored clip by several protocols in one pass over its frames.

    Args:
        clip: the clip. Its ground truth may be larger than the restored frames at the right and
            bottom, because the degradation crops HR frames to whole LR pixels.
        protocols: the protocols to score by.
        metrics: metric names, keyed by protocol name; see `metrics_by_protocol`.
        device: where neural networks of metrics run, `cpu` or `cuda`.
        lenient: see `Scorer`.

    Raises:
        VSRError: frame counts or sizes do not match, or there is nothing to score.
    """
    scorers = [
        Scorer(
            clip.name,
            clip.frames,
            protocol,
            metrics[protocol.name],
            device,
            clip.time_scale,
            lenient,
        )
        for protocol in protocols
    ]
    pictures = None if clip.row is None else ClipPictures(clip.frames, clip.row, clip.filmed)
    for index, (lr, restored, truth) in enumerate(_aligned_frames(clip)):
        for scorer in scorers:
            scorer.add(restored, truth)
        if pictures:
            pictures.add(index, lr, restored, truth)
    scores = [scorer.finish() for scorer in scorers]
    if pictures is None:
        return ClipResult(clip.name, scores, clip.frames, {})
    files = {f"{name}.png": encode_png(picture) for name, picture in pictures.pictures().items()}
    return ClipResult(
        clip.name,
        scores,
        clip.frames,
        files | ({VIDEO: pictures.video(clip.fps)} if clip.filmed else {}),
    )


def _aligned_frames(clip: Clip) -> Iterator[tuple[np.ndarray, np.ndarray, np.ndarray]]:
    """Yield (LR, restored, ground truth) for each restored frame of a clip.

    The ground truth is cropped to the size of the restored frame.
    """
    pairs = frame_pairs(clip.restored, clip.truth, clip.name)
    # An interpolated frame is paired with the preceding LR frame.
    lr_frames = chain.from_iterable(repeat(lr, clip.time_scale) for lr in clip.lr)
    for index, ((restored, truth), lr) in enumerate(
        zip(pairs, lr_frames, strict=clip.time_scale == 1)
    ):
        height, width = restored.shape[:2]
        scale = max(height / lr.shape[0], width / lr.shape[1])
        yield (
            lr,
            restored,
            fit.crop(truth, (height, width), scale, f"clip {clip.name!r} frame {index}"),
        )


def combine(
    restored: Restored,
    clips: Sequence[ClipResult],
    skipped: Mapping[str, Mapping[str, str]],
    inputs: Mapping[str, str],
) -> Result:
    """Combine the scored clips of a method on a test pair into its `Result`.

    Args:
        restored: the record of the restored clips.
        clips: the scored clips.
        skipped: for every protocol, the lead protocol first, the metrics that could not be
            computed, with the reason.
        inputs: DVC hashes of the data, in addition to those that the clips were restored from.

    Raises:
        VSRError: there are no clips, a protocol has no scores, or a clip occurs twice.
    """
    names = [clip.clip for clip in clips]
    if not names or len(set(names)) < len(names):
        raise VSRError(
            f"{restored.method} on {restored.corpus}/{restored.degradation} has no result from "
            f"the clips {names}: score at least one clip, and each only once."
        )
    scores: list[ClipScore] = []
    for clip in clips:
        scores += clip.scores
    means = {}
    for protocol, reasons in skipped.items():
        of_protocol = [score for score in scores if score.protocol == protocol]
        means[protocol] = summarise(of_protocol, reasons, lenient=True)
    measured_with: dict[str, dict[str, str]] = {}
    for score in scores:
        measured_with |= score.details
    lead = next(iter(means))
    return Result(
        **restored.model_dump(exclude={"inputs", "notes"}),
        notes=(*restored.notes, *flat_frames.notes(means[lead]), *_left_out(scores, means)),
        inputs={**restored.inputs, **inputs},
        lead_protocol=lead,
        protocols=means,
        measured_with=measured_with,
    )


def _left_out(scores: Sequence[ClipScore], means: Mapping[str, Scores]) -> Iterator[str]:
    """Yield a note for each metric that failed on some frames, with their count and first error."""
    for protocol, mean in means.items():
        by_metric = defaultdict(list)
        for score in sorted(scores, key=lambda score: score.clip):
            if score.protocol == protocol and score.clip in mean.clips:
                for metric, left_out in score.left_out.items():
                    by_metric[metric].append(left_out)
        for metric, parts in by_metric.items():
            missing = sum(part.frames for part in parts)
            yield gap_note(metric, protocol, missing, mean.frames, parts[0].reason.rstrip("."))
