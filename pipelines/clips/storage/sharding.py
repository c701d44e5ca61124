"""Decides which clips of a store share a shard, so that a new clip changes few other shards."""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from itertools import accumulate, pairwise

from pipelines.support.excerpt_names import video_and_frame


def divide(names: Sequence[str], sizes: Sequence[float], most: float) -> list[range]:
    """Divide consecutive clips into shards of at most `most` bytes, or of one larger clip.

    Clips that do not fit into one shard are cut in two, and both parts are divided likewise. The
    place of a cut depends on the names there, and not on the bytes before it. So the cuts stay where
    they are if a clip is added, and DVC stores the other shards only once.

    Args:
        names, sizes: the name and the bytes of each clip.

    Returns:
        The indices of each shard's clips, in order.
    """
    starts = [0, *accumulate(sizes)]
    ranks = [_rank_of_cut(before, after) for before, after in pairwise(names)]
    shards, waiting = [], [range(len(names))] if names else []
    while waiting:
        clips = waiting.pop()
        if len(clips) == 1 or starts[clips.stop] - starts[clips.start] <= most:
            shards.append(clips)
        else:
            cut = 1 + min(clips[:-1], key=ranks.__getitem__)
            waiting += range(cut, clips.stop), range(clips.start, cut)
    return shards


def _rank_of_cut(before: str, after: str) -> tuple[bool, bytes]:
    """Of all cuts between two clips, the lowest is made first. Those within one video come last."""
    video = video_and_frame(after)[0]
    is_within = video == video_and_frame(before)[0]
    return is_within, hashlib.sha256((after if is_within else video).encode()).digest()
