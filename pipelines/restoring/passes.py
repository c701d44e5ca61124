"""Cuts a clip into the passes that suit a network; `restore` describes them."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator
from itertools import islice

import numpy as np

from models import Network
from models.backbones.chunked import ChunkedNetwork
from models.backbones.framewise import FramewiseNetwork
from models.backbones.online import OnlineNetwork
from pipelines.support.errors import VSRError

Input = tuple[np.ndarray, dict[str, np.ndarray]]
"""The network's input for one frame: the frame, and its priors by name."""


def carries_state(network: Network, tiled: bool) -> bool:
    """Whether a pass needs the state that the previous pass has left."""
    stepwise = isinstance(network, OnlineNetwork | ChunkedNetwork)
    return stepwise and not isinstance(network, FramewiseNetwork) and not tiled


def uses_other_frames(network: Network) -> bool:
    """Whether a restored frame depends on frames other than its own."""
    return network.lookahead != 0 or carries_state(network, tiled=False)


def is_recurrent(network: Network) -> bool:
    """Whether a restored frame depends on where its pass begins and ends."""
    return uses_other_frames(network) and not network.window


def can_mirror(network: Network) -> bool:
    """Return whether a network can restore a clip followed by its reverse.

    A sliding-window network cannot. One that carries a state must not: it would see future frames.
    """
    return network.window is None and not network.causal and not isinstance(network, ChunkedNetwork)


def inner_overlap(network: Network, overlap: int) -> int:
    """Return how many frames a pass drops at each inner edge.

    This is `overlap`, but at least one if the network interpolates frames.
    """
    return max(overlap, 1) if network.time_scale > 1 else overlap


def check_passes(network: Network, window: int, overlap: int) -> None:
    """Check that passes cover a clip and are long enough for the network.

    Raises:
        VSRError: the window is too short for the network or for the overlap.
    """
    if overlap < 0 or window <= 2 * overlap or window < network.min_frames:
        raise VSRError(
            f"a window of {window} frames with an overlap of {overlap} is not possible: use a "
            f"window of at least {max(2 * overlap + 1, network.min_frames)} and an overlap of at "
            "least 0."
        )


def passes_of[Item](
    network: Network,
    frames: Iterable[Item],
    window: int,
    overlap: int,
    tiled: bool,
    short_end: bool,
    restarts: bool,
) -> Iterator[tuple[list[Item], int, int]]:
    """Cut a clip into the passes that suit a network, in the format of `windows`.

    The arguments are those of `restore`, and the errors those of `check_passes`.
    """
    overlap = inner_overlap(network, overlap)
    check_passes(network, window, overlap)
    if carries_state(network, tiled):
        return steps(frames, window if restarts else None, overlap, *chunks_of(network))
    if not uses_other_frames(network):
        return steps(frames)
    if network.window:
        overlap = network.window // 2
    return windows(frames, window, overlap, shortest=network.min_frames if short_end else None)


def chunks_of(network: Network) -> tuple[int, int]:
    """The arguments `chunk` and `ahead` of `steps` for a network that carries a state."""
    return (network.chunk, network.ahead) if isinstance(network, ChunkedNetwork) else (1, 0)


def steps[Item](
    frames: Iterable[Item],
    period: int | None = None,
    warm_up: int = 1,
    chunk: int = 1,
    ahead: int = 0,
) -> Iterator[tuple[list[Item], int, int]]:
    """Yield a pass for each `chunk` of frames, with the `ahead` frames after it; see `windows`.

    Every `period` frames, a chunk begins, and its pass begins with the `warm_up` frames before it,
    at least one. `OnlineRunner` builds a new state from these, so another run or machine can take
    over there.
    """
    earlier: deque[Item] = deque(maxlen=max(warm_up, 1) if period else 0)
    frames = iter(frames)
    waiting: list[Item] = []
    index = 0
    while True:
        count = min(chunk, period - index % period) if period else chunk
        waiting += islice(frames, count + ahead - len(waiting))
        if not waiting:
            return
        count = min(count, len(waiting))
        context = list(earlier) if period and index % period == 0 else []
        yield [*context, *waiting], len(context), len(context) + count
        earlier += waiting[:count]
        del waiting[:count]
        index += count


def windows[Item](
    frames: Iterable[Item],
    window: int,
    overlap: int,
    at_once: bool = False,
    shortest: int | None = None,
) -> Iterator[tuple[list[Item], int, int]]:
    """Cut a clip into overlapping passes; yield (frames, first, last) for each.

    The pass is responsible for restoring `frames[first:last]`; its other frames are context.

    All passes of a clip longer than `window` have exactly `window` frames, so the last one starts
    as early as needed. A pass is yielded one frame after its end, once it is known not to be the
    last. With `at_once` it is yielded as soon as it is complete; if the clip ends there, the same
    frames are yielded again to restore the remaining ones. With `shortest`, the last pass starts
    `overlap` frames before the first frame that it restores, or earlier if needed to have
    `shortest` frames.
    """
    buffer: list[Item] = []
    # Clip indices of the first frame in `buffer`, of the next pass, and of the next frame to
    # restore.
    base = start = done = 0
    for frame in frames:
        buffer.append(frame)
        if base + len(buffer) == start + window + (not at_once):
            yield buffer[start - base : start - base + window], done - start, window - overlap
            done = start + window - overlap
            # The last pass can start at any frame after the start of this one, or with `at_once` at
            # the same frame.
            after = start + (not at_once)
            del buffer[: after - base]
            base, start = after, start + window - 2 * overlap
    end = base + len(buffer)
    if end > done:
        start = max(0, end - window if shortest is None else min(done - overlap, end - shortest))
        yield buffer[start - base :], done - start, end - start
