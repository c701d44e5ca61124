"""Applies a user's augmentations to a training sample, and keeps LR, HR and priors aligned.

A library's transform takes one image, and draws its parameters in pixels of that image. So it is
called once for each part of a sample, always with the same seed and at the same size:

- LR frames are upscaled to the size of HR by repeating pixels, and are averaged down afterwards.
  This changes no value under a flip or a change of colours.
- Priors are not passed at all, since they may have any number of channels. The transform gets an
  image of coordinates instead, which shows where each pixel went (`warping.py`).
"""

from __future__ import annotations

from collections.abc import Sequence

import torch
from torch import Tensor
from torch.nn import functional as F

from pipelines.own_code import OwnCodeError, Piece, returned
from pipelines.params.augmentation import Augmentation
from pipelines.priors import kinds
from pipelines.training.batches import warping
from pipelines.training.batches.batch import Batch
from pipelines.training.batches.prefetch import as_float

Seed = Sequence[int]

_LR_FRAMES = ("lr", "between")
_HR_FRAMES = ("hr", "sharpened")
"""The keys of a sample that hold frames. All other keys are priors."""

_OVERSHOOT = 1.0
"""How far a result may leave [0, 1] before it counts as frames in another range."""


class Augmentations:
    """All augmentations of a recipe, in their order.

    Raises:
        OwnCodeError: one fails or returns something wrong.
    """

    def __init__(self, entries: Sequence[Augmentation]) -> None:
        self._all = [OwnAugmentation(entry) for entry in entries]

    def load(self) -> None:
        """Import the code now, so that processes forked later need not."""
        for augmentation in self._all:
            augmentation.piece.reset()

    def before(self, hr: Tensor, seed: Seed) -> Tensor:
        """Apply the augmentations with `when: before` to HR frames (T, 3, H, W) uint8.

        The frames are degraded afterwards. `seed` determines all random draws for this sample.
        """
        for place, augmentation in enumerate(self._all):
            if augmentation.entry.when == "before":
                hr = _like(hr, augmentation.transform(as_float(hr), [*seed, place]))
        return hr

    def after(self, sample: Batch, seed: Seed) -> Batch:
        """Apply all augmentations without `when: before` to a sample that has its LR frames.

        The sample has clips (T, C, H, W) by name, such as `lr` and `hr`. Frames may be uint8, and
        then stay so. `seed` determines all random draws for this sample.
        """
        for place, augmentation in enumerate(self._all):
            if augmentation.entry.when != "before":
                sample = augmentation.apply(sample, [*seed, place])
        return sample


