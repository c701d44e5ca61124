"""Finds LR clips that were compressed with different versions of a video encoder.

An upgrade of ffmpeg outdates nothing, since that would retrain every network on compressed clips.
But clips that are added afterwards may be compressed slightly differently than the reused ones.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable

from pipelines.clips.store import Clip


def mixed_encoders(clips: Iterable[Clip]) -> list[str]:
    """A sentence for each video encoder that has compressed these LR clips in several versions."""
    versions: dict[str, set[str]] = defaultdict(set)
    for clip in clips:
        for step in clip.attributes.parameters.get("steps", ()):
            if "ffmpeg" in (encoding := step.get("measured", {})):
                versions[step["op"]].add(f"{encoding['encoder']} in ffmpeg {encoding['ffmpeg']}")
    sentences = []
    for op, used in versions.items():
        if len(used) > 1:
            sentences.append(f"the LR clips mix versions of {op}: {' and '.join(sorted(used))}")
    return sentences
