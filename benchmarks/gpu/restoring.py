"""Restoring a clip with BasicVSR on a GPU, from 8-bit frames to 8-bit frames, beside BasicSR."""

from __future__ import annotations

import tempfile
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

import numpy as np
import torch

import models
from benchmarks.gpu import basicsr_step
from benchmarks.support.timing import best
from pipelines import api, params
from pipelines.clips.levels import to_tensor
from pipelines.clips.store import ClipAttributes, ClipWriter, assemble
from pipelines.restoring.pair_worker import Restore


@dataclass(frozen=True)
class Restored:
    """The seconds for a clip, and the PSNR on Y in dB."""

    seconds: float
    psnr: float


def ours(weights: Path, lr: Sequence[np.ndarray], folder: Path) -> Restore:
    """The worker of the stage `restore`, with the frames `lr` as its clip "clip"."""
    with ClipWriter(folder / "parts", "clip") as writer:
        for frame in lr:
            writer.append({"rgb": frame})
        writer.finish(ClipAttributes("test", 25, *lr[0].shape[:2]))
    assemble(folder / "parts", ["clip"], folder / "lr")
    return Restore(weights, folder / "lr", params.Passes(window=len(lr), overlap=0), "cuda")


def frames_of(worker: Restore) -> list[np.ndarray]:
    """Restore the clip of `ours`."""
    *batches, _ = worker("clip")
    return [frame["rgb"] for batch in batches for frame in batch]  # type: ignore[union-attr]


def compare(basicsr: Path, weights: Path, truth: np.ndarray) -> tuple[Restored, Restored]:
    """Restore the frames `truth` (T, H, W, 3) from a quarter of their size; BasicSR's, then ours.

    BasicSR's network runs with PyTorch's defaults. Its frames are rounded on the GPU, which is
    faster than its own `tensor2img`.
    """
    lr = api.degrade(truth, "bi_x4")
    theirs = basicsr_step.network(basicsr, "basicvsr").cuda().eval()
    theirs.load_state_dict(models.load(weights).state_dict())

    @torch.inference_mode()
    def by_basicsr() -> np.ndarray:
        with torch.backends.cudnn.flags(enabled=True, allow_tf32=True):
            restored = theirs(to_tensor(lr)[None].cuda())[0]
        return restored.clamp_(0, 1).mul_(255).round_().byte().permute(0, 2, 3, 1).cpu().numpy()

    with tempfile.TemporaryDirectory() as folder:
        worker = ours(weights, list(lr), Path(folder))
        calls = {"basicsr": by_basicsr, "ours": lambda: frames_of(worker)}
        scores = [_psnr(call(), truth) for call in calls.values()]
        slow, fast = best(calls, rounds=2).values()
    return Restored(slow, scores[0]), Restored(fast, scores[1])


def _psnr(frames: Sequence[np.ndarray] | np.ndarray, truth: np.ndarray) -> float:
    """The mean of the frames' PSNR on Y."""
    luma = torch.tensor([65.481, 128.553, 24.966], device="cuda") / 255
    errors = []
    for frame, true in zip(frames, truth, strict=True):
        apart = torch.tensor(frame).cuda().float() - torch.tensor(true).cuda()
        errors.append((apart * luma).sum(-1).square().mean())
    return float((10 * torch.log10(255**2 / torch.stack(errors))).mean())
