"""Finds out whether a user's augmentation would part a network's priors from their frames."""

from __future__ import annotations

from itertools import product

import torch
from torch import Tensor
from torch.nn import functional as F

from models.common.padded_priors import TO_NEXT, TO_PREVIOUS
from models.common.warp import flow_warp
from pipelines.own_code import OwnCodeError
from pipelines.training.batches import warping
from pipelines.training.batches.augmentation import OwnAugmentation
from pipelines.training.batches.batch import Batch

_TRIALS = 24
"""Enough to see an effect that one in eight samples gets, 19 times out of 20."""
_ALIKE, _UNLIKE = 0.9, 0.6
"""The correlation above which two images show the same picture, and below which they do not."""
_PAN = 2, 1
"""The LR pixels per frame, right and down, by which a trial's frames move."""
_FLIPS = list(product((False, True), repeat=3))
"""Whether to mirror x, to mirror y, and to exchange both. The first changes nothing."""


def check(augmentation: OwnAugmentation, sample: Batch, priors: tuple[str, ...]) -> None:
    """Try an augmentation on a sample whose frames are smooth, square and unlike each other.

    `priors` are the keys of the sample that hold priors.

    Raises:
        OwnCodeError: it reorders or flips frames without their priors, or returns flow that does
            not fit its frames.
    """
    entry = augmentation.entry
    for seed in range(_TRIALS):
        if entry.takes_pair and "priors" in entry.parts:
            _check_returned_flow(augmentation, sample, priors, seed)
        else:
            _check_places(augmentation, sample["lr"], sample["hr"], seed)


def _check_places(augmentation: OwnAugmentation, lr: Tensor, hr: Tensor, seed: int) -> None:
    """Check that frames keep their order, and their places unless the priors follow them."""

    def changed(frames: Tensor) -> Tensor:
        if not augmentation.entry.takes_pair:
            return augmentation.transform(frames.clone(), [seed])
        small = F.interpolate(frames[:: -(-len(hr) // len(lr))], lr.shape[-2:], mode="area")
        return augmentation.call_with_pair({"lr": small, "hr": frames.clone()}, {}, [seed])["hr"]

    result = _patterns(changed(hr))
    moved = warping.move(hr, changed(warping.coordinates(len(hr), *hr.shape[-2:])))
    versions = [*(_flipped(hr, *flips) for flips in _FLIPS), moved]
    # The axes are the frame of the result, the version, and the frame of that version.
    likeness = torch.stack([result @ _patterns(each).T for each in versions], dim=1).abs()
    for t, of_frame in enumerate(likeness):
        if of_frame.max() < _ALIKE or of_frame[0, t] > _UNLIKE:
            continue
        if of_frame[:, t].max() < _UNLIKE:
            raise augmentation.reorders()
        if "priors" not in augmentation.entry.parts:
            raise OwnCodeError(
                f"{augmentation.piece} moves pixels, so the sample would be misaligned: add "
                "`priors` to `changes`."
            )


def _patterns(frames: Tensor) -> Tensor:
    """Turn frames (T, 3, H, W) into rows whose products are the correlations of their brightness."""
    rows = F.adaptive_avg_pool2d(frames.mean(1), 16).flatten(1)
    return F.normalize(rows - rows.mean(1, keepdim=True), dim=1, eps=1e-3)


def _flipped(frames: Tensor, across: bool, down: bool, exchanged: bool) -> Tensor:
    frames = frames.flip([axis for axis, is_flipped in ((-1, across), (-2, down)) if is_flipped])
    return frames.transpose(-1, -2) if exchanged else frames


def _check_returned_flow(
    augmentation: OwnAugmentation, sample: Batch, priors: tuple[str, ...], seed: int
) -> None:
    """Give code with `takes: pair` a pan, and check that its flow still follows its frames."""
    lr, hr = sample["lr"], sample["hr"]
    names = [name for name in ("flow", "motion") if name in priors]
    names = [name for name in names if sample[name].shape[-2:] == lr.shape[-2:]]
    if not names or len(lr) < 2:
        return
    pan = torch.stack([lr[0].roll((t * _PAN[0], t * _PAN[1]), (-1, -2)) for t in range(len(lr))])
    step = torch.tensor(_PAN, dtype=lr.dtype).view(2, 1, 1)
    given = {name: sample[name].clone() for name in priors}
    for name in names:
        given[name][:, list(TO_PREVIOUS[name])] = -step
        if name in TO_NEXT:
            given[name][:, list(TO_NEXT[name])] = step
    large = F.interpolate(pan.transpose(0, 1)[None], (len(hr), *hr.shape[-2:]))[0].transpose(0, 1)
    result = augmentation.call_with_pair({"lr": pan, "hr": large}, given, [seed])
    for name in names:
        vectors = result[name][1:, list(TO_PREVIOUS[name])]
        errors = [_warping_error(result["lr"], _turned(vectors, *flips)) for flips in _FLIPS]
        if errors[0] > 2 * min(errors) + 1e-3:
            raise OwnCodeError(
                f"{augmentation.piece} returns a prior {name} that does not lead from its frames "
                "to their neighbours: turn its vectors with the frames, or use the recipe's "
                "`flips` and `reverse` instead."
            )


def _turned(vectors: Tensor, across: bool, down: bool, exchanged: bool) -> Tensor:
    """Change the directions of vectors (T, 2, h, w), but not their places."""
    x, y = vectors.unbind(1)
    x, y = -x if across else x, -y if down else y
    return torch.stack([y, x] if exchanged else [x, y], dim=1)


def _warping_error(frames: Tensor, to_previous: Tensor) -> float:
    """The median difference of frames from those before them, along the flow (T - 1, 2, h, w)."""
    return (flow_warp(frames[:-1], to_previous, "border") - frames[1:]).abs().median().item()
