"""Commands that evaluate restored footage: score, compare."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, cast, get_args

import typer

from pipelines.cli.footage import Exclude, Range, Raw, reading
from pipelines.cli.metrics import print_metrics
from pipelines.support.errors import VSRError, unknown

if TYPE_CHECKING:
    from pipelines.evaluation.score import ClipScore
    from pipelines.results import ClipScores, Scores


def score(
    restored: Annotated[Path | None, typer.Argument(metavar="SR", help="Restored footage.")] = None,
    truth: Annotated[Path | None, typer.Argument(metavar="GT", help="Ground truth; metrics such as niqe do not need it.")] = None,
    protocol: Annotated[str | None, typer.Option(help="Protocol of a paper, e.g. vid4; sets channel, border and frames.")] = None,
    channel: Annotated[str | None, typer.Option(help="y or rgb; y by default.")] = None,
    crop: Annotated[int | None, typer.Option(min=0, help="Pixels to ignore at each border.")] = None,
    skip: Annotated[int | None, typer.Option(min=0, help="Frames to ignore at each end of a clip.")] = None,
    metrics: Annotated[
        str | None, typer.Option(help="Comma-separated metrics; by default psnr,ssim, or niqe without GT.")
    ] = None,
    list_metrics: Annotated[
        bool, typer.Option("--list-metrics", help="List all metrics and which of them can be computed on this machine.")
    ] = False,
    as_json: Annotated[bool, typer.Option("--json", help="Print JSON.")] = False,
    common: Annotated[
        bool, typer.Option("--common", help="Score the clips, the frames and the central pixels that both SR and GT have.")
    ] = False,
    align: Annotated[
        bool, typer.Option("--align", help="Find a shift of up to 4 pixels and 2 frames in each clip, and score without it.")
    ] = False,
    pair: Annotated[
        str | None, typer.Option(help="Pair frames by number or by position; by default by number, unless they were renumbered.")
    ] = None,
    matrix: Annotated[
        str | None, typer.Option(help="Colour matrix of videos without such a tag: bt601, bt709 or bt2020.")
    ] = None,
    levels: Range = None,
    exclude: Exclude = None,
    raw: Raw = None,
) -> None:
    """Compute PSNR, SSIM and other metrics of restored footage, averaged over frames, then over clips.

    Grey frames are treated as RGB, and more than 8 bits are rounded to 8; frames with transparency are an error. Every guess is reported. If a
    clip or a frame cannot be scored, the others still are.
    """
    if list_metrics:
        return print_metrics(as_json)
    if restored is None:
        raise typer.BadParameter("give restored footage SR, and its ground truth GT if there is one.")
    from pipelines.clips import footage, video
    from pipelines.evaluation import pairing
    from pipelines.evaluation.footage import score_alone, score_pair
    from pipelines.support.progress import Progress

    if pair not in (None, *get_args(pairing.By)):
        raise unknown("--pair", str(pair), get_args(pairing.By))
    if truth is None and (common or align or pair):
        raise VSRError("--common, --align and --pair compare with ground truth: give GT, or leave them out.")
    chosen = _protocol(protocol, channel, crop, skip)
    measured, skipped = _metrics(metrics, truth is not None)
    failures: dict[str, str] = {}
    how = reading(None, exclude, raw, deep=True, matrix=matrix, range=levels, partial=common or chosen.frames == "centre")
    ours = footage.open_source(restored, failures, how)
    theirs = footage.open_source(truth, failures, replace(how, side="hr")) if truth else {}
    pairs: dict[str, tuple[footage.Footage, footage.Footage | None]] = {name: (clip, None) for name, clip in ours.items()}
    notes: dict[str, list[str]] = {}
    if truth is not None:
        paired, said = pairing.clips(ours, theirs, failures, common) if ours and theirs else ({}, [])
        pairs, notes = dict(paired), {note: [] for note in said}
    scores = []
    with Progress("score", len(pairs), sum(one.count for one, _ in pairs.values())) as progress:
        for name, (one, other) in pairs.items():
            for clip in (one, other):
                for note in video.colour_notes(clip.info, matrix, levels) if clip and clip.info else ():
                    notes.setdefault(note, []).append(str(clip and clip.path))
            try:
                if other is None:
                    scores.append(score_alone(name, one, chosen, measured, progress.frames))
                else:
                    by = cast("pairing.By | None", pair)
                    frames = pairing.frames(name, one, other, common=common, by=by, centre=chosen.frames == "centre")
                    scored, said = score_pair(name, frames, chosen, measured, progress.frames, align)
                    scores.append(scored)
                    for note in said:
                        notes.setdefault(note, []).append(name)
                progress.clip()
            except VSRError as error:
                failures[name] = str(error)
    _report(scores, skipped, notes, failures, as_json)


def _metrics(names: str | None, has_truth: bool) -> tuple[list[str], dict[str, str]]:
    """The metrics to compute by --metrics, and the reason for every one that is skipped.

    Raises:
        VSRError: a metric is unknown or not available on this machine, or none applies.
    """
    from pipelines import metrics
    from pipelines.evaluation.score import available

    wanted = [name.strip() for name in (("psnr,ssim" if has_truth else "niqe") if names is None else names).split(",")]
    lacking = {name: "needs ground truth" for name in wanted if not has_truth and metrics.get(name).reference}
    if lacking.keys() == set(wanted):
        raise VSRError(f"{' and '.join(lacking)} cannot be computed without ground truth: give GT, or choose --metrics niqe.")
    measured, skipped = available(
        [name for name in wanted if name not in lacking], "needs the LR clips of a tested pair and the recipe that made them"
    )
    return measured, skipped | lacking


def _report(
    scores: list[ClipScore], skipped: dict[str, str], notes: dict[str, list[str]], failures: dict[str, str], as_json: bool
) -> None:
    """Print the scores, and on standard error the notes, each once with the clips that it is about.

    Raises:
        VSRError: there are failures.
    """
    from pipelines.clips.corpora.clips import listed
    from pipelines.evaluation.score import summarise

    said = [f"{listed(clips, 3)}: {note}." if clips else f"{note}." for note, clips in notes.items()]
    for line in said:
        typer.echo(line, err=True)
    total = len(scores) + len(failures)
    if failures:  # a metric of the whole set, such as FID, means nothing without a part of it
        scores = [replace(score, set_parts={}) for score in scores]
    if scores:
        found, left_out = summarise(scores, skipped, lenient=True), _left_out(scores)
        more = {key: value for key, value in {"failed": failures, "left_out": left_out, "notes": said}.items() if value}
        print(json.dumps(_flat(found) | more) if as_json else "\n".join(_score_lines(found, total, left_out)))
    if failures:
        if total == 1:
            raise VSRError(*failures.values())
        reasons = "".join(f"\n  {clip}: {reason}" for clip, reason in failures.items())
        others = ", the others were scored" if scores else ""
        raise VSRError(f"{len(failures)} of {total} clips failed{others}:{reasons}")


def _left_out(scores: list[ClipScore]) -> dict[str, dict[str, Any]]:
    """By metric, the number of `frames` that it could not score, their number in each of the `clips`, and the first `reason`."""
    found: dict[str, dict[str, Any]] = {}
    for score in scores:
        for metric, left_out in score.left_out.items():
            entry = found.setdefault(metric, {"frames": 0, "clips": {}, "reason": left_out.reason})
            entry["frames"] += left_out.frames
            entry["clips"][score.clip] = left_out.frames
    return found


def compare(
    runs: Annotated[list[str], typer.Argument(metavar="RUN", help="Experiments and baselines; the first is the reference.")],
    corpus: Annotated[list[str] | None, typer.Option(help="Only this test corpus; can be repeated.")] = None,
    degradation: Annotated[list[str] | None, typer.Option(help="Only this test degradation; can be repeated.")] = None,
    protocol: Annotated[str | None, typer.Option(help="Protocol of the scores; the first one of the corpus by default.")] = None,
    metrics: Annotated[str, typer.Option(help="Comma-separated metrics.")] = "psnr,ssim",
    as_json: Annotated[bool, typer.Option("--json", help="Print JSON.")] = False,
    as_csv: Annotated[bool, typer.Option("--csv", help="Print CSV.")] = False,
) -> None:
    """Compare results clip by clip with the first RUN: mean differences with confidence intervals, and cost."""
    from rich.console import Console

    from pipelines import params, results
    from pipelines.report.analysis import answer, statistics
    from pipelines.report.analysis import compare as comparing

    if as_json and as_csv:
        raise VSRError("--json and --csv exclude each other: choose one.")
    cells = results.load(params.workspace() / "results")
    loaded = params.load()
    found = comparing.compare(
        loaded,
        cells,
        runs,
        [name.strip() for name in metrics.split(",")],
        corpora=corpus or (),
        degradations=degradation or (),
        protocol=protocol,
    )
    if as_json:
        print(json.dumps(comparing.records(found), allow_nan=False))
    elif as_csv:
        print(comparing.as_csv(found), end="")
    else:
        console = Console()
        pairs, leading = [one.pair for one in found], found[0].metrics[0].name
        ranked = answer.answers(pairs, runs, cells, leading, runs[0], statistics.replicates(loaded))
        if ranked:  # not if all runs differ only in their seed
            console.print(answer.terminal(ranked, console.width))
        for one in found:
            console.print(comparing.terminal(one))


def _protocol(name: str | None, channel: str | None, crop: int | None, skip: int | None) -> Any:
    """The protocol of that name, or one from the other options.

    Raises:
        VSRError: both are given, or the protocol needs information that footage does not have.
    """
    from pipelines.evaluation import protocols

    options = {"--channel": channel, "--crop": crop, "--skip": skip}
    if name is None:
        return protocols.Protocol("score", channel or "y", crop or 0, skip or 0)  # type: ignore[arg-type]  # it checks the channel
    found = protocols.get(name)
    given = [option for option, value in options.items() if value is not None]
    if given:
        raise VSRError(
            f"{' and '.join(given)} cannot be combined with --protocol {name}, which already sets it: omit one of them."
        )
    if found.motion is not None:
        raise VSRError(
            f"the protocol {name!r} applies only to clips with {found.motion} motion, which `vsr score` cannot select: "
            f"score only these clips, with --protocol {'vimeo90k_t' if found.channel == 'y' else 'vimeo90k_rgb'}."
        )
    return found


def _flat(found: Scores) -> dict[str, Any]:
    """Scores in the format of `vsr score --json`."""

    def of(scores: ClipScores) -> dict[str, Any]:
        return {**scores.metrics, "frames": scores.frames, "lossless": scores.lossless}

    return {**of(found), "skipped": found.skipped, "clips": {clip: of(scores) for clip, scores in found.clips.items()}}


def _score_lines(found: Scores, total: int, left_out: dict[str, dict[str, Any]]) -> list[str]:
    """The lines that `vsr score` prints; `total` is the number of clips including failed ones."""
    clips = found.clips

    def line(label: str, scores: ClipScores, names: list[str]) -> str:
        lossless = f", {scores.lossless} lossless" if scores.lossless else ""
        shown = ", ".join(f"{name} {scores.metrics[name]:.4f}" for name in names if name in scores.metrics)
        return f"{label}: {shown} ({scores.frames} frames{lossless})"

    framewise = list(dict.fromkeys(name for scores in clips.values() for name in scores.metrics))
    lines = [line(clip, values, framewise) for clip, values in clips.items() if framewise]
    if total > 1 and framewise:
        lines.append(line("mean" if len(clips) == total else f"mean of {len(clips)} of {total} clips", found, framewise))
    of_set = [name for name in found.metrics if name not in framewise]
    if of_set:
        lines.append(line("all clips together", found, of_set))
    for name, entry in left_out.items():
        lines.append(f"{name} leaves out {entry['frames']} of {found.frames} frames, first {entry['reason']}")
    return [*lines, *(f"skipped {name}: {reason}" for name, reason in found.skipped.items())]
