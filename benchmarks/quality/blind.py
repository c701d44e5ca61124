"""Networks for unknown degradations beside bicubic, on real clips: PSNR, LPIPS and time.

    python -m benchmarks.quality.blind FOOTAGE WEIGHTS… [--frames N]

FOOTAGE is a folder of HR clips. PSNR is on luma over all frames, and LPIPS (SqueezeNet) over every
tenth. Time is processor time on one thread, per frame of 180x144 pixels.
"""

from __future__ import annotations

import argparse
import time
from collections import defaultdict
from itertools import islice
from pathlib import Path

from pipelines import api  # isort: skip

import numpy as np
import torch

from benchmarks.quality.diagnose import head, row
from pipelines.clips.media import open_source

RECIPES = ("bi_x4", "crf25_x4", "crf35_x4", "realworld_x4")
PIXELS = 180 * 144


def main(footage: Path, weights: list[str], frames: int | None) -> None:
    """Print a row for each recipe and network: means over the clips, and the smallest gain over
    bicubic on any clip.
    """
    torch.set_num_threads(1)
    models = {"bicubic": api.load(method="bicubic", device="cpu")} | {
        Path(name).name: api.load(name, device="cpu") for name in weights
    }
    values: dict[tuple[str, str], list[tuple[float, float, float]]] = defaultdict(list)
    for name, clip in open_source(footage).items():
        height, width = (side // 4 * 4 for side in clip.size)
        truth = np.stack([frame[:height, :width] for frame in islice(clip.frames(), frames)])
        for recipe in RECIPES:
            lr = api.degrade(truth, recipe, name=name, fps=float(clip.rate))
            for method, model in models.items():
                began = time.process_time()
                restored = api.restore(model, lr)
                seconds = (time.process_time() - began) * PIXELS / lr[..., 0].size
                lpips = api.score(restored[5::10], truth[5::10], ["lpips_squeeze"])["lpips_squeeze"]
                values[recipe, method].append(
                    (api.score(restored, truth, ["psnr"])["psnr"], lpips, seconds)
                )
    head("recipe", "network", "PSNR, dB", "least gain over bicubic", "LPIPS", "ms per frame")
    for (recipe, method), of_clips in values.items():
        psnr, lpips, seconds = np.mean(of_clips, axis=0)
        least = (np.array(of_clips) - values[recipe, "bicubic"])[:, 0].min()
        row(recipe, method, f"{psnr:.2f}", f"{least:+.2f}", f"{lpips:.3f}", f"{1000 * seconds:.0f}")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("footage", type=Path)
    parser.add_argument("weights", nargs="+")
    parser.add_argument(
        "--frames", type=int, help="only the first frames of each clip, at least six"
    )
    arguments = parser.parse_args()
    main(arguments.footage, arguments.weights, arguments.frames)
