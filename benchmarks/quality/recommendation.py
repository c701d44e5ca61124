"""Whether the method recommended by `vsr diagnose --recipe` is the best one for the clip itself.

    python -m benchmarks.quality.recommendation FOOTAGE WEIGHTS… [--draws 20]

Each draw degrades a real clip whose HR is known, estimates a recipe from the coded LR clip alone, and ranks the methods on the
test clips of `parallax` under that recipe. Their order on the real clip, against its true HR, is the reference. FOOTAGE is as for
`benchmarks.quality.diagnose`; every file of WEIGHTS is a method, beside bicubic.
"""

from __future__ import annotations

import argparse
import itertools
import sys
import time
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import numpy as np
import torch
from pydantic import TypeAdapter
from scipy.stats import kendalltau

from benchmarks.quality import diagnose as known
from benchmarks.quality.diagnose import RATE, Clip, Real
from models import Network
from pipelines import networks, params
from pipelines.clips import footage, parallax
from pipelines.degradations.recipes import degrade
from pipelines.diagnosis import recipe
from pipelines.diagnosis.diagnose import Diagnosis, diagnose
from pipelines.metrics import luma, psnr
from pipelines.restoring.restore import restore

SCALE = 4
FRAMES = 3
REAL, TESTED = (72, 96), (48, 64)
"""(height, width) in LR pixels of the middle part that is restored, of real and of test clips. Whole frames are degraded and diagnosed."""
PLAIN = [{"op": "bicubic", "scale": SCALE}]
"""What methods are ranked under when nothing is known about the clip."""

Order = Mapping[str, float]
"""PSNR in dB by method."""


@dataclass(frozen=True)
class Ranking:
    """How methods are ordered on the corpus, judged by their PSNR on the real clip."""

    ranked: Order
    true: Order

    @property
    def method(self) -> str:
        """The recommended method."""
        return max(self.ranked, key=lambda name: self.ranked[name])

    @property
    def regret(self) -> float:
        """dB lost on the real clip by the recommended method, compared with the best one."""
        return max(self.true.values()) - self.true[self.method]

    @property
    def tau(self) -> float:
        """Kendall's tau between the two orders."""
        return float(kendalltau([self.ranked[name] for name in self.true], list(self.true.values())).statistic)


def scores(methods: Mapping[str, Network], pairs: Iterable[tuple[Clip, Clip]]) -> Order:
    """PSNR on luma of each method, the mean over LR clips with their HR."""
    found: dict[str, list[float]] = {name: [] for name in methods}
    for lr, hr in pairs:
        for name, network in methods.items():
            size = (hr.shape[1], hr.shape[2]) if network.any_scale else None
            restored = restore(network, lr, window=FRAMES, overlap=0, size=size)
            found[name].append(float(np.mean([psnr(luma(ours), luma(true)) for ours, true in zip(restored, hr, strict=True)])))
    return {name: float(np.mean(values)) for name, values in found.items()}


def degraded(steps: list[dict[str, Any]], clips: Mapping[str, Clip]) -> list[tuple[Clip, Clip]]:
    """LR clips under a recipe, each with its HR."""
    chosen = TypeAdapter(params.Recipe).validate_python(steps)
    pairs = []
    for name, hr in clips.items():
        made, _ = degrade(
            chosen, iter(hr), degradation="estimated", clip=name, count=len(hr), size=(hr.shape[1], hr.shape[2]), fps=RATE
        )
        pairs.append((np.stack(list(made)), hr))
    return pairs


def test_clips() -> dict[str, Clip]:
    """The first frames of the test clips of `parallax`, as params.yaml has it."""
    spec = params.load().corpora["parallax"]
    assert isinstance(spec, params.Parallax)
    names = [name for name, split in parallax.clips(spec) if split == "test"]
    return {name: np.stack([each["rgb"] for each in itertools.islice(parallax.render(spec, name), FRAMES)]) for name in names}


