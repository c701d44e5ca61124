"""A prior that a user's function or class computes; see docs/own-code.md.

Its store has the column `kinds.OWN`: (C, h / stride, w / stride) for each frame, rounded up.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Iterator
from itertools import islice

import numpy as np
import torch
from torch import Tensor

from models import Network
from models.common.registry import pad_frames
from pipelines import networks, params, weights
from pipelines.clips.levels import to_tensor
from pipelines.clips.store import Frame, Store
from pipelines.own_code import Piece
from pipelines.own_code.pool import PiecePool
from pipelines.priors import assignment, kinds
from pipelines.priors.worker import PriorWorker
from pipelines.support.errors import VSRError
from pipelines.support.machine.memory import if_out_of_memory

_TRIAL_SHAPE = (3, 48, 64, 3)
"""The (T, H, W, 3) of the random clip on which `check` tries a prior."""


class Own(PriorWorker):
    """A worker that computes a user's prior of clips. It loads the code once.

    Args:
        model: the prior's entry in params.yaml.
        device: where the code runs, e.g. `cpu` or `cuda`.
    """

    def __init__(self, model: params.OwnPrior, device: str) -> None:
        super().__init__(weights.provenance(model))
        self._model = model
        self._pieces = PiecePool(model, "the prior", device)

    def stream(
        self, frames: Iterable[np.ndarray], size: tuple[int, int], channels: int | None = None
    ) -> Iterator[Frame]:
        """Yield the prior of each frame of one clip, as the columns of its store.

        Args:
            frames: (H, W, 3) uint8 RGB.
            size: (H, W).
            channels: the number of channels that the code must return; None for any.

        Raises:
            VSRError: the code fails, or returns another shape or values that are not finite.
        """
        frames = iter(frames)
        group = list(islice(frames, self._model.frames_per_call))
        if not group:
            return
        with self._pieces.borrow() as piece:
            piece.reset(_seed_of(group[0]))
            while group:
                planes = self._compute(piece, group, channels)
                channels = planes.shape[1]  # all frames of the clip must agree
                yield from ({kinds.OWN: each} for each in planes)
                group = list(islice(frames, self._model.frames_per_call))

    def _compute(self, piece: Piece, frames: list[np.ndarray], channels: int | None) -> np.ndarray:
        """Call the code once on some frames, and return (T, C, H / stride, W / stride)."""
        stride = self._model.stride
        rgb = to_tensor(frames)
        height, width = rgb.shape[-2:]
        if height % stride or width % stride:
            rgb = pad_frames(rgb, -height % stride, -width % stride)
        if self._model.takes == "clip":
            rgb = rgb[None]
        with if_out_of_memory(
            f"the prior runs out of memory on {len(frames)} frames of {width}x{height}: lower its "
            "`batch` in params.yaml, or use a device with more memory."
        ):
            result = piece(rgb)
        size = (rgb.shape[-2] // stride, rgb.shape[-1] // stride)
        if isinstance(result, Tensor) and result.ndim == rgb.ndim and result.shape[-2:] != size:
            raise piece.wrong_result(
                f"a tensor of shape {tuple(result.shape)} instead of {(*result.shape[:-2], *size)}",
                f"its frames were {tuple(rgb.shape)}, so correct the code or the prior's `stride`",
            )
        if isinstance(result, Tensor) and result.dtype == torch.bool:
            result = result.half()
        planes = piece.tensor(result, (*rgb.shape[:-3], channels or "C", *size))
        dtype = torch.float16 if planes.dtype == torch.float16 else torch.float32
        # A copy, since the code may return a buffer that its next call overwrites.
        stored = planes.detach().to("cpu", dtype, memory_format=torch.contiguous_format, copy=True)
        return stored.flatten(0, -4).numpy()


def _seed_of(frame: np.ndarray) -> int:
    """The seed of a clip, from its first frame. A stage and `vsr restore` thus draw the same."""
    digest = hashlib.sha256(frame.tobytes()).digest()
    return int.from_bytes(digest[:8])


def channels_for(network: Network, keyword: str, name: str, model: params.OwnPrior) -> int:
    """Return the number of channels that the prior `name` needs, to fill a keyword of a network.

    Raises:
        VSRError: the network takes that keyword at another stride.
    """
    kind = kinds.of_network(network)[keyword]
    if kind.stride != model.stride:
        raise VSRError(
            f"{network.name} takes {keyword!r} at stride {kind.stride}, but {name} has stride "
            f"{model.stride}: give both the same `stride`."
        )
    return kind.channels


def check(loaded: params.Params, name: str, device: str) -> None:
    """Compute a prior of a short random clip, and check it against each method that uses it.

    Raises:
        VSRError: the code fails, or its result does not fit a network or a training's crops.
    """
    model = loaded.priors[name]
    assert isinstance(model, params.OwnPrior)
    worker = Own(model, device)
    clip = np.random.default_rng(0).integers(0, 256, _TRIAL_SHAPE, np.uint8)
    tried = set()
    for method, entry in loaded.networks_tested.items():
        if name not in entry.prior_names:
            continue
        profile = loaded.methods[entry.method][entry.profile]
        try:
            with torch.device("meta"):  # without memory for parameters
                network = networks.create(entry.method, **profile.arguments)
            assigned = assignment.assign(loaded, entry.prior_names, entry.method, network.priors)
            (keyword,) = (each for each in assigned if assigned[each] == name)
            channels = channels_for(network, keyword, name, model)
            if method in loaded.experiments and profile.training:
                kinds.check_crop(profile.training.crop, model.stride)
            if channels not in tried:
                tried.add(channels)
                list(worker.stream(clip, clip.shape[1:3], channels))
        except VSRError as error:
            raise VSRError(f"for the method {method}, {error}") from error


def summary(store: Store) -> dict[str, float]:
    """Describe a store by the first frame of each clip; empty if it has no clips.

    The result has the number of `channels`, and the `mean` and standard deviation (`std`) of the
    values, averaged over those frames.
    """
    means = []
    deviations = []
    for clip in store.names():
        planes = store.frame(clip, 0, kinds.OWN)
        means.append(planes.mean(dtype=np.float64))
        deviations.append(planes.std(dtype=np.float64))
    if not means:
        return {}
    return {
        "channels": len(planes),
        "mean": float(np.mean(means)),
        "std": float(np.mean(deviations)),
    }
