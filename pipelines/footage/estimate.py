"""Estimates time: that of restoring a job, of a running pass, and of training steps.

Each estimate comes from a short trial on this machine. Only networks with frozen parts, which would
have to be downloaded first, are estimated from their operations (`restoring/forecast.py`).
"""

from __future__ import annotations

import math
import statistics
import time
from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from threading import Event, Lock, Thread
from typing import TYPE_CHECKING

import numpy as np
import torch

from models import Network
from models.backbones.chunked import ChunkedNetwork
from models.common.resize import imresize
from models.common.threads import limit_threads
from pipelines.clips.media import Footage
from pipelines.footage.folders import say
from pipelines.footage.model import Model
from pipelines.footage.pieces import Pieces
from pipelines.footage.restorer import Restorer
from pipelines.restoring.forecast import duration
from pipelines.restoring.restore import restore
from pipelines.restoring.sizes import Sizes
from pipelines.restoring.speed import fastest_precision, tensor_float
from pipelines.restoring.tiles import Size
from pipelines.support import settings
from pipelines.support.errors import VSRError
from pipelines.support.progress import Progress
from pipelines.weights.default import FAST, FASTEST

if TYPE_CHECKING:
    from pipelines.params import Training

MIN_PIXELS = 2**20
"""Jobs with fewer LR pixels get no trial."""
TRIAL_FRAMES = 6
TRIAL_SHARE = 0.01
"""The share of a job's pixels that the trial's crop has, if that gives sides of `MIN_SIDE`."""
MIN_SIDE = 80
LONG_SECONDS = 60
"""Jobs that take longer are announced."""
TICK_SECONDS = 0.5
_WARM_UP, _TIMED = 1, 3
_OVERHEAD = 1.2
"""A step of a real training over a timed one: it also reads its crops, and waits for the slowest worker."""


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
        pieces = next(restorer.divider.attempts(model.network, clip, sizes, say))
        pace = _trial(model, clip, sizes, pieces, pixels * TRIAL_SHARE)
    except (VSRError, MemoryError):
        say(f"The time cannot be forecast, because a trial on {clip.name} failed.")
        return None  # restoring recovers from the fault, or reports it with its clip
    if pace * pixels > LONG_SECONDS:
        say(
            f"All {sum(clip.count for clip, _ in clips)} frames take about "
            f"{duration(pace * pixels)} on {model.device}, plus encoding. Faster: "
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
            say(sentence)
        counted.fetch(model.network)


class PassProgress:
    """Counts restored frames, and by the clock those of the running pass, which come all at once.

    Args:
        seconds: the expected time per frame, until the first frames give a better one; or None.
        total: the number of frames to come.
        window: the frames of a pass. The count is less than that ahead, and below `total`.
    """

    def __init__(self, progress: Progress, seconds: float | None, total: int, window: int) -> None:
        self._progress = progress
        self._seconds = seconds
        self._total = total
        self._window = window
        self._delivered = self._shown = 0
        self._began = self._latest = time.monotonic()
        self._lock = Lock()

    def counted(self, frames: Iterable[np.ndarray]) -> Iterator[np.ndarray]:
        """Pass the frames through, while a thread keeps the count moving."""
        ended = Event()

        def keep_counting() -> None:
            while not ended.wait(TICK_SECONDS):
                self._update(0)

        Thread(target=keep_counting, daemon=True).start()
        try:
            for frame in frames:
                self._update(1)
                yield frame
        finally:
            ended.set()

    def _update(self, arrived: int) -> None:
        with self._lock:
            now = time.monotonic()
            if arrived:
                self._delivered += arrived
                self._latest = now
                self._seconds = (now - self._began) / self._delivered
            ahead = int((now - self._latest) / self._seconds) if self._seconds else 0
            estimate = min(self._delivered + min(ahead, self._window - 1), self._total - 1)
            count = max(self._shown, self._delivered, estimate)
            self._progress.frames(count - self._shown)
            self._shown = count


def steps_in(
    minutes: float, network: Network, training: Training, device: str, workers: int, threads: int
) -> int:
    """Time a few training steps, and return how many fit into `minutes`, at least one.

    The network is trained on noise, so pass a copy.

    Args:
        workers: the processes that share a batch.
        threads: the cores of each.

    Raises:
        VSRError: not even one sample fits into the GPU.
    """
    from pipelines.training.batches.microbatches import TooLarge, is_out_of_memory

    share = -(-training.batch // workers)
    samples = min(share, settings.TRAIN_MICROBATCH.get() or share)
    while True:
        try:
            seconds = _step_seconds(network, training, device, samples, threads) * share / samples
            return max(1, round(60 * minutes / (_OVERHEAD * seconds)))
        except RuntimeError as error:
            if not is_out_of_memory(error):
                raise
            if samples == 1:
                raise TooLarge(1) from error
        samples = -(-samples // 2)  # as the training will


def _step_seconds(
    network: Network, training: Training, device: str, samples: int, threads: int
) -> float:
    """The median time of a training step on a micro-batch of `samples`."""
    # Imported here, because restoring starts sooner without them.
    from pipelines.training.groups import groups
    from pipelines.training.learners import Learner
    from pipelines.training.losses import charbonnier

    learner = Learner("restorer", network, training, groups(network, training))
    learner.begin(training, torch.device(device))
    learner.enable_gradients(0)
    shape = (samples, training.clip_length, 3, training.crop, training.crop)
    lr = torch.rand(shape, generator=torch.Generator().manual_seed(0)).to(device)
    hr, seconds = imresize(lr, network.scale), []
    with limit_threads(threads), tensor_float(training.precision, torch.device(device)):
        for _ in range(_WARM_UP + _TIMED):
            began = time.perf_counter()
            learner.update(
                {"loss": charbonnier(network(lr), hr)}, 0
            )  # reading the loss waits for the device
            seconds.append(time.perf_counter() - began)
    return statistics.median(seconds[_WARM_UP:])
