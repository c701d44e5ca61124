"""Checks that the parts of a trained DCGU work, before its claims are judged.

For each clip, it prints two differences in luma PSNR: ×8 against ×4 with a bicubic resize, and one
pass against passes of five frames. The last column is the percentage of the first frame's patches
whose features are nearer to a patch than its match is, as the median over patches.
"""

from __future__ import annotations

import argparse
from pathlib import Path

import numpy as np
import torch
import yaml
from torch import Tensor

from benchmarks.quality.diagnose import head, row
from benchmarks.support import footage
from models import Network
from models.common.resize import imresize_to
from models.heads.patches import extract_patches, pad_reflect
from models.native.convolution import use_native
from pipelines import api, networks
from pipelines.clips.levels import to_frame, to_tensor
from pipelines.support.console.exits import translate_errors
from pipelines.training.validation import luma_psnr


def match_percentile(network: Network, clip: Tensor) -> float:
    """The median rank of the global search's matches in a clip (1, T, 3, h, w), in percent."""
    features = next(network.features(clip, *network.flows(clip, None), range(1)))
    side = network.head.patch
    patches = extract_patches(pad_reflect(features.permute(0, 2, 3, 1), 0, side), 0, side)
    distances = torch.cdist(patches.flatten(2), patches.flatten(2))[0].fill_diagonal_(torch.inf)
    nearer = distances < distances.gather(1, network.head.search(patches)[0].T)
    return 100 * float(nearer.float().mean(1).median())


@torch.no_grad()
def measure(network: Network, clip: np.ndarray) -> tuple[float, float, float]:
    """The three figures of a ground-truth clip (T, H, W, 3) uint8."""
    size = clip.shape[1] // 8 * 8, clip.shape[2] // 8 * 8
    truth = clip[:, : size[0], : size[1]]

    def psnr(restored: Tensor) -> float:
        return luma_psnr([to_frame(frame) for frame in restored], list(truth))

    x4, x8 = (
        torch.stack([to_tensor(frame) for frame in api.degrade(truth, recipe)])[None]
        for recipe in ("bi_x4", "bi_x8")
    )
    return (
        psnr(network(x8, size)[0]) - psnr(imresize_to(network(x8)[0], size)),
        psnr(network(x4)[0]) - psnr(torch.cat([network(part)[0] for part in x4.split(5, 1)])),
        match_percentile(network, x4[:, :5]),
    )


def main(weights: Path, folders: list[Path], side: int, options: dict[str, object]) -> None:
    """Print a row for each clip of the folders, and their mean."""
    stored = networks.load(weights)
    network = networks.load_as(weights, stored.name, stored.options | options)
    use_native(network)
    head("clip", "×8 over a resize, dB", "one pass over short ones, dB", "rank of the match, %")
    figures = []
    for number, clip in enumerate(footage.clips(folders, 100, (side, side))):
        figures.append(measure(network, clip))
        row(number, *(f"{value:.3f}" for value in figures[-1]))
    row("mean", *(f"{value:.3f}" for value in np.mean(figures, axis=0)))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("weights", type=Path, metavar="CHECKPOINT")
    parser.add_argument("folders", type=Path, nargs="+", metavar="FOOTAGE")
    parser.add_argument("--side", type=int, default=1280, help="crop the frames to this size")
    parser.add_argument("--options", type=yaml.safe_load, default={}, help="as '{damping: 0.7}'")
    with translate_errors():
        main(**vars(parser.parse_args()))
