"""Commands that evaluate restored footage: score, compare."""

from __future__ import annotations

import json
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, TypedDict, cast

import typer

from pipelines.cli.degrade_and_export import Exclude, Range, Raw
from pipelines.cli.metrics import print_metrics
from pipelines.support.errors import VSRError
from pipelines.support.machine.cpu import prepare_process

if TYPE_CHECKING:
    from pipelines.evaluation.pairing import By
    from pipelines.evaluation.results import ClipScores, Scores
    from pipelines.evaluation.score import ClipScore


def score(
    restored: Annotated[Path | None, typer.Argument(metavar="SR", help="Restored footage.")] = None,
    truth: Annotated[
        Path | None,
        typer.Argument(metavar="GT", help="Ground truth; metrics such as niqe do not need it."),
    ] = None,
    protocol: Annotated[
        str | None,
        typer.Option(help="Protocol of a paper, e.g. vid4; sets channel, border and frames."),
    ] = None,
    channel: Annotated[str | None, typer.Option(help="y or rgb; y by default.")] = None,
    crop: Annotated[
        int | None, typer.Option(min=0, help="Pixels to ignore at each border.")
    ] = None,
    skip: Annotated[
        int | None, typer.Option(min=0, help="Frames to ignore at each end of a clip.")
    ] = None,
    metrics: Annotated[
        str | None,
        typer.Option(help="Comma-separated metrics; by default psnr,ssim, or niqe without GT."),
    ] = None,
    list_metrics: Annotated[
        bool,
        typer.Option(
            "--list-metrics",
            help="List all metrics and which of them can be computed on this machine.",
        ),
    ] = False,
    as_json: Annotated[bool, typer.Option("--json", help="Print JSON.")] = False,
    common: Annotated[
        bool,
        typer.Option(
            "--common",
            help="Score the clips, the frames and the central pixels that both SR and GT have.",
        ),
    ] = False,
    align: Annotated[
        bool,
        typer.Option(
            "--align",
            help="Find a shift of up to 4 pixels and 2 frames in each clip, and undo it before "
            "scoring.",
        ),
    ] = False,
    pair: Annotated[
        str | None,
        typer.Option(
            help="Pair frames by number or by position; by default by number, unless they were "
            "renumbered."
        ),
    ] = None,
    matrix: Annotated[
        str | None,
        typer.Option(help="Colour matrix of videos without such a tag: bt601, bt709 or bt2020."),
    ] = None,
    levels: Range = None,
    exclude: Exclude = None,
    raw: Raw = None,
    time_scale: Annotated[
        int,
        typer.Option(
            min=2,
            help="The factor by which the frame rate was raised, for protocols such as y_made that "
            "score only the interpolated or only the given frames.",
        ),
    ] = 2,
) -> None:
    """Compute PSNR, SSIM and other metrics of restored footage.

    Scores are averaged over frames, then over clips. Grey frames are treated as RGB, and more than
    8 bits are rounded to 8; frames with transparency are an error. Every guess is reported. If a
    clip or a frame cannot be scored, the others still are.
    """
    if list_metrics:
        return print_metrics(as_json)
    if restored is None:
        raise typer.BadParameter(
            "give restored footage SR, and its ground truth GT if there is one."
        )
    prepare_process()
    from pipelines.evaluation.score import summarise
    from pipelines.tools.footage.score_command import protocol_of, score_files

    metric_names = None
    if metrics is not None:
        metric_names = [name.strip() for name in metrics.split(",")]
    scored = score_files(
        restored,
        truth,
        protocol_of(protocol, channel, crop, skip),
        metric_names,
        common=common,
        align=align,
        pair=cast("By | None", pair),
        matrix=matrix,
        levels=levels,
        exclude=exclude,
        raw=raw,
        time_scale=time_scale,
    )
    for line in scored.notes:
        typer.echo(line, err=True)
    if scored.scores:
        summary = summarise(scored.scores, scored.skipped, lenient=True)
        left_out = _left_out(scored.scores)
        extras = {"failed": scored.failures, "left_out": left_out, "notes": scored.notes}
        extras |= summary.model_dump(include={"flat"})
        if as_json:
            print(
                json.dumps(_flat(summary) | {key: value for key, value in extras.items() if value})
            )
        else:
            total = len(scored.scores) + len(scored.failures)
            print("\n".join(_score_lines(summary, total, left_out)))
    scored.check()


class _LeftOut(TypedDict):
    """The frames that one metric could not score: total, count per clip, and the first reason."""

    frames: int
    clips: dict[str, int]
    reason: str


