"""Divides clips into the longest passes and the largest tiles that fit into memory."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace

import torch

from models import Network
from pipelines.evaluation import protocols
from pipelines.footage.guidance import Clip
from pipelines.footage.model import Model
from pipelines.footage.options import Options
from pipelines.restoring.restore import TILE_OVERLAP
from pipelines.restoring.sizes import Sizes
from pipelines.restoring.tiles import Size
from pipelines.support.cpu import free_memory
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
    """How a clip is divided, as the arguments of `restoring.restore.restore`. Without a `window` it is one pass, and without a `tile`
    its frames stay whole."""

    window: int | None
    overlap: int = 0
    mirrored: bool = False
    tile: int | None = None
    tile_overlap: int = TILE_OVERLAP
    short_end: bool = False


def default_passes(network: Network, window: int | None, overlap: int | None) -> tuple[int, int]:
    """The window and the overlap, with defaults for None."""
    window = window or network.pass_frames or WINDOW
    return window, min(OVERLAP, (window - 1) // 2) if overlap is None else overlap


class Divider:
    """Chooses what the options leave open.

    Attributes:
        asked: the pieces by the options alone.
        used: by the size of the LR frames, the pieces of the last clip of that size.
    """

    def __init__(self, model: Model, options: Options) -> None:
        if options.protocol is None:
            window, overlap = default_passes(model.network, options.window, options.overlap)
            self.asked = Pieces(window, overlap, False, options.tile, options.tile_overlap)
        else:
            self.asked = Pieces(
                None,
                0,
                protocols.get(options.protocol).mirrored,
                options.tile,
                options.tile_overlap,
            )
        self.used: dict[Size, Pieces] = {}
        self._device = model.device
        # Other lengths would compile the network again.
        self._lengthens = (
            model.network.skips
            and options.window is None
            and options.protocol is None
            and not model.speed.compile
        )

    def window(self, frames: int) -> int:
        """Frames per pass of a clip of this length, unless memory allows more."""
        return self.asked.window or max(frames, 1)

    def attempts(
        self, network: Network, clip: Clip, sizes: Sizes, note: Callable[[str], None]
    ) -> Iterator[Pieces]:
        """The pieces that should fit into memory, and each time that they do not, shorter passes and then smaller tiles. Tiles are not
        chosen if the user gave tiles or a protocol.

        Raises:
            VSRError: there are no smaller ones.
        """
        window, tile = self.window(clip.count), self.asked.tile
        chooses = tile is None and self.asked.window is not None
        longest = self._longest(clip.size, sizes) if self._lengthens else window
        if clip.size in self.used:
            tile = self.used[clip.size].tile
        elif chooses and (tile := self._tile(network, clip, sizes, window)):
            note(
                f"whole frames do not fit into memory: restoring tiles of {tile} pixels, as with --tile {tile}."
            )
        if tile is None and longest > window:
            yield self._noted(clip.size, longest, None)
            self._lengthens = False
            note(
                f"out of memory: continuing in passes of {window} frames, as with --window {window}."
            )
        yield self._noted(clip.size, window, tile)
        for side in TILES:
            if chooses and side < (tile or max(clip.size)):
                note(f"out of memory: continuing in tiles of {side} pixels, as with --tile {side}.")
                yield self._noted(clip.size, window, side)
        raise VSRError(
            f"{getattr(clip, 'path', 'the clip')}: {window} frames of {clip.size[1]}x{clip.size[0]} at once do not fit into "
            "memory: give a smaller --window or --tile, or another --device."
        )

    def _noted(self, size: Size, window: int, tile: int | None) -> Pieces:
        self.used[size] = replace(self.asked, window=window, tile=tile, short_end=self._lengthens)
        return self.used[size]

    def _longest(self, size: Size, sizes: Sizes) -> int:
        """The most frames per pass that half of the free memory holds."""
        pixels = math.prod(size)
        per_frame = FRAME_BYTES * pixels + 24 * math.prod(
            sizes.made
        )  # the restored frames are there twice, in float32
        return min(LONGEST, int((self._free() / 2 - PASS_BYTES * pixels) / per_frame))

    def _tile(self, network: Network, clip: Clip, sizes: Sizes, window: int) -> int | None:
        """The side of the tiles for frames that cannot fit into memory; None for others. To find out by restoring large ones could take an hour."""
        from pipelines.restoring.measure import TRIAL, memory_per_pixel

        height, width = clip.size
        # The trial takes at most 1 % of a pass, unless the network pads small frames or loads frozen parts in it.
        if height * width < 100 * TRIAL**2 or network.frozen:
            return None
        free = self._free()
        needed = memory_per_pixel(
            network, min(window, clip.count), sizes.made[0] / height, self._device
        )
        pixels = 1.5 * free / max(1, needed)
        if height * width <= pixels:
            return None
        return next((side for side in TILES if side**2 <= pixels), TILES[-1])

    def _free(self) -> int:
        """Bytes of the device's memory. Apple's GPU has none of its own."""
        return torch.cuda.mem_get_info()[0] if self._device == "cuda" else free_memory()
