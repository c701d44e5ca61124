"""Random training crops from memory-mapped clip stores.

A crop depends only on (seed, step, index in the global batch). Any number of workers therefore sees
the same global batches, and a resumed run sees the same data as an uninterrupted one.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass

import numpy as np
import torch
from torch import Tensor

from pipelines.clips import fit
from pipelines.clips.levels import to_planes, to_tensor
from pipelines.clips.store import Clip, Store
from pipelines.params.augmentation import ALL_FLIPS, Flip
from pipelines.priors import kinds
from pipelines.priors.kinds import Kind
from pipelines.support.console.notes import Note
from pipelines.training.batches.batch import CPU, Batch, as_tensor, stack
from pipelines.training.batches.clip_sets import Cuts, clip_set
from pipelines.training.batches.pair_checks import (
    check_axes,
    check_direction,
    check_prior,
    check_some_mask,
    common_scale,
)
from pipelines.training.batches.prefetch import send
from pipelines.training.batches.registration import CENTRED, Offset, Offsets
from pipelines.training.batches.windows import (
    UPRIGHT,
    Orientation,
    Window,
    WindowSampler,
    generator,
)


@dataclass(frozen=True)
class Origin:
    """Where a sample comes from: its LR clip, the frames of that clip in its order, and its flips."""

    clip: Clip
    frames: range
    orientation: Orientation


class PairCrops:
    """Aligned crops of the LR and HR clips of a pair, with the priors of the LR frames.

    In every orientation, the LR crop lies on the HR crop as the clips do, see `registration.py`.
    A flip is left out where that is impossible.

    Args:
        hr, lr: stores with the column `rgb` and the same clips. LR is HR downscaled by an integer
            factor (`scale`), after trimming HR at the right and bottom to a multiple of it. LR
            keeps one in every `time_scale` frames.
        split: the split to draw from, evenly over all its frames.
        crop: side of the LR crop in pixels.
        clip_length: LR frames per crop.
        seed: seed of all draws.
        priors: stores of priors of the LR frames, by their keywords (`pipelines.priors.kinds`).
            Crops start at multiples of their stride, which is the attribute `stride`.
        flips: the flips that a crop gets at random.
        reverse: whether to play a crop backwards with probability 1/2.
        intervals: take every n-th frame, with n drawn from these.
        hold_out, cuts, held_frames: see `clip_set`, whose result is the attribute `clip_set`.
        keep_misregistration: flip both crops in place, even if that moves LR against HR.

    Raises:
        VSRError: the stores do not belong together, or as `clip_set`.
    """

    def __init__(
        self,
        hr: Store,
        lr: Store,
        *,
        split: str,
        crop: int,
        clip_length: int,
        seed: int,
        priors: Mapping[str, Store] | None = None,
        flips: Collection[Flip] = ALL_FLIPS,
        reverse: bool = False,
        intervals: Sequence[int] = (1,),
        hold_out: bool = False,
        cuts: Cuts | None = None,
        keep_misregistration: bool = False,
        held_frames: int | None = None,
    ) -> None:
        self._flips = flips
        self._keep_misregistration = keep_misregistration
        self._reverse = reverse
        self._hr = hr
        self._lr = lr
        self._crop = crop
        self._seed = seed
        self._priors = priors or {}
        self.clip_set = clip_set(
            lr, split, crop, clip_length, hold_out=hold_out, cuts=cuts, held_frames=held_frames
        )
        clips = self.clip_set.clips
        self.scale, self.time_scale = common_scale(hr, clips, str(lr.path))
        for clip in clips:
            for name, prior in self._priors.items():
                check_prior(name, prior, lr, clip)
        if "masks" in self._priors:
            check_some_mask(self._priors["masks"], clips)
        if flips and "normals" in self._priors:
            check_axes(self._priors["normals"])
        self._kinds = {
            name: kinds.of_store(name, store, clips[0].name) for name, store in self._priors.items()
        }
        self.stride = math.lcm(*(kind.stride for kind in self._kinds.values()))
        kinds.check_crop(crop, self.stride)
        for name, kind in self._kinds.items():
            check_direction(name, kind, reverse, intervals)
        self._sampler = WindowSampler(self.clip_set.shots, clip_length, intervals)
        self.offsets = Offsets(hr, lr, clips, self.scale)
        all_flips = Orientation(*(flip in self._flips for flip in ALL_FLIPS))
        self._orientations = all_flips.with_fewer_flips()

    @property
    def moved_by_flips(self) -> dict[str, Offset]:
        """The offset of each clip whose LR frames a plain flip would move against its HR frames."""
        moved = set()
        for offset in set(self.offsets.found.values()):
            if any(each.hr_shift(offset) != (0, 0) for each in self._orientations):
                moved.add(offset)
        return {name: offset for name, offset in self.offsets.found.items() if offset in moved}

    @property
    def notes(self) -> list[Note]:
        """Notes on the clips that are left out, and on flips that are misregistered or left out."""
        notes = list(self.clip_set.notes)
        for name, offset in self.moved_by_flips.items():
            found = (
                f"the LR pixels of {name} lie ({offset[0]:.2f}, {offset[1]:.2f}) HR pixels (down, "
                "right) from the centres of their blocks"
            )
            if self._keep_misregistration:
                advice = "remove `keep_misregistration` from the recipe, unless that is intended"
                return [
                    *notes,
                    Note(f"{found}, so flips move them against HR: {advice}", "warning"),
                ]
            if any(each.hr_shift(offset) is None for each in self._orientations):
                return [*notes, Note(f"{found}, so the flips that would change that are left out")]
        return notes

    def clip_of(self, step: int, index: int) -> str:
        """Return the name of the clip that sample `index` of `step` is cropped from."""
        return self._sampler.draw(generator(self._seed, step, index), self._crop).clip

    def origin_of(self, step: int, index: int) -> Origin:
        """Return the clip, the frames and the orientation of sample `index` of `step`."""
        window, orientation, _, backwards = self._draw(step, index)
        frames = window.frames[::-1] if backwards else window.frames
        return Origin(self._lr.clip(window.clip), frames, orientation)

    def sample(self, step: int, index: int) -> Batch:
        """Return sample `index` of the global batch of `step`: a random LR/HR crop with priors.

        Returns:
            `lr` (T, 3, h, w) and `hr` (time_scale (T - 1) + 1, 3, scale*h, scale*w), float32 RGB in
            [0, 1], and the priors by name, (T, C, h / stride, w / stride) float32.
        """
        return send(self.compact(step, index), CPU)

    def compact(self, step: int, index: int) -> Batch:
        """Return the same crop as `sample`, but with uint8 frames and bool masks.

        These are smaller to copy to a GPU. `prefetch.send` converts them to float32 there.
        """
        window, orientation, shift, backwards = self._draw(step, index)
        hr_frames = fit.spanned(self._lr.clip(window.clip), window.frames)[:: window.frames.step]
        clips = {
            "lr": window.read(self._lr),
            "hr": window.read(self._hr, self.scale, hr_frames, shift),
        }
        sample = {}
        for name, frames in clips.items():
            sample[name] = _compact_frames(orientation.turn(frames[::-1] if backwards else frames))
        for name, store in self._priors.items():
            planes = window.read_prior(name, store)
            if backwards:
                planes = _reversed_prior(self._kinds[name], planes)
            sample[name] = _compact_prior(orientation.turn_prior(self._kinds[name], planes))
        return sample

    def _draw(self, step: int, index: int) -> tuple[Window, Orientation, tuple[int, int], bool]:
        """Draw a sample: the results of `_registered`, and whether it is played backwards."""
        rng = generator(self._seed, step, index)
        window = self._sampler.draw(rng, self._crop).on_grid(self.stride)
        window, orientation, shift = self._registered(window, Orientation.draw(rng, self._flips))
        return window, orientation, shift, bool(self._reverse and rng.integers(0, 2))

    def _registered(
        self, window: Window, drawn: Orientation
    ) -> tuple[Window, Orientation, tuple[int, int]]:
        """Return the crop, its orientation and the shift of its HR crop that keep LR's offset."""
        clip = self._lr.clip(window.clip)
        offset = CENTRED if self._keep_misregistration else self.offsets.of(clip)
        for orientation in drawn.with_fewer_flips():
            shift = orientation.hr_shift(offset)
            if shift and (moved := window.with_room(shift, clip, self.scale, self.stride)):
                return moved, orientation, shift
        return window, UPRIGHT, (0, 0)

    def batch(self, step: int, indices: Iterable[int]) -> Batch:
        """Return the samples `indices` of the global batch of `step`, stacked; see `sample`."""
        return stack(self.sample(step, index) for index in indices)


