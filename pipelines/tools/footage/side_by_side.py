"""Restores an excerpt with several networks, for the player of `vsr preview` and `vsr tune`."""

from __future__ import annotations

import hashlib
import json
import time
from collections.abc import Mapping
from dataclasses import dataclass, replace
from fractions import Fraction
from itertools import islice
from pathlib import Path

import numpy as np
from PIL import Image

from pipelines.clips import media, video
from pipelines.clips.cuts import Cuts
from pipelines.clips.media import Footage
from pipelines.clips.video import display, image_metadata
from pipelines.clips.video.images import to_uint8
from pipelines.report.render.player import Preview, Track
from pipelines.support.console.progress import Progress, format_clock
from pipelines.support.disk.digests import sha256
from pipelines.support.errors import VSRError
from pipelines.tools.footage import edits, journal
from pipelines.tools.footage.guidance import InMemory
from pipelines.tools.footage.model import Model
from pipelines.tools.footage.options import Options
from pipelines.tools.footage.preview import detail_region
from pipelines.tools.footage.restorer import Restorer

FRAMES = 60
REGION = (144, 224)
"""The largest (height, width) of the LR crop that is restored."""
_SAMPLE = 150
"""The most frames in a `Sample`."""
_SKIPPED_SECONDS = 60
"""The latest start of a sample, unless the clip shows little there.

That is past a long clip's opening titles. Its middle would be slow to reach, because all frames
before the sample have to be decoded.
"""
_SEARCHED_SECONDS = 300
"""How much of a clip is searched for a better start."""
_PROBES = 200
"""The most frames that this search rates."""


@dataclass(frozen=True)
class Sample:
    """A clip and a short run of its frames that represents it.

    Attributes:
        whole: the clip.
        part: the run of frames, deinterlaced if it is interlaced.
        first: the index in `whole` of the run's first frame.
    """

    whole: Footage
    part: Footage
    first: int


def open_sample(path: Path) -> Sample:
    """Open one clip and sample up to 150 frames from a part that is worth looking at.

    Raises:
        VSRError: the path cannot be read, or holds several clips.
    """
    clips = media.open_source(path, reading=media.Reading(deep=True, alpha="drop", side="lr"))
    if len(clips) > 1:
        raise VSRError(
            f"{path} contains {len(clips)} clips: give one of them, such as "
            f"{next(iter(clips.values())).path}."
        )
    (clip,) = clips.values()
    first = _start(clip)
    count = min(clip.count - first, _SAMPLE)
    if clip.info:
        start, end = (edits.Position(Fraction(index), "f") for index in (first, first + count - 1))
        part, _ = edits.part(clip, start, end)
    else:
        part = replace(clip, count=count, files=clip.files[first : first + count])
    return Sample(clip, edits.progressive(part)[0], first)


