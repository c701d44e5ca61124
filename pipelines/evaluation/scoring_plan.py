"""Decides what the stage `score` computes for one method on one test pair, and builds its result.

`make_plan` chooses the clips, protocols and metrics before any frame is read. The stage then
collects the scores in a `KnownScores`, from earlier results and from the plan's workers.
`build_result` and `sample_files` turn them into what the stage writes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial

from pipelines import params
from pipelines.clips import fit
from pipelines.clips.encoders import mixed_encoders
from pipelines.clips.store import Store
from pipelines.evaluation import metrics, misalignment, pictures, protocols, results, versions
from pipelines.evaluation.collected_scores import KnownScores
from pipelines.evaluation.incomplete import ScoreIncomplete, is_incomplete
from pipelines.evaluation.metrics import consistency
from pipelines.evaluation.pair_scores import ClipResult, Score, combine
from pipelines.evaluation.protocols import Protocol
from pipelines.evaluation.results import Restored, Result
from pipelines.evaluation.score import ClipScore, available, metrics_by_protocol, unavailable
from pipelines.support.errors import VSRError

ClipWorker = Callable[[str], Iterator[ClipResult]]
"""A worker that takes the name of a clip and yields its scores."""


@dataclass(frozen=True)
class ScoringPlan:
    """The clips, protocols and metrics with which a method is scored on a test pair."""

    test: params.Test
    """The corpus's entry under `tests.corpora` in params.yaml."""
    restored: Store
    hr: Store
    lr: Store
    motions: Mapping[str, str]
    """The motion class of clips by name, such as `fast`, for clips whose HR store lacks it."""
    clips: list[str]
    """The restored clips that at least one protocol scores."""
    incomplete: bool
    """Whether a restored clip lacks ground truth or covers only part of it."""
    protocols: list[Protocol]
    """The test's protocols, each followed by its `Protocol.parts` if frames were interpolated."""
    metrics: list[str]
    """The metrics to compute."""
    skipped: dict[str, str]
    """The test's other metrics, each with the reason why it cannot be computed."""
    notes: list[str]
    """What a reader of any method's scores on this pair should know, such as misaligned frames."""

    @property
    def pictured_clips(self) -> Sequence[str]:
        """The clips that get sample images."""
        return pictures.pictured(self.clips)

    @property
    def filmed_clips(self) -> list[str]:
        """The clips that also get a sample video, which needs the whole ground truth."""
        if self.incomplete:
            return []
        return sorted(self.pictured_clips)[: pictures.FILMED]

    def worker_factory(self, metric_names: Sequence[str]) -> Callable[[str], ClipWorker]:
        """Return a function that takes a device and builds a worker for these metrics.

        The function holds only paths and plain values, so it can be sent to other processes. Its
        workers save sample images, but no videos; see `encode_video`.
        """
        worker = ScoreIncomplete if self.incomplete else partial(Score, filmed=False)
        sparse = self.test.sparse or {}
        return partial(
            worker,
            self.restored.path,
            self.hr.path,
            self.lr.path,
            self.test.protocols,
            metric_names,
            pictured=self.pictured_clips,
            motions=self.motions,
            sparse=tuple(sparse.items()),
        )

    def encode_video(self, clip: str) -> bytes:
        """Return the MP4 sample video of a clip. It opens the stores anew, to run in a thread."""
        reader = Score(self.restored.path, self.hr.path, self.lr.path, protocols=[], metrics=[])
        return reader.video(clip)


def make_plan(
    corpus: str,
    test: params.Test,
    restored: Store,
    hr: Store,
    lr: Store,
    motions: Mapping[str, str],
) -> ScoringPlan:
    """Choose the clips, protocols and metrics with which the store `restored` is scored.

    `corpus` names the test in errors. `ScoringPlan` describes the other arguments.

    Raises:
        VSRError: a protocol applies to none of the clips, a metric that is not optional is not
            installed, or no metric can be computed.
    """
    test_protocols = [protocols.get(name) for name in test.protocols]
    clips = _choose_clips(hr, list(restored.clips), test_protocols, corpus, motions)
    incomplete = is_incomplete(restored, hr)
    # A partial clip may begin with an interpolated frame, so its given and interpolated frames are
    # not scored separately.
    if not incomplete:
        test_protocols = protocols.with_parts(test_protocols, fit.time_factor(lr.clip(clips[0])))
    metric_names, skipped = _choose_metrics(
        test,
        has_truth=fit.has_truth(hr.clip(clips[0])),
        no_redegrading=_why_no_redegrading(restored, lr, incomplete),
    )
    return ScoringPlan(
        test=test,
        restored=restored,
        hr=hr,
        lr=lr,
        motions=motions,
        clips=clips,
        incomplete=incomplete,
        protocols=test_protocols,
        metrics=metric_names,
        skipped=skipped,
        notes=_pair_notes(test, lr, clips, metric_names),
    )


