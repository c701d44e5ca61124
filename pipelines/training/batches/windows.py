"""Where a crop lies in its clip and how it is flipped, and the random draws of both."""

from __future__ import annotations

import math
from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from itertools import product

import numpy as np

from pipelines.clips import fit
from pipelines.clips.store import Clip, Store
from pipelines.params.augmentation import ALL_FLIPS, Flip
from pipelines.priors import kinds
from pipelines.priors.kinds import Kind
from pipelines.support.errors import VSRError
from pipelines.training.batches.registration import TOLERANCE, Offset


@dataclass(frozen=True)
class Orientation:
    """One of the eight orientations of a frame: flips, then a transposition."""

    horizontal: bool
    vertical: bool
    transpose: bool

    @staticmethod
    def draw(rng: np.random.Generator, flips: Collection[Flip] = ALL_FLIPS) -> Orientation:
        """Draw a random orientation, in which each of the `flips` has probability 1/2.

        It is drawn once per clip, as in BasicSR.
        """
        drawn = zip(ALL_FLIPS, rng.integers(0, 2, 3), strict=True)
        return Orientation(*(bool(bit) and flip in flips for flip, bit in drawn))

    def turn(self, frames: np.ndarray) -> np.ndarray:
        """Return a view of frames (..., H, W, C), flipped and transposed to this orientation."""
        if self.horizontal:
            frames = np.flip(frames, -2)
        if self.vertical:
            frames = np.flip(frames, -3)
        return np.swapaxes(frames, -2, -3) if self.transpose else frames

    def turn_prior(self, kind: Kind, planes: np.ndarray) -> np.ndarray:
        """Flip and transpose a prior (..., C, H, W), turning its vectors too (`kinds.flip`)."""
        return kinds.flip(
            kind,
            planes,
            horizontal=self.horizontal,
            vertical=self.vertical,
            transpose=self.transpose,
        )

    def hr_shift(self, offset: Offset) -> tuple[int, int] | None:
        """Return the pixels (down, right) by which to move an HR crop before it is turned.

        The turned LR crop then has the same `offset` against the HR crop as an upright one. The
        result is None if no whole number of pixels achieves that.
        """
        wanted = offset[::-1] if self.transpose else offset
        exact = []
        for own, target, flip in zip(offset, wanted, (self.vertical, self.horizontal), strict=True):
            exact.append(own + target if flip else own - target)
        if any(abs(shift - round(shift)) > TOLERANCE for shift in exact):
            return None
        return round(exact[0]), round(exact[1])

    def with_fewer_flips(self) -> list[Orientation]:
        """Return this orientation, then those that lack some of its flips, and `UPRIGHT` last."""
        flips = self.horizontal, self.vertical, self.transpose
        choices = [(True, False) if flip else (False,) for flip in flips]
        return [Orientation(*chosen) for chosen in product(*choices)]


UPRIGHT = Orientation(False, False, False)


