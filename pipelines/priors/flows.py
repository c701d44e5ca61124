"""Optical flow between neighbouring frames as a prior, by RAFT or dense inverse search.

Columns of the store, at the resolution of the frames. Flow is in pixels, channel 0 = dx:

==================== ====================== ========================================================
`flow_forward`       (H, W, 2) scaled int16 from frame t to t + 1; zero for the last frame
`flow_backward`      (H, W, 2) scaled int16 from frame t to t - 1; zero for the first frame
`occlusion_forward`  (H, W) bool            not visible in frame t + 1; all true for the last frame
`occlusion_backward` (H, W) bool            not visible in frame t - 1; all true for the first frame
==================== ====================== ========================================================
"""

from __future__ import annotations

import logging
import sys
from collections.abc import Callable, Iterable, Iterator
from itertools import islice

import numpy as np
import torch
import torch.nn.functional as F
from torch import Tensor

from models.common import dis
from models.common.resize import imresize
from models.common.warp import flow_warp
from pipelines import params, weights
from pipelines.clips.store import Clip, Frame, Store
from pipelines.priors.feeding import computed_on
from pipelines.priors.precision import HalfPrecision
from pipelines.priors.worker import PriorWorker
from pipelines.support.errors import VSRError
from pipelines.support.machine.cuda import without_tf32
from pipelines.support.machine.memory import is_out_of_gpu_memory
from pipelines.support.machine.uploads import gpu_module

log = logging.getLogger(__name__)

Model = params.Raft | params.Dis

SCALES = {"flow_forward": 1 / 64, "flow_backward": 1 / 64}
"""Flow is stored in steps of 1/64 px, with an error of up to 1/128 px and a range of ±511 px."""


Estimator = Callable[[Tensor], tuple[Tensor, Tensor]]
"""Estimates flow between neighbouring frames in both directions.

Takes P + 1 frames (P + 1, 3, H, W), float32 in 8-bit levels. Returns the flow from each of the
first P frames to the next one, and from each of the last P frames to the previous one, (P, 2, H, W)
float32 in pixels each.
"""