class OwnAugmentation:
    """Runs one augmentation of the user's, which is an entry of a recipe's `augment`."""

    def __init__(self, entry: Augmentation) -> None:
        self.entry = entry
        self.piece = Piece(entry, "the augmentation", training=True)

    def apply(self, sample: Batch, seed: Seed) -> Batch:
        """Return the augmented sample, with the same keys and shapes.

        The sample has clips (T, C, H, W) by name. Frames of uint8 stay uint8; priors that are
        changed become float32. The same `seed` gives the same result.
        """
        priors = {name: sample[name] for name in sample if name not in _LR_FRAMES + _HR_FRAMES}
        if priors and self.entry.changes is None:
            raise OwnCodeError(
                f"{self.piece} must say what happens to the network's priors: set `changes: [lr, "
                "hr, priors]` if it moves pixels, or else `changes: [lr, hr]`."
            )
        # Only code that gets the priors can make them follow frames in another order.
        keeps_order = priors and not (self.entry.takes_pair and "priors" in self.entry.parts)
        ordered = sample["lr"].clone() if keeps_order else None
        if "priors" not in self.entry.parts:
            priors = {}
        if self.entry.takes_pair:
            changed = self._apply_to_pair(sample, priors, seed)
        else:
            changed = self._apply_to_each_part(sample, priors, seed)
        for name, value in changed.items():
            changed[name] = value.contiguous() if name in priors else _like(sample[name], value)
        if ordered is not None and _is_reordered(ordered, changed.get("lr", ordered)):
            raise self.reorders()
        return sample | changed

    def reorders(self) -> OwnCodeError:
        """The error for an augmentation that reorders frames, if the network has priors."""
        return OwnCodeError(
            f"{self.piece} changes the order of the frames, which the network's priors cannot "
            "follow: remove it; the recipe's `reverse: true` plays samples backwards with them."
        )

    def transform(self, clip: Tensor, seed: Seed, time_step: int = 1) -> Tensor:
        """Apply an augmentation with `takes: frame` or `takes: clip` to one clip.

        The clip and the result are (T, 3, H, W) in [0, 1]. All frames get the same random draws,
        unless the entry has `per_frame`. Then each frame is seeded by its position among the HR
        frames, so that an LR frame gets the draws of its HR frame. `time_step` is the number of HR
        frames from one frame of `clip` to the next.
        """
        if self.entry.takes == "clip":
            self.piece.reset(seed)
            return self._checked_frames(self.piece(clip[None]), clip[None])[0]
        frames = []
        for index, frame in enumerate(clip.split(1)):
            self.piece.reset([*seed, index * time_step] if self.entry.per_frame else seed)
            frames.append(self._checked_frames(self.piece(frame), frame))
        return torch.cat(frames)

    def _apply_to_pair(self, sample: Batch, priors: Batch, seed: Seed) -> Batch:
        """Run code with `takes: pair` on a sample; return the changed clips by name."""
        clips = {name: as_float(value) for name, value in sample.items()}
        keywords = {name: clips[name] for name in priors}
        changed = self.call_with_pair({"lr": clips["lr"], "hr": clips["hr"]}, keywords, seed)
        # The code takes only one LR and one HR clip. So it is called again with the same seed, with
        # `between` in place of LR, or `sharpened` in place of HR.
        for name, place in ("between", "lr"), ("sharpened", "hr"):
            if name in clips:
                pair = {"lr": clips["lr"], "hr": clips["hr"], place: clips[name]}
                changed[name] = self.call_with_pair(pair, keywords, seed)[place]
        return changed

    def call_with_pair(self, pair: Batch, priors: Batch, seed: Seed) -> Batch:
        """Call code with `takes: pair` once, on LR, HR and priors; return its checked results."""
        self.piece.reset(seed)
        try:
            result = self.piece(pair["lr"], pair["hr"], **priors)
        except OwnCodeError as error:
            raise OwnCodeError(
                f"{error} It was called with ({', '.join([*pair, *priors])}); code that takes one "
                "image needs `takes: frame`."
            ) from error.__cause__
        names = [*pair, *priors]
        if not isinstance(result, list | tuple) or len(result) != len(names):
            raise self.piece.wrong_result(
                f"{returned.describe(result)} instead of ({', '.join(names)})",
                "return those, or set `takes: frame` for code that takes one image",
            )
        changed = {}
        for name, value in zip(names, result, strict=True):
            if name in pair:
                changed[name] = self._checked_frames(value, pair[name])
            else:
                changed[name] = self.piece.tensor(value, priors[name].shape).float()
        return changed

    def _apply_to_each_part(self, sample: Batch, priors: Batch, seed: Seed) -> Batch:
        """Transform LR, HR and priors in separate calls with one seed, so they stay aligned."""
        hr_count, _, height, width = sample["hr"].shape
        lr_count = len(sample["lr"])
        time_scale = (hr_count - 1) // (lr_count - 1) if lr_count > 1 else 1
        scale, remainder = divmod(height, sample["lr"].shape[-2])
        if remainder or "hr" not in self.entry.parts:
            scale = 1  # repeating pixels would not give HR's size, or there is no need to
        changed = {}
        for name, frames in sample.items():
            if name in _HR_FRAMES and "hr" in self.entry.parts:
                changed[name] = self.transform(as_float(frames), seed)
            elif name in _LR_FRAMES and "lr" in self.entry.parts:
                large = F.interpolate(as_float(frames), scale_factor=scale, mode="nearest")
                large = self.transform(large, seed, time_scale if name == "lr" else 1)
                changed[name] = F.avg_pool2d(large, scale)
        if priors:
            moved = self.transform(warping.coordinates(lr_count, height, width), seed, time_scale)
            for name, prior in priors.items():
                changed[name] = self._moved_prior(name, prior, moved)
        return changed

    def _moved_prior(self, name: str, prior: Tensor, coordinates: Tensor) -> Tensor:
        """Move a prior as the transform has moved `coordinates`, and turn its vectors with it."""
        moved = warping.move(prior, coordinates)
        vectors = kinds.behaviour(name).vectors
        if not vectors:
            return moved
        matrix = warping.linear_part(coordinates)
        if matrix is None:
            raise OwnCodeError(
                f"{self.piece} does not move all frames by one affine map, so the vectors of the "
                f"prior {name} cannot follow it: use `takes: pair`, and compute them yourself."
            )
        for x, y in vectors:
            moved[:, [x, y]] = torch.einsum("ij,tjhw->tihw", matrix, moved[:, [x, y]])
        return moved

    def _checked_frames(self, result: object, given: Tensor) -> Tensor:
        """Return the user's `result` as float32, after checking its range and its shape.

        It must have the shape of `given`, the frames that the user's code received.
        """
        frames = self.piece.tensor(result, given.shape)
        low, high = (value.item() for value in torch.aminmax(frames))
        if low < -_OVERSHOOT or high > 1 + _OVERSHOOT:
            raise self.piece.wrong_result(
                f"values from {low:.4g} to {high:.4g} instead of RGB from 0 to 1"
            )
        return frames.as_subclass(Tensor).float()


def _is_reordered(before: Tensor, after: Tensor) -> bool:
    """Whether a frame of a clip (T, 3, h, w) has become an exact copy of another one.

    Frames of one colour do not count, as an augmentation may blank a frame.
    """
    return any(
        not frame.equal(original) and frame.diff().any() and any(map(frame.equal, before))
        for frame, original in zip(after, before, strict=True)
    )


def _like(original: Tensor, frames: Tensor) -> Tensor:
    """Clamp frames to [0, 1], and round them to 8 bits if the original frames had 8 bits."""
    frames = frames.clamp(0, 1).contiguous()
    return (frames * 255).round().byte() if original.dtype == torch.uint8 else frames
