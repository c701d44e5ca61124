"""The kinds of priors: their store columns, their network channels, and how they flip.

One store can hold several kinds: `priors/masks.py` writes masks, `priors/flows.py` flow and
occlusion, and rendered footage comes with flow, occlusion, motion, depth, normals and albedo
(`synthetic/`, `clips/gbuffers.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass

import numpy as np
import torch
from torch import Tensor

from models.common.priors import FLOW_CHANNELS, MASK_CHANNELS
from pipelines.clips.store import Frame, Store
from pipelines.support.errors import VSRError, unknown

WHOLE = slice(None)


def _identity(planes: np.ndarray) -> np.ndarray:
    return planes


@dataclass(frozen=True)
class Kind:
    """The layout of one kind of prior, in a store and as a network's input.

    A network gets it as (N, T, channels, h, w), with the dtype and resolution of its LR clip.

    Attributes:
        columns: the columns of the store, which are stacked in this order.
        channels: the number of channels of the network's input.
        dtype: type of these channels before they become a tensor.
        axes: axes of the arrays in the store: "HW", "CHW" or "HWC".
        vectors: pairs of channels (x, y) that are the components of image vectors, to the right and
            down. Flips change their sign, a transposition swaps them.
        to_next: channels that relate a frame to the next one.
        to_previous: the same for the previous frame, in the same order. A kind with only these
            cannot be played backwards.
        finish: converts the stacked columns (c, h, w) to (channels, h, w).
        normalise: scale every frame to [0, 1] by the minimum and maximum of the whole frame, even
            for a crop.
    """

    columns: tuple[str, ...]
    channels: int
    dtype: type[np.generic] = np.float32
    axes: str = "HWC"
    vectors: tuple[tuple[int, int], ...] = ()
    to_next: tuple[int, ...] = ()
    to_previous: tuple[int, ...] = ()
    finish: Callable[[np.ndarray], np.ndarray] = _identity
    normalise: bool = False


def mask_planes(masks: np.ndarray) -> np.ndarray:
    """Pad a frame's masks, (K, H, W) bool, with empty ones to (MASK_CHANNELS, H, W)."""
    return np.pad(masks, ((0, MASK_CHANNELS - len(masks)), (0, 0), (0, 0)))


def _from_levels(planes: np.ndarray) -> np.ndarray:
    """Convert 8-bit levels to [0, 1]."""
    return planes.astype(np.float32) / 255


KINDS: dict[str, Kind] = {
    # One channel per segment, 1 inside it and 0 outside, in descending order of area. Unused
    # channels are 0.
    "masks": Kind(("masks",), MASK_CHANNELS, np.bool_, "CHW", finish=mask_planes),
    # Optical flow (dx, dy) in pixels to the next frame, then to the previous one; 0 if there is no
    # such frame.
    "flow": Kind(
        ("flow_forward", "flow_backward"),
        FLOW_CHANNELS,
        vectors=((0, 1), (2, 3)),
        to_next=(0, 1),
        to_previous=(2, 3),
    ),
    # 1 where a pixel is not visible in the next frame, then in the previous one.
    "occlusion": Kind(
        ("occlusion_forward", "occlusion_backward"),
        2,
        np.bool_,
        "HW",
        to_next=(0,),
        to_previous=(1,),
    ),
    # Motion vectors in pixels to the previous frame, as renderers write them, but with y down,
    # unlike Blender.
    "motion": Kind(("flow_backward",), 2, vectors=((0, 1),), to_previous=(0, 1)),
    # Distance along the optical axis, in scene units.
    "depth": Kind(("depth",), 1, axes="HW"),
    # Unit vectors in camera coordinates: x right, y down, z forward.
    "normals": Kind(("normals",), 3, vectors=((0, 1),)),
    # Reflectance in [0, 1].
    "albedo": Kind(("albedo",), 3, finish=_from_levels),
    # Depth and albedo as RDG uses them: every frame is scaled to [0, 1] by its own range; a
    # constant frame gives 0.
    "normalised_depth": Kind(("depth",), 1, axes="HW", normalise=True),
    "normalised_albedo": Kind(("albedo",), 3, normalise=True),
}
"""Kinds by name. A network lists the names in `priors` and gets the priors as keyword arguments of
these names."""


def get(name: str) -> Kind:
    """Look up a kind of prior by name.

    Raises:
        VSRError: there is no kind of that name.
    """
    if name not in KINDS:
        raise unknown("kind of prior", name, KINDS)
    return KINDS[name]