def _choose_clips(
    hr: Store,
    clips: list[str],
    test_protocols: list[Protocol],
    corpus: str,
    motions: Mapping[str, str],
) -> list[str]:
    """Return the clips that at least one of the protocols scores, in their order.

    Raises:
        VSRError: a protocol applies to none of the clips.
    """
    chosen: set[str] = set()
    for protocol in test_protocols:
        of_protocol = [
            clip
            for clip in clips
            if protocol.applies_to(hr.clip(clip).attributes.parameters, motions.get(clip))
        ]
        if not of_protocol:
            raise VSRError(
                f"the protocol {protocol.name!r} of tests.corpora.{corpus} scores none of its "
                f"{len(clips)} clips, as none has {protocol.motion} motion: remove that protocol."
            )
        chosen.update(of_protocol)
    return [clip for clip in clips if clip in chosen]


def _pair_notes(
    test: params.Test, lr: Store, clips: Sequence[str], computed: Sequence[str]
) -> list[str]:
    """Return notes on misaligned LR frames, mixed encoder versions and metrics that skip frames."""
    lr_clips = [lr.clip(clip) for clip in clips]
    notes = [*misalignment.notes(lr_clips, "LR frames"), *mixed_encoders(lr_clips)]
    sparse = test.sparse or {}
    drops_frames = any(fit.time_factor(clip) > 1 for clip in lr_clips)
    kinds = ", among its given and its interpolated frames each" if drops_frames else ""
    for metric, step in sorted(sparse.items()):
        if metric in computed:
            frames = "each clip" if step == "middle" else f"every {step}"
            notes.append(f"{metric} scores only the middle frame of {frames}{kinds}")
    return notes


def _why_no_redegrading(restored: Store, lr: Store, incomplete: bool) -> str | None:
    """Return why the restored clips cannot be degraded as their LR clips were; None if they can.

    The metric `consistency` does that, to compare them with the LR clips.
    """
    for clip in restored.clips:
        reason = consistency.unavailable(lr.clip(clip).attributes.parameters)
        if reason:
            return reason
    return "needs whole frames" if incomplete else None


def _choose_metrics(
    test: params.Test, has_truth: bool, no_redegrading: str | None
) -> tuple[list[str], dict[str, str]]:
    """Return the metrics of a test to compute, and the reason for skipping each of the others.

    `no_redegrading` is the result of `_why_no_redegrading`. A metric is skipped if it is optional
    and not installed, or if it needs a ground truth or a degradation that the clips lack.
    """
    left_out = unavailable(test.optional or ())
    if not has_truth:
        for name in test.metrics:
            if metrics.get(name).reference:
                left_out[name] = "needs ground truth"
    wanted = [name for name in test.metrics if name not in left_out]
    metric_names, skipped = available(wanted, no_redegrading)
    return metric_names, skipped | left_out


def build_result(
    plan: ScoringPlan,
    about: Restored,
    scored: Sequence[ClipResult],
    inputs: Mapping[str, str],
    device: str | None,
) -> Result:
    """Combine the scores of the plan's clips into the result of the method on the pair.

    Args:
        plan: what was scored.
        about: the record of the restored clips.
        scored: the scores of each clip.
        inputs: DVC's hashes of the data that the stage read.
        device: where the metrics ran.
    """
    skipped_by_protocol = {}
    for protocol, names in metrics_by_protocol(plan.protocols, plan.test.metrics).items():
        skipped_by_protocol[protocol] = {
            name: plan.skipped[name] for name in names if name in plan.skipped
        }
    about = about.model_copy(update={"notes": (*about.notes, *plan.notes)})
    result = combine(about, scored, skipped_by_protocol, inputs)

    # Reused scores may come from another version of a metric's package than the new ones.
    tools = versions.merge(score.details for score in _all_scores(scored))
    result = result.model_copy(
        update={"scoring_device": device, "sparse": plan.test.sparse or {}, "measured_with": tools}
    )
    return result.model_copy(update={"notes": (*result.notes, *versions.mixed_metrics([result]))})


def frame_values(scored: Sequence[ClipResult]) -> list[results.FrameValue]:
    """Return every measured value as a row of the result's table, by clip and then by protocol."""
    rows = []
    for score in _all_scores(scored):
        rows += score.measured
    return rows


def sample_files(
    plan: ScoringPlan, scored: Sequence[ClipResult], known: KnownScores
) -> dict[str, dict[str, bytes]]:
    """Return the contents of the sample images and videos, by clip and then by file name."""
    files = {result.clip: result.pictures for result in scored if result.pictures}
    for clip in plan.filmed_clips:
        files[clip] = files[clip] | {results.VIDEO: known.videos[clip]}
    return files


def _all_scores(scored: Sequence[ClipResult]) -> Iterator[ClipScore]:
    """Yield the scores of each clip under each of its protocols."""
    for result in scored:
        yield from result.scores
