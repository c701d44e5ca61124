"""Restoring as `vsr restore` does, compared with BasicSR's networks with the same parameters.

`python -m benchmarks.engines.official PATH [--lr 64x80] [--frames 5] [--threads 1] [--weights
basicvsr=FILE …]`

PATH is the folder of an unpacked source package of BasicSR (basicsr-1.4.2, Apache-2.0). Networks
without a file have random parameters with a residual of some levels. BasicSR runs in another
process, with the default treatment of memory that `pipelines.support.machine.cpu` changes.
"""

from __future__ import annotations

import argparse
import importlib
import os
import sys
import tempfile
import types
from collections.abc import Callable, Mapping
from concurrent.futures import ProcessPoolExecutor
from functools import lru_cache, partial
from multiprocessing import get_context
from pathlib import Path
from unittest.mock import patch

import numpy as np
import torch
from torch import Tensor, nn

from benchmarks.support import restoring
from benchmarks.support.options import frame_size, named_path
from benchmarks.support.timing import best
from pipelines.clips.levels import to_frame, to_tensor
from pipelines.restoring.speed import PLAIN, Speed, accelerate, running
from pipelines.support.errors import VSRError
from pipelines.support.machine.cpu import keep_freed_memory

NETWORKS: dict[str, tuple[str, str, dict[str, object]]] = {
    "edvr_m": ("edvr_arch", "EDVR", {"num_feat": 64, "num_reconstruct_block": 10}),
    "basicvsr": ("basicvsr_arch", "BasicVSR", {"num_feat": 64, "num_block": 30}),
    "iconvsr": (
        "basicvsr_arch",
        "IconVSR",
        {"num_feat": 64, "num_block": 30, "temporal_padding": 2},
    ),
    "basicvsr_plusplus": (
        "basicvsrpp_arch",
        "BasicVSRPlusPlus",
        {"mid_channels": 64, "num_blocks": 7, "is_low_res_input": True},
    ),
}
"""The module, class and arguments of BasicSR's implementation."""


def main(
    folder: Path,
    clip: list[np.ndarray],
    threads: int = 1,
    weights: Mapping[str, Path] | None = None,
    device: str = "cpu",
    speed: Speed = PLAIN,
) -> None:
    """Print the table for a clip of LR frames. `speed` is that of our networks; BasicSR's run in
    single precision.

    Raises:
        VSRError: the folder is not a source package of BasicSR.
    """
    if not (folder / "basicsr" / "archs").is_dir():
        raise VSRError(
            f"{folder} has no basicsr/archs: give the folder of an unpacked source package of BasicSR."
        )
    height, width, _ = clip[0].shape
    print(
        f"  {len(clip)} frames of {width}x{height} on {device}; seconds of BasicSR / ours in {speed.precision}; ",
        end="",
    )
    print("differences between 8-bit frames")
    print(f"  {f'threads: {threads}':<20}{'time':>24}{'PSNR dB':>10}{'largest':>9}")
    torch.set_num_threads(threads)
    with (
        patch.dict(os.environ, THP_MEM_ALLOC_ENABLE="0"),
        ProcessPoolExecutor(1, get_context("spawn"), _start, (folder, threads)) as other,
        tempfile.NamedTemporaryFile() as file,
    ):
        for name in NETWORKS:
            ours = restoring.network(name, (weights or {}).get(name)).to(device)
            torch.save(ours.state_dict(), file.name)
            x = to_tensor(clip[: ours.window])[None].to(device)
            calls = {
                "BasicSR": lambda name=name, x=x: other.submit(
                    _restore_by_basicsr, name, file.name, x.cpu(), device
                ).result(),
                "ours": partial(_restore, accelerate(ours, speed), x, speed),
            }
            frames = [
                np.stack([to_frame(frame) for frame in call().view(-1, 3, 4 * height, 4 * width)])
                for call in calls.values()
            ]
            psnr, largest = restoring.difference(*frames)
            slow, fast = best(calls, rounds=4).values()
            ratio = f"{slow:.2f} / {fast:.2f} = {slow / fast:.2f}"
            print(f"  {name:<20}{ratio:>24}{psnr:>10.1f}{largest:>9}", flush=True)


def _restore(network: Callable[[Tensor], Tensor], clip: Tensor, speed: Speed) -> Tensor:
    with torch.inference_mode(), running(speed, clip.device):
        return network(clip).cpu()


def _start(folder: Path, threads: int) -> None:
    """Prepare the process of BasicSR, which treats memory as glibc does by default."""
    keep_freed_memory(64 * 2**20)
    torch.set_num_threads(threads)
    make_importable(folder)


def make_importable(folder: Path) -> None:
    """Make BasicSR's networks importable without its other modules, which need more packages."""
    importlib.import_module("setuptools")  # it supplies `distutils`, which BasicSR imports
    for name in ("basicsr", "basicsr.archs", "basicsr.utils", "basicsr.ops"):
        package = types.ModuleType(name)
        package.__path__ = [str(folder / Path(*name.split(".")))]
        sys.modules[name] = package
    sys.modules["basicsr.utils"].get_root_logger = None  # type: ignore[attr-defined]  # the layers import it without calling it


def _restore_by_basicsr(name: str, weights: str, clip: Tensor, device: str) -> Tensor:
    return _restore(_official(name, weights, device), clip.to(device), PLAIN)


@lru_cache(maxsize=1)
def _official(name: str, weights: str, device: str) -> nn.Module:
    module, kind, options = NETWORKS[name]
    with patch("torch.cuda.is_available", lambda: True):  # otherwise BasicVSR++ skips its alignment
        made: nn.Module = getattr(importlib.import_module(f"basicsr.archs.{module}"), kind)(
            **options
        )
    made.load_state_dict(torch.load(weights, weights_only=True), strict=True)
    return made.eval().to(device)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("folder", type=Path)
    parser.add_argument("--lr", type=frame_size, default="64x80", metavar="HxW")
    parser.add_argument("--frames", type=int, default=5)
    parser.add_argument("--threads", type=int, default=1)
    parser.add_argument("--weights", type=named_path, nargs="*", default=[], metavar="NETWORK=FILE")
    given = parser.parse_args()
    try:
        main(
            given.folder,
            restoring.clip(given.frames, *given.lr),
            given.threads,
            dict(given.weights),
        )
    except VSRError as error:
        sys.exit(f"error: {error}")