def _left_out(scores: list[ClipScore]) -> dict[str, _LeftOut]:
    """Count the frames that each metric could not score, over all clips; keyed by metric."""
    by_metric: dict[str, _LeftOut] = {}
    for score in scores:
        for metric, left_out in score.left_out.items():
            entry = by_metric.setdefault(
                metric, {"frames": 0, "clips": {}, "reason": left_out.reason}
            )
            entry["frames"] += left_out.frames
            entry["clips"][score.clip] = left_out.frames
    return by_metric


def compare(
    runs: Annotated[
        list[str],
        typer.Argument(
            metavar="RUN", help="Experiments and baselines; the first is the reference."
        ),
    ],
    corpus: Annotated[
        list[str] | None, typer.Option(help="Only this test corpus; can be repeated.")
    ] = None,
    degradation: Annotated[
        list[str] | None, typer.Option(help="Only this test degradation; can be repeated.")
    ] = None,
    protocol: Annotated[
        str | None,
        typer.Option(help="Protocol of the scores; the first one of the corpus by default."),
    ] = None,
    metrics: Annotated[
        str | None,
        typer.Option(
            help="Comma-separated metrics; by default PSNR and SSIM, if they were scored."
        ),
    ] = None,
    as_json: Annotated[bool, typer.Option("--json", help="Print JSON.")] = False,
    as_csv: Annotated[bool, typer.Option("--csv", help="Print CSV.")] = False,
) -> None:
    """Compare results clip by clip with those of the first RUN.

    It prints the mean differences with confidence intervals, and the cost.
    """
    from rich.console import Console

    from pipelines import params
    from pipelines.report.analysis import answer, lineup
    from pipelines.report.analysis import compare as comparing
    from pipelines.report.render import rankings
    from pipelines.runtime.reuse import freshness

    if as_json and as_csv:
        raise VSRError("--json and --csv exclude each other: choose one.")
    loaded = params.load()
    cells = freshness.current_results(params.workspace(), loaded)
    comparisons = comparing.compare(
        loaded,
        cells,
        runs,
        None if metrics is None else [name.strip() for name in metrics.split(",")],
        corpora=corpus or (),
        degradations=degradation or (),
        protocol=protocol,
    )
    if as_json:
        print(json.dumps(comparing.records(comparisons), allow_nan=False))
    elif as_csv:
        print(comparing.as_csv(comparisons), end="")
    else:
        console = Console()
        pairs = [comparison.pair for comparison in comparisons]
        leading = comparisons[0].metrics[0].name
        ranked = answer.answers(lineup.Lineup(loaded), pairs, runs, cells, leading, runs[0])
        if ranked:  # not for one run, or if all differ only in their seed
            console.print(rankings.terminal(ranked, console.width))
        for comparison in comparisons:
            console.print(comparing.terminal(comparison))


def _flat(summary: Scores) -> dict[str, object]:
    """Convert scores to the dict that `vsr score --json` prints."""

    def of(scores: ClipScores) -> dict[str, object]:
        return {**scores.metrics, "frames": scores.frames, "lossless": scores.lossless}

    return {
        **of(summary),
        "skipped": summary.skipped,
        "clips": {clip: of(scores) for clip, scores in summary.clips.items()},
    }


def _score_lines(summary: Scores, total: int, left_out: dict[str, _LeftOut]) -> list[str]:
    """The lines that `vsr score` prints; `total` is the number of clips including failed ones."""
    from pipelines.evaluation import flat_frames

    clips = summary.clips

    def line(label: str, scores: ClipScores, names: list[str]) -> str:
        lossless = f", {scores.lossless} lossless" if scores.lossless else ""
        shown = ", ".join(
            f"{name} {scores.metrics[name]:.4f}" for name in names if name in scores.metrics
        )
        return f"{label}: {shown} ({scores.frames} frames{lossless})"

    framewise: list[str] = []  # the metrics with a value for single clips
    for scores in clips.values():
        framewise += [name for name in scores.metrics if name not in framewise]
    lines = [line(clip, values, framewise) for clip, values in clips.items() if framewise]
    if total > 1 and framewise:
        lines.append(
            line(
                "mean" if len(clips) == total else f"mean of {len(clips)} of {total} clips",
                summary,
                framewise,
            )
        )
    of_set = [name for name in summary.metrics if name not in framewise]
    if of_set:
        lines.append(line("all clips together", summary, of_set))
    for name, entry in left_out.items():
        lines.append(
            f"{name} leaves out {entry['frames']} of {summary.frames} frames, first "
            f"{entry['reason']}"
        )
    lines += flat_frames.notes(summary)
    return [*lines, *(f"skipped {name}: {reason}" for name, reason in summary.skipped.items())]
