"""The kinds of priors: their store columns, their network channels, and how they flip.

One store can hold several kinds: `priors/masks.py` writes masks, `priors/flows.py` flow and
occlusion, and rendered footage comes with flow, occlusion, motion, depth, normals and albedo
(`clips/synthetic/`, `clips/gbuffers.py`).

A user's own prior (`priors/own_prior.py`) has the single column `OWN`, which holds the channels as a
network takes them. The network chooses its keyword, and states its shape in `prior_shapes`. So has
a corpus's side information (`priors/given.py`), unless it is of one of our kinds.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING

import numpy as np
import torch
from torch import Tensor

from models.common.padded_priors import TO_NEXT, TO_PREVIOUS, VECTOR_CHANNELS
from models.common.priors import FLOW_CHANNELS, MASK_CHANNELS
from pipelines.clips.store import Frame, Store
from pipelines.support.errors import VSRError, unknown

if TYPE_CHECKING:
    from models import Network

WHOLE = slice(None)

OWN = "own"
"""The `backend` of a user's own prior, and the column of its store."""


NO_MASKS = (
    "no frame has a mask, so nothing guides the network: lower the prior's `pred_iou_threshold` or "
    "`stability_threshold`, use larger frames, or choose another prior"
)
"""What is said of clips in which a segmenter has found nothing."""


def _identity(planes: np.ndarray) -> np.ndarray:
    return planes


@dataclass(frozen=True)
class Kind:
    """The layout of one kind of prior, in a store and as a network's input.

    A network gets it as (N, T, channels, h / stride, w / stride), with the dtype of its LR clip.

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
        stride: the side of the square of LR pixels that one value describes. The squares start at
            the frame's top-left corner, and the last ones may reach beyond the frame.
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
    stride: int = 1

    def shape(self, height: int, width: int) -> tuple[int, int, int]:
        """Return the prior's (channels, height, width) for an LR frame of this size."""
        return self.channels, -(-height // self.stride), -(-width // self.stride)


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
        vectors=VECTOR_CHANNELS["flow"],
        to_next=TO_NEXT["flow"],
        to_previous=TO_PREVIOUS["flow"],
    ),
    # 1 where a pixel is not visible in the next frame, then in the previous one.
    "occlusion": Kind(
        ("occlusion_forward", "occlusion_backward"),
        2,
        np.bool_,
        "HW",
        to_next=TO_NEXT["occlusion"],
        to_previous=TO_PREVIOUS["occlusion"],
    ),
    # Motion vectors in pixels to the previous frame, as renderers write them, but with y down,
    # unlike Blender.
    "motion": Kind(
        ("flow_backward",), 2, vectors=VECTOR_CHANNELS["motion"], to_previous=TO_PREVIOUS["motion"]
    ),
    # Distance along the optical axis, in scene units.
    "depth": Kind(("depth",), 1, axes="HW"),
    # Unit vectors in camera coordinates: x right, y down, z forward.
    "normals": Kind(("normals",), 3, vectors=VECTOR_CHANNELS["normals"]),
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


def behaviour(name: str) -> Kind:
    """Return a kind that says how the prior with this keyword is flipped and played backwards.

    A keyword that is not in `KINDS` stands for plain planes, without vectors or a direction in
    time. Use `of_network` or `of_store` for their number of channels.
    """
    return KINDS.get(name) or Kind((OWN,), channels=0, axes="CHW")


def own_kind(name: str, channels: int, stride: int) -> Kind:
    """Return the kind of a user's own prior that a network takes under the keyword `name`.

    Under the keyword of one of our kinds, such as `flow`, it is flipped and reversed like that kind.

    Raises:
        VSRError: that kind has vectors or a direction in time, and another number of channels.
    """
    known = behaviour(name)
    if (known.vectors or known.to_previous) and channels != known.channels:
        raise VSRError(
            f"a prior with the keyword {name!r} has {known.channels} channels, not {channels}: "
            "give it those channels, or use another keyword."
        )
    return Kind(
        (OWN,),
        channels,
        axes="CHW",
        vectors=known.vectors,
        to_next=known.to_next,
        to_previous=known.to_previous,
        stride=stride,
    )


def of_network(network: Network) -> dict[str, Kind]:
    """Return the kind of each prior that a network takes, by keyword.

    Raises:
        VSRError: a keyword is not in `KINDS`, and the network does not state its shape.
    """
    found = {}
    for name in network.priors:
        if shape := network.prior_shapes.get(name):
            found[name] = own_kind(name, shape["channels"], network.prior_stride(name))
        elif name in KINDS:
            found[name] = KINDS[name]
        else:
            raise VSRError(
                f"{unknown('kind of prior', name, KINDS)} For a prior of your own, state its "
                f"shape, as in `{name}: {{channels: 16, stride: 1}}`; see docs/own-code.md."
            )
    return found


def of_store(name: str, store: Store, clip: str) -> Kind:
    """Return the kind with which to read a stored clip for a network's keyword `name`.

    Raises:
        VSRError: the store does not hold a user's own prior, and `name` is not in `KINDS`.
    """
    model = store.clip(clip).attributes.parameters
    if OWN in store.columns(clip):
        channels = len(store.frame(clip, 0, OWN))
        return own_kind(name, channels, model.get("stride", 1))
    if name not in KINDS:
        raise VSRError(
            f"{store.path} has no {name!r}, which only a prior with `backend: own` can compute: "
            "choose such a prior."
        )
    return KINDS[name]


def check_fits(network: Network, name: str, given: Kind, source: str) -> None:
    """Check that a prior has the channels and stride that a network takes under a keyword.

    `source` names the prior in the message.

    Raises:
        VSRError: they differ.
    """
    taken = of_network(network)[name]
    if (given.channels, given.stride) != (taken.channels, taken.stride):
        raise VSRError(
            f"{source} has {given.channels} channels at stride {given.stride}, but {network.name} "
            f"takes {name!r} with {taken.channels} channels at stride {taken.stride}: change the "
            "prior, or the shape that the network states."
        )


def check_crop(crop: int, stride: int) -> None:
    """Check that crops with a side of `crop` LR pixels cover whole values of a prior.

    Raises:
        VSRError: they do not, so a flipped prior would be shifted against its frames.
    """
    if crop % stride:
        raise VSRError(
            f"`crop` is {crop}, but the prior has a stride of {stride}: set `crop` to a multiple "
            f"of {stride}, such as {-(-crop // stride) * stride}."
        )


def planes(kind: Kind, frame: Frame, rows: slice = WHOLE, columns: slice = WHOLE) -> np.ndarray:
    """Convert one frame's prior from store columns to the channels that a network takes.

    Args:
        frame: arrays by column name; columns of other kinds are ignored.
        rows, columns: the crop, in the prior's own rows and columns.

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


def has_masks(store: Store, clips: Iterable[str]) -> bool:
    """Whether any frame of these clips has a mask, in a store for the keyword `masks`."""
    for clip in clips:
        (column,) = of_store("masks", store, clip).columns
        if any(masks.any() for masks in store.frames(clip, column)):
            return True
    return False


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
        name: the prior's keyword.
        clip: (N, T, channels, h, w).

    Returns:
        (N, 2T, channels, h, w).

    Raises:
        VSRError: the kind relates frames only to the previous one.
    """
    kind = behaviour(name)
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
        # These differ between rendered clips, and between the devices that compute a prior.
        own = "crop", "precision"
        return {key: value for key, value in clip.attributes.parameters.items() if key not in own}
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
