"""Selects the results, and the means within them, that may be compared with each other."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence

from pipelines.evaluation import versions
from pipelines.evaluation.results import Cell


def current(cells: Iterable[Cell]) -> list[Cell]:
    """The results that may be ranked or judged: those that are not outdated, `on_same_frames`."""
    return on_same_frames([cell for cell in cells if not cell.outdated])


def on_same_frames(cells: Sequence[Cell]) -> list[Cell]:
    """Return the results in the same order, without the means that would compare unlike frames.

    A metric may have no value on a frame, as a correlation on a black one. A mean over the other
    frames would reward the method that ruined its hardest clip. So a method keeps its mean, and its
    value of a clip, only if it has a value on every frame on which another method has one.
    Otherwise `skipped` gives the reason. Frames that no method has a value on harm none.

    The same goes for a metric that an older version of its tool has computed than for another method.

    Results that are outdated or do not compete are returned as they are.
    """
    indices_by_pair = defaultdict(list)
    for index, cell in enumerate(cells):
        if cell.applicable and not cell.outdated and cell.competes:
            indices_by_pair[cell.corpus, cell.degradation].append(index)
    comparable = list(cells)
    for indices in indices_by_pair.values():
        rivals = [cells[index] for index in indices]
        for index in indices:
            for protocol in cells[index].protocols:
                for metric in cells[index].gaps(protocol):
                    comparable[index] = _withheld(comparable[index], rivals, protocol, metric)
            for metric, reason in versions.behind(cells[index], rivals).items():
                for protocol, scores in comparable[index].protocols.items():
                    if metric in scores.metrics:
                        comparable[index] = _without(
                            comparable[index], protocol, metric, scores.clips, reason
                        )
    return comparable


def _withheld(cell: Cell, rivals: Sequence[Cell], protocol: str, metric: str) -> Cell:
    """Remove a metric's mean, and its values of clips, where a rival has values on more frames."""
    scores = cell.protocols[protocol]
    if metric in scores.skipped:
        return cell
    own_frames = _frames_with_value(cell, protocol, metric)
    lacking: set[tuple[str, int]] = set()
    ahead = []
    for rival in rivals:
        if protocol not in rival.protocols or metric not in rival.protocols[protocol].metrics:
            continue
        rival_frames = _frames_with_value(rival, protocol, metric)
        if rival_frames:
            has_more = not rival_frames <= own_frames
        else:  # a metric of the whole set, such as FID: only the notes tell what it left out
            has_more = rival.gaps(protocol).get(metric) != cell.gaps(protocol)[metric]
        if has_more:
            lacking |= rival_frames - own_frames
            ahead.append(rival.method)
    if not ahead:
        return cell
    reason = f"{cell.method} has no value on some frames on which {ahead[0]} has one"
    return _without(cell, protocol, metric, {clip for clip, _ in lacking}, reason)


def _without(cell: Cell, protocol: str, metric: str, names: Iterable[str], reason: str) -> Cell:
    """Remove a metric's mean under a protocol, and its values of the clips `names`."""
    scores = cell.protocols[protocol]

    def without_metric(values: Mapping[str, float]) -> dict[str, float]:
        return {name: value for name, value in values.items() if name != metric}

    clips = dict(scores.clips)
    for name in clips.keys() & names:
        clips[name] = clips[name].model_copy(
            update={"metrics": without_metric(clips[name].metrics)}
        )
    scores = scores.model_copy(
        update={
            "metrics": without_metric(scores.metrics),
            "skipped": scores.skipped | {metric: reason},
            "clips": clips,
        }
    )
    return cell.model_copy(update={"protocols": cell.protocols | {protocol: scores}})


def _frames_with_value(cell: Cell, protocol: str, metric: str) -> set[tuple[str, int]]:
    """The (clip, frame) of each value that entered a result's mean; see `WHOLE_CLIP`."""
    clips = [
        name for name, clip in cell.protocols[protocol].clips.items() if metric in clip.metrics
    ]
    rows = cell.frames()
    # A metric that failed in the middle of a clip has rows of that clip, but no value for it.
    rows = rows[(rows.protocol == protocol) & (rows.metric == metric) & rows["clip"].isin(clips)]
    return set(zip(rows["clip"], rows["frame"], strict=True))
