"""The size that a user wants, from any network: one with a fixed scale restores at that scale, and its frames are then resized."""

from __future__ import annotations

import math
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

import numpy as np

from models import Network
from models.common.resize import imresize_to
from pipelines.clips import limits
from pipelines.clips.levels import to_frame, to_tensor
from pipelines.restoring.tiles import Size
from pipelines.support.errors import VSRError


@dataclass(frozen=True)
class Sizes:
    """The (height, width) of the frames that a network makes and of those that are written.

    `asked` is the size to ask a network for any scale for; None for its own scale. `notes` are for the user.
    """

    made: Size
    written: Size
    asked: Size | None
    notes: tuple[str, ...]

    def resized(self, frames: Iterable[np.ndarray]) -> Iterator[np.ndarray]:
        """Frames (H, W, C), uint8 or uint16, at the size to write: by MATLAB's bicubic, which is antialiased when it downscales."""
        for frame in frames:
            same = self.made == self.written
            yield (
                frame
                if same
                else to_frame(imresize_to(to_tensor(frame), self.written), frame.dtype == np.uint16)
            )


@dataclass(frozen=True)
class Wanted:
    """The options --scale, --size, --height and --width. Without any, a network's own scale is wanted.

    Raises:
        VSRError: they contradict each other, or one is no size.
    """

    scale: float | None = None
    size: str | None = None
    height: int | None = None
    width: int | None = None

    def __post_init__(self) -> None:
        given = [f"--{name}" for name, value in vars(self).items() if value is not None]
        if len(given) > 1 and given != ["--height", "--width"]:
            raise VSRError(f"{given[0]} and {given[1]} exclude each other: choose one.")
        if self.scale is not None and not 0 < self.scale < math.inf:
            raise VSRError(f"--scale is {self.scale}: choose a finite number above 0.")
        self._exact()

    def of(self, network: Network, lr: Size, multiples: Size = (1, 1)) -> Sizes:
        """The sizes for LR frames of a (height, width). Sides that the user has left open become multiples of these numbers.

        Raises:
            VSRError: frames would be larger than `limits.OUTPUT_PIXELS`.
        """
        own = (round(network.scale * lr[0]), round(network.scale * lr[1]))
        exact = self._exact()
        written = exact or self._scaled(lr, multiples) or own
        direct = (
            network.any_scale and self != Wanted() and (exact is not None or written[0] >= lr[0])
        )
        made = written if direct else own
        for size in (written, made):
            limits.OUTPUT_PIXELS.check(
                size[0] * size[1], f"frames of {_text(lr)} would become {_text(size)}"
            )
        notes = []
        if made != written:
            notes.append(
                f"{network.name} restores {_text(lr)} to {_text(made)}, which is then resized to {_text(written)}"
            )
        if not exact and (free := self._scaled(lr, (1, 1))) and free != written:
            notes.append(
                f"frames of {_text(free)} become {_text(written)}, as the codec needs even sides"
            )
        if exact and abs(exact[0] * lr[1] / (exact[1] * lr[0]) - 1) > 0.02:
            notes.append(
                f"the aspect ratio changes, from {lr[1]} wide and {lr[0]} high to {exact[1]} wide and {exact[0]} high"
            )
            if self.size and (exact[0] - exact[1]) * (lr[0] - lr[1]) < 0:
                notes[-1] += (
                    f"; --size has the height first, so you may mean --size {exact[1]}x{exact[0]}"
                )
        return Sizes(made, written, written if direct else None, tuple(notes))

    def _exact(self) -> Size | None:
        if self.size is None:
            return (self.height, self.width) if self.height and self.width else None
        found = re.fullmatch(r"0*([1-9]\d{0,8})[xX×]0*([1-9]\d{0,8})", self.size, re.ASCII)
        if not found:
            raise VSRError(
                f"--size is {self.size!r}: give height x width in pixels, e.g. 1080x1920, or only --height."
            )
        return int(found[1]), int(found[2])

    def _scaled(self, lr: Size, multiples: Size) -> Size | None:
        factor = (
            self.height / lr[0] if self.height else self.width / lr[1] if self.width else self.scale
        )
        if factor is None:
            return None
        height, width = (
            step * max(1, round(min(factor * side, 2**40) / step))
            for side, step in zip(lr, multiples, strict=True)
        )
        return self.height or height, self.width or width


def _text(size: Size) -> str:
    return f"{size[1]}x{size[0]}"