def draw(real: Real, index: int) -> tuple[str, Clip, list[dict[str, Any]]]:
    """A real clip, and the recipe that degrades it: blur, noise, coding."""
    rng = np.random.default_rng([2024, index])
    name, hr = real.take(rng, FRAMES)
    hr = hr[:, : hr.shape[1] // (2 * SCALE) * 2 * SCALE, : hr.shape[2] // (2 * SCALE) * 2 * SCALE]
    across, along, theta = known.kernel(rng)
    blur = {"op": "anisotropic", "sigma_x": across, "sigma_y": along, "theta": theta, "size": 29, "scale": SCALE}
    noise = {"op": "gaussian_noise", "sigma": rng.uniform(0, 10), "grey": 1.0}
    return name, hr, [blur, noise, {"op": "x264", "crf": int(rng.integers(15, 36)), "preset": "medium"}]


def coded(hr: Clip, steps: list[dict[str, Any]]) -> tuple[Diagnosis, Clip]:
    """The degraded clip as a user has it, an H.264 file: what `vsr diagnose` says of it, and its frames."""
    *before, codec = steps
    ((lr, _),) = degraded(before, {"real": hr})

    def look(path: Path) -> tuple[Diagnosis, Clip]:
        (clip,) = footage.open_source(path).values()
        return diagnose(clip), np.stack(list(clip.frames()))

    found: tuple[Diagnosis, Clip] = known.coded(lr, codec["crf"], look)
    return found


def window(lr: Clip, hr: Clip, size: tuple[int, int]) -> tuple[Clip, Clip]:
    """The middle of an LR clip, and the same part of its HR."""
    top, left = ((side - part) // 2 for side, part in zip(lr.shape[1:3], size, strict=True))
    height, width = size
    large = [SCALE * value for value in (top, top + height, left, left + width)]
    return lr[:, top : top + height, left : left + width], hr[:, large[0] : large[1], large[2] : large[3]]


def tested(steps: list[dict[str, Any]], clips: Mapping[str, Clip]) -> list[tuple[Clip, Clip]]:
    """The part of the test clips that methods are ranked on, under a recipe."""
    return [window(lr, hr, TESTED) for lr, hr in degraded(steps, clips)]


def main(footage_folder: Path, files: list[Path], draws: int) -> None:
    """Print a row for each draw, and the summary."""
    torch.set_num_threads(1)
    methods = {"bicubic": networks.create("bicubic")}
    methods |= {path.parent.name if path.stem == "model" else path.stem: networks.load(path) for path in files}
    real, corpus = Real(footage_folder, 12), test_clips()
    plain = scores(methods, tested(PLAIN, corpus))
    known.head("clip", "blur σ", "noise σ", "CRF", "found", "best on the clip", "recommended", "regret dB", "τ")
    ways: dict[str, list[Ranking]] = {"the estimated recipe": [], "the true recipe": [], "bicubic reduction": []}
    began = time.process_time()
    for index in range(draws):
        name, hr, steps = draw(real, index)
        diagnosis, lr = coded(hr, steps)
        true = scores(methods, [window(lr, hr, REAL)])
        estimated, _ = recipe.steps([diagnosis], SCALE)
        orders = (scores(methods, tested(estimated, corpus)), scores(methods, tested(steps, corpus)), plain)
        for way, order in zip(ways.values(), orders, strict=True):
            way.append(Ranking(order, true))
        one = ways["the estimated recipe"][-1]
        known.row(
            name,
            f"{steps[0]['sigma_x']:.1f} by {steps[0]['sigma_y']:.1f}",
            f"{steps[1]['sigma']:.1f}",
            steps[2]["crf"],
            _said(estimated),
            max(true, key=lambda method: true[method]),
            one.method,
            f"{one.regret:.2f}",
            f"{one.tau:.2f}",
        )
        print(f"{index + 1} of {draws}: {true} {orders}", file=sys.stderr, flush=True)
    known.head("methods ranked under", "best recommended", "median regret dB", "mean", "largest", "median τ")
    for label, way in ways.items():
        _summary(label, [each.regret for each in way], f"{np.median([each.tau for each in way]):.2f}")
    judged = [each.true for each in ways["the estimated recipe"]]
    fixed = {method: [max(true.values()) - true[method] for true in judged] for method in methods}
    best = min(fixed, key=lambda method: float(np.mean(fixed[method])))
    _summary(f"always {best}, the best fixed choice", fixed[best], "–")
    print(f"\n{time.process_time() - began:.0f} s on one core.")


def _summary(label: str, lost: list[float], tau: str) -> None:
    """A row on the regret over all draws."""
    best = f"{sum(each == 0 for each in lost)} of {len(lost)}"
    known.row(label, best, f"{np.median(lost):.2f}", f"{np.mean(lost):.2f}", f"{max(lost):.2f}", tau)


def _said(steps: list[dict[str, Any]]) -> str:
    """The blur and noise of an estimated recipe."""
    blur = next((f"{step['sigma_x']:.1f} by {step['sigma_y']:.1f}" for step in steps if "sigma_x" in step), "no blur")
    noise = next((f"{step['sigma']:.1f}" for step in steps if step["op"] == "gaussian_noise"), None)
    noise = noise or next((f"shot {step['scale']:.2f}" for step in steps if step["op"] == "poisson_noise"), "0")
    return f"{blur}; {noise}"


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("footage", type=Path)
    parser.add_argument("weights", type=Path, nargs="+")
    parser.add_argument("--draws", type=int, default=20)
    arguments = parser.parse_args()
    main(arguments.footage, arguments.weights, arguments.draws)
