"""Speed on a GPU: restoring, upsampling and training. Needs PyTorch, NumPy, llvmlite, PyArrow and
PyYAML, but not Ray, DVC or MLflow.

`python -m benchmarks.gpu [--official FOLDER] [--weights basicvsr=FILE …] [--lr 180x320] [--frames
10]`

FOLDER is that of an unpacked source package of BasicSR (basicsr-1.4.2), to compare with. Networks
without a file have random parameters.
"""

from __future__ import annotations

import argparse
import sys
from collections.abc import Mapping
from functools import partial
from pathlib import Path

import torch
from torch import Tensor

import models
from benchmarks import acceleration, upsamplers
from benchmarks.engines import official
from benchmarks.support import restoring, timing
from benchmarks.support.options import frame_size, named_path
from pipelines.clips.levels import to_tensor
from pipelines.restoring.speed import Speed
from pipelines.support.errors import VSRError

CLIPS = ("basicvsr", "iconvsr", "basicvsr_plusplus", "edvr_m")
"""Networks that see the whole clip or a window of it."""

ONLINE = ("dap_128", "dap_64", "safmn")
"""Networks that take one frame after the other, without G-buffers."""

CROP = 64
"""Side of the LR crops of a training step, as in the papers."""


def main(
    folder: Path | None,
    lr: tuple[int, int] = (180, 320),
    frames: int = 10,
    device: str = "cuda",
    weights: Mapping[str, Path] | None = None,
) -> None:
    """Print the tables.

    Raises:
        VSRError: the folder is not a source package of BasicSR.
    """
    clip = restoring.texture(frames, *lr)
    if folder is not None:
        for precision in ("float32", "bfloat16"):
            print("\nThe official code", flush=True)
            official.main(folder, clip, 1, weights, device, Speed(precision=precision))
    print("\nReduced precision and compilation, whole clips", flush=True)
    has_tf32 = device == "cuda" and torch.cuda.get_device_capability() >= (8, 0)
    acceleration.main(
        clip, weights, device, CLIPS, ("bfloat16", "bfloat16, compiled", *["tf32"] * has_tf32)
    )
    print("\nBFloat16 and CUDA graphs, frame by frame", flush=True)
    acceleration.main(clip, weights, device, ONLINE, ("bfloat16", "compiled", "bfloat16, compiled"))
    print("\nUpsampling to any scale", flush=True)
    upsamplers.main(lr, device=device)
    print(f"\nA training step on {frames} frames of {CROP}x{CROP} LR", flush=True)
    for name in CLIPS:
        _train(name, frames, device)


def _train(name: str, frames: int, device: str) -> None:
    """Print the time of a step in single and reduced precision."""
    network = models.create(name).to(device)
    crop = to_tensor(restoring.texture(network.window or frames, CROP, CROP))[None].to(device)

    def step(precision: torch.dtype) -> float:
        with torch.autocast(
            torch.device(device).type, precision, enabled=precision != torch.float32
        ):
            restored: Tensor = network(crop)
        loss = restored.float().square().mean()
        loss.backward()  # type: ignore[no-untyped-call]
        network.zero_grad()
        return loss.item()  # waits for the GPU

    precisions = {
        str(precision).removeprefix("torch."): precision
        for precision in (torch.float32, torch.bfloat16)
    }
    timing.table(
        timing.best(
            {f"{name}, {key}": partial(step, value) for key, value in precisions.items()}, 3
        ),
        f"{name}, float32",
        of="step",
    )


if __name__ == "__main__":
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--official", type=Path, metavar="FOLDER")
    parser.add_argument("--weights", type=named_path, nargs="*", default=[], metavar="NETWORK=FILE")
    parser.add_argument("--lr", type=frame_size, default="180x320", metavar="HxW")
    parser.add_argument("--frames", type=int, default=10)
    parser.add_argument(
        "--device", default="cuda", help="another device, e.g. cpu, to try this without a GPU"
    )
    options = parser.parse_args()
    if options.device == "cuda" and not torch.cuda.is_available():
        sys.exit(
            "error: this machine has no GPU that PyTorch can use: run this on one, or try it with --device cpu --lr 32x48 --frames 5."
        )
    try:
        main(options.official, options.lr, options.frames, options.device, dict(options.weights))
    except VSRError as error:
        sys.exit(f"error: {error}")
