"""Restores a clip with a network, in overlapping temporal passes and spatial tiles if needed.

A clip of at most `window` frames is restored in one pass, as recurrent networks are evaluated in
the literature. A longer one is restored in passes of `window` frames. At each inner edge a pass
drops `overlap` frames, which its neighbour restores with more context. Memory does not grow with
the clip. The flow of frames that two passes share is estimated once.

- A network that restores the middle frame of a window gets the window around each frame
  (`window_of`) within its pass.
- A network that interpolates frames restores each frame with the ones that follow it, so passes
  drop at least one frame at inner edges.
- An online network restores frame by frame and carries its state through the whole clip, except in
  tiles or with `restarts`.
- A chunked network does the same in chunks of frames, each with the few frames that follow it.
- A network whose frames are independent restores frame by frame.

Frames leave a pass as they are made, if the network can `stream` them.

With `tile`, each pass is restored tile by tile, every tile through all frames of the pass. Tiles
overlap as passes do. Memory then does not grow with the frame size, except for the restored pass in
8 bits. Results change slightly for networks with a receptive field larger than `tile_overlap`.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import islice, zip_longest

import numpy as np
import torch

from models import Network
from pipelines.restoring.images import to_images
from pipelines.restoring.passes import Input, carries_state, passes_of
from pipelines.restoring.runners import Runner, prepared
from pipelines.restoring.sizes import Sizes
from pipelines.restoring.speed import PLAIN, Speed
from pipelines.restoring.tiles import Size, Tile, aligned, tiles
from pipelines.support.errors import VSRError

TILE_OVERLAP = 16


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
        priors: the priors that `network.priors` lists, by name; (C, h, w) for every frame, or
            smaller by the prior's stride. See `kinds.planes`.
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
    inputs = checked(frames, priors, network)
    passes = passes_of(network, inputs, window, overlap, tiled, short_end, restarts)
    check_inputs(network, priors, size)
    if restarts and carries_state(network, tiled):
        skipped = max(0, begin - 1) // window * window
        passes = _after(passes, skipped)
        begin -= skipped
    run = prepared(network, device, speed, mirrored, tiled)
    yield from restore_passes(run, passes, size, tile, tile_overlap, begin)


def _after[Item](
    passes: Iterable[tuple[list[Item], int, int]], frames: int
) -> Iterator[tuple[list[Item], int, int]]:
    """Skip the passes that restore the first `frames` frames."""
    for each in passes:
        if frames <= 0:
            yield each
        frames -= each[2] - each[1]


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
                restored = to_images(run.restored(inputs, first, last, size), names, is_16_bit)
            else:
                restored = _restore_tiles(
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


def _restore_tiles(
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

    Each frame is (H, W, 3), with the input's dtype. Where the borders of tiles would lie inside
    restored pixels, a network for any scale restores at the next whole scale, and its frames are
    downscaled.
    """
    dtype, (height, width, _) = inputs[0][0].dtype, inputs[0][0].shape
    made = size
    strides = {name: run.network.prior_stride(name) for name in run.network.priors}
    grid = math.lcm(*strides.values())
    if run.network.any_scale and (grid > 1 or not aligned((height, width), size, side)):
        made = height * -(-size[0] // height), width * -(-size[1] // width)
    images = np.empty((len(names), *made, 3), dtype)
    for tile in tiles((height, width), made, side, overlap, grid):
        rows, columns = tile.rows, tile.columns
        part = [_crop_to_tile(each, tile, strides) for each in inputs]
        restored = run.restored(part, first, last, tile.size if run.network.any_scale else None)
        for image, frame, name in zip(images, restored, names, strict=True):
            if frame.shape[1:] != tile.size:
                raise VSRError(
                    f"{run.network.name} restores tiles to {frame.shape[2]}x{frame.shape[1]} "
                    f"instead of {tile.size[1]}x{tile.size[0]}: restore whole frames."
                )
            kept = frame[:, rows.kept, columns.kept]
            (image[rows.place, columns.place],) = to_images([kept], [name], dtype == np.uint16)
    yield from Sizes(made, size, None, ()).resized(images)


def _crop_to_tile(whole: Input, tile: Tile, strides: Mapping[str, int]) -> Input:
    """Crop a frame and its priors to a tile that starts at multiples of their strides."""
    frame, priors = whole
    cropped = {}
    for name, planes in priors.items():
        stride = strides[name]
        cropped[name] = planes[:, tile.rows.of_prior(stride), tile.columns.of_prior(stride)]
    return frame[tile.rows.lr, tile.columns.lr], cropped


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
    frames: Iterable[np.ndarray],
    priors: Mapping[str, Iterable[np.ndarray]],
    network: Network | None = None,
) -> Iterator[Input]:
    """Combine each frame with its priors, and check their types and sizes.

    Priors must have the size of their frames, divided by the stride that `network` states.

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
        for name, prior in zip(priors, planes, strict=True):
            stride = network.prior_stride(name) if network else 1
            sides = tuple(math.ceil(side / stride) for side in frame.shape[:2])
            if (
                prior.ndim != 3
                or prior.shape[1:] != sides
                or prior.dtype not in (np.bool_, np.uint8, np.float32)
            ):
                raise VSRError(
                    f"LR frame {index} is {frame.shape[1]}x{frame.shape[0]} but its prior is "
                    f"{prior.dtype} of shape {prior.shape}: compute the priors of this clip again."
                )
        yield frame, dict(zip(priors, planes, strict=True))