def _start(clip: Footage) -> int:
    """The first frame of a sample: near the middle, but past black frames, fades and titles."""
    if clip.count <= FRAMES:
        return 0
    usual = min(max(0, clip.count - _SAMPLE) // 2, round(_SKIPPED_SECONDS * clip.rate))
    searched = min(clip.count, FRAMES + round(_SEARCHED_SECONDS * clip.rate))
    step = -(-searched // _PROBES)
    probes = (
        islice(video.lumas(clip.path, clip.info), 0, searched, step)
        if clip.info
        else replace(clip, files=clip.files[:searched:step]).frames()
    )
    textures = np.repeat([_texture(probe) for probe in probes], step)[:searched]
    of_excerpts = np.convolve(textures, np.ones(FRAMES), "valid")
    return usual if of_excerpts[usual] >= 0.8 * of_excerpts.max() else int(of_excerpts.argmax())


def _texture(frame: np.ndarray) -> float:
    """The share of a frame's values that differ visibly from their neighbours.

    Unlike a sum of gradients, it is small for bright letters on a plain ground.
    """
    rows = to_uint8(frame[::4]).astype(np.int16)
    return float(np.count_nonzero(np.abs(np.diff(rows, axis=1)) > 2) / rows.size)


def made_from(sample: Sample, models: Mapping[str, Model], scale: float) -> str:
    """The SHA-256 of a preview's inputs: the clip's file stamps, the weights and the scale."""
    weights = {
        name: model.checkpoint and sha256(model.checkpoint) for name, model in models.items()
    }
    files = [journal.file_stamp(file) for file in sample.whole.stored]
    return hashlib.sha256(json.dumps([files, list(weights.items()), scale]).encode()).hexdigest()


def restore_excerpt(
    sample: Sample, models: Mapping[str, Model], scale: float, folder: Path
) -> Preview:
    """Restore a crop of a sample with every model, and write JPEG frames for the player.

    The crop is the most detailed region of the sample's first frames.

    Args:
        models: keyed by display name, in the order of the player's tracks.
        scale: the upscaling factor. The output of a network with another scale is resized.
        folder: receives a folder of frames for each model.

    Raises:
        VSRError: a model cannot restore the clip.
    """
    clip = _excerpt(sample.part)
    if any(model.network.priors for model in models.values()):  # priors need 8 bits
        clip = InMemory([to_uint8(image) for image in clip.images])
    whole = sample.whole
    share = clip.count * clip.size[0] * clip.size[1] / (whole.count * whole.size[0] * whole.size[1])
    profile = image_metadata.read(whole.files[0]).profile if whole.files else None
    tracks = []
    with Progress("preview", len(models)) as progress:
        for index, (name, model) in enumerate(models.items()):
            restorer = Restorer(model, Options(scale=scale))
            sizes = restorer.sizes(clip)
            # The first call loads code, which must not be timed.
            warm_up = InMemory(clip.images[: max(2, model.network.min_frames)])
            list(restorer.frames(warm_up, sizes, Cuts(), progress.note))
            began = time.perf_counter()
            frames = list(progress.counted(restorer.frames(clip, sizes, Cuts(), progress.note)))
            tracks.append(
                Track(name=name, time=format_clock(max(1, (time.perf_counter() - began) / share)))
            )
            (folder / str(index)).mkdir()
            shown = display.shown(frames[:: model.network.time_scale], whole.info)
            for number, frame in enumerate(shown):
                Image.fromarray(frame).save(
                    folder / str(index) / f"{number}.jpg",
                    quality=95,
                    subsampling=0,
                    icc_profile=profile,
                )
            progress.clip()
    region = (
        ""
        if clip.size == whole.size
        else f", their most detailed {clip.size[1]} × {clip.size[0]} "
        f"of {whole.size[1]} × {whole.size[0]} pixels"
    )
    return Preview(
        clip=whole.name.encode(errors="replace").decode(),
        made_from=made_from(sample, models, scale),
        size=display.shown_size(sizes.written, whole.info),
        frames=clip.count,
        fps=float(sample.part.rate),
        about=f"{clip.count} of {whole.count} frames from frame {sample.first}{region}, "
        f"at ×{scale:g}." + " HDR is tone-mapped for this page only." * display.is_hdr(whole.info),
        tracks=tracks,
    )


def _excerpt(clip: Footage) -> InMemory:
    """Crop the first `FRAMES` frames to `REGION`, around the most detailed place in them."""
    richest = max(islice(clip.frames(), FRAMES), key=_texture)
    left, top, width, height = detail_region(to_uint8(richest))
    rows, columns = map(
        _around, (top + height // 2, left + width // 2), REGION, clip.size, strict=False
    )
    return InMemory([frame[rows, columns].copy() for frame in islice(clip.frames(), FRAMES)])


def _around(centre: int, most: int, length: int) -> slice:
    """A slice of at most `most` indices, centred on `centre` as far as 0 and `length` allow."""
    start = max(0, min(centre - most // 2, length - most))
    return slice(start, start + most)
