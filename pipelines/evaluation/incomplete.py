"""Scores clips without ground truth, and external results that cover only part of it."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from pipelines.clips import fit
from pipelines.clips.store import Store
from pipelines.clips.video.images import encode_png
from pipelines.evaluation import protocols as registry
from pipelines.evaluation.pair_scores import ClipResult
from pipelines.evaluation.pictures import ClipPictures
from pipelines.evaluation.score import Scorer, metrics_by_protocol
from pipelines.params.suites import Sparsity


def is_incomplete(restored: Store, hr: Store) -> bool:
    """Whether any restored clip lacks ground truth or covers only part of it.

    Such test pairs are scored by `ScoreIncomplete`.
    """
    return any(
        clip.attributes.parameters.get(fit.PART) or not fit.has_truth(hr.clip(name))
        for name, clip in restored.clips.items()
    )


class ScoreIncomplete:
    """A worker like `clips.Score` for clips that lack ground truth or cover only part of it.

    It takes the same arguments, except `filmed`. Without ground truth, all metrics must be
    no-reference metrics. For a partial clip, no metric may degrade the frames again, and no sample
    images are saved, since they would not line up with those of other methods.
    """

    def __init__(
        self,
        restored: Path,
        hr: Path,
        lr: Path,
        protocols: Sequence[str],
        metrics: Sequence[str],
        device: str,
        pictured: Collection[str],
        motions: Mapping[str, str] | None = None,
        sparse: tuple[tuple[str, Sparsity], ...] = (),
    ) -> None:
        self._motions = motions or {}
        self._restored, self._hr, self._lr = Store(restored), Store(hr), Store(lr)
        self._protocols = [replace(registry.get(name), sparse=sparse) for name in protocols]
        self._metrics = metrics
        self._device = device
        self._pictured = pictured

    def __call__(self, name: str) -> Iterator[ClipResult]:
        """Score the clip of that name; yields one result."""
        clip, hr, lr = (store.clip(name) for store in (self._restored, self._hr, self._lr))
        part = clip.attributes.parameters.get(fit.PART) or {"first": 0, "top": 0, "left": 0}
        (height, width) = fit.size(clip)
        time_scale = fit.time_factor(lr)
        # A partial clip may begin with an interpolated frame, so given and interpolated frames
        # are not scored separately.
        metrics = metrics_by_protocol(self._protocols, self._metrics)
        scorers = [
            Scorer(
                name,
                clip.frames,
                protocol,
                metrics[protocol.name],
                self._device,
                time_scale,
                lenient=True,
                has_truth=fit.has_truth(hr),
            )
            for protocol in self._protocols
            if protocol.applies_to(hr.attributes.parameters, self._motions.get(name))
        ]
        save_images = (
            name in self._pictured
            and not fit.has_truth(hr)
            and not clip.attributes.parameters.get(fit.PART)
        )
        files = {}
        for index, restored in enumerate(self._restored.frames(name)):
            truth = restored  # no-reference metrics ignore it
            if fit.has_truth(hr):
                truth = self._hr.frame(name, fit.spanned(lr)[part["first"] + index])
                truth = truth[part["top"] :, part["left"] :][:height, :width]
            for scorer in scorers:
                scorer.add(restored, truth)
            if save_images and index == clip.frames // 2:
                pictures = ClipPictures(1, 0)
                pictures.add(0, self._lr.frame(name, index), restored, restored)
                files = {
                    f"{key}.png": encode_png(pictures.pictures()[key])
                    for key in ("lr", "bicubic", "restored")
                }
        scores = [scorer.finish() for scorer in scorers]
        if not fit.has_truth(hr):
            # Each frame was compared with itself, which does not make it lossless.
            scores = [replace(score, lossless=0) for score in scores]
        yield ClipResult(name, scores, clip.frames, files)