@dataclass(frozen=True)
class Window:
    """A crop in space and time, in the pixels and frame indices of the clip it was chosen on."""

    clip: str
    frames: range
    top: int
    left: int
    height: int
    width: int

    @staticmethod
    def middle(clip: Clip, length: int, side: int, multiple: int = 1) -> Window:
        """Return the crop at the centre of a clip, in space and time.

        It has at most `length` frames, and sides of at most `side` pixels, rounded down to a
        multiple of `multiple`.
        """
        frames = min(length, clip.frames)
        first = (clip.frames - frames) // 2
        sides = clip.attributes.height, clip.attributes.width
        height, width = (min(whole, side) // multiple * multiple for whole in sides)
        top, left = (sides[0] - height) // 2, (sides[1] - width) // 2
        return Window(clip.name, range(first, first + frames), top, left, height, width)

    def on_grid(self, stride: int) -> Window:
        """Return the crop moved up and left to the nearest multiples of `stride` pixels.

        A prior with that stride has one value per `stride` x `stride` pixels. It can then be
        cropped at exactly the same place as the frames.
        """
        return replace(self, top=self.top // stride * stride, left=self.left // stride * stride)

    def with_room(
        self, shift: tuple[int, int], clip: Clip, scale: int, stride: int
    ) -> Window | None:
        """Return the nearest crop of an LR clip whose HR crop can be moved by `shift` pixels.

        It starts at multiples of `stride`. The result is None if the clip is too small for that.
        """
        starts = []
        for start, length, side, pixels in zip(
            (self.top, self.left), (self.height, self.width), fit.size(clip), shift, strict=True
        ):
            first = math.ceil(max(0, -pixels) / scale / stride) * stride
            last = math.floor((side - length - max(0, pixels) / scale) / stride) * stride
            if first > last:
                return None
            starts.append(min(max(start, first), last))
        return replace(self, top=starts[0], left=starts[1])

    def read(
        self,
        store: Store,
        scale: int = 1,
        frames: range | None = None,
        shift: tuple[int, int] = (0, 0),
    ) -> np.ndarray:
        """Read the crop, (T, H, W, 3) uint8, from a store whose frames are `scale` times as large.

        `frames`, if given, replaces the crop's own frame indices. `shift` moves the crop (down,
        right), in pixels of that store.
        """
        top, left = self.top * scale + shift[0], self.left * scale + shift[1]
        rows, columns = (
            slice(top, top + self.height * scale),
            slice(left, left + self.width * scale),
        )
        return np.stack([store.frame(self.clip, t)[rows, columns] for t in frames or self.frames])

    def read_prior(self, prior: str, store: Store) -> np.ndarray:
        """Read the crop of a prior from its store, as (T, C, h / stride, w / stride).

        The crop must be `on_grid` of the prior's stride. See `kinds.planes` for the channels.
        """
        kind = kinds.of_store(prior, store, self.clip)
        top, left = self.top // kind.stride, self.left // kind.stride
        _, height, width = kind.shape(self.height, self.width)
        rows, columns = slice(top, top + height), slice(left, left + width)
        return np.stack(
            [kinds.frame_planes(kind, store, self.clip, t, rows, columns) for t in self.frames]
        )


class WindowSampler:
    """Draws square crops of `clip_length` frames, uniformly over the start frames of all shots.

    The interval between the frames is drawn first, from `intervals`.

    Raises:
        VSRError: no shot is long enough for one of the intervals.
    """

    def __init__(
        self, shots: Sequence[tuple[Clip, range]], clip_length: int, intervals: Sequence[int] = (1,)
    ) -> None:
        self._shots = shots
        self._length = clip_length
        self._intervals = intervals
        self._ends: dict[int, np.ndarray] = {}
        """For each interval, the cumulative number of possible start frames, shot by shot."""
        for interval in intervals:
            span = (clip_length - 1) * interval + 1
            self._ends[interval] = np.cumsum([max(0, len(shot) - span + 1) for _, shot in shots])
            if not self._ends[interval][-1]:
                raise VSRError(
                    f"`clip_length` {clip_length} at an interval of {interval} spans {span} "
                    "frames, and no training clip is that long: lower `intervals`."
                )

    def draw(self, rng: np.random.Generator, side: int) -> Window:
        """Draw a random crop of `side` x `side` pixels that lies within one shot."""
        interval = self._intervals[0]
        if len(self._intervals) > 1:
            interval = int(rng.choice(self._intervals))
        ends = self._ends[interval]
        position = int(rng.integers(0, ends[-1]))
        index = int(np.searchsorted(ends, position, side="right"))
        clip, shot = self._shots[index]
        first = shot.start + position - (int(ends[index - 1]) if index else 0)
        top = int(rng.integers(0, clip.attributes.height - side + 1))
        left = int(rng.integers(0, clip.attributes.width - side + 1))
        frames = range(first, first + self._length * interval, interval)
        return Window(clip.name, frames, top, left, side, side)


def generator(seed: int, *numbers: int) -> np.random.Generator:
    """Return a random generator determined by the seed and `numbers`.

    The numbers are usually a step and an index in its batch. A further number separates draws for
    different purposes.
    """
    return np.random.default_rng([seed % 2**64, *numbers])
