"""What does the work in the shipped systems: the loss when one part is removed.

Parts are removed from the trained weights, without retraining. Effects are the shipped network's
score minus the score without the part, with their 95 % interval over clips. PSNR is on luma. RDG
is tested on rendered scenes of `parallax` that it was not trained on.
"""

from __future__ import annotations

import argparse
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from unittest import mock

import numpy as np
import torch
from torch import Tensor

import models
from benchmarks.quality.diagnose import head, row
from benchmarks.support import footage
from benchmarks.support.options import frame_size
from models import Network
from models.common import registry
from models.common.interpolation import interpolate_frames
from models.common.zero_init import zero_init
from pipelines import api
from pipelines.clips import synthetic
from pipelines.clips.levels import to_frame, to_tensor
from pipelines.params import Adaptation, Parallax, Rendered
from pipelines.priors import computed
from pipelines.report.analysis import statistics, tables
from pipelines.tools.footage import guidance


@dataclass(frozen=True)
class Case:
    """Shipped weights with one clip to restore.

    `lr` is (T, h, w, 3) uint8, `priors` are (1, T, C, h, w) each, and `size` is that of the output.
    """

    weights: str
    lr: np.ndarray
    priors: dict[str, Tensor]
    size: tuple[int, int]

    def network(self) -> Network:
        """A new copy of the network."""
        return api.load(self.weights, device="cpu").network

    def restored(self, network: Network) -> np.ndarray:
        """The clip as a network restores it in one pass, (T, H, W, 3) uint8."""
        size = {"size": self.size} if network.any_scale else {}
        priors = {name: self.priors[name] for name in network.priors}
        with torch.no_grad():
            frames = network(to_tensor(self.lr)[None], **priors, **size)[0]
        return np.stack([to_frame(frame) for frame in frames])


Variant = Callable[[Case], np.ndarray]


def shipped(case: Case) -> np.ndarray:
    """Restore with the whole system, which includes Ada-VSR's adaptation."""
    model = api.load(case.weights, device="cpu")
    adaptation = registry.weights(model.network.name)[case.weights].adaptation
    steps = Adaptation.model_validate(adaptation).steps if adaptation else None
    adapt = guidance.adapting(model.network, model.checkpoint, steps, "cpu")
    return case.restored(adapt(guidance.InMemory(list(case.lr)), len(case.lr)))


def unadapted(case: Case) -> np.ndarray:
    return case.restored(case.network())


def bicubic(case: Case) -> np.ndarray:
    """Upscale bicubically; frames to be interpolated are the means of their neighbours."""
    lr = to_tensor(case.lr)[None]
    if case.network().time_scale > 1:
        lr = interpolate_frames(lr, "linear")
    frames = np.stack([to_frame(frame) for frame in lr[0]])
    return replace(case, lr=frames).restored(models.create("bicubic"))


def own_lite(case: Case) -> np.ndarray:
    """Restore with the Lite inside the weights, which has the parameter names of `lite_video`."""
    lite = models.create("lite_video").eval()
    assert not lite.load_state_dict(case.network().state_dict(), strict=False).missing_keys
    return case.restored(lite)


def silenced(*layers: str) -> Variant:
    """A variant in which these layers output zeros. It does not adapt."""

    def restore(case: Case) -> np.ndarray:
        network = case.network()
        for name in layers:
            zero_init(network.get_submodule(name))
        return case.restored(network)

    return restore


def zeroed(*priors: str) -> Variant:
    """A variant in which these priors are zeros."""
    return lambda case: unadapted(
        replace(case, priors=case.priors | {name: 0 * case.priors[name] for name in priors})
    )


def without_lucas_kanade(case: Case) -> np.ndarray:
    with mock.patch("models.dap_lite.lucas_kanade", lambda current, previous, offsets: 0 * offsets):
        return unadapted(case)


def without_search(case: Case) -> np.ndarray:
    """Restore with DCGU's spatial filters alone, on the square window around each pixel."""
    network = case.network()
    unguided = {"points": "square", "gate": False, "gps": False, "range_filter": "none"}
    square = models.create(network.name, **{**network.options, **unguided}).eval()
    assert not square.load_state_dict(network.state_dict(), strict=False).missing_keys
    return case.restored(square)


_DCGU = {"DCGU's head": silenced("head.conv_last")}
PARTS: dict[tuple[str, str], dict[str, Variant]] = {
    ("dcgu_lite", "bi_x4"): _DCGU,
    ("dcgu_lite", "bi_x2"): _DCGU,
    ("basicvsr_plusplus_dcgu_collage_v2", "bi_x4"): {
        "DCGU's learned filters": silenced("head.filters.last"),
        "DCGU's search, similarity and gate": without_search,
    },
    ("dap_lite", "bi_x4"): {
        "DAP's learned offsets and attention": silenced("off.0.4", "off.1.4", "off.2.4", "query"),
        "Lucas-Kanade": without_lucas_kanade,
    },
    ("dap_64_collage", "bi_x4"): {
        "DAP's learned offsets": silenced("off.0.4", "off.1.4", "off.2.4"),
        "DAP's attention weights": silenced("attn.0.q", "attn.1.q", "fuse.q"),
    },
    ("ada_lite", "bi_x4_t2"): {
        "adaptation": unadapted,
        "adaptation and the temporal network": silenced("tsr.last"),
    },
    ("ada_lite", "aniso_x4_t2"): {"adaptation": unadapted},
    ("ada_vsr_collage", "aniso_x4_t2"): {"adaptation": unadapted},
    ("ada_vsr_collage", "bi_x4_t2"): {"adaptation": unadapted},
    ("seem_lite", "bi_x4"): {"SEEM's modules": own_lite, "the masks": zeroed("masks")},
    ("rdg_lite", "rendered"): {
        "RDG's U-Net": lambda case: silenced(_name_of_last(case.network()))(case),
        "depth, normals and albedo": zeroed("normalised_depth", "normals", "normalised_albedo"),
        "the motion vectors": zeroed("motion"),
    },
    ("sdatc_lite", "crf25_x4"): {"diffusion": own_lite},
    ("star_lite", "realworld_x4"): {"diffusion": own_lite},
}
"""The variants of each of the weights under a degradation, by the part that they lack."""

