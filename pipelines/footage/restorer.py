"""Restores whole clips within the memory that there is: chooses passes and tiles, finds scene cuts, and goes on if memory runs out."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

import numpy as np
import torch

from models import Network
from pipelines.clips import transparency
from pipelines.evaluation import protocols
from pipelines.footage import guidance
from pipelines.footage.folders import say
from pipelines.footage.guidance import Clip
from pipelines.footage.model import Model
from pipelines.footage.options import Options
from pipelines.restoring import scenes
from pipelines.restoring.restore import TILE_OVERLAP, TooLarge, uses_other_frames
from pipelines.restoring.sizes import Sizes, Wanted
from pipelines.restoring.tiles import Size
from pipelines.support.computing import free_memory
from pipelines.support.errors import VSRError

WINDOW, OVERLAP = 30, 5
"""Frames per pass, unless the network or the memory suggests more, and frames that a pass drops at each inner edge."""

LONGEST = 100
"""The most frames per pass that are chosen: the length of the clips of REDS, on which recurrent networks are tested."""

FRAME_BYTES, PASS_BYTES = 2_000, 25_000
"""For every LR pixel, what BasicVSR++, the largest recurrent network, keeps per frame of a pass and needs once (docs/performance.md)."""

TILES = (1024, 512, 256, 128)
"""Sides of the tiles to try where whole frames do not fit into memory."""


@dataclass(frozen=True)
class Pieces:
    """How a clip is divided: `window` frames per pass, and the side of its tiles, None for whole frames."""

    window: int
    tile: int | None


def default_passes(network: Network, window: int | None, overlap: int | None) -> tuple[int, int]:
    """The window and the overlap, with defaults for None."""
    window = window or int(getattr(network, "pass_frames", WINDOW))
    return window, min(OVERLAP, (window - 1) // 2) if overlap is None else overlap


def announce(
    model: Model,
    clips: Sequence[tuple[int, Size]],
    window: int | None = None,
    overlap: int = 0,
    mirrored: bool = False,
    tile: int | None = None,
    tile_overlap: int = TILE_OVERLAP,
) -> None:
    """Say what a network with frozen parts needs and how long it will take, and then get the parts. Arguments as `forecast.Job`.

    Raises:
        VSRError: the network cannot restore the clips, or a part cannot be had.
    """
    if model.network.frozen and clips:
        from pipelines.restoring import forecast

        job = forecast.Job(list(clips), window, overlap, mirrored, tile, tile_overlap)
        for sentence in forecast.of_network(model.network, job, model.device, model.speed):
            say(sentence)
        forecast.fetch(model.network)


class Restorer:
    """A model and the options that it restores clips with.

    Attributes:
        pieces: by the size of the LR frames; how the last clip of that size was divided.

    Raises:
        VSRError: the options do not fit the network, or its prior cannot be computed.
    """

    def __init__(self, model: Model, options: Options) -> None:
        network, checkpoint = model.network, model.checkpoint
        self.model, self._options = model, options
        self._wanted = Wanted(options.scale, options.size, options.height, options.width)
        self._guided = guidance.guiding(network, checkpoint, options.prior, model.device, options.masks)
        self._adapted = guidance.adapting(network, checkpoint, options.adapt, model.device)
        self._whole = options.protocol is not None
        self._mirrored = options.protocol is not None and protocols.get(options.protocol).mirrored
        self._window, overlap = default_passes(network, options.window, options.overlap)
        self._overlap = 0 if self._whole else overlap
        self._by_scene = options.cuts == "auto" and not self._whole and uses_other_frames(network)
        # Other lengths would compile the network again.
        self._lengthens = network.skips and options.window is None and not self._whole and not model.speed.compile
        self.pieces: dict[Size, Pieces] = {}

    def sizes(self, clip: Clip, multiples: Size = (1, 1)) -> Sizes:
        """The sizes of the restored frames of a clip, see `Wanted.of`."""
        return self._wanted.of(self.model.network, clip.size, multiples)

    def announce(self, clips: Sequence[tuple[int, Size]]) -> None:
        """`announce` with these options."""
        window, options = None if self._whole else self._window, self._options
        announce(self.model, clips, window, self._overlap, self._mirrored, options.tile, options.tile_overlap)

    def frames(
        self,
        clip: Clip,
        sizes: Sizes,
        cuts: scenes.Cuts,
        note: Callable[[str], None],
        first: int = 0,
        alphas: Callable[[], Iterator[np.ndarray]] | None = None,
    ) -> Iterator[np.ndarray]:
        """The restored frames of a clip. Where they do not fit into memory, they are restored in shorter passes and then in smaller and
        smaller tiles, unless the user chose the tiles or a protocol.

        Args:
            clip: the LR frames.
            sizes: see `sizes`.
            cuts: finds the scene cuts of this clip while it is read.
            note: receives lines for the user.
            first: index of the first restored frame to yield.
            alphas: yields the transparency of every frame as a grey image, if that is to be restored too.

        Raises:
            VSRError: see `restore`.
        """
        window = max(clip.count, 1) if self._whole else self._window
        network = self._adapted(clip, window)
        pieces = self._pieces(network, clip, sizes, window, note)
        while True:
            self.pieces[clip.size] = pieces
            try:
                for frame in self._restored(network, clip, sizes, cuts, pieces, first, alphas):
                    first += 1
                    yield frame
                return
            except (TooLarge, MemoryError) as error:
                side = next((side for side in TILES if side < (pieces.tile or max(clip.size))), None)
                if pieces.window <= window and (self._whole or self._options.tile is not None or side is None):
                    raise VSRError(
                        f"{getattr(clip, 'path', 'the clip')}: {window} frames of {clip.size[1]}x{clip.size[0]} at once do not fit into "
                        "memory: give a smaller --window or --tile, or another --device."
                    ) from error
            if pieces.window > window:
                pieces, self._lengthens = replace(pieces, window=window), False
                note(f"out of memory: continuing in passes of {window} frames, as with --window {window}.")
            else:
                pieces = replace(pieces, tile=side)
                note(f"out of memory: continuing in tiles of {side} pixels, as with --tile {side}.")

    def _pieces(self, network: Network, clip: Clip, sizes: Sizes, window: int, note: Callable[[str], None]) -> Pieces:
        """The longest passes and the largest tiles that should fit into memory."""
        tile = self._options.tile
        if clip.size in self.pieces:
            tile = self.pieces[clip.size].tile
        elif tile is None and not self._whole and (tile := self._tile(network, clip, sizes, window)):
            note(f"whole frames do not fit into memory: restoring tiles of {tile} pixels, as with --tile {tile}.")
        if self._lengthens and tile is None:
            pixels = math.prod(clip.size)
            per_frame = FRAME_BYTES * pixels + 24 * math.prod(sizes.made)  # the restored frames are there twice, in float32
            window = max(window, min(LONGEST, int((self._free() / 2 - PASS_BYTES * pixels) / per_frame)))
        return Pieces(window, tile)

    def _tile(self, network: Network, clip: Clip, sizes: Sizes, window: int) -> int | None:
        """The side of the tiles for frames that cannot fit into memory; None for others. To find out by restoring large ones could take an hour."""
        from pipelines.restoring.measure import TRIAL, memory_per_pixel

        height, width = clip.size
        # The trial takes at most 1 % of a pass, unless the network pads small frames or loads frozen parts in it.
        if height * width < 100 * TRIAL**2 or network.frozen:
            return None
        free = self._free()
        needed = memory_per_pixel(network, min(window, clip.count), sizes.made[0] / height, self.model.device)
        pixels = 1.5 * free / max(1, needed)
        if height * width <= pixels:
            return None
        return next((side for side in TILES if side**2 <= pixels), TILES[-1])

    def _free(self) -> int:
        """Bytes of the device's memory. Apple's GPU has none of its own."""
        return torch.cuda.mem_get_info()[0] if self.model.device == "cuda" else free_memory()

    def _restored(
        self,
        network: Network,
        clip: Clip,
        sizes: Sizes,
        cuts: scenes.Cuts,
        pieces: Pieces,
        first: int,
        alphas: Callable[[], Iterator[np.ndarray]] | None,
    ) -> Iterator[np.ndarray]:
        def restored(frames: Iterable[np.ndarray], priors: Mapping[str, Iterable[np.ndarray]]) -> Iterator[np.ndarray]:
            return scenes.restore_scenes(
                network,
                frames,
                cuts.found,
                priors=priors,
                begin=first,
                window=pieces.window,
                overlap=self._overlap,
                short_end=self._lengthens,
                mirrored=self._mirrored,
                tile=pieces.tile,
                tile_overlap=self._options.tile_overlap,
                size=sizes.asked,
                device=self.model.device,
                speed=self.model.speed,
            )

        frames, priors = self._guided(clip)
        if self._by_scene:
            cuts.find_before(clip.frames, first // network.time_scale)  # so that finished scenes are skipped
            frames = cuts.watch(frames)
        made = restored(frames, priors)
        if alphas is not None:
            made = transparency.join_alpha(made, restored(alphas(), self._guided(clip)[1]))
        return sizes.resized(made)
