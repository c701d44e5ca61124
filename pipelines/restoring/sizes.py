"""Produces the output size that the user asks for, with any network.

A fixed-scale network restores at its own scale, and its frames are then resized.
"""

from __future__ import annotations

import math
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

import numpy as np

from models import Network
from models.common.resize import imresize_to
from pipelines.clips.levels import to_frame, to_tensor
from pipelines.restoring.tiles import Size
from pipelines.support import settings
from pipelines.support.errors import VSRError


@dataclass(frozen=True)
class Sizes:
    """The frame sizes of one restoration, each as (height, width).

    `made` is the size of the network's output, and `written` the final size. `asked` is the size to
    request from an any-scale network, or None for its own scale. `notes` are messages for the user.
    """

    made: Size
    written: Size
    asked: Size | None
    notes: tuple[str, ...]

    def resized(self, frames: Iterable[np.ndarray]) -> Iterator[np.ndarray]:
        """Yield the frames, (H, W, C) uint8 or uint16, resized to `written` if they differ.

        Uses MATLAB's bicubic, which is antialiased when it downscales.
        """
        for frame in frames:
            same_size = self.made == self.written
            yield (
                frame
                if same_size
                else to_frame(imresize_to(to_tensor(frame), self.written), frame.dtype == np.uint16)
            )


@dataclass(frozen=True)
class Wanted:
    """The output size requested by --scale, --size, --height and --width.

    If none is set, the network's own scale applies.

    Raises:
        VSRError: the options contradict each other, or one is not a valid size.
    """

    scale: float | None = None
    size: str | None = None
    height: int | None = None
    width: int | None = None

    def __post_init__(self) -> None:
        flags = [f"--{name}" for name, value in vars(self).items() if value is not None]
        if len(flags) > 1 and flags != ["--height", "--width"]:
            raise VSRError(f"{flags[0]} and {flags[1]} exclude each other: choose one.")
        if self.scale is not None and not 0 < self.scale < math.inf:
            raise VSRError(f"--scale is {self.scale}: choose a finite number above 0.")
        self._exact()

    def of(self, network: Network, lr: Size, multiples: Size = (1, 1)) -> Sizes:
        """Work out the network's output size and the final size for LR frames of size `lr`.

        `lr` is (height, width). A side that is derived from the options, and not given exactly, is
        rounded to a multiple of its entry in `multiples`.

        Raises:
            VSRError: frames would be larger than `settings.MAX_OUTPUT_PIXELS`.
        """
        native = (round(network.scale * lr[0]), round(network.scale * lr[1]))
        exact = self._exact()
        written = exact or self._scaled_size(lr, multiples) or native
        direct = (
            network.any_scale and self != Wanted() and (exact is not None or written[0] >= lr[0])
        )
        made = written if direct else native
        for size in (written, made):
            settings.MAX_OUTPUT_PIXELS.check(
                size[0] * size[1], f"frames of {_text(lr)} would become {_text(size)}"
            )
        notes = []
        if made != written:
            notes.append(
                f"{network.name} restores {_text(lr)} to {_text(made)}, which is then resized to "
                f"{_text(written)}"
            )
        if not exact and (unrounded := self._scaled_size(lr, (1, 1))) and unrounded != written:
            notes.append(
                f"frames of {_text(unrounded)} become {_text(written)}, as the codec needs even "
                "sides"
            )
        if exact and abs(exact[0] * lr[1] / (exact[1] * lr[0]) - 1) > 0.02:
            notes.append(
                f"the aspect ratio changes, from {lr[1]} wide and {lr[0]} high to {exact[1]} wide "
                f"and {exact[0]} high"
            )
            if self.size and (exact[0] - exact[1]) * (lr[0] - lr[1]) < 0:
                notes[-1] += (
                    f"; --size has the height first, so you may mean --size {exact[1]}x{exact[0]}"
                )
        return Sizes(made, written, written if direct else None, tuple(notes))

    def cheapest(self, network: Network, lr: Size) -> Network:
        """The form of a network that suffices for this size, see `Network.for_scale`."""
        size = self._exact() or self._scaled_size(lr, (1, 1))
        return network.for_scale(max(size[0] / lr[0], size[1] / lr[1])) if size else network

    def _exact(self) -> Size | None:
        if self.size is None:
            return (self.height, self.width) if self.height and self.width else None
        match = re.fullmatch(r"0*([1-9]\d{0,8})[xX×]0*([1-9]\d{0,8})", self.size, re.ASCII)
        if not match:
            raise VSRError(
                f"--size is {self.size!r}: give height x width in pixels, e.g. 1080x1920, or only "
                "--height."
            )
        return int(match[1]), int(match[2])

    def _scaled_size(self, lr: Size, multiples: Size) -> Size | None:
        factor = self.scale
        if self.height:
            factor = self.height / lr[0]
        elif self.width:
            factor = self.width / lr[1]
        if factor is None:
            return None
        height, width = (
            step * max(1, round(min(factor * side, 2**40) / step))
            for side, step in zip(lr, multiples, strict=True)
        )
        return self.height or height, self.width or width


def _text(size: Size) -> str:
    return f"{size[1]}x{size[0]}"
