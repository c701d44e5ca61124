"""Prints the speed of training, priors and restoring on a GPU, beside the plain ways and BasicSR.

    python -m benchmarks.gpu [PART ...] [--release FOLDER] [--basicsr FOLDER] [--video FILE]
                             [--weights FILE] [--sam FOLDER] [--methods NAME ...] [--together N]

The parts are `small` and `published` for the steps of training, `priors`, `restoring`, and
`commands` for the three commands of the README. A part that lacks one of its inputs says so.
"""

from __future__ import annotations

import argparse
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from itertools import batched, islice
from pathlib import Path

import numpy as np
import torch

from benchmarks.gpu import priors, restoring, steps, tasks
from pipelines import api, params
from pipelines.params.prior_presets import PRESETS
from pipelines.support.errors import VSRError

Row = tuple[str, float, float, str]
"""What is compared, the seconds of the other way and of ours, and a remark."""

NEEDS = {
    "small": (),
    "published": (),
    "priors": ("video",),
    "restoring": ("video", "basicsr", "weights"),
    "commands": ("footage",),
}
"""The options that each part needs."""


def step_rows(options: argparse.Namespace, size: str) -> Iterator[Row]:
    """The steps of all chosen methods at one size."""
    with tempfile.TemporaryDirectory() as folder:
        tasks.write_stores(Path(folder))
        for methods in batched(options.methods, options.together, strict=False):
            yield from steps.rows(methods, size, Path(folder), options.release, options.basicsr)


def prior_rows(options: argparse.Namespace) -> Iterator[Row]:
    """SAM and RAFT, per frame. Only those with real weights show how their results change."""
    video = list(api.read(options.video)[:48])
    large, small = priors.resized(video, 320, 180), priors.resized(video, 112, 64)
    plain, ours, _ = priors.compare_vit_h(large[:16], "cuda")
    yield "masks by SAM ViT-H, over float32", plain, ours, "random weights"
    if options.sam:
        model = params.Sam.model_validate(PRESETS["sam2_tiny"] | {"weights": str(options.sam)})
        plain, ours, overlap = priors.compare_sam(model, small, "cuda")
        yield "masks by SAM 2.1 tiny, over float32", plain, ours, f"IoU {overlap:.4f}"
    plain, ours, _ = priors.compare_raft_large(large, "cuda")
    yield "RAFT-large, over torchvision", plain, ours, "random weights"
    raft = params.Raft.model_validate(PRESETS["raft_small"])
    plain, ours, distance = priors.compare_raft(raft, small, "cuda")
    yield "RAFT-small, over torchvision", plain, ours, f"{distance:.4f} pixels apart"


def restoring_rows(options: argparse.Namespace) -> Iterator[Row]:
    """BasicVSR on the video's first 100 frames, at 1280×720 and at a size that nothing was tuned to."""
    video = list(islice(api.read(options.video), 100))
    for width, height in (1280, 720), (704, 400):
        truth = np.stack(priors.resized(video, width, height))
        theirs, ours = restoring.compare(options.basicsr, options.weights, truth)
        name = f"restoring {len(truth)} frames of {width // 4}x{height // 4}, over BasicSR"
        yield name, theirs.seconds, ours.seconds, f"{ours.psnr - theirs.psnr:+.4f} dB"


def command_seconds(footage: Path) -> float:
    """The time of `vsr init` and `dvc repro` on a folder of videos. `vsr ui` only opens a page."""
    with tempfile.TemporaryDirectory() as folder:
        study, programs = Path(folder, "study"), Path(sys.executable).parent
        began = time.perf_counter()
        subprocess.run([programs / "vsr", "init", study, "--footage", footage], check=True)
        subprocess.run([programs / "dvc", "repro"], cwd=study, check=True)
        return time.perf_counter() - began


def main(options: argparse.Namespace) -> None:
    """Print the rows of the chosen parts."""
    python = ".".join(map(str, sys.version_info[:2]))
    print(f"{torch.cuda.get_device_name()}, Python {python}, PyTorch {torch.__version__}")
    print(f"{'':82}{'other, ms':>10}{'ours, ms':>10}{'ratio':>7}")
    for part in options.parts or NEEDS:
        if lacking := [f"--{name}" for name in NEEDS[part] if not getattr(options, name)]:
            print(f"{part}: left out, as it needs {' and '.join(lacking)}")
        elif part == "commands":
            print(f"the three commands: {command_seconds(options.footage.resolve()):.0f} s")
        else:
            others = {"priors": prior_rows, "restoring": restoring_rows}
            rows = others[part](options) if part in others else step_rows(options, part)
            for name, theirs, ours, remark in rows:
                times = f"{1000 * theirs:10.1f}{1000 * ours:10.1f}{theirs / ours:7.2f}"
                print(f"{name:82}{times}  {remark}", flush=True)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("parts", nargs="*", choices=list(NEEDS))
    parser.add_argument("--release", type=Path, help="a checkout of an earlier release, from 0.11")
    parser.add_argument("--basicsr", type=Path, help="a checkout of BasicSR")
    parser.add_argument("--video", type=Path, help="a sharp video, for priors and restoring")
    parser.add_argument("--footage", type=Path, help="a folder of videos, for the three commands")
    parser.add_argument("--weights", type=Path, help="a checkpoint of the published BasicVSR")
    parser.add_argument("--sam", type=Path, help="a folder with SAM 2.1 tiny")
    parser.add_argument("--methods", nargs="+", choices=tasks.METHODS, default=tasks.METHODS)
    parser.add_argument(
        "--together", type=int, default=1, help="the methods that are on the GPU at once"
    )
    chosen = parser.parse_args()
    if not torch.cuda.is_available():
        sys.exit("error: this machine has no GPU that PyTorch can use: run this on one.")
    try:
        main(chosen)
    except VSRError as error:
        sys.exit(f"error: {error}")
