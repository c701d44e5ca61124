"""Scores footage on disk against its ground truth, or alone."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import get_args

from pipelines import metrics as all_metrics
from pipelines.clips import media, video
from pipelines.clips.corpora.clips import listed
from pipelines.evaluation import pairing, protocols
from pipelines.evaluation.footage import score_alone, score_pair
from pipelines.evaluation.score import ClipScore, available
from pipelines.footage.inputs import reading
from pipelines.support.errors import VSRError, unknown
from pipelines.support.progress import Progress


@dataclass(frozen=True)
class Scored:
    """The scores of the clips that could be scored.

    Attributes:
        scores: one for each of them.
        skipped: why a metric was not computed, by metric.
        notes: a sentence for every guess.
        failures: why a clip was not scored, by clip.
    """

    scores: list[ClipScore]
    skipped: dict[str, str]
    notes: list[str]
    failures: dict[str, str]

    def check(self) -> None:
        """Check that all clips were scored.

        Raises:
            VSRError: with the reason for each that was not.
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
) -> Scored:
    """Score footage by the protocol `chosen`. The other arguments are the options of `vsr score`.

    Raises:
        VSRError: the options contradict each other, or no clip can be found.
    """
    if pair not in (None, *get_args(pairing.By)):
        raise unknown("--pair", str(pair), get_args(pairing.By))
    if truth is None and (common or align or pair):
        raise VSRError(
            "--common, --align and --pair compare with ground truth: give GT, or leave them out."
        )
    measured, skipped = computable(metrics, truth is not None)
    failures: dict[str, str] = {}
    partial = common or chosen.frames == "centre"
    how = replace(
        reading(None, exclude, raw), deep=True, matrix=matrix, range=levels, partial=partial
    )
    open_clips = (
        media.open_images
        if restored.is_dir() and media.holds_images(truth or restored, how)
        else media.open_source
    )
    ours = open_clips(restored, failures, how)
    theirs = open_clips(truth, failures, replace(how, side="hr")) if truth else {}
    pairs: dict[str, tuple[media.Footage, media.Footage | None]] = {
        name: (clip, None) for name, clip in ours.items()
    }
    notes: dict[str, list[str]] = {}
    if truth is not None:
        paired, said = (
            pairing.clips(ours, theirs, failures, common) if ours and theirs else ({}, [])
        )
        pairs, notes = dict(paired), {note: [] for note in said}
    scores = []
    with Progress("score", len(pairs), sum(one.count for one, _ in pairs.values())) as progress:
        for name, (one, other) in pairs.items():
            for clip in (one, other):
                for note in (
                    video.colour_notes(clip.info, matrix, levels) if clip and clip.info else ()
                ):
                    notes.setdefault(note, []).append(str(clip and clip.path))
            try:
                if other is None:
                    scores.append(score_alone(name, one, chosen, measured, progress.frames))
                else:
                    frames = pairing.frames(
                        name, one, other, common=common, by=pair, centre=chosen.frames == "centre"
                    )
                    scored, said = score_pair(
                        name, frames, chosen, measured, progress.frames, align
                    )
                    scores.append(scored)
                    for note in said:
                        notes.setdefault(note, []).append(name)
                progress.clip()
            except VSRError as error:
                failures[name] = str(error)
    if failures:  # a metric of the whole set, such as FID, means nothing without a part of it
        scores = [replace(score, set_parts={}) for score in scores]
    sentences = [
        f"{listed(clips, 3)}: {note}." if clips else f"{note}." for note, clips in notes.items()
    ]
    return Scored(scores, skipped, sentences, failures)


def computable(names: Sequence[str] | None, has_truth: bool) -> tuple[list[str], dict[str, str]]:
    """The metrics to compute, and the reason for every one that is skipped.

    Raises:
        VSRError: a metric is unknown or not available on this machine, or none applies.
    """
    wanted = (("psnr", "ssim") if has_truth else ("niqe",)) if names is None else names
    lacking = {
        name: "needs ground truth"
        for name in wanted
        if not has_truth and all_metrics.get(name).reference
    }
    if lacking.keys() == set(wanted):
        raise VSRError(
            f"{' and '.join(lacking)} cannot be computed without ground truth: give GT, or choose --metrics niqe."
        )
    measured, skipped = available(
        [name for name in wanted if name not in lacking],
        "needs the LR clips of a tested pair and the recipe that made them",
    )
    return measured, skipped | lacking


def protocol_of(
    name: str | None, channel: str | None, crop: int | None, skip: int | None
) -> protocols.Protocol:
    """The protocol of that name, or one from the other options.

    Raises:
        VSRError: both are given, or the protocol needs information that footage does not have.
    """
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
