"""The blur that `--adapt` takes for a scene's own, and what it loses where it is mistaken.

All clips are downscaled by bicubic, so there is no blur to adapt to. The threshold comes from
generated clips alone. The losses are in luma PSNR, on three crops of each real clip.
"""

from __future__ import annotations

import argparse
from collections.abc import Iterable, Iterator
from pathlib import Path

import numpy as np
import torch

from benchmarks.quality.knockouts import degraded_cases, shipped, unadapted
from benchmarks.support import footage
from pipelines import api
from pipelines.clips.levels import to_tensor
from pipelines.clips.synthetic import collage
from pipelines.params import Collage
from pipelines.restoring import kernel

SIDE, GENERATED = 256, 100


def generated_blurs() -> Iterator[float]:
    """The blur that is found in each of `GENERATED` training clips of `collage`, in LR pixels."""
    spec = Collage(
        kind="collage", source="", seed=20, height=SIDE, width=SIDE, frames=2, clips={"train": 1}
    )
    for index in range(GENERATED):
        hr = np.stack([frame["rgb"] for frame in collage.render(spec, f"clip_{index}", "train")])
        yield kernel.blur(to_tensor(api.degrade(hr, "bi_x4")))


def crops(clip: np.ndarray) -> Iterator[np.ndarray]:
    """The top left, middle and bottom right `SIDE` pixels of a clip (T, H, W, 3)."""
    for halves in range(3):
        top, left = (max(side - SIDE, 0) * halves // 2 for side in clip.shape[1:3])
        yield clip[:, top : top + SIDE, left : left + SIDE].copy()


def main(clips: Iterable[np.ndarray]) -> None:
    """Print the threshold, and the effect of `--adapt 20` on `ada_lite`."""
    torch.set_num_threads(1)
    blurs = list(generated_blurs())
    print(f"Generated clips: median {np.median(blurs):.3f}, largest {max(blurs):.3f} LR pixels.")
    parts = [crop for clip in clips for crop in crops(clip)]
    effects = np.array(
        [
            api.score(shipped(case), truth)["psnr"] - api.score(unadapted(case), truth)["psnr"]
            for case, truth in degraded_cases("ada_lite", "bi_x4_t2", parts)
        ]
    )
    print(
        f"Of {len(effects)} crops, {np.count_nonzero(effects)} are adapted to and "
        f"{(effects < -0.2).sum()} lose over 0.2 dB. The worst effect is {effects.min():+.2f} dB."
    )


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("footage", type=Path, nargs="+", help="HR clips, or folders of them")
    main(footage.clips(parser.parse_args().footage, 7, (720, 1280)))