PERCEPTUAL = ("sdatc_lite", "star_lite")
"""The weights that are also scored by LPIPS and the warping error."""


def _name_of_last(network: Network) -> str:
    return next(name for name, layer in network.named_modules() if layer is network.last_layer)


def _stacked(priors: dict[str, Iterator[np.ndarray]]) -> dict[str, Tensor]:
    return {
        name: torch.from_numpy(np.stack(list(planes))).float()[None]
        for name, planes in priors.items()
    }


def degraded_cases(
    weights: str, recipe: str, clips: Sequence[np.ndarray]
) -> Iterator[tuple[Case, np.ndarray]]:
    """Yield each HR clip under a recipe, with the priors that the weights name, and the HR clip."""
    model = api.load(weights, device="cpu")
    guide = guidance.guiding(model.network, model.checkpoint, None, "cpu")
    for index, truth in enumerate(clips):
        lr = api.degrade(truth, recipe, name=str(index))
        priors = _stacked(dict(guide(guidance.InMemory(list(lr)))[1]))
        yield Case(weights, lr, priors, truth.shape[1:3]), truth


def rendered_cases(weights: str, scenes: int, frames: int) -> Iterator[tuple[Case, np.ndarray]]:
    """Like `degraded_cases`, for scenes that are rendered at both sizes."""
    sizes = {"height": 216, "width": 384, "frames": frames, "rendered": Rendered(scale=4)}
    spec = Parallax(kind="parallax", source="", seed=7, clips={"test": scenes}, **sizes)
    kinds = api.load(weights, device="cpu").network.priors
    for name, _ in synthetic.clips(spec):
        rendered = list(synthetic.rendered(spec, name))
        lr = np.stack([frame["rgb"] for frame in rendered])
        truth = np.stack([frame["rgb"] for frame in synthetic.render(spec, name)])
        yield (
            Case(weights, lr, _stacked(computed.by_kind(rendered, kinds)), truth.shape[1:3]),
            truth,
        )


def scores(
    cases: Iterable[tuple[Case, np.ndarray]], variants: dict[str, Variant], metrics: list[str]
) -> dict[tuple[str, str], dict[str, float]]:
    """Score the variants on all cases; returns the values of the clips by (variant, metric)."""
    values: dict[tuple[str, str], dict[str, float]] = defaultdict(dict)
    for clip, (case, truth) in enumerate(cases):
        for name, variant in variants.items():
            restored = variant(case)
            for metric, value in api.score(restored, truth[: len(restored)], metrics).items():
                values[name, metric][str(clip)] = value
    return values


def main(clips: Sequence[np.ndarray], weights: Sequence[str] | None, perceptual: list[str]) -> None:
    """Print a row for each of `PARTS` and each metric, and one for the gain over bicubic."""
    torch.set_num_threads(1)
    head("weights", "degradation", "without", "metric", "with", "without", "effect")
    for (name, recipe), parts in PARTS.items():
        if weights and name not in weights:
            continue
        cases = (
            rendered_cases(name, 6, 20)
            if recipe == "rendered"
            else degraded_cases(name, recipe, clips)
        )
        variants = {"anything (bicubic)": bicubic, **parts}
        metrics = ["psnr", *(perceptual if name in PERCEPTUAL else [])]
        values = scores(cases, {"shipped": shipped, **variants}, metrics)
        for part in variants:
            for metric in map(tables.heading, metrics):
                sides = values["shipped", metric.name], values[part, metric.name]
                effect = statistics.paired(*sides)
                spread = "" if effect.high is None else f" ± {effect.high - effect.mean:.3f}"
                means = (metric.write(np.mean(list(side.values()))) for side in sides)
                row(name, recipe, part, metric.title, *means, f"{effect.mean:+.3f}{spread}")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("footage", type=Path, nargs="+", help="HR clips, or folders of them")
    parser.add_argument("--weights", nargs="+", choices=sorted({name for name, _ in PARTS}))
    parser.add_argument("--metrics", nargs="*", default=["lpips_squeeze", "warping_error_dis"])
    parser.add_argument("--frames", type=int, default=7, help="of each clip")
    parser.add_argument("--crop", type=frame_size, default=(256, 256), metavar="HxW")
    given = parser.parse_args()
    main(list(footage.clips(given.footage, given.frames, given.crop)), given.weights, given.metrics)
