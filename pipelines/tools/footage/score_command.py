"""Scores footage on disk, against its ground truth or with no-reference metrics."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import get_args

from pipelines.clips import media, video
from pipelines.clips.corpora.source_clips import listed
from pipelines.evaluation import metrics as all_metrics
from pipelines.evaluation import pairing, protocols
from pipelines.evaluation.file_scores import score_alone, score_pair
from pipelines.evaluation.score import ClipScore, available
from pipelines.support.console.progress import Progress
from pipelines.support.errors import VSRError, unknown
from pipelines.tools.footage.inputs import reading


@dataclass(frozen=True)
class Scored:
    """The result of scoring footage: the scores, and the metrics and clips that were left out.

    Attributes:
        scores: one for each clip that could be scored.
        skipped: the reason for each metric that was not computed, keyed by metric.
        notes: sentences for the user about guesses, such as a colour matrix or a pairing.
        failures: the reason for each clip that was not scored, keyed by clip name.
    """

    scores: list[ClipScore]
    skipped: dict[str, str]
    notes: list[str]
    failures: dict[str, str]

    def check(self) -> None:
        """Check that all clips were scored.

        Raises:
            VSRError: some were not; the message gives the reason for each.
        """
        total = len(self.scores) + len(self.failures)
        if self.failures and total == 1:
            raise VSRError(*self.failures.values())
        if self.failures:
            reasons = "".join(f"\n  {clip}: {reason}" for clip, reason in self.failures.items())
            others = ", the others were scored" if self.scores else ""
            raise VSRError(f"{len(self.failures)} of {total} clips failed{others}:{reasons}")


def score_files(
    restored: Path,
    truth: Path | None,
    chosen: protocols.Protocol,
    metrics: Sequence[str] | None = None,
    *,
    common: bool = False,
    align: bool = False,
    pair: pairing.By | None = None,
    matrix: str | None = None,
    levels: str | None = None,
    exclude: Iterable[str] | None = None,
    raw: str | None = None,
    time_scale: int = 2,
) -> Scored:
    """Score restored footage against the ground truth `truth`, or without one if that is None.

    `chosen` is the protocol. The other arguments are the options of `vsr score`.

    Raises:
        VSRError: the options contradict each other, or no clip can be found.
    """
    if pair not in (None, *get_args(pairing.By)):
        raise unknown("--pair", str(pair), get_args(pairing.By))
    if truth is None and (common or align or pair):
        raise VSRError(
            "--common, --align and --pair compare with ground truth: give GT, or leave them out."
        )
    metric_names, skipped = computable(metrics, truth is not None)
    failures: dict[str, str] = {}
    partial = common or chosen.frames == "centre"
    read_options = replace(
        reading(None, exclude, raw), deep=True, matrix=matrix, range=levels, partial=partial
    )
    open_clips = (
        media.open_images
        if restored.is_dir() and media.holds_images(truth or restored, read_options)
        else media.open_source
    )
    restored_clips = open_clips(restored, failures, read_options)
    truth_clips = open_clips(truth, failures, replace(read_options, side="hr")) if truth else {}
    pairs: dict[str, tuple[media.Footage, media.Footage | None]] = {
        name: (clip, None) for name, clip in restored_clips.items()
    }
    notes: dict[str, list[str]] = {}
    if truth is not None:
        paired, pair_notes = (
            pairing.clips(restored_clips, truth_clips, failures, common)
            if restored_clips and truth_clips
            else ({}, [])
        )
        pairs, notes = dict(paired), {note: [] for note in pair_notes}
    scores = []
    with Progress(
        "score", len(pairs), sum(output.count for output, _ in pairs.values())
    ) as progress:
        for name, (output, reference) in pairs.items():
            for clip in (output, reference):
                for note in (
                    video.colour_notes(clip.info, matrix, levels) if clip and clip.info else ()
                ):
                    notes.setdefault(note, []).append(str(clip and clip.path))
            try:
                if reference is None:
                    scores.append(
                        score_alone(name, output, chosen, metric_names, progress.frames, time_scale)
                    )
                else:
                    frames = pairing.frames(
                        name,
                        output,
                        reference,
                        common=common,
                        by=pair,
                        centre=chosen.frames == "centre",
                    )
                    clip_score, pair_notes = score_pair(
                        name, frames, chosen, metric_names, progress.frames, align, time_scale
                    )
                    scores.append(clip_score)
                    for note in pair_notes:
                        notes.setdefault(note, []).append(name)
                progress.clip()
            except VSRError as error:
                failures[name] = str(error)
    if failures:  # a metric of the whole set, such as FID, is meaningless if clips are missing
        scores = [replace(score, set_parts={}) for score in scores]
    sentences = [
        f"{listed(clips, 3)}: {note}." if clips else f"{note}." for note, clips in notes.items()
    ]
    return Scored(scores, skipped, sentences, failures)


def computable(names: Sequence[str] | None, has_truth: bool) -> tuple[list[str], dict[str, str]]:
    """Return the metrics that can be computed, and the reason for each one that is skipped.

    Without `names`, the defaults are PSNR and SSIM, or NIQE if there is no ground truth.

    Raises:
        VSRError: a metric is unknown or not available on this machine, or none applies.
    """
    default = ("psnr", "ssim") if has_truth else ("niqe",)
    requested = default if names is None else names
    need_truth = {
        name: "needs ground truth"
        for name in requested
        if not has_truth and all_metrics.get(name).reference
    }
    if need_truth.keys() == set(requested):
        raise VSRError(
            f"{' and '.join(need_truth)} cannot be computed without ground truth: give GT, or "
            "choose --metrics niqe."
        )
    usable, skipped = available(
        [name for name in requested if name not in need_truth],
        "needs the LR clips of a tested pair and the recipe that made them",
    )
    return usable, skipped | need_truth


def protocol_of(
    name: str | None, channel: str | None, crop: int | None, skip: int | None
) -> protocols.Protocol:
    """Look up the protocol `name`, or without a name build one from --channel, --crop and --skip.

    Raises:
        VSRError: a name is combined with those options, or the protocol selects clips by motion,
            which footage does not record.
    """
    options = {"--channel": channel, "--crop": crop, "--skip": skip}
    if name is None:
        channel = channel or "y"  # Protocol checks it
        return protocols.Protocol("score", channel, crop or 0, skip or 0)  # type: ignore[arg-type]
    protocol = protocols.get(name)
    conflicting = [option for option, value in options.items() if value is not None]
    if conflicting:
        raise VSRError(
            f"{' and '.join(conflicting)} cannot be combined with --protocol {name}, which already "
            "sets it: omit one of them."
        )
    if protocol.motion is not None:
        raise VSRError(
            f"the protocol {name!r} applies only to clips with {protocol.motion} motion, which "
            "`vsr score` cannot select: score only these clips, with --protocol "
            f"{'vimeo90k_t' if protocol.channel == 'y' else 'vimeo90k_rgb'}."
        )
    return protocol