class Flows(PriorWorker):
    """A worker that computes the optical flow and occlusion of clips.

    It loads its weights once and keeps at most two batches of frames in memory.

    Args:
        model: the flow model.
        device: where its network runs, e.g. `cpu` or `cuda`.
        exact: RAFT computes in float32 on a GPU too.
    """

    def __init__(self, model: Model, device: str, exact: bool = False) -> None:
        super().__init__(weights.provenance(model))
        self._model, self._device = model, device
        self._fitting = sys.maxsize
        """The most pairs at a time that the device is not known to lack the memory for."""
        self._estimator: Estimator
        if isinstance(model, params.Raft):
            from pipelines.priors import raft  # imports torchvision, which DIS does not need

            self._estimator, self._batch = raft.estimator(model, device), model.batch
        else:
            self._estimator, self._batch, exact = _dis(model), 1, True
        self.precision: HalfPrecision = HalfPrecision(device, exact)

    def _pairs(self, size: tuple[int, int]) -> int:
        """How many pairs of frames of `size` (H, W) are estimated at a time."""
        if isinstance(self._model, params.Dis) or gpu_module(torch.device(self._device)) is None:
            return self._batch
        from pipelines.priors import raft

        return min(raft.pairs_on_gpu(self._model, size), self._fitting)

    @torch.inference_mode()
    @without_tf32()
    def _estimate(self, frames: Tensor) -> tuple[Tensor, Tensor]:
        """Estimate the forward and backward flow between frames (P + 1, H, W, 3) uint8.

        If a GPU lacks the memory, it takes fewer pairs at a time, down to the model's `batch`.
        """
        pairs = len(frames) - 1
        if pairs <= self._fitting:
            try:
                return self._estimate_at_once(frames)
            except VSRError as error:
                if pairs <= self._batch or not is_out_of_gpu_memory(error):
                    raise
            self._fitting = max(self._batch, pairs // 2)
            log.warning(f"{self._device} lacks the memory for {pairs} pairs: RAFT takes fewer")
        step = self._fitting
        parts = [self._estimate(frames[at : at + step + 1]) for at in range(0, pairs, step)]
        forward, backward = map(torch.cat, zip(*parts, strict=True))
        return forward, backward

    def _estimate_at_once(self, frames: Tensor) -> tuple[Tensor, Tensor]:
        """Upscale frames by the model's `enlarge`, estimate their flow, and scale that back."""
        enlarge = self._model.enlarge
        x = frames.permute(0, 3, 1, 2).float().contiguous()
        with self.precision.autocast():
            forward, backward = self._estimator(x if enlarge == 1 else imresize(x, enlarge))
        if enlarge == 1:
            return forward, backward
        return F.avg_pool2d(forward, enlarge) / enlarge, F.avg_pool2d(backward, enlarge) / enlarge

    def stream(self, frames: Iterable[np.ndarray], size: tuple[int, int]) -> Iterator[Frame]:
        """Yield each frame's flow and occlusion in both directions, as columns of a store.

        `frames` are (H, W, 3) uint8, all of the size `size`.
        """
        no_neighbour = np.zeros((*size, 2), np.float32), np.ones(size, bool)
        to_previous = no_neighbour
        runs = map(torch.from_numpy, map(np.stack, _overlapping_runs(frames, self._pairs(size))))
        for run, flows in computed_on(self._device, lambda run: (run, self._estimate(run)), runs):
            forward, backward = self._estimate(run) if self.precision.overflowed(flows) else flows
            forward_columns = zip(*_arrays(forward, occluded(forward, backward)), strict=True)
            backward_columns = zip(*_arrays(backward, occluded(backward, forward)), strict=True)
            for to_next, from_next in zip(forward_columns, backward_columns, strict=True):
                yield _frame(to_next, to_previous)
                to_previous = from_next
        yield _frame(no_neighbour, to_previous)


def occluded(flow: Tensor, back: Tensor) -> Tensor:
    """Find pixels that are not visible in the other frame, by forward-backward consistency.

    A pixel p with flow f is occluded if |f + b(p + f)|² > 0.01 (|f|² + |b(p + f)|²) + 0.5, where b
    is the flow back, or if p + f is outside the frame. Source: Sundaram et al., "Dense Point
    Trajectories by GPU-Accelerated Large Displacement Optical Flow", ECCV 2010.

    Args:
        flow: from these frames to the others, (N, 2, H, W) in pixels.
        back: from the others to these, of the same shape.

    Returns:
        (N, H, W) bool.
    """
    height, width = flow.shape[-2:]
    warped_back = flow_warp(back, flow, padding="border")
    gap = (flow + warped_back).square().sum(1)
    bound = 0.01 * (flow.square().sum(1) + warped_back.square().sum(1)) + 0.5
    x = torch.arange(width, device=flow.device) + flow[:, 0]
    y = torch.arange(height, device=flow.device)[:, None] + flow[:, 1]
    outside = (x < -0.5) | (x > width - 0.5) | (y < -0.5) | (y > height - 0.5)
    return (gap > bound) | outside


def summary(store: Store) -> dict[str, float]:
    """Compute statistics of the flow in a store, over all pixels and both directions.

    They are the mean length in pixels (`magnitude`), its 95th percentile, rounded up to the step of
    the store (`magnitude_p95`), the maximum (`magnitude_max`), and the share of occluded pixels
    (`occluded`). A histogram of lengths keeps the memory constant.
    """
    step = SCALES["flow_forward"]
    counts = np.zeros(1 + int(np.hypot(32767, 32767)), np.int64)
    total, longest, occluded_pixels = 0.0, 0.0, 0
    for clip in store.clips.values():
        for index in range(clip.frames):
            for direction in directions(index, clip.frames):
                lengths = np.linalg.norm(
                    store.frame(clip.name, index, f"flow_{direction}"), axis=-1
                ).ravel()
                counts += np.bincount((lengths / step).astype(np.int64), minlength=len(counts))
                total += float(lengths.sum(dtype=np.float64))
                longest = max(longest, float(lengths.max()))
                occluded_pixels += int(
                    store.frame(clip.name, index, f"occlusion_{direction}").sum()
                )
    pixels = int(counts.sum())
    if not pixels:
        return {"magnitude": 0.0, "magnitude_p95": 0.0, "magnitude_max": 0.0, "occluded": 0.0}
    p95 = min(step * (1 + int(np.searchsorted(counts.cumsum(), 0.95 * pixels))), longest)
    return {
        "magnitude": total / pixels,
        "magnitude_p95": p95,
        "magnitude_max": longest,
        "occluded": occluded_pixels / pixels,
    }


def endpoint_error(
    store: Store, truth: Store, scale: float | tuple[float, float], *, visible: bool = False
) -> float:
    """Return the mean endpoint error, in pixels, of estimated flow against ground-truth flow.

    Args:
        store: the flow of HR or LR frames.
        truth: exact flow at HR resolution, with the same names of clips and columns. The exact LR
            flow is its mean over blocks of `scale` x `scale` pixels, divided by `scale`.
        scale: HR size / size of the frames, 1 for HR; one number, or one each for height and width.
        visible: ignore pixels that are partly occluded in the ground truth.

    Raises:
        VSRError: the two cannot be compared, see `why_incomparable`.
    """
    reason = why_incomparable(store, truth, scale)
    if reason is not None:
        raise VSRError(reason)
    scale_y, scale_x = (int(number) for number in _per_axis(scale))
    total, count = 0.0, 0
    for clip in _common(store, truth):
        for index in range(clip.frames):
            for direction in directions(index, clip.frames):
                flow = store.frame(clip.name, index, f"flow_{direction}")
                shape = flow.shape[0], scale_y, flow.shape[1], scale_x
                exact = _blocks(truth.frame(clip.name, index, f"flow_{direction}"), shape).mean(
                    (1, 3)
                )
                distance = np.linalg.norm(flow - exact / (scale_x, scale_y), axis=-1)
                if visible:
                    occlusion = truth.frame(clip.name, index, f"occlusion_{direction}")
                    distance = distance[~_blocks(occlusion, shape).any((1, 3))]
                total += float(distance.sum(dtype=np.float64))
                count += distance.size
    return total / count


def why_incomparable(store: Store, truth: Store, scale: float | tuple[float, float]) -> str | None:
    """Return why flow cannot be compared with ground-truth flow, or None if it can.

    The arguments are those of `endpoint_error`.
    """
    if not all(float(number).is_integer() and number >= 1 for number in _per_axis(scale)):
        shown = (
            " x ".join(f"{number:g}" for number in _per_axis(scale))
            if isinstance(scale, tuple)
            else f"{scale:g}"
        )
        return (
            f"there is no exact flow at scale {shown}: it is averaged over blocks of whole HR "
            "pixels, so use an integer scale."
        )
    scale_y, scale_x = _per_axis(scale)
    shared = _common(store, truth)
    if not shared:
        return (
            f"{store.path} and {truth.path} have no clip in common: use the ground truth of the "
            "same corpus."
        )
    for clip in shared:
        exact = truth.clips[clip.name]
        if exact.frames != clip.frames:
            return (
                f"clip {clip.name!r} has {exact.frames} frames in {truth.path}, but {clip.frames} "
                f"in {store.path}: exact flow is between neighbouring HR frames, so use a recipe "
                "without a temporal step."
            )
        hr, lr = exact.attributes, clip.attributes
        if not (
            0 <= hr.height - lr.height * scale_y < scale_y
            and 0 <= hr.width - lr.width * scale_x < scale_x
        ):
            return (
                f"clip {clip.name!r} of {truth.path} is {hr.width}x{hr.height}, which at scale "
                f"{scale_x:g} does not give {lr.width}x{lr.height}: use the scale of the "
                "degradation."
            )
    return None


def _common(store: Store, truth: Store) -> list[Clip]:
    """Return the clips of `store` that are also in `truth` and have at least two frames."""
    return [clip for clip in store.clips.values() if clip.name in truth.clips and clip.frames > 1]


def _per_axis(scale: float | tuple[float, float]) -> tuple[float, float]:
    return scale if isinstance(scale, tuple) else (scale, scale)


def _blocks(array: np.ndarray, shape: tuple[int, int, int, int]) -> np.ndarray:
    """Split an HR array (H, W, ...) into blocks, (h, scale, w, scale, ...).

    The remainder at the right and bottom is dropped.
    """
    height, down, width, right = shape
    return array[: height * down, : width * right].reshape(*shape, *array.shape[2:])


def directions(index: int, frames: int) -> list[str]:
    """Return the directions (`forward`, `backward`) in which frame `index` has a neighbour."""
    return ["forward"] * (index + 1 < frames) + ["backward"] * (index > 0)


def _overlapping_runs(frames: Iterable[np.ndarray], pairs: int) -> Iterator[list[np.ndarray]]:
    """Split a clip into lists of up to `pairs` + 1 frames that overlap by one frame."""
    source = iter(frames)
    run = list(islice(source, 1))
    while len(run := run[-1:] + list(islice(source, pairs))) > 1:
        yield run


def _arrays(flow: Tensor, occlusion: Tensor) -> tuple[np.ndarray, np.ndarray]:
    """Convert flow (P, 2, H, W) and occlusion (P, H, W) to NumPy, with the flow channels last."""
    return flow.permute(0, 2, 3, 1).contiguous().cpu().numpy(), occlusion.cpu().numpy()


def _frame(
    forward: tuple[np.ndarray, np.ndarray], backward: tuple[np.ndarray, np.ndarray]
) -> Frame:
    return {
        "flow_forward": forward[0],
        "flow_backward": backward[0],
        "occlusion_forward": forward[1],
        "occlusion_backward": backward[1],
    }


def _dis(model: params.Dis) -> Estimator:
    def estimate(frames: Tensor) -> tuple[Tensor, Tensor]:
        height, width = frames.shape[-2:]
        if min(height, width) < 8 or max(height, width) < 12:
            raise VSRError(
                f"frames of {width}x{height} are too small for DIS flow: use frames of at least "
                "12x8."
            )
        return dis.search(frames, model.preset)

    return estimate
