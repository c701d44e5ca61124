"""Scores restored clips for the stage `score`, once the method is known to apply to the pair."""

from __future__ import annotations

import shutil
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from pipelines import metrics, params, results, video
from pipelines.clips import fit
from pipelines.clips.encoders import mixed_encoders
from pipelines.clips.store import Store
from pipelines.evaluation import misalignment, protocols, versions
from pipelines.evaluation.clips import ClipResult, Score, combine
from pipelines.evaluation.collected_scores import KnownScores
from pipelines.evaluation.incomplete import ScoreIncomplete, is_incomplete
from pipelines.evaluation.pictures import FILMED, pictured
from pipelines.evaluation.score import available, metrics_by_protocol, unavailable
from pipelines.metrics import consistency
from pipelines.results import Restored
from pipelines.runtime import placement, workers
from pipelines.runtime.dvc.lineage import Stage, verify
from pipelines.runtime.ray import devices_used
from pipelines.runtime.ray.saved_results import SavedResults
from pipelines.runtime.reuse import earlier
from pipelines.runtime.scheduler import data_checks
from pipelines.runtime.tracking import tracked
from pipelines.runtime.tracking.ahead import Call
from pipelines.support.disk.atomic import file_name
from pipelines.support.errors import VSRError
from stages.common import ROOT, begin, data, end


def score_and_log(name: str, corpus: str, degradation: str, log: Call) -> None:
    """Score a method's restored clips on one test pair, write the result and log it to MLflow.

    `log` runs the MLflow call, possibly in another process; see `importing_ahead`.
    """
    stage, loaded = begin(params.load().stage("score", name, corpus, degradation))
    test = params.entry("tested corpus", loaded.tests.corpora, corpus)
    test_protocols = [protocols.get(protocol) for protocol in test.protocols]
    protocols.check_mirrored(test_protocols, test.passes.mirrored, f"tests.corpora.{corpus}")
    restored = Store(data("restored", name, corpus, degradation))
    if results.DEFERRED in restored.about:
        restored = _restored_now(stage, Restored.model_validate(restored.about), test.passes)
    about = Restored.model_validate(restored.about)
    out = ROOT / "results" / name / corpus / degradation
    label = f"score {name} {corpus} {degradation}"
    hr, lr = Store(data("hr", corpus)), Store(data("lr", corpus, degradation))
    motions = data_checks.motions(ROOT, loaded, corpus)
    clips = _clips_to_score(hr, list(restored.clips), test_protocols, corpus, motions)
    pair_notes = misalignment.notes([lr.clip(clip) for clip in clips], "LR frames")
    pair_notes += mixed_encoders(map(lr.clip, clips))
    sparse = test.sparse or {}
    pair_notes = [
        *pair_notes,
        *(
            f"{name} scores only the middle frame of every {step}"
            for name, step in sorted(sparse.items())
        ),
    ]
    about = about.model_copy(update={"notes": (*about.notes, *pair_notes)})
    incomplete = is_incomplete(restored, hr)
    test_protocols = protocols.with_parts(
        test_protocols, 1 if incomplete else fit.time_factor(lr.clip(clips[0]))
    )
    no_redegrading = (
        consistency.unavailable(lr.clip(clip).attributes.parameters) for clip in restored.clips
    )
    left_out = unavailable(test.optional or ())
    left_out |= {} if fit.has_truth(hr.clip(clips[0])) else _needing_truth(test.metrics)
    metric_names, skipped = available(
        [metric for metric in test.metrics if metric not in left_out],
        next(filter(None, no_redegrading), "needs whole frames" if incomplete else None),
    )
    skipped |= left_out
    reasons = {
        protocol: {metric: skipped[metric] for metric in names if metric in skipped}
        for protocol, names in metrics_by_protocol(test_protocols, test.metrics).items()
    }
    video.check_encoder("libx264")  # fail now: the thread's error would only show after scoring
    paths = restored.path, hr.path, lr.path
    worker = ScoreIncomplete if incomplete else partial(Score, filmed=False)
    known = KnownScores([each.name for each in test_protocols], metric_names, pictured(clips))
    todo = _reuse(stage, known, clips, metric_names, about)
    if reused := [*filter(known.has, clips)]:
        again = sorted({name for clip in reused for name in known.missing(clip)} - {"psnr"})
        rest = f", except {', '.join(again)}" if again else ""
        print(f"reused the scores of {len(reused)} of {len(clips)} clips{rest}")
    video_clips = [] if incomplete else sorted(pictured(clips))[:FILMED]
    with ThreadPoolExecutor(1) as encoder:  # encodes videos while the clips are scored
        videos = {
            clip: encoder.submit(Score(*paths, [], []).video, clip)
            for clip in video_clips
            if clip not in known.videos
        }
        for names, group in todo.items():
            scorer = partial(
                worker,
                *paths,
                test.protocols,
                names,
                pictured=pictured(clips),
                motions=motions,
                sparse=(*sparse.items(),),
            )
            for clip_result in _score(stage, group, restored, scorer, names, label):
                known.add(clip_result, names)
    known.videos |= {clip: encoded.result() for clip, encoded in videos.items()}
    scored = [known.result(clip, restored.clip(clip).frames) for clip in clips]
    pictures = {
        clip_result.clip: clip_result.pictures for clip_result in scored if clip_result.pictures
    }
    pictures |= {clip: pictures[clip] | {results.VIDEO: known.videos[clip]} for clip in video_clips}
    result = combine(about, scored, reasons, stage.inputs).model_copy(
        update={"scoring_device": devices_used.of(stage.work), "sparse": sparse}
    )
    tools = versions.merge(score.details for clip in scored for score in clip.scores)
    result = result.model_copy(update={"measured_with": tools})
    mixtures = versions.mixed_metrics([result])
    result = result.model_copy(update={"notes": (*result.notes, *mixtures)})
    for mixture in mixtures:
        print(f"{label}: {mixture}; `dvc repro -sf {stage.name}` computes all anew")
    values = [
        value for clip_result in scored for score in clip_result.scores for value in score.measured
    ]
    verify(stage)
    results.write(out, result, values, pictures)
    for metric, reason in skipped.items():
        print(f"{label}: skipped {metric}, {reason}")
    print(
        f"{label}: {_format_scores(result.lead.metrics)} ({result.lead_protocol}, {len(clips)} "
        "clips)"
    )
    log(tracked.scores, stage, result, out, loaded)
    end(stage)


