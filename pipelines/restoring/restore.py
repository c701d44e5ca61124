"""Restores a clip with a network, in overlapping temporal passes and spatial tiles if needed.

A clip of at most `window` frames is restored in one pass, as recurrent networks are evaluated in
the literature. A longer one is restored in passes of `window` frames. At each inner edge a pass
drops `overlap` frames, which its neighbour restores with more context. Memory does not grow with
the clip. The flow of frames that two passes share is estimated once.

- A network that restores the middle frame of a window gets the window around each frame
  (`neighbours`) within its pass.
- A network that interpolates frames restores each frame with the ones that follow it, so passes
  drop at least one frame at inner edges.
- An online network restores frame by frame and carries its state through the whole clip, except in
  tiles or with `restarts`.
- A network whose frames are independent restores frame by frame.

With `tile`, each pass is restored tile by tile, every tile through all frames of the pass. Tiles
overlap as passes do. Memory then does not grow with the frame size, except for the restored pass in
8 bits. Results change slightly for networks with a receptive field larger than `tile_overlap`.
"""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import islice, zip_longest
from typing import Any, TypeVar

import numpy as np
import torch
from torch import Tensor

from models import Network
from models.backbones.framewise import FramewiseNetwork
from models.backbones.online import OnlineNetwork, State
from models.backbones.shared_flow import SharedFlow
from pipelines.clips.levels import to_frame, to_tensor
from pipelines.priors import kinds
from pipelines.restoring.speed import PLAIN, Speed, accelerate, running
from pipelines.restoring.tiles import Size, tiles
from pipelines.support.errors import VSRError

TILE_OVERLAP = 16

OUT_OF_MEMORY = re.compile(
    r"can't allocate memory|bad[_ ]alloc|"
    r"could not (create a memory|(create|execute) a primitive(?! descriptor))"
)
"""Error messages of torch and its libraries when a CPU runs out of memory."""

Item = TypeVar("Item")
Input = tuple[np.ndarray, dict[str, np.ndarray]]
"""The network's input for one frame: the frame, and its priors by name."""


class TooLarge(VSRError):
    """The frames of a pass do not fit into memory."""


def restore(
    network: Network,
    frames: Iterable[np.ndarray],
    *,
    window: int,
    overlap: int,
    device: torch.device | str = "cpu",
    priors: Mapping[str, Iterable[np.ndarray]] | None = None,
    size: Size | None = None,
    mirrored: bool = False,
    tile: int | None = None,
    tile_overlap: int = TILE_OVERLAP,
    speed: Speed = PLAIN,
    begin: int = 0,
    short_end: bool = False,
    restarts: bool = False,
) -> Iterator[np.ndarray]:
    """Yield a clip's restored frames, computed in the passes and tiles this module describes.

    Args:
        network: maps (1, T, 3, H, W) in [0, 1] to (1, T, 3, sH, sW), or to (1, 3, sH, sW) if it has
            a `window`. It is moved to `device` and prepared by `speed.accelerate`.
        frames: LR frames, (h, w, 3) RGB, uint8, or uint16 at full scale.
        window: frames per pass.
        overlap: frames that a pass drops at each edge with a neighbour.
        device: where the network runs.
        priors: the priors that `network.priors` lists, by name; (C, h, w) for every frame, see
            `kinds.planes`.
        size: (H, W) of the restored frames, for networks that restore at any scale.
        mirrored: restore every pass followed by its reverse, as one pass of twice the length, and
            average the two results for each frame (BasicVSR, CVPR 2021, on the seven frames of
            Vimeo-90K). Online networks and those that restore the middle of a window ignore it.
        tile: side of a tile in LR pixels, a multiple of 4; None for whole frames.
        tile_overlap: LR pixels that a tile drops at each edge with a neighbour.
        speed: precision and compilation.
        begin: index of the first restored frame to yield. Passes that end before it are skipped,
            unless the network carries a state through the clip.
        short_end: the last pass has only the frames that it needs, instead of `window`.
        restarts: an online network starts anew every `window` frames, see `steps`.

    Yields:
        As many frames as came in, or `network.output_frames` of that number, less the first
        `begin`: (s*h, s*w, 3) RGB, of the input's type.

    Raises:
        TooLarge: a pass does not fit into memory.
        VSRError: the windows or tiles do not fit together; the clip is too short for the network;
            its frames differ in size or are too small; priors or a size are missing or not
            supported by the network; the network cannot be compiled, or its output is not finite.
    """
    priors = priors or {}
    tiled = tile is not None
    passes = passes_of(
        network, checked(frames, priors), window, overlap, tiled, short_end, restarts
    )
    check_inputs(network, priors, size)
    if restarts and carries_state(network, tiled):
        skipped = max(0, begin - 1) // window * window
        passes = islice(passes, skipped, None)
        begin -= skipped
    run = prepared(network, device, speed, mirrored, tiled)
    yield from restore_passes(run, passes, size, tile, tile_overlap, begin)


