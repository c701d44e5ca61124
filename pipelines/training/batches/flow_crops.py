"""Random crops of neighbouring frames with their exact flow, to train a flow network on."""

from __future__ import annotations

from collections.abc import Iterable

import numpy as np
import torch
from torch import Tensor

from pipelines.clips.levels import to_tensor
from pipelines.clips.store import Clip, Store
from pipelines.priors.kinds import KINDS
from pipelines.support.errors import VSRError
from pipelines.training.batches.batch import Batch, as_tensor, stack
from pipelines.training.batches.clip_sets import clip_set
from pipelines.training.batches.windows import (
    Orientation,
    generator,
)

FLOW_SCALE = 4
"""Flow networks train on frames downscaled by this factor, as VSR methods run them on LR frames."""


class FlowCrops:
    """Crops of two neighbouring frames with the exact flow between them.

    Args:
        hr: store with the column `rgb`.
        truth: store of the same clips with `flow_forward`, `flow_backward` (H, W, 2) in pixels and
            `occlusion_forward`, `occlusion_backward` (H, W).
        split, seed: as `PairCrops`.
        crop: side of the crop in pixels, after downscaling frames by `FLOW_SCALE`, or by a half or
            a quarter of that factor if a clip is too small.

    Raises:
        VSRError: the corpus has no exact flow, or as `clip_set`.
    """

    def __init__(self, hr: Store, truth: Store, *, split: str, crop: int, seed: int) -> None:
        self._hr, self._truth, self._crop, self._seed = hr, truth, crop, seed
        with_flow = {clip.name for clip in flow_clips(hr, truth, split)}
        self.clip_set = clip_set(hr, split, crop, 2)
        self._clips = [clip for clip in self.clip_set.clips if clip.name in with_flow]
        if not self._clips:
            raise VSRError(
                f"no {split} clip of {hr.path} with exact flow fits `crop` {crop}: lower it, or "
                "add larger clips."
            )
        smallest = min(min(clip.attributes.height, clip.attributes.width) for clip in self._clips)
        self._scale = next(
            scale for scale in (FLOW_SCALE, FLOW_SCALE // 2, 1) if crop * scale <= smallest
        )

    def sample(self, step: int, index: int) -> Batch:
        """Return sample `index` of the global batch of `step`: two cropped frames and their flow.

        Returns:
            `ref` and `supp` (3, h, w) float32 RGB in [0, 1], `flow` (2, h, w) with ref(p) ~ supp(p
            + flow(p)), and `visible` (1, h, w), the share of each pixel of ref that is visible in
            the crop of supp.
        """
        rng = generator(self._seed, step, index)
        clip = self._clips[int(rng.integers(0, len(self._clips)))]
        first = int(rng.integers(0, clip.frames - 1))
        forward = bool(rng.integers(0, 2))
        scale, side = self._scale, self._crop * self._scale
        top, left = (
            int(rng.integers(0, length - side + 1))
            for length in (clip.attributes.height, clip.attributes.width)
        )
        orientation = Orientation.draw(rng)
        pair = flow_pair(self._hr, self._truth, clip.name, first, forward)
        first_frame, second_frame, vectors, unoccluded = (
            array[top : top + side, left : left + side] for array in pair
        )
        ref, supp, visible = (
            reduce(to_tensor(orientation.turn(image)), scale)
            for image in (first_frame, second_frame, unoccluded)
        )
        turned = orientation.turn_prior(KINDS["motion"], np.moveaxis(vectors, -1, 0))
        flow = reduce(as_tensor(turned), scale) / scale
        return {"ref": ref, "supp": supp, "flow": flow, "visible": visible * _lands_inside(flow)}

    def batch(self, step: int, indices: Iterable[int]) -> Batch:
        """Return the samples `indices` of the global batch of `step`, stacked to (N, C, h, w)."""
        return stack(self.sample(step, index) for index in indices)


def flow_clips(hr: Store, truth: Store, split: str) -> list[Clip]:
    """Return the clips of a split that have exact flow.

    Raises:
        VSRError: no clip of the split has exact flow.
    """
    if not truth.clips:
        raise VSRError(
            f"{truth.path} holds no exact flow: train the flow network on a corpus that has it, "
            "such as parallax, or use published weights."
        )
    clips = [clip for clip in hr.split(split) if clip.name in truth.clips]
    if not clips:
        raise VSRError(
            f"{truth.path} has none of the {split} clips of {hr.path}: ingest the corpus again."
        )
    return clips


def flow_pair(
    hr: Store, truth: Store, clip: str, first: int, forward: bool
) -> tuple[np.ndarray, np.ndarray, np.ndarray, np.ndarray]:
    """Read two neighbouring frames of a clip, with their exact flow and visibility mask.

    Args:
        first: index of the earlier frame.
        forward: whether the reference is the earlier frame, with flow to the later one.

    Returns:
        ref, supp (H, W, 3) uint8, flow (H, W, 2) float32 in pixels with ref(p) ~ supp(p + flow(p)),
        visible (H, W, 1) float32, 0 where a pixel of ref is occluded in supp.
    """
    ref, supp, direction = (
        (first, first + 1, "forward") if forward else (first + 1, first, "backward")
    )
    flow = truth.frame(clip, ref, f"flow_{direction}").astype(np.float32)
    hidden = truth.frame(clip, ref, f"occlusion_{direction}")
    visible = 1.0 - hidden.reshape(*flow.shape[:2], 1).astype(np.float32)
    return hr.frame(clip, ref), hr.frame(clip, supp), flow, visible


def reduce(image: Tensor, scale: int) -> Tensor:
    """Downscale an image (C, H, W) by an integer factor, averaging `scale` x `scale` blocks."""
    return torch.nn.functional.avg_pool2d(image, scale) if scale > 1 else image


def _lands_inside(flow: Tensor) -> Tensor:
    """Return a mask (1, H, W): 1 where the flow (2, H, W) ends inside the frame, else 0.

    Inside means between the outermost pixel centres.
    """
    height, width = flow.shape[-2:]
    x = flow[0] + torch.arange(width)
    y = flow[1] + torch.arange(height)[:, None]
    return ((x >= 0) & (x <= width - 1) & (y >= 0) & (y <= height - 1)).float()[None]
