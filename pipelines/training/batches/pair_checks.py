"""Checks that LR clips, HR clips and priors can be cropped and flipped together."""

from __future__ import annotations

from collections.abc import Sequence

from models import Network
from pipelines.clips import fit
from pipelines.clips.store import Clip, Store
from pipelines.params import Training
from pipelines.priors import kinds
from pipelines.priors.kinds import Kind
from pipelines.support.errors import VSRError

_ONE_WAY = (
    "the prior {} only relates frames to the previous one, so clips with it cannot be played "
    "backwards: {}."
)


def common_scale(hr: Store, clips: Sequence[Clip], lr: str) -> tuple[int, int]:
    """Return the integer HR-to-LR factors (size, frame rate), which all clips must share.

    Args:
        clips: from the LR store.
        lr: path of the LR store, for error messages.

    Raises:
        VSRError: a clip is missing in HR or its frames do not match, or the factors are not
            integers or differ between clips.
    """
    scales = set()
    for clip in clips:
        if clip.name not in hr.clips:
            raise VSRError(
                f"clip {clip.name!r} of {lr} is not in {hr.path}: degrade the corpus again."
            )
        original = hr.clips[clip.name]
        if fit.differs_in_time(original, clip):
            raise VSRError(
                f"clip {clip.name!r} has {clip.frames} frames in {lr} and {original.frames} in "
                f"{hr.path}, which does not match its manifest: degrade the corpus again."
            )
        large, small = original.attributes, clip.attributes
        scale = fit.whole_scale(fit.size(original), fit.size(clip))
        if scale is None:
            raise VSRError(
                f"clip {clip.name!r} is {large.width}x{large.height} in {hr.path} and "
                f"{small.width}x{small.height} in {lr}: training needs a degradation with one "
                "integer scale."
            )
        scales.add((scale, fit.time_factor(clip)))
    spatial_scales = sorted({scale for scale, _ in scales})
    if len(spatial_scales) > 1:
        raise VSRError(
            f"the clips of {lr} have the scales {spatial_scales}: training needs a degradation "
            "with one integer scale."
        )
    if len(scales) > 1:
        raise VSRError(
            f"the clips of {lr} keep different shares of their frames: training needs a "
            "degradation that lowers every frame rate by the same factor."
        )
    return scales.pop()


def check_prior(name: str, prior: Store, lr: Store, clip: Clip) -> None:
    """Check that a store holds the prior `name` of every frame of an LR clip.

    Raises:
        VSRError: the clip is missing there, its frames differ in number or size, or the store holds
            another kind of prior.
    """
    stored = prior.clips.get(clip.name)
    expected = clip.frames, clip.attributes.height, clip.attributes.width
    if (
        stored is None
        or (stored.frames, stored.attributes.height, stored.attributes.width) != expected
    ):
        raise VSRError(
            f"{prior.path} does not match the frames of clip {clip.name!r} of {lr.path}: compute "
            "the prior again."
        )
    columns = prior.columns(clip.name)
    needed = kinds.of_store(name, prior, clip.name).columns
    missing = [column for column in needed if column not in columns]
    if missing:
        raise VSRError(
            f"{prior.path} has no {name} ({', '.join(missing)}), only {', '.join(columns)}: choose "
            "a prior that has."
        )


def check_axes(normals: Store) -> None:
    """Check that normals can be flipped with their crops.

    Raises:
        VSRError: the normals are in world space, whose axes have no known direction in a frame.
    """
    if (kinds.provenance(normals) or {}).get("normals") == "world":
        raise VSRError(
            f"the normals of {normals.path} are in world space and cannot be flipped with their "
            "crops: set `upright: true` in the recipe, or render them in camera space and set "
            "`normals: camera` in the corpus."
        )


def check_some_mask(masks: Store, clips: Sequence[Clip]) -> None:
    """Check that a store of masks has at least one for these training clips.

    Raises:
        VSRError: it has none, so the network would be trained without its guidance.
    """
    if not kinds.has_masks(masks, [clip.name for clip in clips]):
        raise VSRError(f"in the training clips of {masks.path}, {kinds.NO_MASKS}.")


def check_order(network: Network, training: Training) -> None:
    """Check that a network's priors stay valid in each order that a recipe gives to the frames.

    For example, the flow to the next frame is wrong if that frame is skipped.

    Raises:
        VSRError: one does not stay valid.
    """
    for name in network.priors:
        kind = kinds.behaviour(name)
        check_direction(name, kind, bool(training.reverse), training.intervals or (1,))
        if training.mirror and kind.to_previous and not kind.to_next:
            raise VSRError(_ONE_WAY.format(name, "set `mirror` to false"))
        if training.drop_frames and network.time_scale > 1 and kind.to_previous:
            raise VSRError(
                f"the prior {name} relates neighbouring frames, so it is wrong if frames are "
                "dropped: replace `drop_frames` with a degradation that has a temporal step."
            )


def check_direction(name: str, kind: Kind, reverse: bool, intervals: Sequence[int]) -> None:
    """Do what `check_order` does, for one prior and the recipe's `reverse` and `intervals`."""
    if reverse and kind.to_previous and not kind.to_next:
        raise VSRError(_ONE_WAY.format(name, "leave `reverse` out"))
    if max(intervals) > 1 and kind.to_previous:
        raise VSRError(
            f"the prior {name} relates neighbouring frames, so it is wrong if frames are skipped: "
            "leave `intervals` out."
        )
