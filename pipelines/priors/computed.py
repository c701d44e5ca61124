"""Computes priors of any kind, for clips of a store and for footage."""

from __future__ import annotations

import itertools
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import partial

import numpy as np

from pipelines import params
from pipelines.clips.store import Frame
from pipelines.priors import flows, kinds, masks, own_prior

Model = params.MaskModel | params.FlowModel | params.OwnPrior


def kind_of(model: Model | params.GivenPrior) -> str:
    """Return the kind of an entry of `priors`: `masks`, `flow`, `own` or `given`."""
    if isinstance(model, params.GivenPrior):
        return params.GIVEN
    if isinstance(model, params.OwnPrior):
        return kinds.OWN
    return "masks" if isinstance(model, params.MaskModel) else "flow"


def worker(model: Model, device: str) -> masks.Masks | flows.Flows | own_prior.Own:
    """Create the worker that computes a model's prior, on a device such as `cpu` or `cuda`.

    Raises:
        VSRError: the weights of the model cannot be used.
    """
    if isinstance(model, params.OwnPrior):
        return own_prior.Own(model, device)
    if isinstance(model, params.MaskModel):
        return masks.Masks(model, device)
    return flows.Flows(model, device)


def with_priors(
    worker: masks.Masks | flows.Flows,
    names: Sequence[str],
    frames: Iterable[np.ndarray],
    size: tuple[int, int],
) -> tuple[Iterator[np.ndarray], Mapping[str, Iterator[np.ndarray]]]:
    """Compute priors on the fly while frames are read, with the values that a store would give.

    Args:
        worker: the result of `worker`.
        names: the kinds of priors.
        frames: (H, W, 3) uint8 RGB, read once.
        size: (H, W).

    Returns:
        The frames again, and for each kind an iterator over its per-frame network inputs (see
        `kinds.planes`).
    """
    frames, input_frames = itertools.tee(frames)
    computed = worker.stream(input_frames, size)
    if isinstance(worker, masks.Masks):
        computed = masks.warn_if_none(computed)
    return frames, by_kind(map(_as_stored, computed), names)


def with_own_prior(
    worker: own_prior.Own,
    keyword: str,
    channels: int,
    frames: Iterable[np.ndarray],
    size: tuple[int, int],
) -> tuple[Iterator[np.ndarray], Mapping[str, Iterator[np.ndarray]]]:
    """Like `with_priors`, for a user's own prior that a network takes with these channels."""
    frames, input_frames = itertools.tee(frames)
    computed = worker.stream(input_frames, size, channels)
    return frames, {keyword: (frame[kinds.OWN].astype(np.float32) for frame in computed)}


def by_kind(frames: Iterable[Frame], names: Sequence[str]) -> dict[str, Iterator[np.ndarray]]:
    """Split the store columns of frames into an iterator of network inputs for each kind."""
    computed = itertools.tee(frames, len(names))
    return {
        name: map(partial(kinds.planes, kinds.get(name)), columns)
        for name, columns in zip(names, computed, strict=True)
    }


def _as_stored(frame: Frame) -> Frame:
    """Quantise a frame's flow columns to the fixed steps in which a store keeps them."""
    steps = flows.SCALES
    return {
        name: np.rint(array / steps[name]).astype(np.float32) * np.float32(steps[name])
        if name in steps
        else array
        for name, array in frame.items()
    }
