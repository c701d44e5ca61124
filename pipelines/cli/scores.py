"""Commands that evaluate restored footage: score, compare."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from pipelines.cli.metrics import print_metrics
from pipelines.errors import VSRError

if TYPE_CHECKING:
    from pipelines.results import ClipScores, Scores


SCALE = 4
"""Maximum scale of the degradation. The truth may be larger than the restored frames by fewer rows and columns than this, at the bottom and
right, because they did not fill an LR pixel."""


def score(
    restored: Annotated[Path | None, typer.Argument(metavar="SR", help="Restored footage.")] = None,
    truth: Annotated[Path | None, typer.Argument(metavar="GT", help="Ground truth.")] = None,
    protocol: Annotated[str | None, typer.Option(help="Protocol of a paper, e.g. vid4; sets channel, border and frames.")] = None,
    channel: Annotated[str | None, typer.Option(help="y or rgb; y by default.")] = None,
    crop: Annotated[int | None, typer.Option(min=0, help="Pixels to ignore at each border.")] = None,
    skip: Annotated[int | None, typer.Option(min=0, help="Frames to ignore at each end of a clip.")] = None,
    metrics: Annotated[str, typer.Option(help="Comma-separated metrics.")] = "psnr,ssim",
    list_metrics: Annotated[
        bool, typer.Option("--list-metrics", help="List all metrics and which of them can be computed on this machine.")
    ] = False,
    as_json: Annotated[bool, typer.Option("--json", help="Print JSON.")] = False,
) -> None:
    """Compute PSNR, SSIM and other metrics of restored footage, averaged over frames, then over clips.

    Grey frames are treated as RGB, and more than 8 bits are rounded to 8; frames with transparency are an error. If a clip cannot be scored, the others still are.
    """
    if list_metrics:
        return print_metrics(as_json)
    if restored is None or truth is None:
        raise typer.BadParameter("give restored footage SR and ground truth GT.")
    from pipelines.clips import fit, footage
    from pipelines.clips.images import to_uint8 as eight
    from pipelines.evaluation.score import available, score_clip, summarise
    from pipelines.runtime.progress import Progress

    chosen = _protocol(protocol, channel, crop, skip)
    measured, skipped = available(
        [name.strip() for name in metrics.split(",")], "needs the LR clips of a tested pair and the recipe that made them"
    )
    failures: dict[str, str] = {}
    ours = footage.open_source(restored, failures, footage.Reading(deep=True))
    theirs = footage.open_source(truth, failures, footage.Reading(deep=True, side="hr"))
    pairs = _pairs(ours, theirs, failures) if ours.keys() & theirs.keys() or not failures else {}
    scores = []
    with Progress("score", len(pairs), sum(one.count for one, _ in pairs.values())) as progress:
        for clip, (one, other) in pairs.items():
            try:
                frames, wanted = progress.counted(map(eight, one.frames())), (eight(frame) for frame in other.frames())
                if one.size != other.size and fit.covers(other.size, one.size, SCALE):
                    height, width = one.size
                    progress.note(
                        f"{clip}: only {width}x{height} pixels of the truth are scored, as the rest did not fill an LR pixel."
                    )
                    wanted = (frame[:height, :width] for frame in wanted)
                scores.append(score_clip(frames, wanted, chosen, measured, clip=clip, frames=other.count))
                progress.clip()
            except VSRError as error:
                failures[clip] = str(error)
    total = len(scores) + len(failures)
    if failures:  # a metric of the whole set, such as FID, means nothing without a part of it
        scores = [replace(score, set_parts={}) for score in scores]
    if scores:
        found = summarise(scores, skipped)
        print(json.dumps(_flat(found, failures)) if as_json else "\n".join(_score_lines(found, total)))
    if failures:
        if total == 1:
            raise VSRError(*failures.values())
        reasons = "".join(f"\n  {clip}: {reason}" for clip, reason in failures.items())
        others = ", the others were scored" if scores else ""
        raise VSRError(f"{len(failures)} of {total} clips failed{others}:{reasons}")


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
    from pipelines.report import answer, statistics
    from pipelines.report import compare as comparing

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


def _pairs(ours: dict[str, Any], theirs: dict[str, Any], failures: dict[str, str]) -> dict[str, tuple[Any, Any]]:
    """Pairs of a restored clip and its truth, by name. If there is only one clip on each side, their names may differ.

    Clips in `failures` could not be opened and are left out.

    Raises:
        VSRError: a clip exists on one side only.
    """
    if len(ours) == len(theirs) == 1 and not failures:
        (one,), ((name, other),) = ours.values(), theirs.items()
        return {name: (one, other)}
    for missing, where in ((set(theirs) - set(ours), "the restored footage"), (set(ours) - set(theirs), "its truth")):
        if missing - set(failures):
            raise VSRError(f"{where} lacks the clip {sorted(missing - set(failures))[0]!r}: give folders with the same clips.")
    return {name: (ours[name], theirs[name]) for name in theirs if name in ours}


def _flat(found: Scores, failures: dict[str, str]) -> dict[str, Any]:
    """Scores in the format of `vsr score --json`."""

    def of(scores: ClipScores) -> dict[str, Any]:
        return {**scores.metrics, "frames": scores.frames, "lossless": scores.lossless}

    shown = {**of(found), "skipped": found.skipped, "clips": {clip: of(scores) for clip, scores in found.clips.items()}}
    return {**shown, "failed": failures} if failures else shown


def _score_lines(found: Scores, total: int) -> list[str]:
    """The lines that `vsr score` prints; `total` is the number of clips including failed ones."""
    clips = found.clips

    def line(label: str, scores: ClipScores, names: list[str]) -> str:
        lossless = f", {scores.lossless} lossless" if scores.lossless else ""
        shown = ", ".join(f"{name} {scores.metrics[name]:.4f}" for name in names)
        return f"{label}: {shown} ({scores.frames} frames{lossless})"

    framewise = list(next(iter(clips.values())).metrics)
    lines = [line(clip, values, framewise) for clip, values in clips.items() if framewise]
    if total > 1 and framewise:
        lines.append(line("mean" if len(clips) == total else f"mean of {len(clips)} of {total} clips", found, framewise))
    of_set = [name for name in found.metrics if name not in framewise]
    if of_set:
        lines.append(line("all clips together", found, of_set))
    return [*lines, *(f"skipped {name}: {reason}" for name, reason in found.skipped.items())]