def planes(kind: Kind, frame: Frame, rows: slice = WHOLE, columns: slice = WHOLE) -> np.ndarray:
    """Convert one frame's prior from store columns to the channels that a network takes.

    Args:
        frame: arrays by column name; columns of other kinds are ignored.
        rows, columns: the crop.

    Returns:
        (channels, h, w) of the kind's `dtype`.

    Raises:
        VSRError: a column is missing.
    """
    missing = [column for column in kind.columns if column not in frame]
    if missing:
        raise VSRError(
            f"the prior has only the columns {', '.join(sorted(frame))}, not "
            f"{' and '.join(missing)}: choose a prior that has them."
        )
    parts = [_channels_first(frame[column], kind.axes) for column in kind.columns]
    crops = [(_normalise(part) if kind.normalise else part)[:, rows, columns] for part in parts]
    return kind.finish(crops[0] if len(crops) == 1 else np.concatenate(crops)).astype(
        kind.dtype, copy=False
    )


def frame_planes(
    kind: Kind, store: Store, clip: str, index: int, rows: slice = WHOLE, columns: slice = WHOLE
) -> np.ndarray:
    """Read one frame's prior from a store as network input, (channels, h, w); see `planes`.

    Raises:
        VSRError: the store has no such frame or column.
    """
    return planes(
        kind, {column: store.frame(clip, index, column) for column in kind.columns}, rows, columns
    )


def clip_planes(kind: Kind, store: Store, clip: str) -> Iterator[np.ndarray]:
    """Yield the prior of each frame of a stored clip as network input; see `planes`."""
    return (frame_planes(kind, store, clip, index) for index in range(store.clips[clip].frames))


def flip(
    kind: Kind, planes: np.ndarray, *, horizontal: bool, vertical: bool, transpose: bool
) -> np.ndarray:
    """Flip, then transpose a prior (..., channels, H, W), to match frames augmented likewise.

    The components of vectors such as flow change sign and order accordingly.
    """
    if horizontal:
        planes = np.flip(planes, -1)
    if vertical:
        planes = np.flip(planes, -2)
    if transpose:
        planes = np.swapaxes(planes, -1, -2)
    if not kind.vectors:
        return planes
    signs = np.ones((kind.channels, 1, 1), np.float32)
    order = list(range(kind.channels))
    for x, y in kind.vectors:
        signs[x], signs[y] = (-1 if horizontal else 1), (-1 if vertical else 1)
        if transpose:
            order[x], order[y] = y, x
    return (planes * signs)[..., order, :, :]


def mirror_in_time(name: str, clip: Tensor) -> Tensor:
    """Extend a prior to match its clip played forwards and then backwards.

    In the backward half, the channels for the next and the previous frame are swapped. In the
    middle the last frame follows itself, without motion or occlusion.

    Args:
        name: name of the kind.
        clip: (N, T, channels, h, w).

    Returns:
        (N, 2T, channels, h, w).

    Raises:
        VSRError: the kind relates frames only to the previous one.
    """
    kind = get(name)
    if len(kind.to_next) != len(kind.to_previous):
        raise VSRError(
            f"the prior {name} only relates frames to the previous one, so clips with it cannot be "
            "played backwards: leave `mirror` out."
        )
    if not kind.to_next:
        return torch.cat([clip, clip.flip(1)], dim=1)
    forwards = clip.clone()
    forwards[:, -1, list(kind.to_next)] = 0
    order = list(range(kind.channels))
    for next_channel, previous_channel in zip(kind.to_next, kind.to_previous, strict=True):
        order[next_channel], order[previous_channel] = previous_channel, next_channel
    return torch.cat([forwards, forwards.flip(1)[:, :, order]], dim=1)


def provenance(store: Store) -> dict[str, object] | None:
    """Return the parameters with which a store's prior was computed; None if it has no clips.

    All its clips share them.
    """
    for clip in store.clips.values():
        # Rendered clips also have a `crop`, which differs between them.
        return {key: value for key, value in clip.attributes.parameters.items() if key != "crop"}
    return None


def _normalise(frame: np.ndarray) -> np.ndarray:
    """Scale a frame to [0, 1] by its minimum and maximum; a constant frame gives 0."""
    low, high = float(frame.min()), float(frame.max())
    return (frame - low) / (high - low) if high > low else np.zeros(frame.shape)


def _channels_first(array: np.ndarray, axes: str) -> np.ndarray:
    """A view of the array as (C, H, W)."""
    if axes == "HW":
        return array[None]
    return array if axes == "CHW" else np.moveaxis(array, -1, 0)
