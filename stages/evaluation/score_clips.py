"""The work of the stage `score` for a method that applies to the test pair."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from pipelines import metrics, params, results
from pipelines.clips import fit, video
from pipelines.clips.store import Store
from pipelines.evaluation import misalignment, protocols
from pipelines.evaluation.clips import ClipResult, Score, combine
from pipelines.evaluation.incomplete import ScoreIncomplete, is_incomplete
from pipelines.evaluation.pictures import FILMED, pictured
from pipelines.evaluation.score import available, metrics_by_protocol
from pipelines.metrics import consistency
from pipelines.results import Restored
from pipelines.runtime import placement, workers
from pipelines.runtime.dvc.lineage import Stage, verify
from pipelines.runtime.ray import devices_used
from pipelines.runtime.ray.saved_results import SavedResults
from pipelines.runtime.tracking import tracked
from pipelines.runtime.tracking.ahead import Call
from pipelines.support.errors import VSRError
from stages.common import ROOT, begin, data, end


def score_and_log(name: str, corpus: str, degradation: str, log: Call) -> None:
    """Score a method's restored clips of a pair, write the result, and log it through `log`."""
    stage, loaded = begin(params.load().stage("score", name, corpus, degradation))
    test = params.entry("tested corpus", loaded.tests.corpora, corpus)
    chosen = [protocols.get(protocol) for protocol in test.protocols]
    protocols.check_mirrored(chosen, test.passes.mirrored, f"tests.corpora.{corpus}")
    restored = Store(data("restored", name, corpus, degradation))
    about = Restored.model_validate(restored.about)
    out = ROOT / "results" / name / corpus / degradation
    label = f"score {name} {corpus} {degradation}"
    hr, lr = Store(data("hr", corpus)), Store(data("lr", corpus, degradation))
    clips = _chosen(hr, list(restored.clips), chosen, corpus)
    of_pair = misalignment.notes([lr.clip(clip) for clip in clips], "LR frames")
    about = about.model_copy(update={"notes": (*about.notes, *of_pair)})
    incomplete = is_incomplete(restored, hr)
    chosen = protocols.with_parts(chosen, 1 if incomplete else fit.time_factor(lr.clip(clips[0])))
    no_redegrading = (
        consistency.unavailable(lr.clip(clip).attributes.parameters) for clip in restored.clips
    )
    blind = {} if fit.has_truth(hr.clip(clips[0])) else _needing_truth(test.metrics)
    measured, skipped = available(
        [metric for metric in test.metrics if metric not in blind],
        next(filter(None, no_redegrading), "needs whole frames" if incomplete else None),
    )
    skipped |= blind
    reasons = {
        protocol: {metric: skipped[metric] for metric in names if metric in skipped}
        for protocol, names in metrics_by_protocol(chosen, test.metrics).items()
    }
    video.check_encoder("libx264")  # before the work: the thread's error would only show after it
    paths = restored.path, hr.path, lr.path
    worker = ScoreIncomplete if incomplete else partial(Score, filmed=False)
    with ThreadPoolExecutor(1) as filming:  # beside the scoring
        filmed = [] if incomplete else sorted(pictured(clips))[:FILMED]
        videos = {clip: filming.submit(Score(*paths, [], []).video, clip) for clip in filmed}
        scored = _score(
            stage,
            clips,
            restored,
            partial(worker, *paths, test.protocols, measured),
            measured,
            label,
        )
    pictures = {one.clip: one.pictures for one in scored if one.pictures}
    pictures |= {
        clip: pictures[clip] | {results.VIDEO: encoded.result()} for clip, encoded in videos.items()
    }
    found = combine(about, scored, reasons, stage.inputs).model_copy(
        update={"scoring_device": devices_used.of(stage.work)}
    )
    values = [value for one in scored for score in one.scores for value in score.measured]
    verify(stage)
    results.write(out, found, values, pictures)
    for metric, reason in skipped.items():
        print(f"{label}: skipped {metric}, {reason}")
    print(f"{label}: {_shown(found.lead.metrics)} ({found.lead_protocol}, {len(clips)} clips)")
    log(tracked.scores, stage, found, out, loaded)
    end(stage)


def _needing_truth(names: Sequence[str]) -> dict[str, str]:
    """The metrics that are skipped without ground truth, with the reason."""
    return {name: "needs ground truth" for name in names if metrics.get(name).reference}


def runs_network(names: Sequence[str]) -> bool:
    """Whether one of the metrics runs a neural network: it has pretrained weights, or comes from a library that brings its own.
    The weights of NIQE are only statistics."""
    return any(set(metric.weights) - {"niqe"} or metric.extra for metric in map(metrics.get, names))


def _score(
    stage: Stage,
    clips: Sequence[str],
    restored: Store,
    worker: Callable[[str, Sequence[str]], workers.Worker[str, ClipResult]],
    measured: Sequence[str],
    label: str,
) -> list[ClipResult]:
    """Score the clips in parallel, except those whose scores are already in the work folder. `worker` takes the device and the
    pictured clips."""
    kept: SavedResults[ClipResult] = SavedResults(stage.work / "scored", lambda one: one.frames)
    todo = {clip: clip for clip in clips if not kept.has(clip)}
    if todo:
        network = runs_network(measured)
        seconds = (
            None if network else placement.PIXEL * placement.pixels(restored, todo) * len(measured)
        )
        with placement.placed(seconds, stage.work, network) as place:
            factory = partial(worker, place.device, pictured(clips))
            try:
                if place.here:
                    workers.run_here(
                        todo, factory, kept, label=label, lengths=restored.lengths(), ahead=True
                    )
                else:
                    from pipelines.runtime.ray import pool  # Ray takes a second to import

                    pool.run(
                        todo,
                        factory,
                        kept,
                        label=label,
                        gpus=place.gpus,
                        lengths=restored.lengths(),
                    )
            except VSRError:
                _show_scored(kept.results(clips))
                raise
    return kept.results(clips)


def _chosen(
    hr: Store, clips: list[str], chosen: list[protocols.Protocol], corpus: str
) -> list[str]:
    """The clips that at least one of the protocols scores.

    Raises:
        VSRError: a protocol scores none of them.
    """
    scored = {
        protocol.name: {
            clip for clip in clips if protocol.applies_to(hr.clip(clip).attributes.parameters)
        }
        for protocol in chosen
    }
    for name, names in scored.items():
        if not names:
            raise VSRError(
                f"the protocol {name!r} of tests.corpora.{corpus} scores none of its {len(clips)} clips: "
                f"to score clips with {protocols.get(name).motion} motion, put Vimeo-90K's motion lists next to the clips."
            )
    return [clip for clip in clips if any(clip in names for names in scored.values())]


def _show_scored(scored: list[ClipResult]) -> None:
    """Print the scores of the clips that did not fail."""
    for one in sorted(scored, key=lambda one: one.clip):
        for score in one.scores:
            print(f"{one.clip}: {_shown(score.values)} ({score.protocol})")


def _shown(scores: Mapping[str, float]) -> str:
    """Format scores by metric, with its label, decimals and unit."""
    values = []
    for name, value in scores.items():
        metric = metrics.get(name)
        values.append(
            f"{metric.label} {value:.{metric.decimals}f}{f' {metric.unit}' if metric.unit else ''}"
        )
    return ", ".join(values)