def carries_state(network: Network, tiled: bool) -> bool:
    """Whether a pass needs the state that the previous pass has left."""
    online = isinstance(network, OnlineNetwork) and not isinstance(network, FramewiseNetwork)
    return online and not tiled


def prepared(
    network: Network, device: torch.device | str, speed: Speed, mirrored: bool, tiled: bool
) -> Runner:
    """Move a network to its device, accelerate it, and return a runner for one clip."""
    runner_type = Runner if tiled else runner(network)
    network = accelerate(network.eval().to(device), speed)
    return runner_type(network, torch.device(device), speed, mirrored and can_mirror(network))


def passes_of(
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
        return steps(frames, window if restarts else None, overlap)
    if not uses_other_frames(network):
        return steps(frames)
    if network.window:
        overlap = network.window // 2
    return windows(frames, window, overlap, shortest=network.min_frames if short_end else None)


def steps(
    frames: Iterable[Item], period: int | None = None, warm_up: int = 1
) -> Iterator[tuple[list[Item], int, int]]:
    """Yield a pass for each frame, in the format of `windows`.

    Every `period` frames, the pass begins with the `warm_up` frames before it, at least one.
    `OnlineRunner` builds a new state from these, so another run or machine can take over there.
    """
    earlier: deque[Item] = deque(maxlen=max(warm_up, 1) if period else 0)
    for index, frame in enumerate(frames):
        context = list(earlier) if period and index % period == 0 else []
        yield [*context, frame], len(context), len(context) + 1
        earlier.append(frame)


def restore_passes(
    run: Runner,
    passes: Iterable[tuple[list[Input], int, int]],
    size: Size | None,
    tile: int | None = None,
    tile_overlap: int = TILE_OVERLAP,
    begin: int = 0,
) -> Iterator[np.ndarray]:
    """Yield the restored frames of the passes from `windows`.

    Arguments, frames and errors are as in `restore`.
    """
    done = 0
    for inputs, first, last in passes:
        if len(inputs) * (2 if run.mirrored else 1) < run.network.min_frames:
            raise VSRError(
                f"the clip has {len(inputs)} frames but {run.network.name} needs "
                f"{run.network.min_frames}: give a longer clip."
            )
        count = len(run.outputs(inputs, first, last))
        skipped = min(max(begin - done, 0), count)
        if skipped < count or carries_state(run.network, tile is not None):
            names = [f"restored frame {done + index}" for index in range(count)]
            restored: Iterator[np.ndarray]
            if tile is None:
                is_16_bit = inputs[0][0].dtype == np.uint16
                restored = (
                    _to_image(frame, name, is_16_bit)
                    for frame, name in zip(
                        run.restored(inputs, first, last, size), names, strict=True
                    )
                )
            else:
                restored = _tiled(
                    run,
                    inputs,
                    first,
                    last,
                    size or run.default_size(inputs),
                    tile,
                    tile_overlap,
                    names,
                )
            yield from islice(restored, skipped, None)
        done += count
    if not done:
        raise VSRError("the clip has no frames: there is nothing to restore.")


def windows(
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


def _to_image(frame: Tensor, name: str, deep: bool = False) -> np.ndarray:
    """Convert (3, H, W) in [0, 1], unclipped, to (H, W, 3) uint8, or uint16 if `deep`.

    Raises:
        VSRError: a value is not finite; the message calls the frame `name`.
    """
    if not frame.sum().isfinite() and not frame.isfinite().all():  # the sum is much faster
        raise VSRError(
            f"{name} has values that are not finite numbers, so the network's parameters are "
            "damaged or its training diverged: train it again or use other parameters."
        )
    return to_frame(frame, deep)


def neighbours(centre: int, window: int, frames: int) -> list[int]:
    """Return the indices of the frames in the window around a frame.

    Indices before the first and after the last frame are replaced by frames beyond the other end of
    the window, at the same distance ("reflection_circle", as in EDVR's evaluation): of 100 frames,
    0 and 1 get 4 3 0 1 2 and 4 0 1 2 3.

    Args:
        centre: index of the frame.
        window: frames in the window, an odd number.
        frames: length of the clip, at least `window`.
    """
    half = window // 2

    def inside(t: int) -> int:
        if t < 0:
            return centre + half - t
        return t if t < frames else centre - half - (t - frames + 1)

    return [inside(t) for t in range(centre - half, centre + half + 1)]


@dataclass(frozen=True)
class Runner:
    """Runs a network that is in evaluation mode on its device."""

    network: Network
    device: torch.device
    speed: Speed
    mirrored: bool
    shared_flow: SharedFlow = field(default_factory=SharedFlow)

    def outputs(self, inputs: Sequence[Input], first: int, last: int) -> range:
        """Return the output indices in a pass that belong to its LR frames `first:last`.

        They include the interpolated frames that follow each of these frames.
        """
        scale = self.network.time_scale
        return range(scale * first, min(scale * last, self.network.output_frames(len(inputs))))

    def restored(
        self, inputs: Sequence[Input], first: int, last: int, size: Size | None
    ) -> Iterator[Tensor]:
        """Run one pass and yield the restored frames that `outputs` selects, each (3, H, W)."""
        clip = to_tensor([frame for frame, _ in inputs])[None].to(self.device)
        priors = {
            name: torch.from_numpy(np.stack([planes[name] for _, planes in inputs]))[None]
            for name in inputs[0][1]
        }
        priors = {name: prior.to(self.device) for name, prior in priors.items()}
        if self.network.window is None:
            with self.shared_flow.around(2 * first, 2 * (len(inputs) - last)):
                restored = self.forward(clip, priors, size, self.outputs(inputs, first, last))
            yield from restored[0]
        else:
            for t in range(first, last):
                around = neighbours(t, self.network.window, clip.shape[1])
                yield self.forward(
                    clip[:, around],
                    {name: prior[:, around] for name, prior in priors.items()},
                    size,
                )[0]

    def default_size(self, inputs: Sequence[Input]) -> Size:
        """Return the (H, W) of the restored frames at the network's own scale."""
        height, width = inputs[0][0].shape[:2]
        return round(self.network.scale * height), round(self.network.scale * width)

    def call(self, clip: Tensor, **inputs: object) -> Tensor:
        """Call the network."""
        restored: Tensor = self.network(clip, **inputs)
        return restored

    # Inference mode must end before a generator yields, or it would leak into the consumer's code.
    @torch.inference_mode()
    def forward(
        self,
        clip: Tensor,
        priors: Mapping[str, Tensor],
        size: Size | None,
        kept: range | None = None,
    ) -> Tensor:
        """Run the network on a clip and return its output in float32, see `models.Network`.

        Args:
            clip: (1, T, 3, h, w) in [0, 1], on the device.
            priors: (1, T, C, h, w) each, by their kinds.
            size: see `restore`.
            kept: indices of the restored frames to return; None for all. Only networks without a
                window take it.

        Raises:
            TooLarge: the frames do not fit into memory.
            VSRError: the frames are too few or too small for the network, or the network cannot be
                compiled.
        """
        inputs: dict[str, Any] = {name: prior.float() for name, prior in priors.items()}
        output_frames = self.network.output_frames(clip.shape[1])
        if self.mirrored:
            clip = torch.cat([clip, clip.flip(1)], dim=1)
            inputs = {name: kinds.mirror_in_time(name, prior) for name, prior in inputs.items()}
        if size is not None:
            inputs["size"] = size
        if self.network.skips and not self.mirrored:
            inputs["kept"], kept = kept, None
        try:
            with running(self.speed, self.device):
                restored = self.call(clip, **inputs).float()
        except ValueError as error:
            raise VSRError(str(error)) from error
        except (RuntimeError, MemoryError) as error:
            if not isinstance(
                error, MemoryError | torch.OutOfMemoryError
            ) and not OUT_OF_MEMORY.search(str(error)):
                raise
            height, width = clip.shape[-2:]
            raise TooLarge(
                f"{clip.shape[1]} frames of {width}x{height} at once do not fit into memory: use a "
                "smaller window or tile."
            ) from error
        if self.mirrored:
            restored = (restored[:, :output_frames] + restored[:, -output_frames:].flip(1)) / 2
        return restored if kept is None else restored[:, kept.start : kept.stop]


@dataclass(frozen=True)
class OnlineRunner(Runner):
    """Runs an online network, carrying its state from pass to pass.

    `state` is empty before the first pass. A pass with earlier frames as context starts anew.
    """

    state: list[State] = field(default_factory=list)

    def restored(
        self, inputs: Sequence[Input], first: int, last: int, size: Size | None
    ) -> Iterator[Tensor]:
        if first:
            self.state.clear()
        for context in inputs[:first]:
            deque(super().restored([context], 0, 1, size), maxlen=0)
        yield from super().restored(inputs[first:], 0, last - first, size)

    def call(self, clip: Tensor, **inputs: object) -> Tensor:
        steps: Callable[..., tuple[Tensor, State]] = self.network.unroll  # type: ignore[assignment]
        restored, state = steps(clip, self.state[0] if self.state else None, **inputs)
        self.state[:] = [state]
        return restored


def runner(network: Network) -> type[Runner]:
    """Return the runner class for a network: `OnlineRunner` if it is online, else `Runner`."""
    return OnlineRunner if isinstance(network, OnlineNetwork) else Runner


def _tiled(
    run: Runner,
    inputs: Sequence[Input],
    first: int,
    last: int,
    size: Size,
    side: int,
    overlap: int,
    names: Sequence[str],
) -> Iterator[np.ndarray]:
    """Restore a pass tile by tile; yield the frames that `run.outputs` selects.

    Each frame is (H, W, 3), with the input's dtype.
    """
    dtype = inputs[0][0].dtype
    images = np.empty((len(names), *size, 3), dtype)
    for tile in tiles(inputs[0][0].shape[:2], size, side, overlap):
        rows, columns = tile.rows, tile.columns
        part = [
            (
                frame[rows.lr, columns.lr],
                {name: planes[:, rows.lr, columns.lr] for name, planes in priors.items()},
            )
            for frame, priors in inputs
        ]
        restored = run.restored(part, first, last, tile.size if run.network.any_scale else None)
        for image, frame, name in zip(images, restored, names, strict=True):
            if frame.shape[1:] != tile.size:
                raise VSRError(
                    f"{run.network.name} restores tiles to {frame.shape[2]}x{frame.shape[1]} "
                    f"instead of {tile.size[1]}x{tile.size[0]}: restore whole frames."
                )
            image[rows.place, columns.place] = _to_image(
                frame[:, rows.kept, columns.kept], name, dtype == np.uint16
            )
    yield from images


def uses_other_frames(network: Network) -> bool:
    """Whether a restored frame depends on frames other than its own."""
    return network.lookahead != 0 or carries_state(network, tiled=False)


def can_mirror(network: Network) -> bool:
    """Return whether a network can restore a clip followed by its reverse.

    A sliding-window network cannot, and a causal network must not: it would see future frames.
    """
    return network.window is None and not network.causal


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


def check_inputs(
    network: Network, priors: Mapping[str, Iterable[np.ndarray]], size: Size | None
) -> None:
    """Check that the network takes these priors and this size.

    Raises:
        VSRError: the priors differ from those it needs, or a fixed-scale network is given a size.
    """
    if set(priors) != set(network.priors):
        needed, given = (" and ".join(names) or "no priors" for names in (network.priors, priors))
        raise VSRError(
            f"{network.name} needs {needed} but got {given}: give the priors that it needs."
        )
    if size is not None and not network.any_scale:
        raise VSRError(
            f"{network.name} restores only at scale {network.scale:g}: leave out the size, or "
            "choose a network for any scale."
        )


def checked(
    frames: Iterable[np.ndarray], priors: Mapping[str, Iterable[np.ndarray]]
) -> Iterator[Input]:
    """Combine each frame with its priors, and check their types and sizes.

    Raises:
        VSRError: a frame or prior does not fit.
    """
    size: tuple[int, ...] | None = None
    for index, (frame, *planes) in enumerate(zip_longest(frames, *priors.values())):
        if frame is None or any(prior is None for prior in planes):
            shorter, longer = (
                ("the clip ends", "its priors") if frame is None else ("the priors end", "the clip")
            )
            raise VSRError(
                f"{shorter} after {index} frames, before {longer}: compute the priors of this clip "
                "again."
            )
        if frame.dtype not in (np.uint8, np.uint16) or frame.ndim != 3 or frame.shape[2] != 3:
            raise VSRError(
                f"LR frame {index} is {frame.dtype} of shape {frame.shape}: give (H, W, 3) RGB, "
                "uint8 or uint16."
            )
        size = size or frame.shape
        if frame.shape != size:
            raise VSRError(
                f"LR frame {index} is {frame.shape[1]}x{frame.shape[0]} but the ones before are "
                f"{size[1]}x{size[0]}: all frames must have the same size."
            )
        for prior in planes:
            if (
                prior.ndim != 3
                or prior.shape[1:] != frame.shape[:2]
                or prior.dtype not in (np.bool_, np.uint8, np.float32)
            ):
                raise VSRError(
                    f"LR frame {index} is {frame.shape[1]}x{frame.shape[0]} but its prior is "
                    f"{prior.dtype} of shape {prior.shape}: compute the priors of this clip again."
                )
        yield frame, dict(zip(priors, planes, strict=True))
