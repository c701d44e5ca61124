"""Cuts the user's clean footage into short, small training clips.

Hours of footage are then as quick to ingest and degrade as the embedded corpus.
"""

from __future__ import annotations

from itertools import islice, product
from pathlib import Path

import numpy as np
from PIL import Image

from pipelines.clips import media
from pipelines.clips.video.images import to_uint8
from pipelines.params import Split
from pipelines.support.console.progress import Progress
from pipelines.support.disk.atomic import atomic_folder
from pipelines.support.errors import VSRError
from pipelines.training.batches.clip_sets import evenly_spaced

_DECODED = 3000
"""Frames that are read in all, from the beginning of each clip."""
_HELD_OUT = 8
"""The most excerpts in the validation split, and in the test split."""
_BLANK = 2.0
"""The standard deviation in 8-bit levels below which a frame is blank, as in black bars or a fade."""


def cut(source: Path, folder: Path, count: int, frames: int, side: int) -> dict[str, Split]:
    """Write about `count` excerpts, which share no pixel, as folders of PNG frames.

    Excerpts with a blank frame are left out: they teach nothing, and their PSNR dominates a mean.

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
            tiles = list(product(*(range(0, length - side + 1, side) for length in clip.size)))
            chosen = rng.permutation(spans * len(tiles))[: -(-count // len(usable))]
            stream = progress.counted(map(to_uint8, clip.frames()))
            earlier = len(names)
            for span in range(spans):
                if len(names) - earlier == len(chosen):
                    break
                images = list(islice(stream, frames))
                # Blank excerpts are replaced by other tiles of the span, or of later ones.
                due = int((chosen // len(tiles) <= span).sum()) - (len(names) - earlier)
                excerpts = (
                    np.stack([image[top : top + side, left : left + side] for image in images])
                    for top, left in rng.permutation(tiles)
                )
                for excerpt in islice(filter(_has_detail, excerpts), due):
                    names.append(f"excerpt_{len(names):04d}")
                    (building / names[-1]).mkdir()
                    for index, image in enumerate(excerpt):
                        crop = Image.fromarray(image)
                        crop.save(building / names[-1] / f"{index:02d}.png", compress_level=1)
            progress.clip()
        if len(names) < 3:
            raise VSRError(
                f"--footage {source} yields {len(names)} excerpts of {frames} frames and "
                f"{side}x{side} pixels that are not blank, and three are needed: give "
                "longer or larger clips, or leave the option out."
            )
    held_out = 2 * max(1, min(_HELD_OUT, len(names) // 8))
    splits: tuple[Split, Split] = ("validation", "test")
    return {name: splits[index % 2] for index, name in enumerate(evenly_spaced(names, held_out))}


def _has_detail(excerpt: np.ndarray) -> bool:
    """Whether no frame of an excerpt (T, H, W, 3) is blank."""
    return all(frame.std((0, 1)).max() >= _BLANK for frame in excerpt)
