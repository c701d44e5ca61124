"""Forecasts the time that restoring a job takes.

Each estimate comes from a short trial on this machine. Only networks with frozen parts, which would
have to be downloaded first, are estimated from their operations (`restoring/forecast.py`).
"""

from __future__ import annotations

import logging
import math
import time
from collections import deque
from collections.abc import Iterator, Sequence
from itertools import islice

from models.backbones.chunked import ChunkedNetwork
from pipelines.clips.media import Footage
from pipelines.restoring.restore import restore
from pipelines.restoring.sizes import Sizes
from pipelines.restoring.speed import fastest_precision
from pipelines.restoring.tiles import Size
from pipelines.support.console.progress import format_duration
from pipelines.support.errors import VSRError
from pipelines.tools.footage.model import Model
from pipelines.tools.footage.pieces import Pieces
from pipelines.tools.footage.restorer import Restorer
from pipelines.weights.default import FAST, FASTEST

log = logging.getLogger(__name__)

MIN_PIXELS = 2**20
"""Jobs with fewer LR pixels get no trial."""
TRIAL_FRAMES = 6
TRIAL_SHARE = 0.01
"""The share of a job's pixels that the trial's crop has, if that gives sides of `MIN_SIDE`."""
MIN_SIDE = 80
LONG_SECONDS = 60
"""Jobs that take longer are announced."""


def forecast(restorer: Restorer, clips: Sequence[tuple[Footage, Sizes]]) -> float | None:
    """Return the seconds per LR pixel in a trial; print a long job's time and faster options.

    Returns None for a small job, and if a crop says nothing about the time: for compiled networks,
    those with priors, and those with frozen parts, which `announce` forecasts.
    """
    model = restorer.model
    pixels = sum(clip.count * frame_pixels(clip) for clip, _ in clips)
    if pixels < MIN_PIXELS or model.network.frozen or model.network.priors or model.speed.compile:
        return None
    clip, sizes = max(clips, key=lambda pair: pair[0].count * frame_pixels(pair[0]))
    try:
        pieces = next(restorer.divider.attempts(model.network, clip, sizes, log.info))
        pace = _trial(model, clip, sizes, pieces, pixels * TRIAL_SHARE)
    except VSRError, MemoryError:
        log.info(f"The time cannot be forecast, because a trial on {clip.name} failed.")
        return None  # restoring recovers from the fault, or reports it with its clip
    if pace * pixels > LONG_SECONDS:
        log.info(
            f"All {sum(clip.count for clip, _ in clips)} frames take about "
            f"{format_duration(pace * pixels)} on {model.device}, plus encoding. Faster: "
            f"{'; '.join(_faster(model))}."
        )
    return pace


def frame_pixels(clip: Footage) -> int:
    """The LR pixels to restore per frame; an alpha channel doubles them."""
    return math.prod(clip.size) * (1 + clip.transparent)


def _trial(model: Model, clip: Footage, sizes: Sizes, pieces: Pieces, pixels: float) -> float:
    """The seconds per LR pixel, with overlaps, from a crop of about `pixels` in all its frames."""
    network = model.network.for_scale(sizes.made[0] / clip.size[0])
    count = max(min(TRIAL_FRAMES, pieces.window or 1, clip.count), network.min_frames)
    side = max(MIN_SIDE, math.isqrt(int(pixels / count)) // 16 * 16)
    side = min(side, pieces.tile or side)
    crops = [frame[:side, :side] for frame in islice(clip.frames(), count)]
    height, width = crops[0].shape[:2]
    made, written = (
        (math.ceil(rows * height / clip.size[0]), math.ceil(columns * width / clip.size[1]))
        for rows, columns in (sizes.made, sizes.written)
    )
    of_crop = Sizes(made, written, sizes.asked and made, ())
    for frames in crops[: max(2, network.min_frames)], crops:  # the first run loads code
        began = time.perf_counter()
        restored = restore(
            network,
            frames,
            window=max(count, 3),
            overlap=0,
            device=model.device,
            speed=model.speed,
            size=of_crop.asked,
            mirrored=pieces.mirrored,
        )
        deque(of_crop.resized(restored), maxlen=0)
    pace = (time.perf_counter() - began) / (count * height * width)
    if isinstance(network, ChunkedNetwork):  # its backward direction sees those frames twice
        pace *= 1 + network.ahead / network.chunk / 2
    if network.lookahead is None and pieces.window and pieces.window < clip.count:
        repeated = pieces.overlap * (1 if network.skips else 2)
        pace *= 1 + repeated / max(1, pieces.window - 2 * pieces.overlap)
    if pieces.tile:
        pace *= (pieces.tile / max(1, pieces.tile - 2 * pieces.tile_overlap)) ** 2
    return pace


def _faster(model: Model) -> Iterator[str]:
    if model.checkpoint and model.checkpoint.stem not in FAST:
        yield f"--weights {FASTEST}, a small network for ×2"
    if model.speed.precision == "float32" != fastest_precision(model.device)[0]:
        yield "--fast"
    yield "--cluster, with more GPUs or machines"
    yield "--from and --to, to try a part first"


def announce(model: Model, clips: Sequence[tuple[int, Size]], pieces: Pieces) -> None:
    """Print the resources and time that restoring will need, then fetch the frozen parts.

    Does nothing for a network without frozen (pretrained, separately stored) parts.

    Raises:
        VSRError: the network cannot restore the clips, or a part cannot be downloaded.

    Args:
        clips: the frame count and (height, width) of each clip.
        pieces: the windows and tiles that the clips are restored in.
    """
    if model.network.frozen and clips:
        from pipelines.restoring import forecast as counted

        job = counted.Job(
            list(clips),
            pieces.window,
            pieces.overlap,
            pieces.mirrored,
            pieces.tile,
            pieces.tile_overlap,
        )
        for sentence in counted.of_network(model.network, job, model.device, model.speed):
            log.info(sentence)
        counted.fetch(model.network)