class HRCrops:
    """Random crops of HR clips; the crop size may change from step to step.

    Args:
        hr: store with the column `rgb`.
        split, clip_length, seed, flips, reverse, intervals, hold_out, cuts: as `PairCrops`.
        side: gives the side of a step's crops in pixels.
        largest: the largest side, and the setting it comes from, for error messages.

    Raises:
        VSRError: as `clip_set`, for the largest crop.
    """

    def __init__(
        self,
        hr: Store,
        *,
        split: str,
        clip_length: int,
        seed: int,
        side: Callable[[int], int],
        largest: tuple[int, str],
        flips: Collection[Flip] = ALL_FLIPS,
        reverse: bool = False,
        intervals: Sequence[int] = (1,),
        hold_out: bool = False,
        cuts: Cuts | None = None,
    ) -> None:
        self._hr = hr
        self._seed = seed
        self._side = side
        self._flips = flips
        self._reverse = reverse
        self.clip_set = clip_set(hr, split, largest[0], clip_length, largest[1], hold_out, cuts)
        self._sampler = WindowSampler(self.clip_set.shots, clip_length, intervals)

    def clip_of(self, step: int, index: int) -> str:
        """Return the name of the clip that sample `index` of `step` is cropped from."""
        return self._sampler.draw(generator(self._seed, step, index), self._side(step)).clip

    def sample(self, step: int, index: int) -> tuple[str, Tensor]:
        """Return crop `index` of the global batch of `step`, as (clip name, frames).

        The frames are (T, 3, side, side) uint8 RGB.
        """
        rng = generator(self._seed, step, index)
        window = self._sampler.draw(rng, self._side(step))
        orientation = Orientation.draw(rng, self._flips)
        frames = window.read(self._hr)
        if self._reverse and rng.integers(0, 2):
            frames = frames[::-1]
        return window.clip, to_planes(orientation.turn(frames))


def _reversed_prior(kind: Kind, planes: np.ndarray) -> np.ndarray:
    """Play a prior (T, C, h, w) backwards, which exchanges its next and previous frames."""
    order = list(range(planes.shape[1]))
    for to_next, to_previous in zip(kind.to_next, kind.to_previous, strict=True):
        order[to_next], order[to_previous] = to_previous, to_next
    return planes[::-1, order]


def _compact_frames(frames: np.ndarray) -> Tensor:
    return to_planes(frames) if frames.dtype == np.uint8 else to_tensor(frames)


def _compact_prior(planes: np.ndarray) -> Tensor:
    return (
        torch.from_numpy(np.ascontiguousarray(planes))
        if planes.dtype == np.bool_
        else as_tensor(planes)
    )
