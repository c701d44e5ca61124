"""Scores restored clips for the stage `score`, once the method is known to apply to the pair.

`pipelines/evaluation/scoring_plan.py` decides what is scored and builds the result. This module
finds earlier scores, gives the other clips to workers, and writes and prints the result.
"""

from __future__ import annotations

import shutil
from collections import defaultdict
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from pipelines.clips import video
from pipelines.clips.store import Store
from pipelines.evaluation import flat_frames, metrics, protocols, results, versions
from pipelines.evaluation.collected_scores import KnownScores
from pipelines.evaluation.pair_scores import ClipResult
from pipelines.evaluation.results import Restored, Result
from pipelines.evaluation.scoring_plan import (
    ScoringPlan,
    build_result,
    frame_values,
    make_plan,
    sample_files,
)
from pipelines.graph.kinds.restore import RESTORE
from pipelines.graph.kinds.score import RESTORED
from pipelines.graph.kinds.shared import HR_CLIPS, LR_CLIPS
from pipelines.runtime import placement, workers
from pipelines.runtime.dvc.lineage import Stage, verify
from pipelines.runtime.ray import devices_used
from pipelines.runtime.ray.saved_results import SavedResults
from pipelines.runtime.reuse import earlier
from pipelines.runtime.scheduler import data_checks
from pipelines.runtime.tracking import tracked
from pipelines.runtime.tracking.ahead import Call
from pipelines.support.console import status
from pipelines.support.disk.atomic import file_name
from pipelines.support.errors import VSRError
from stages.common import ROOT, Job, begin, end

_SECONDS_PER_PIXEL = {"psnr": 5e-8, "ssim": 5e-8, "lpips_squeeze": 1e-6}
"""Rough costs on a slow core, of the metrics that a comparison has by default."""


def score_and_log(job: Job, log: Call) -> None:
    """Score a method on one test pair, write the result and log it to MLflow.

    `log` is called with a function that uses MLflow, followed by its arguments. It runs that
    function, possibly in another process that has already imported MLflow; see `importing_ahead`.
    """
    stage, loaded, label = begin(job), job.loaded, job.label
    _, corpus, _ = job.keys
    test = loaded.tests.corpora[corpus]
    test_protocols = [protocols.get(protocol) for protocol in test.protocols]
    protocols.check_mirrored(test_protocols, test.passes.mirrored, f"tests.corpora.{corpus}")

    restored = Store(job.path(RESTORED))
    if results.DEFERRED in restored.about:
        restored = _restore_now(job, stage, Restored.model_validate(restored.about))
    about = Restored.model_validate(restored.about)
    hr = Store(job.path(HR_CLIPS))
    lr = Store(job.path(LR_CLIPS))
    plan = make_plan(corpus, test, restored, hr, lr, data_checks.motions(ROOT, loaded, corpus))
    # Fail now: an error of the thread that encodes the videos would only show after scoring.
    video.check_encoder("libx264")

    known = _find_earlier_scores(stage, plan, about)
    _announce_reuse(plan, known)
    _score_missing(stage, plan, known, label)

    scored = [known.result(clip, restored.clip(clip).frames) for clip in plan.clips]
    result = build_result(plan, about, scored, stage.inputs, devices_used.of(stage.work))
    for mixture in versions.mixed_metrics([result]):
        print(f"{label}: {mixture}; `dvc repro -sf {stage.name}` computes all anew")
    out = job.output
    verify(stage)
    results.write(out, result, frame_values(scored), sample_files(plan, scored, known))
    _show_result(plan, result, label)
    log(tracked.scores, stage, result, out, loaded)
    end(stage)


def _restore_now(job: Job, stage: Stage, about: Restored) -> Store:
    """Restore the clips of a test with `keep_frames: false`, and return their store.

    For such a test, the stage `restore` writes no frames. Here they go into the work folder of
    `stage`, so they are deleted when the stage has ended.
    """
    from stages.restore import restore_clips

    out, work = stage.work / "frames", stage.work / "restoring"
    if not out.is_dir():
        print(
            f"tests.corpora.{about.corpus} has `keep_frames: false`, so {about.method} restores "
            "its clips whenever they are scored",
            flush=True,
        )
        work.mkdir(exist_ok=True)
        restore_clips(Job(RESTORE, job.keys), about, stage, work, out)
        shutil.rmtree(work)
    return Store(out)


def _find_earlier_scores(stage: Stage, plan: ScoringPlan, about: Restored) -> KnownScores:
    """Collect the scores that earlier runs computed on the same frames, the newest run first."""
    protocol_names = [protocol.name for protocol in plan.protocols]
    known = KnownScores(protocol_names, plan.metrics, plan.pictured_clips)
    for folder, same_clips, same_metrics in earlier.find_scores(stage, plan.clips, plan.metrics):
        result = results.read(folder)
        if result.partial == about.partial:
            is_used = known.add_earlier(folder, same_clips, only=same_metrics)
            if is_used:  # the new result names every device that one of its scores comes from
                for device in (result.scoring_device or "cpu").split("+"):
                    devices_used.note(stage.work, device)
        if not any(known.missing(clip) for clip in plan.clips):
            break
    return known


