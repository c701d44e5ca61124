"""Cuts the user's clean footage into short, small training clips.

Hours of footage are then as quick to ingest and degrade as the embedded corpus.
"""

from __future__ import annotations

from itertools import islice, product
from pathlib import Path

import numpy as np
from PIL import Image

from pipelines.clips import media
from pipelines.clips.images import to_uint8
from pipelines.params import Split
from pipelines.support.atomic import atomic_folder
from pipelines.support.errors import VSRError
from pipelines.support.progress import Progress
from pipelines.training.batches.clip_sets import evenly_spaced

_DECODED = 3000
"""Frames that are read in all, from the beginning of each clip."""
_HELD_OUT = 8
"""The most excerpts in the validation split, and in the test split."""


def cut(source: Path, folder: Path, count: int, frames: int, side: int) -> dict[str, Split]:
    """Write about `count` excerpts, which share no pixel, as folders of PNG frames.

    Args:
        source: a video, a folder of frames, or a folder of either.
        frames, side: the length of an excerpt, and its height and width in pixels.

    Returns:
        The splits of the excerpts that are held out, by name.

    Raises:
        VSRError: the source cannot be read, or yields fewer than three excerpts.
    """
    clips = media.open_source(
        source, reading=media.Reading(deep=True, alpha="drop", side="hr")
    ).values()
    usable = [clip for clip in clips if clip.count >= frames and min(clip.size) >= side][
        : _DECODED // frames
    ]
    rng = np.random.default_rng(0)
    names: list[str] = []
    with atomic_folder(folder) as building, Progress("footage", len(usable)) as progress:
        if unfit := [clip.name for clip in clips if clip.count < frames or min(clip.size) < side]:
            progress.note(
                f"left out, as they have fewer than {frames} frames or {side} pixels a side: "
                f"{', '.join(unfit)}."
            )
        for clip in usable:
            spans = min(clip.count, _DECODED // len(usable)) // frames
            tiles = list(
                product(range(spans), *(range(0, length - side + 1, side) for length in clip.size))
            )
            chosen = sorted(
                tiles[index] for index in rng.permutation(len(tiles))[: -(-count // len(usable))]
            )
            stream = progress.counted(map(to_uint8, clip.frames()))
            for span in range(chosen[-1][0] + 1):
                images = list(islice(stream, frames))
                for _, top, left in (tile for tile in chosen if tile[0] == span):
                    names.append(f"excerpt_{len(names):04d}")
                    (building / names[-1]).mkdir()
                    for index, image in enumerate(images):
                        crop = Image.fromarray(image[top : top + side, left : left + side])
                        crop.save(building / names[-1] / f"{index:02d}.png", compress_level=1)
            progress.clip()
        if len(names) < 3:
            raise VSRError(
                f"--footage {source} yields {len(names)} excerpts of {frames} frames and "
                f"{side}x{side} pixels, and three are needed: give "
                "longer or larger clips, or leave the option out."
            )
    held_out = 2 * max(1, min(_HELD_OUT, len(names) // 8))
    splits: tuple[Split, Split] = ("validation", "test")
    return {name: splits[index % 2] for index, name in enumerate(evenly_spaced(names, held_out))}
