"""Puts the videos of a corpus of excerpts into splits.

What is held out maps names to splits. The name of a video holds out all of it. That of an excerpt
holds out its video from that frame on, which is needed only if there are fewer videos than splits.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence

from pipelines.clips.corpora.own_footage import evenly_held_out
from pipelines.clips.excerpts.record import Chosen
from pipelines.params import Footage, Split
from pipelines.support.console.notes import briefly, counted
from pipelines.support.errors import VSRError
from pipelines.support.excerpt_names import clip_name, video_and_frame

HeldOut = Mapping[str, Split]

_SHARES: dict[Split, int] = {"test": 4, "validation": 8, "train": 4}
"""Of a video that has to serve several splits, one in this many excerpts goes into each."""


def assign(corpus: Footage, videos: Sequence[Chosen], held_out: HeldOut) -> dict[str, Split]:
    """The split of each excerpt, by its name."""
    parts: defaultdict[str, list[tuple[int, Split]]] = defaultdict(list)
    for name in _parts(held_out, videos):
        of_video, frame = video_and_frame(name)
        parts[of_video].append((frame, held_out[name]))
    splits = {}
    for video in videos:
        for excerpt in video.excerpts:
            begun = [part for part in parts[video.name] if part[0] <= excerpt.frame]
            held = max(begun)[1] if begun else held_out.get(video.name, corpus.split)
            splits[clip_name(video.name, excerpt.frame)] = corpus.splits.get(video.name, held)
    return splits


def _parts(held_out: HeldOut, videos: Sequence[Chosen]) -> list[str]:
    """The names of excerpts among those that are held out. A video may be named like an excerpt."""
    names = {video.name for video in videos}
    return [name for name in held_out if name not in names and video_and_frame(name)[0] != name]


def recover(corpus: Footage, splits: Mapping[str, Split]) -> dict[str, Split]:
    """What must have been held out, given the result of `assign`."""
    by_video: defaultdict[str, dict[Split, int]] = defaultdict(dict)
    for (video, frame), split in sorted((video_and_frame(n), s) for n, s in splits.items()):
        by_video[video].setdefault(split, frame)
    held_out: dict[str, Split] = {}
    for video, firsts in by_video.items():
        for split, frame in firsts.items():
            if split != corpus.split and video not in corpus.splits:
                held_out[video if len(firsts) == 1 else clip_name(video, frame)] = split
    return held_out


def hold_out(corpus: Footage, videos: Sequence[Chosen], earlier: HeldOut | None) -> HeldOut:
    """Decide what a corpus's `hold_out` holds out.

    An `earlier` decision stays, unless it leaves a split empty, or divides a video although there are
    enough by now. Even then, the whole videos that it held out stay so. With too few videos for
    `hold_out`, fewer are held out. With fewer videos than splits, the end of one video is held out.

    Raises:
        VSRError: there are fewer excerpts than splits.
    """
    wanted = {split: n for split, n in (corpus.hold_out or {}).items() if split != corpus.split}
    if not wanted:
        return {}
    earlier = earlier or {}
    free = [each for each in videos if each.excerpts and each.name not in corpus.splits]
    free.sort(key=lambda each: (len(each.excerpts), each.name))
    names = [each.name for each in free]
    divided = {video_and_frame(name)[0] for name in _parts(earlier, videos)}.intersection(names)
    are_enough = len(free) > len(wanted)
    is_filled = set(assign(corpus, videos, earlier).values()) >= {*wanted, corpus.split}
    if earlier and is_filled and not (divided and are_enough):
        return earlier
    if not are_enough:
        return _divide(corpus, free, sorted(wanted))
    if len(free) <= sum(wanted.values()):
        while sum(wanted.values()) > max(len(wanted), len(free) // 2):
            wanted[max(sorted(wanted), key=wanted.__getitem__)] -= 1
    # One long video beside a few short ones must not be lost to the training.
    trained_on = max(reversed(names), key=lambda name: (name not in earlier, name in divided))
    names.remove(trained_on)
    return _filled(earlier, names, wanted)


def _filled(
    earlier: HeldOut, names: Sequence[str], wanted: Mapping[Split, int]
) -> dict[str, Split]:
    """Hold out the `wanted` numbers of the videos `names`, preferring those of an `earlier` choice."""
    kept: dict[str, Split] = {}
    missing = dict(wanted)
    for name in sorted(earlier.keys() & names):
        if missing.get(earlier[name]):
            kept[name] = earlier[name]
            missing[earlier[name]] -= 1
    return kept | evenly_held_out(set(names) - kept.keys(), missing)


def _divide(corpus: Footage, videos: list[Chosen], splits: list[Split]) -> dict[str, Split]:
    """Hold out whole videos for the first `splits`, and the end of the longest for the others.

    The `videos` are sorted by their number of excerpts.
    """
    held_out = {each.name: split for each, split in zip(videos[:-1], splits, strict=False)}
    sharing = splits[len(held_out) :]
    if not videos or len(videos[-1].excerpts) <= len(sharing):
        excerpts = sum(len(each.excerpts) for each in videos)
        raise VSRError(
            f"{corpus.source} gives {counted(excerpts, 'excerpt')} outside `splits`, too few for "
            f"the splits {briefly([corpus.split, *splits])}: add videos, raise "
            "`excerpts.per_video`, or lower `excerpts.frames`."
        )
    longest = videos[-1]
    first = len(longest.excerpts)
    for split in sharing:  # `test` sorts first, and so gets the end, furthest from the training
        first -= max(1, len(longest.excerpts) // _SHARES[split])
        held_out[clip_name(longest.name, longest.excerpts[first].frame)] = split
    return held_out


def risks(corpus: Footage, splits: Mapping[str, Split]) -> list[str]:
    """Say how the result of `assign` falls short of a corpus's `hold_out`, and what that risks."""
    of_video: defaultdict[str, set[Split]] = defaultdict(set)
    for name, split in splits.items():
        of_video[video_and_frame(name)[0]].add(split)
    lines = []
    for video, own in of_video.items():
        if len(own) > 1:
            lines.append(
                f"there were fewer videos than splits, so {video} is divided by time into "
                f"{briefly(sorted(own, key=('train', 'validation', 'test').index))}; its held-out "
                "excerpts resemble those that are trained on, so their scores may be too high"
            )
    for split, wanted in (corpus.hold_out or {}).items():
        count = sum(split in own for own in of_video.values())
        if count < wanted:
            lines.append(
                f"the split {split} has {counted(count, 'video')} instead of {wanted}; a score on "
                "so few may not hold for other videos"
            )
    return lines
