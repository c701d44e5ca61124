"""Optical flow by dense inverse search (DIS), which needs no training.

Source: Kroeger et al., "Fast Optical Flow using Dense Inverse Search", ECCV 2016, as implemented by
OpenCV.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from threading import Lock, local

import cv2
import numpy as np
import torch
from torch import Tensor, nn
from torch.nn import functional as F

from models.common.blocks import to_luma
from models.common.resize import imresize
from models.common.warp import invert
from models.native import routine

PRESETS = {
    "ultrafast": cv2.DISOPTICAL_FLOW_PRESET_ULTRAFAST,
    "fast": cv2.DISOPTICAL_FLOW_PRESET_FAST,
    "medium": cv2.DISOPTICAL_FLOW_PRESET_MEDIUM,
}

PATCH = 8
"""Side in pixels of the patches that are searched."""

ENLARGE = 2
"""Factor by which networks upscale LR frames for the search."""

_of_thread = local()
_counting = Lock()
_thread_counts: list[int] = []
"""OpenCV's thread count before each running search. The first is the program's own."""


class DenseInverseSearch(nn.Module):
    """Flow between LR frames, on the CPU and without gradients.

    Stands in for a SPyNet where there is no time to train one.

    Args:
        one_way: search only towards the previous frame, and invert that flow, in half the time.
    """

    def __init__(self, one_way: bool = False) -> None:
        super().__init__()
        self.one_way = one_way

    def forward(self, clip: Tensor) -> tuple[Tensor, Tensor]:
        """Flow from every frame of a clip to the next one, and back from there.

        Args:
            clip: (N, T, 3, H, W) RGB in [0, 1], with T at least 2.

        Returns:
            (N, T-1, 2, H, W) each, in pixels, (right, down).
        """
        if clip.is_meta:  # costs are counted from shapes alone
            empty = clip.new_empty(len(clip), clip.shape[1] - 1, 2, *clip.shape[-2:])
            return empty, empty
        height, width = clip.shape[-2:]
        # All of it runs on the host, so that the flow is the same whatever the clip's device.
        grey = F.pad(
            to_luma(clip.detach().cpu().float(), 255).squeeze(2),
            (0, max(0, PATCH - width), 0, max(0, PATCH - height)),
            mode="replicate",
        )
        flows = [
            _search_pairs(_levels(imresize(frames, ENLARGE)), _sparse_flow, self.one_way)
            for frames in grey
        ]
        to_next, to_previous = torch.stack(flows, dim=1)[..., :height, :width].to(clip)
        return to_next, to_previous


def search(frames: Tensor, preset: str) -> tuple[Tensor, Tensor]:
    """Flow from every frame to the next one, and back from there.

    Args:
        frames: (T, 3, H, W) RGB in [0, 255], at least two of 12x8 pixels; rounded to 8 bits.
        preset: one of `PRESETS`.

    Returns:
        (T-1, 2, H, W) each, float32 in pixels, (right, down), on the CPU.
    """

    def flow(first: np.ndarray, second: np.ndarray) -> np.ndarray:
        return _calc(_create(preset), first, second)

    grey = np.stack(
        [cv2.cvtColor(cv2.merge([*_levels(frame)]), cv2.COLOR_RGB2GRAY) for frame in frames]
    )
    forward, backward = _search_pairs(grey, flow)
    return forward, backward


def _sparse_flow(first: np.ndarray, second: np.ndarray) -> np.ndarray:
    """Estimate the flow of LR frames from upscaled ones, with a cheaper search than the preset's.

    It has a quarter of the patches and about half of the iterations. Networks restore just as well
    with that (docs/priors.md).
    """
    flow = _calc(_sparse_searcher(), first, second)
    return (
        cv2.resize(flow, None, fx=1 / ENLARGE, fy=1 / ENLARGE, interpolation=cv2.INTER_AREA)
        / ENLARGE
    )


def _sparse_searcher() -> cv2.DISOpticalFlow:
    """The calling thread's searcher, which keeps its buffers from one pair to the next."""
    if not hasattr(_of_thread, "searcher"):
        searcher = _of_thread.searcher = _create("medium")
        searcher.setFinestScale(0)
        searcher.setPatchStride(6)
        searcher.setGradientDescentIterations(12)
        searcher.setVariationalRefinementIterations(3)
    return _of_thread.searcher


def _search_pairs(
    frames: np.ndarray, flow: Callable[[np.ndarray, np.ndarray], np.ndarray], one_way: bool = False
) -> Tensor:
    """Forward and backward flow, (2, T-1, 2, h, w), of grey frames (T, H, W).

    The threads share the pairs.
    """
    earlier, later = [*frames[:-1]], [*frames[1:]]
    pairs = (later, earlier) if one_way else (earlier + later, later + earlier)
    with _one_opencv_thread(), ThreadPoolExecutor(routine.threads()) as threads:
        flows = [torch.from_numpy(found).permute(2, 0, 1) for found in threads.map(flow, *pairs)]
    if one_way:
        flows = [invert(back[None])[0] for back in flows] + flows
    return torch.stack(flows).unflatten(0, (2, -1))


@contextmanager
def _one_opencv_thread() -> Iterator[None]:
    """Keep OpenCV on one thread while any search runs, for the same bytes on every machine."""
    with _counting:
        _thread_counts.append(cv2.getNumThreads())
        if _thread_counts[-1] != 1:
            cv2.setNumThreads(1)
    try:
        yield
    finally:
        with _counting:
            if (before := _thread_counts.pop()) != 1:
                cv2.setNumThreads(before)


def _create(preset: str) -> cv2.DISOpticalFlow:
    return cv2.DISOpticalFlow.create(PRESETS[preset])


def _calc(searcher: cv2.DISOpticalFlow, first: np.ndarray, second: np.ndarray) -> np.ndarray:
    return searcher.calc(first, second, None)  # type: ignore[call-overload]  # its stub does not allow for no initial flow


def _levels(planes: Tensor) -> np.ndarray:
    return planes.round().clamp(0, 255).byte().cpu().numpy()
