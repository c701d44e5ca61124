"""SAM and RAFT on a GPU, beside their plain forms.

The published sizes get random weights, which is enough for times. What float16 changes is measured
with the real weights of SAM 2.1 tiny and RAFT-small, on real frames.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple
from unittest import mock

import cv2
import numpy as np
import torch
from torchvision.models import optical_flow

from pipelines import params, weights
from pipelines.params.prior_presets import PRESETS
from pipelines.priors import masks, precision, sam
from pipelines.priors.flows import Flows

VIT_H = {
    "hidden_size": 1280,
    "num_hidden_layers": 32,
    "num_attention_heads": 16,
    "global_attn_indexes": [7, 15, 23, 31],
    "initializer_range": 0.02,
}
TORCHVISION_BATCH = 8

Frames = Sequence[np.ndarray]


class Compared(NamedTuple):
    """The seconds per frame of the plain form and of ours, and how their results compare."""

    plain: float
    ours: float
    agreement: float


def resized(frames: Frames, width: int, height: int) -> list[np.ndarray]:
    """Return frames (H, W, 3) at another size."""
    return [cv2.resize(each, (width, height), interpolation=cv2.INTER_AREA) for each in frames]


def timed[T](work: Callable[[], T], frames: int) -> tuple[float, T]:
    """Return the seconds per frame of the second call, and its result, which is on the host."""
    work()
    began = time.perf_counter()
    result = work()
    return (time.perf_counter() - began) / frames, result


@contextmanager
def plain_sam() -> Iterator[None]:
    """SAM that is loaded in the block works as in release 0.11: in float32 and small batches."""
    with (
        mock.patch.object(precision, "has_fast_half", return_value=False),
        mock.patch.multiple(sam, PIXELS_ON_GPU=2 * 1024**2, MAX_FRAMES=8, POINTS_ON_GPU=1),
    ):
        yield


def overlap(expected: Sequence[np.ndarray], found: Sequence[np.ndarray]) -> float:
    """The mean IoU of each mask with its best match in the same frame, in both directions.

    Each frame has masks (K, H, W). A mask that only one side has lowers the mean. NaN without masks.
    """
    best = []
    for ones, others in (*zip(expected, found, strict=True), *zip(found, expected, strict=True)):
        for mask in ones:
            best.append(((mask & others).sum((1, 2)) / (mask | others).sum((1, 2))).max(initial=0))
    return float(np.mean(best)) if best else np.nan


def compare_sam(model: params.Sam, frames: Frames, device: str) -> Compared:
    """Segment frames in both forms; `agreement` is the `overlap` of the masks."""

    def segment(segmenter: sam.Segmenter) -> tuple[float, list[np.ndarray]]:
        def work() -> list[np.ndarray]:
            return [masks.largest(*each, model.max_masks)[0] for each in segmenter.stream(frames)]

        return timed(work, len(frames))

    with plain_sam():
        plain, expected = segment(sam.Segmenter(model, device))
    ours, found = segment(sam.Segmenter(model, device))
    return Compared(plain, ours, overlap(expected, found))


def compare_vit_h(frames: Frames, device: str) -> Compared:
    """`compare_sam` for the preset `sam_vit_h` with random weights."""
    from transformers import SamConfig, SamImageProcessor, SamModel

    def load(model: params.Sam) -> tuple[Any, Any]:
        with torch.device(device):
            return SamModel(SamConfig(vision_config=VIT_H)).eval(), SamImageProcessor()

    with mock.patch.object(sam, "_load", load):
        return compare_sam(params.Sam.model_validate(PRESETS["sam_vit_h"]), frames, device)


def compare_raft(model: params.Raft, frames: Frames, device: str) -> Compared:
    """Estimate flow in both directions with torchvision, in batches, and with our worker.

    torchvision has PyTorch's defaults, and so TensorFloat-32. `agreement` is the mean distance in
    pixels of our flow from that which our worker gives in float32.
    """
    size = frames[0].shape[:2]
    network = getattr(optical_flow, model.weights)().to(device).eval()
    padded = [max(128, -(-side * model.enlarge // 8) * 8) for side in size]

    @torch.inference_mode()
    def torchvision() -> list[torch.Tensor]:
        x = torch.from_numpy(np.stack(frames)).to(device).permute(0, 3, 1, 2) / 127.5 - 1
        x = torch.nn.functional.interpolate(x.contiguous(), padded)
        firsts = torch.cat([x[:-1], x[1:]]).split(TORCHVISION_BATCH)
        seconds = torch.cat([x[1:], x[:-1]]).split(TORCHVISION_BATCH)
        with torch.backends.cudnn.flags(enabled=True, allow_tf32=True):
            pairs = zip(firsts, seconds, strict=True)
            return [network(*pair, model.updates)[-1].cpu() for pair in pairs]

    def estimate(worker: Flows) -> list[np.ndarray]:
        return [each["flow_forward"] for each in worker.stream(frames, size)][:-1]

    plain, _ = timed(torchvision, len(frames))
    worker = Flows(model, device)
    ours, found = timed(lambda: estimate(worker), len(frames))
    expected = estimate(Flows(model, device, exact=True))
    distance = np.linalg.norm(np.subtract(found, expected), axis=-1).mean()
    return Compared(plain, ours, float(distance))


def compare_raft_large(frames: Frames, device: str) -> Compared:
    """`compare_raft` for the preset `raft_large` with random weights."""
    with TemporaryDirectory() as folder:
        file = Path(folder, "raft_large.pth")
        torch.save(optical_flow.raft_large().state_dict(), file)
        with (
            mock.patch.object(weights, "resolve", return_value=file),
            mock.patch.object(weights, "provenance", return_value={}),
        ):
            return compare_raft(params.Raft.model_validate(PRESETS["raft_large"]), frames, device)
