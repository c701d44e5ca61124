"""Divides clips into the longest passes and the largest tiles that fit into memory.

Overlaps are computed twice. Tiles of side s with an overlap of o take (s / (s - 2o))² times as long
as whole frames. Passes of n frames with an overlap of k take at most n / (n - 2k) times as long as
one pass.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace

import torch

from models import Network
from pipelines.evaluation import protocols
from pipelines.restoring.restore import TILE_OVERLAP, carries_state
from pipelines.restoring.sizes import Sizes
from pipelines.restoring.tiles import Size
from pipelines.support.errors import VSRError
from pipelines.support.machine.cpu import free_memory
from pipelines.tools.footage.guidance import Clip
from pipelines.tools.footage.model import Model
from pipelines.tools.footage.options import Options

WINDOW, OVERLAP = 30, 5
"""The default frames per pass, and the frames that a pass drops at each inner edge.

A network can declare its own. If it does not, free memory can allow a longer window.
"""

LONGEST = 100
"""The longest window that is chosen automatically.

It is the length of the REDS clips, on which recurrent networks are tested.
"""

FRAME_BYTES, PASS_BYTES = 2_000, 25_000
"""Bytes per LR pixel that a pass needs for each of its frames, and once.

The figures are those of BasicVSR++, the largest recurrent network (benchmarks/README.md).
"""

TILES = (1024, 512, 256, 128)
"""The tile sizes to try, in LR pixels, when whole frames do not fit into memory."""


@dataclass(frozen=True)
class Pieces:
    """How a clip is split into passes and tiles, as arguments of `restoring.restore.restore`.

    Without a `window` the clip is one pass, and without a `tile` its frames stay whole.
    """

    window: int | None
    overlap: int = 0
    mirrored: bool = False
    tile: int | None = None
    tile_overlap: int = TILE_OVERLAP
    short_end: bool = False
    restarts: bool = False


def default_passes(network: Network, window: int | None, overlap: int | None) -> tuple[int, int]:
    """Return (window, overlap) in frames, replacing each None by its default."""
    window = window or network.pass_frames or WINDOW
    usual = network.pass_overlap or OVERLAP
    return window, min(usual, (window - 1) // 2) if overlap is None else overlap


def chosen_passes(model: Model, window: int | None, overlap: int | None) -> tuple[int, int]:
    """Like `default_passes`, but the window of a model's weights comes before its network's."""
    if window is None and model.window:
        return model.window, overlap or 0
    return default_passes(model.network, window, overlap)


def restarts(network: Network) -> bool:
    """Whether a network is online and declares after how many frames its state may start anew."""
    return carries_state(network, tiled=False) and network.pass_frames is not None


class Memory:
    """The memory of a device of this machine."""

    def __init__(self, device: str) -> None:
        self._device = device

    def free(self) -> int:
        """Free bytes on the CUDA device, or else in main memory, which Apple's GPU shares."""
        return torch.cuda.mem_get_info()[0] if self._device == "cuda" else free_memory()

    def pixels(self, network: Network, frames: int, scale: float) -> float:
        """Estimate by a small trial how many LR pixels per frame fit into a pass this long."""
        from pipelines.restoring.measure import memory_per_pixel

        free = self.free()
        return 1.5 * free / max(1, memory_per_pixel(network, frames, scale, self._device))


class Divider:
    """Chooses the window length and tile size, unless the options set them.

    `memory` is that of the device which restores, by default the model's.

    Attributes:
        asked: the pieces that the options and defaults give, regardless of memory.
        used: the pieces last used for each LR frame size.
    """

    def __init__(self, model: Model, options: Options, memory: Memory | None = None) -> None:
        if options.protocol is None:
            window, overlap = chosen_passes(model, options.window, options.overlap)
            self.asked = Pieces(
                window,
                overlap,
                False,
                options.tile,
                options.tile_overlap,
                restarts=restarts(model.network),
            )
        else:
            self.asked = Pieces(
                None,
                0,
                protocols.get(options.protocol).mirrored,
                options.tile,
                options.tile_overlap,
            )
        self.used: dict[Size, Pieces] = {}
        self._memory = memory or Memory(model.device)
        # A compiled network keeps its window, because another length would recompile it.
        self._lengthens = (
            model.network.skips
            and model.window is None
            and options.window is None
            and options.protocol is None
            and not model.speed.compile
        )

    def window(self, frames: int) -> int:
        """Frames per pass for a clip of this length, before free memory is taken into account."""
        return self.asked.window or max(frames, 1)

    def attempts(
        self, network: Network, clip: Clip, sizes: Sizes, note: Callable[[str], None]
    ) -> Iterator[Pieces]:
        """Yield ever smaller pieces to try; the caller takes the next when memory runs out.

        The first is expected to fit. Shorter passes follow, then smaller tiles. No tile size is
        chosen if the user gave one, or a protocol. `note` receives a line for the user at each
        fallback.

        Raises:
            VSRError: even the smallest pieces did not fit.
        """
        window, tile = self.window(clip.count), self.asked.tile
        may_tile = tile is None and self.asked.window is not None
        longest = (
            self._longest(clip.size, sizes)
            if self._lengthens and not network.pass_frames
            else window
        )
        if clip.size in self.used:
            tile = self.used[clip.size].tile
        elif may_tile and (tile := self._tile(network, clip, sizes, window)):
            note(
                f"whole frames do not fit into memory: restoring tiles of {tile} pixels, as with "
                f"--tile {tile}."
            )
        if tile is None and longest > window:
            yield self._build_pieces(clip.size, longest, None)
            self._lengthens = False
            note(
                f"out of memory: continuing in passes of {window} frames, as with --window "
                f"{window}."
            )
        yield self._build_pieces(clip.size, window, tile)
        for side in TILES:
            if may_tile and side < (tile or max(clip.size)):
                note(f"out of memory: continuing in tiles of {side} pixels, as with --tile {side}.")
                yield self._build_pieces(clip.size, window, side)
        raise VSRError(
            f"{getattr(clip, 'path', 'the clip')}: {window} frames of "
            f"{clip.size[1]}x{clip.size[0]} at once do not fit into memory: give a smaller "
            "--window or --tile, or another --device."
        )

    def _build_pieces(self, size: Size, window: int, tile: int | None) -> Pieces:
        """Build the pieces with this window and tile, and remember them in `used`."""
        self.used[size] = replace(self.asked, window=window, tile=tile, short_end=self._lengthens)
        return self.used[size]

    def _longest(self, size: Size, sizes: Sizes) -> int:
        """The longest window that fits into half of the free memory, at most `LONGEST` frames."""
        pixels = math.prod(size)
        # The restored RGB frames are held twice, in float32.
        per_frame = FRAME_BYTES * pixels + 24 * math.prod(sizes.made)
        return min(LONGEST, int((self._memory.free() / 2 - PASS_BYTES * pixels) / per_frame))

    def _tile(self, network: Network, clip: Clip, sizes: Sizes, window: int) -> int | None:
        """Estimate the tile size that fits into memory; None if whole frames should be tried.

        The estimate comes from a trial on small frames: running out of memory on the real ones
        could take an hour.
        """
        from pipelines.restoring.measure import TRIAL

        height, width = clip.size
        # The trial costs at most 1 % of a pass, unless the network pads small frames or has to
        # load frozen parts.
        if height * width < 100 * TRIAL**2 or network.frozen:
            return None
        pixels = self._memory.pixels(network, min(window, clip.count), sizes.made[0] / height)
        if height * width <= pixels:
            return None
        return next((side for side in TILES if side**2 <= pixels), TILES[-1])
