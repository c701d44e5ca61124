"""Adds side information to the frames of a clip, as further columns of its store."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

import numpy as np

from pipelines.clips.corpora.source_clips import SideFiles
from pipelines.clips.side import formats
from pipelines.clips.store import Frame
from pipelines.params.priors import MAX_MASKS
from pipelines.support.errors import VSRError

MASKS = "masks"


def column_of(side: str) -> str:
    """The column of a side in `data/truth`. The prefix keeps it apart from exact flow and buffers."""
    return f"side_{side}"


def with_side(
    frames: Iterable[Frame], side: str, arrays: Iterable[np.ndarray], origin: str
) -> Iterator[Frame]:
    """Yield the frames of a clip, each with one of the `arrays` in the column of a side.

    Args:
        arrays: (H, W), or with channels first or last. Masks are a map of labels (H, W), in which 0
            is the background, or (K, H, W). They are stored as (K, H, W) bool.
        origin: says in messages where the arrays come from.

    Raises:
        VSRError: there are more or fewer arrays than frames, or they differ in shape or type.
    """
    remaining = iter(arrays)
    first = None
    count = 0
    for frame in frames:
        given = next(remaining, None)
        if given is None:
            raise VSRError(
                f"{origin} has {side} for only {count} frames, and the clip has more: supply one "
                "array for each frame."
            )
        array = _storable(given, side, origin)
        if first is None:
            first = array
        if side != MASKS and (array.shape, array.dtype) != (first.shape, first.dtype):
            raise VSRError(
                f"{origin} has {side} of {array.shape} {array.dtype} for frame {count}, and of "
                f"{first.shape} {first.dtype} for frame 0: save all frames alike."
            )
        count += 1
        yield {**frame, column_of(side): array}
    if surplus := sum(1 for _ in remaining):
        raise VSRError(
            f"{origin} has {side} for {count + surplus} frames, and the clip has {count}: supply "
            "one array for each frame."
        )


def _storable(array: np.ndarray, side: str, origin: str) -> np.ndarray:
    """Check one frame's array, and convert it to a type that a store keeps."""
    if array.dtype.kind not in "buif" or array.ndim not in (2, 3):
        raise VSRError(
            f"{origin} has {side} of {array.shape} {array.dtype} for a frame: supply numbers in the "
            "shape (H, W), (H, W, C) or (C, H, W)."
        )
    if side == MASKS:
        return _as_masks(array, origin)
    if array.dtype.kind == "f" and array.dtype.itemsize > 4:  # networks get float32
        with np.errstate(over="ignore"):
            return array.astype(np.float32)
    return array.astype(array.dtype.newbyteorder("="))


def _as_masks(array: np.ndarray, origin: str) -> np.ndarray:
    labels = np.unique(array[array != 0]) if array.ndim == 2 else None
    count = len(array if labels is None else labels)
    if count > MAX_MASKS:
        raise VSRError(
            f"{origin} has {count} masks for a frame, and networks take {MAX_MASKS}: supply "
            "fewer, as one label per pixel or as an array (K, H, W)."
        )
    return as_boolean(array) if labels is None else np.equal(array, labels[:, None, None])


def as_boolean(array: np.ndarray) -> np.ndarray:
    """Threshold an array at half its maximum, which suits 0 and 1 as well as 0 and 255."""
    return np.greater(array, array.max(initial=0) / 2)


def read(files: SideFiles) -> Iterator[np.ndarray]:
    """Yield the array of each frame from a clip's files.

    Raises:
        VSRError: a file cannot be read, or the masks of a frame differ in size.
    """

    def load(name: str) -> np.ndarray:
        return formats.decode(files.place.read(name), str(files.place / name))

    if files.layout == "clip":
        (name,) = files.names
        whole = load(name)
        yield from whole if whole.ndim > 2 else [whole]
        return
    if files.layout == "mask":
        for names in files.by_frame:
            yield _stack_masks([load(name) for name in names], files)
        return
    for names in files.by_frame:
        if not names:  # there is no frame for this direction to refer to
            yield np.zeros_like(load(files.names[0]))
        elif files.side == MASKS and names[0].lower().endswith(".png"):
            yield _labels(load(names[0]))
        else:
            yield load(names[0])


def _labels(image: np.ndarray) -> np.ndarray:
    """Number the colours of an image, (H, W). Black is 0."""
    if image.ndim == 2:
        return image
    red, green, blue = np.moveaxis(image[..., :3].astype(np.int64), -1, 0)
    labels: np.ndarray = red << 32 | green << 16 | blue
    return labels


def _stack_masks(images: list[np.ndarray], files: SideFiles) -> np.ndarray:
    """Stack one frame's images of single masks to (K, H, W) bool."""
    masks = [as_boolean(image if image.ndim == 2 else image[..., :3].max(-1)) for image in images]
    if len({mask.shape for mask in masks}) > 1:
        raise VSRError(f"{files} has masks of several sizes for one frame: save all at one size.")
    return np.stack(masks) if masks else np.zeros((0, 0, 0), bool)