def _announce_reuse(plan: ScoringPlan, known: KnownScores) -> None:
    """Print how many clips have earlier scores, and which metrics those clips still lack."""
    reused = [clip for clip in plan.clips if known.has(clip)]
    if not reused:
        return
    lacking: set[str] = set()
    for clip in reused:
        lacking.update(known.missing(clip))
    lacking.discard("psnr")  # `missing` adds it to any other metric
    line = f"reused the scores of {len(reused)} of {len(plan.clips)} clips"
    if lacking:
        line += f", except {', '.join(sorted(lacking))}"
    status.say_reused(line)


def _score_missing(stage: Stage, plan: ScoringPlan, known: KnownScores, label: str) -> None:
    """Compute the scores and sample videos that `known` lacks, and add them to it."""
    # A worker has a fixed set of metrics, so clips that lack the same ones are scored together.
    clips_by_metrics = defaultdict(list)
    for clip in plan.clips:
        if known.missing(clip):
            clips_by_metrics[known.missing(clip)].append(clip)

    with ThreadPoolExecutor(1) as encoder:  # encodes videos while the clips are scored
        videos = {
            clip: encoder.submit(plan.encode_video, clip)
            for clip in plan.filmed_clips
            if clip not in known.videos
        }
        for metric_names, clips in clips_by_metrics.items():
            for clip_result in _score_clips(stage, plan, clips, metric_names, label):
                known.add(clip_result, metric_names)
    for clip, encoded in videos.items():
        known.videos[clip] = encoded.result()


def _score_clips(
    stage: Stage, plan: ScoringPlan, clips: Sequence[str], metric_names: Sequence[str], label: str
) -> list[ClipResult]:
    """Score clips by these metrics, in this process or on Ray's workers.

    Each clip's scores are saved in the work folder, so an interrupted stage resumes after them.
    """
    folder = stage.work / "scored" / file_name("-".join(metric_names))
    saved: SavedResults[ClipResult] = SavedResults(folder, lambda clip: clip.frames)
    jobs = {clip: clip for clip in clips if not saved.has(clip)}
    if not jobs:
        return saved.results(clips)

    network = runs_network(metric_names)
    seconds = _estimate_seconds(plan, list(jobs), metric_names)
    lengths = plan.restored.lengths()
    is_light = seconds is not None  # the metrics whose time is known have small networks
    with placement.choose_placement(seconds, stage.work, network, is_light) as place:
        factory = partial(plan.worker_factory(metric_names), place.device)
        try:
            if place.here:
                workers.run_here(jobs, factory, saved, label=label, lengths=lengths, ahead=True)
            else:
                from pipelines.runtime.ray import pool  # Ray takes a second to import

                pool.run(jobs, factory, saved, label=label, gpus=place.gpus, lengths=lengths)
        except VSRError:
            _show_scored(saved.results(clips))
            raise
    return saved.results(clips)


def _estimate_seconds(
    plan: ScoringPlan, clips: Sequence[str], metric_names: Sequence[str]
) -> float | None:
    """Estimate the seconds to score clips on one core; None if a metric's time is unknown."""
    lengths = plan.restored.lengths()
    frames = sum(lengths[clip] for clip in clips)
    pixels = placement.pixels(plan.restored, clips)
    seconds = 0.0
    for name in metric_names:
        if name not in _SECONDS_PER_PIXEL and runs_network([name]):
            return None
        step = (plan.test.sparse or {}).get(name, 1)
        scored_share = len(clips) / frames if step == "middle" else 1 / step
        seconds += _SECONDS_PER_PIXEL.get(name, placement.PIXEL) * pixels * scored_share
    return seconds


def runs_network(names: Sequence[str]) -> bool:
    """Return whether any of the named metrics runs a neural network.

    Such a metric has pretrained weights, or is a library's or the workspace's own. NIQE does not
    count: its weights are only statistics.
    """
    return any(
        set(metric.weights) - {"niqe"} or metric.extra or metric.name not in metrics.METRICS
        for metric in map(metrics.get, names)
    )


def _show_result(plan: ScoringPlan, result: Result, label: str) -> None:
    """Print the skipped metrics with their reasons, then the means under the lead protocol."""
    for metric, reason in plan.skipped.items():
        print(f"{label}: skipped {metric}, {reason}")
    means = _format_scores(result.lead.metrics)
    scope = [f"{result.lead_protocol}, {len(plan.clips)} clips", *flat_frames.notes(result.lead)]
    print(f"{label}: {means} ({'; '.join(scope)})")


def _show_scored(scored: list[ClipResult]) -> None:
    """Print the scores of each clip, one line per protocol. Used when other clips have failed."""
    for result in sorted(scored, key=lambda result: result.clip):
        for score in result.scores:
            print(f"{result.clip}: {_format_scores(score.values)} ({score.protocol})")


def _format_scores(scores: Mapping[str, float]) -> str:
    """Format metric values as one line, each with its label, decimals and unit."""
    values = []
    for name, value in scores.items():
        metric = metrics.get(name)
        unit = f" {metric.unit}" if metric.unit else ""
        values.append(f"{metric.label} {value:.{metric.decimals}f}{unit}")
    return ", ".join(values)
