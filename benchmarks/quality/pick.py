"""How much is lost by following `vsr pick` instead of taking the best pretrained network for the clip itself.

    python -m benchmarks.quality.pick WORKSPACE FOOTAGE [--draws 10]

WORKSPACE has results of the networks under several degradations. Each draw degrades a real clip whose HR is known by blur, noise and
x264, and gives the compressed file to `vsr pick`'s diagnosis. FOOTAGE is as for `benchmarks.quality.diagnose`; only its videos are drawn, since
the results are of Vid4.
"""

from __future__ import annotations

import argparse
from pathlib import Path

import numpy as np
import torch

from benchmarks.quality import diagnose as known
from benchmarks.quality.recommendation import REAL, SCALE, coded, draw, scores, window
from pipelines import networks, params, results
from pipelines.report.analysis.pick import pick
from pipelines.training.saved_network import WEIGHTS


def main(workspace: Path, footage: Path, draws: int) -> None:
    """Print a row for each draw, and the regret of `vsr pick` and of every fixed choice."""
    torch.set_num_threads(1)
    loaded, cells = params.load(workspace / "params.yaml"), results.load(workspace / "results")
    methods = {cell.method: networks.load(workspace / "data" / "trained" / cell.method / WEIGHTS) for cell in cells}
    real = known.Real(footage, 12)
    real.clips = {name: clip for name, clip in real.clips.items() if (footage / "video" / f"{name}.mp4").exists()}
    regrets: dict[str, list[float]] = {"vsr pick": [], **{f"always {method}": [] for method in methods}}
    known.head("clip", "blur σ", "noise σ", "CRF", "nearest", "best on the clip", "recommended", "regret dB")
    for index in range(draws):
        name, hr, (blur, noise, codec) = draw(real, index)
        diagnosis, lr = coded(hr, [blur, noise, codec])
        true = scores(methods, [window(lr, hr, REAL)])
        picked = pick(diagnosis, loaded, cells, "psnr", name, SCALE)
        best, chosen = max(true, key=lambda method: true[method]), picked.found[0].best.method
        for label, method in zip(regrets, (chosen, *methods), strict=True):
            regrets[label].append(true[best] - true[method])
        drawn = f"{blur['sigma_x']:.1f} by {blur['sigma_y']:.1f}", f"{noise['sigma']:.1f}", codec["crf"]
        known.row(name, *drawn, picked.degradation, best, chosen, f"{regrets['vsr pick'][-1]:.2f}")
    known.head("choice", "best", "median regret dB", "mean", "largest")
    for label, lost in regrets.items():
        known.row(
            label, f"{lost.count(0)} of {draws}", *(f"{value:.2f}" for value in (np.median(lost), np.mean(lost), max(lost)))
        )


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("workspace", type=Path)
    parser.add_argument("footage", type=Path)
    parser.add_argument("--draws", type=int, default=10)
    arguments = parser.parse_args()
    main(arguments.workspace, arguments.footage, arguments.draws)
