"""Merges a test pair's scores from earlier results with newly computed ones.

The merged values have the order in which one pass over all metrics would give them. A result thus
has the same bytes whether or not scores were reused.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Sequence
from dataclasses import replace
from pathlib import Path

import pyarrow.parquet as pq

from pipelines.evaluation import metrics, packages, results
from pipelines.evaluation import protocols as registry
from pipelines.evaluation.pair_scores import ClipResult
from pipelines.evaluation.pictures import HALLUCINATION_MAP
from pipelines.evaluation.score import ClipScore


class KnownScores:
    """Collects the scores and sample files of one method on a test pair, so none is computed twice.

    Add earlier results with `add_earlier`. Then score each clip with the metrics that are
    `missing`, and `add` those scores. `result` merges both.

    Args:
        protocols, names: the protocols and metrics that are wanted, in order.
        pictured: the clips that get sample files.
    """

    def __init__(
        self, protocols: Sequence[str], names: Sequence[str], pictured: Collection[str]
    ) -> None:
        self._protocols = protocols
        self._metrics = {name: metrics.get(name) for name in names}
        self._pictured = pictured
        self._sources: dict[str, dict[str, list[ClipScore]]] = defaultdict(dict)
        """By clip and metric, the scores under all protocols that have it."""
        self._pictures: dict[str, dict[str, bytes]] = {}
        self.videos: dict[str, bytes] = {}

    def add_earlier(
        self, folder: Path, clips: Collection[str], *, only: Collection[str] | None = None
    ) -> bool:
        """Take the scores of `clips` from the earlier result in `folder`; return if any was new.

        A score that is already known stays, so add the newest result first. Nothing is taken from a
        result with other protocols. Two kinds of metrics are never taken, because a result stores
        too little of them: those of a whole test set, such as FID, and those that left frames out.
        For the same reason, nothing is taken from a result with frames that have no detail.

        Args:
            only: the only metrics to take; by default all.
        """
        lacking = {clip: self.missing(clip) for clip in clips}
        result = results.read(folder)
        has_same_lead = result.lead_protocol == self._protocols[0]
        if not has_same_lead or set(result.protocols) != set(self._protocols):
            return False
        if any(scores.flat for scores in result.protocols.values()):
            return False
        usable = []
        for name in self._metrics:
            is_wanted = only is None or name in only
            if is_wanted and self._is_reusable(name, result):
                usable.append(name)
        rows = defaultdict(list)
        with pq.ParquetFile(folder / results.VALUES) as file:
            for row in file.read().to_pylist():
                rows[row["clip"], row["protocol"]].append(row)
        for clip in clips:
            scores = []
            for protocol in self._protocols:
                stored = result.protocols[protocol].clips.get(clip)
                if stored is None:  # the protocol scores only clips of another motion
                    continue
                score = ClipScore(
                    clip=clip,
                    protocol=protocol,
                    measured=rows[clip, protocol],
                    values=stored.metrics,
                    set_parts={},
                    frames=stored.frames,
                    lossless=stored.lossless,
                    details=result.measured_with,
                )
                scores.append(score)
            samples = results.sample(folder, clip).glob("*") if clip in self._pictured else ()
            files = {path.name: path.read_bytes() for path in samples}
            if results.VIDEO in files:
                self.videos.setdefault(clip, files.pop(results.VIDEO))
            if scores:
                self._sources[clip] = dict.fromkeys(usable, scores) | self._sources[clip]
                self._pictures[clip] = files | self._pictures.get(clip, {})
        return lacking != {clip: self.missing(clip) for clip in clips}

    def _is_reusable(self, name: str, result: results.Result) -> bool:
        """Whether the clips' scores of the metric `name` can be taken from an earlier result.

        They cannot if the result lacks the metric, if the metric scores the whole test set, if it
        left frames out, or if another version of its package computed them.
        """
        is_of_whole_set = self._metrics[name].combine is not None
        # `results.gap_note` begins like this if the metric left frames out.
        has_gaps = any(note.startswith(f"{name} (") for note in result.notes)
        is_complete = name in result.lead.metrics and not is_of_whole_set and not has_gaps
        return is_complete and packages.is_installed(name, result.measured_with)

    def add(self, scored: ClipResult, names: Sequence[str]) -> None:
        """Record the scores of the metrics `names` for a newly scored clip, and its sample files.

        The versions of the metrics' packages are added to the `details` in `scored`.
        """
        for score in scored.scores:
            for name, package in packages.of_packages(score.values).items():
                score.details[name] = score.details.get(name, {}) | package
        self._sources[scored.clip] |= dict.fromkeys(names, scored.scores)
        self._pictures[scored.clip] = self._pictures.get(scored.clip, {}) | scored.pictures

    def has(self, clip: str) -> bool:
        """Whether any metric of a clip is known."""
        return bool(self._sources[clip])

    def missing(self, clip: str) -> tuple[str, ...]:
        """Return the metrics with which a clip still has to be scored; empty if all is known.

        If anything is missing for a clip that has some scores, even only its sample images, the
        result includes `psnr`.
        """
        known = self._sources[clip]
        if not known:
            return tuple(self._metrics)
        files = self._pictures[clip]
        lacks_map = clip in self._pictured and f"{HALLUCINATION_MAP}.png" not in files
        names = [
            name
            for name, metric in self._metrics.items()
            if name not in known or metric.degraded and lacks_map
        ]
        if not names and (files or clip not in self._pictured):
            return ()
        # A scorer computes PSNR anyway. Asking for it means that a metric which fails is only left
        # out, as it would be in a run of all metrics. A scorer raises if none of its metrics works.
        return tuple(dict.fromkeys([*names, "psnr"]))

    def result(self, clip: str, frames: int) -> ClipResult:
        """Merge the scores and sample files of a clip for which nothing is `missing`.

        `frames` is the number of its restored frames.
        """
        sources = self._sources[clip]
        scores = []
        for index, first in enumerate(next(iter(sources.values()))):
            merged = replace(first, measured=[], values={}, set_parts={}, details={}, left_out={})
            # As in `clips.Score`, the metrics that degrade the frames again come last.
            for name in sorted(self._metrics, key=lambda name: self._metrics[name].degraded):
                source = sources[name][index]
                merged.measured.extend(row for row in source.measured if row["metric"] == name)
                for field in "values", "set_parts", "details", "left_out":
                    if name in getattr(source, field):
                        getattr(merged, field)[name] = getattr(source, field)[name]
            # Earlier scores have no flat frames, so their means are also those without them.
            if not merged.flat and registry.get(first.protocol).keeps_flat:
                framewise = {row["metric"] for row in merged.measured if row["frame"] >= 0}
                means = {name: mean for name, mean in merged.values.items() if name in framewise}
                merged = replace(merged, without_flat=means)
            # A scorer records frame by frame, and the values of the whole clip after those.
            merged.measured.sort(
                key=lambda row: (
                    self._metrics[row["metric"]].degraded,
                    row["frame"] == results.WHOLE_CLIP,
                    row["frame"],
                )
            )
            scores.append(merged)
        files = dict(self._pictures[clip])
        if not any(metric.degraded for metric in self._metrics.values()):
            files.pop(f"{HALLUCINATION_MAP}.png", None)
        return ClipResult(clip, scores, frames, files)