def _reuse(
    stage: Stage, known: KnownScores, clips: list[str], names: Sequence[str], about: Restored
) -> dict[tuple[str, ...], list[str]]:
    """Add earlier scores to the `known` ones; return the other clips by the metrics they lack."""
    for folder, same_clips, same_metrics in earlier.find_scores(stage, clips, names):
        result = results.read(folder)
        if result.partial == about.partial and known.add_earlier(
            folder, same_clips, only=same_metrics
        ):
            for device in (result.scoring_device or "cpu").split("+"):
                devices_used.note(stage.work, device)
        if not any(map(known.missing, clips)):
            break
    todo = defaultdict(list)
    for clip in filter(known.missing, clips):
        todo[known.missing(clip)].append(clip)
    return todo


def _restored_now(stage: Stage, about: Restored, passes: params.Passes) -> Store:
    """Restore a cell's clips into the work folder, which is deleted when the stage ends."""
    from stages.restore import restore_clips

    out, work = stage.work / "frames", stage.work / "restoring"
    if not out.is_dir():
        print(
            f"tests.corpora.{about.corpus} has `keep_frames: false`, so {about.method} restores "
            "its clips whenever they are scored",
            flush=True,
        )
        work.mkdir(exist_ok=True)
        restore_clips(about, passes, stage, work, out)
        shutil.rmtree(work)
    return Store(out)


def _needing_truth(names: Sequence[str]) -> dict[str, str]:
    """Map each of the metrics that need ground truth to the reason for skipping it."""
    return {name: "needs ground truth" for name in names if metrics.get(name).reference}


def runs_network(names: Sequence[str]) -> bool:
    """Return whether any of the named metrics runs a neural network.

    Such a metric has pretrained weights, or is a library's or the workspace's own. NIQE does not
    count: its weights are only statistics.
    """
    return any(
        set(metric.weights) - {"niqe"} or metric.extra or metric.name not in metrics.METRICS
        for metric in map(metrics.get, names)
    )


def _score(
    stage: Stage,
    clips: Sequence[str],
    restored: Store,
    worker: Callable[[str], workers.Worker[str, ClipResult]],
    measured: Sequence[str],
    label: str,
) -> list[ClipResult]:
    """Score the clips in parallel, reusing any scores already saved in the work folder.

    `worker` builds a scorer for a device. `measured` names the metrics.
    """
    folder = stage.work / "scored" / file_name("-".join(measured))
    saved: SavedResults[ClipResult] = SavedResults(folder, lambda clip: clip.frames)
    todo = {clip: clip for clip in clips if not saved.has(clip)}
    if todo:
        network = runs_network(measured)
        seconds = (
            None if network else placement.PIXEL * placement.pixels(restored, todo) * len(measured)
        )
        with placement.choose_placement(seconds, stage.work, network) as place:
            factory = partial(worker, place.device)
            try:
                if place.here:
                    workers.run_here(
                        todo, factory, saved, label=label, lengths=restored.lengths(), ahead=True
                    )
                else:
                    from pipelines.runtime.ray import pool  # Ray takes a second to import

                    pool.run(
                        todo,
                        factory,
                        saved,
                        label=label,
                        gpus=place.gpus,
                        lengths=restored.lengths(),
                    )
            except VSRError:
                _show_scored(saved.results(clips))
                raise
    return saved.results(clips)


def _clips_to_score(
    hr: Store,
    clips: list[str],
    test_protocols: list[protocols.Protocol],
    corpus: str,
    motions: Mapping[str, str],
) -> list[str]:
    """Return the clips that at least one of the protocols scores.

    Raises:
        VSRError: a protocol applies to none of the clips.
    """
    scored = {
        protocol.name: {
            clip
            for clip in clips
            if protocol.applies_to(hr.clip(clip).attributes.parameters, motions.get(clip))
        }
        for protocol in test_protocols
    }
    for name, names in scored.items():
        if not names:
            raise VSRError(
                f"the protocol {name!r} of tests.corpora.{corpus} scores none of its {len(clips)} "
                f"clips, as none has {protocols.get(name).motion} motion: remove that protocol."
            )
    return [clip for clip in clips if any(clip in names for names in scored.values())]


def _show_scored(scored: list[ClipResult]) -> None:
    """Print the scores of the clips that did not fail."""
    for result in sorted(scored, key=lambda result: result.clip):
        for score in result.scores:
            print(f"{result.clip}: {_format_scores(score.values)} ({score.protocol})")


def _format_scores(scores: Mapping[str, float]) -> str:
    """Format metric values as one line, each with its label, decimals and unit."""
    values = []
    for name, value in scores.items():
        metric = metrics.get(name)
        values.append(
            f"{metric.label} {value:.{metric.decimals}f}{f' {metric.unit}' if metric.unit else ''}"
        )
    return ", ".join(values)
