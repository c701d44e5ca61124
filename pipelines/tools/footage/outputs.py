"""Writes a restored clip to DST, and reports how it differs from its source."""

from __future__ import annotations

import logging
from collections.abc import Iterator, Mapping
from pathlib import Path

import numpy as np

from pipelines.clips import media
from pipelines.clips.cuts import Cuts
from pipelines.clips.media import Footage, Writing
from pipelines.restoring.sizes import Sizes
from pipelines.support.console.progress import Progress
from pipelines.tools.footage.estimate import frame_pixels
from pipelines.tools.footage.frame_counter import PassProgress
from pipelines.tools.footage.journal import Comparison
from pipelines.tools.footage.restorer import Restorer

log = logging.getLogger(__name__)


def write_restored(
    restorer: Restorer,
    clip: Footage,
    sizes: Sizes,
    destination: Path,
    writing: Writing,
    identity: Mapping[str, object],
    progress: Progress,
    pace: float | None = None,
) -> Comparison:
    """Restore a clip, streaming its frames into DST, and return its entry for --report.

    A partial output is resumed if it was written with the same `identity` (the resume key). `pace`
    is the expected time per LR pixel in seconds.
    """
    model = restorer.model
    cuts = Cuts()
    # These stay None if an interrupted run has already restored all frames.
    splitting: Comparison = dict.fromkeys(("cuts", "window", "tile"))

    def frames(first: int) -> Iterator[np.ndarray]:
        progress.earlier(first)
        splitting["cuts"] = cuts.found
        network = model.network
        pieces = restorer.divider.used.get(clip.size, restorer.divider.asked)
        return PassProgress(
            progress,
            pace and pace * frame_pixels(clip) / network.time_scale,
            network.output_frames(clip.count) - first,
            network.output_frames(pieces.window or clip.count),
        ).counted(
            restorer.frames(
                clip, sizes, cuts, progress.note, first, clip.alphas if clip.transparent else None
            )
        )

    time_scale = model.network.time_scale
    _, comparison = media.write_like(
        destination,
        clip,
        frames,
        None,
        writing,
        sizes.written,
        identity,
        progress.note,
        time_scale,
    )
    if cuts.found:
        starts = ", ".join(map(str, [0, *cuts.found]))
        progress.note(
            f"{clip.path.name}: scenes begin at frames {starts}; each is restored separately."
        )
    if time_scale > 1:
        rate = (
            f", {float(clip.fps):g} per second became {float(clip.fps * time_scale):g}"
            if clip.fps
            else ""
        )
        audio = ", and its audio stays in sync" if clip.has_audio else ""
        log.info(
            f"{clip.name}: {clip.count} frames became "
            f"{model.network.output_frames(clip.count)}{rate}{audio}"
        )
    if splitting["cuts"] is not None and (pieces := restorer.divider.used.get(clip.size)):
        splitting |= {"window": pieces.window, "tile": pieces.tile}
    return {
        **comparison,
        **splitting,
        "device": restorer.device,
        "precision": model.speed.precision,
    }
