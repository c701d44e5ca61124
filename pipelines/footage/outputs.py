"""Writes a restored clip to its place in DST, and says how it differs from its source."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from pathlib import Path

import numpy as np

from pipelines.clips import media
from pipelines.clips.media import Footage, Writing
from pipelines.footage.folders import say
from pipelines.footage.journal import Comparison
from pipelines.footage.restorer import Restorer
from pipelines.restoring.scenes import Cuts
from pipelines.restoring.sizes import Sizes
from pipelines.support.progress import Progress


def write_restored(
    restorer: Restorer,
    clip: Footage,
    sizes: Sizes,
    destination: Path,
    writing: Writing,
    identity: Mapping[str, object],
    progress: Progress,
) -> Comparison:
    """Restore a clip while it is written. Unfinished work of the same `identity` is resumed."""
    model, cuts = restorer.model, Cuts()
    divided: Comparison = dict.fromkeys(
        ("cuts", "window", "tile")
    )  # unknown if an interrupted run has made all frames

    def frames(first: int) -> Iterator[np.ndarray]:
        progress.earlier(first)
        divided["cuts"] = cuts.found
        return progress.counted(
            restorer.frames(
                clip, sizes, cuts, progress.note, first, clip.alphas if clip.transparent else None
            )
        )

    scale = model.network.time_scale
    known = {
        **identity,
        "cuts": [],
    }  # as in the work of a release, which looked for cuts beforehand
    _, made = media.write_like(
        destination, clip, frames, None, writing, sizes.written, known, progress.note, scale
    )
    if cuts.found:
        starts = ", ".join(map(str, [0, *cuts.found]))
        progress.note(
            f"{clip.path.name}: scenes begin at frames {starts}; each is restored separately."
        )
    if scale > 1:
        rate = (
            f", {float(clip.fps):g} per second became {float(clip.fps * scale):g}"
            if clip.fps
            else ""
        )
        audio = ", and its audio stays in sync" if clip.has_audio else ""
        say(
            f"{clip.name}: {clip.count} frames became {model.network.output_frames(clip.count)}{rate}{audio}"
        )
    if divided["cuts"] is not None and (pieces := restorer.divider.used.get(clip.size)):
        divided |= {"window": pieces.window, "tile": pieces.tile}
    return {**made, **divided, "device": model.device, "precision": model.speed.precision}
