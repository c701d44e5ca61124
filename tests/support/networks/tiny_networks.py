"""Every registered network in a tiny form, and inputs for it."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path
from typing import Any

import pytest
import torch
from torch import Tensor

import models
from models import Network
from models.common.priors import MASK_CHANNELS
from models.common.registry import network_class
from pipelines.priors.kinds import KINDS
from tests.support.networks.lively import liven

Options = dict[str, Any]

RECURRENT: Options = {"channels": 4, "blocks": 1}
SECOND_ORDER: Options = {**RECURRENT, "outer_blocks": 1, "groups": 4}
WINDOW: Options = {
    "channels": 4,
    "frames": 3,
    "extraction_blocks": 1,
    "reconstruction_blocks": 1,
    "groups": 2,
}
SUB_PIXEL: Options = {"upsample_channels": 3}
KEYFRAMES: Options = {
    "temporal_padding": 1,
    "keyframe_stride": 2,
    "extraction_blocks": 1,
    "groups": 2,
}
PERCEPTRON: Options = {"hidden": 6}
FRAMEWISE: Options = {"channels": 4, "blocks": 2}
LATENT: Options = {
    "channels": [4, 8],
    "vae_channels": [4, 4, 8],
    "latents": 4,
    "groups": 2,
    "head": 4,
    "context": 4,
    "steps": 2,
    "chunk": 9,
    "overlap": 1,
}
CLEANED: Options = {
    "dcm_channels": 4,
    "dcm_blocks": 1,
    "dcm_layers": 2,
    "dcm_heads": 2,
    "dcm_hidden": 4,
    "window": 2,
    "prompts": 2,
}
CONTROLLED: Options = {
    "control_channels": 4,
    "control_multiples": [1, 1],
    "attention": [False, True],
    "layers": 1,
    "tokens": 2,
}
PYRAMID: Options = {"channels": 4, "encoder_channels": 4, "levels": 2, "samples": 2, "blocks": 1}

TINY: dict[str, Options] = {
    "ada_ssr": FRAMEWISE,
    "ada_tsr": FRAMEWISE,
    "ada_vsr": {**FRAMEWISE, "tsr_channels": 4, "tsr_blocks": 1},
    "basicvsr": RECURRENT | SUB_PIXEL,
    "basicvsr_dcgu": RECURRENT | PERCEPTRON,
    "basicvsr_liif": RECURRENT | PERCEPTRON,
    "basicvsr_lte": RECURRENT | PERCEPTRON,
    "basicvsr_metasr": RECURRENT | PERCEPTRON,
    "basicvsr_plusplus": SECOND_ORDER | SUB_PIXEL,
    "basicvsr_plusplus_dcgu": SECOND_ORDER | PERCEPTRON,
    "basicvsr_plusplus_liif": SECOND_ORDER | PERCEPTRON,
    "basicvsr_plusplus_lte": SECOND_ORDER | PERCEPTRON,
    "basicvsr_plusplus_metasr": SECOND_ORDER | PERCEPTRON,
    "bicubic": {},
    "cascade": {"interpolate": "cubic"},
    "resized": {"network": "basicvsr", "options": RECURRENT | SUB_PIXEL},
    "dap_128": PYRAMID,
    "dap_64": PYRAMID,
    "edvr_l": WINDOW | SUB_PIXEL,
    "edvr_m": WINDOW | SUB_PIXEL,
    "iconvsr": RECURRENT | KEYFRAMES | SUB_PIXEL,
    "lite": RECURRENT | {"flow": "own"},
    "lite_video": RECURRENT | {"flow": "own"},
    "lite_video_v2": RECURRENT,
    "lite_fast": FRAMEWISE,
    "lite_fast_v2": FRAMEWISE,
    "dcgu_lite": RECURRENT | {"flow": "own", "head_channels": 8},
    "seem_lite": RECURRENT | {"flow": "own"},
    "ada_lite": RECURRENT | {"flow": "own"},
    "rdg_lite": {"trunk": 4, "channels": 4},
    "sdatc_lite": RECURRENT | {"flow": "own", "width": 8, "steps": 2},
    "star_lite": RECURRENT | {"flow": "own", "width": 4},
    "dap_lite": {"channels": 8, "blocks": 1},
    "safmn": FRAMEWISE,
    "sdatc": LATENT | CLEANED | CONTROLLED | {"vae_layers": 1},
    "sdatc_mini": LATENT | CLEANED | CONTROLLED,
    "star_mini": LATENT,
    "rdg": {"channels": 4},
    "rdg_s": {"channels": 4},
    "realbasicvsr": RECURRENT
    | SUB_PIXEL
    | {
        "cleaning_blocks": 1,
        "threshold": 1e5,
    },  # else a pass more for a difference in the last digits
    "realesr_animevideo": {"channels": 4, "layers": 2},
    "realesr_general": {"channels": 4, "layers": 2},
    "realesrgan": {"channels": 4, "blocks": 1, "growth": 2},
    "seem_basicvsr": RECURRENT | SUB_PIXEL,
    "seem_edvr": WINDOW | SUB_PIXEL,
    "smfanet": FRAMEWISE,
    "temporal_profile": {"channels": 4, "profile_blocks": 1, "blocks": 1},
    "zooming_slowmo": {
        "channels": 4,
        "extraction_blocks": 1,
        "reconstruction_blocks": 1,
        "groups": 2,
    },
}
"""Options for a network that has all its parts and runs in milliseconds."""

RESTORING = [
    name
    for name in models.names()
    if network_class(name).restores and name not in ("image", "star")
]
"""All restoration networks except `image`, which has no layers without a checkpoint
(test_image.py), and `star`, which needs the files of its frozen parts (test_star_restoring.py).
"""


TWINS = {
    **{
        f"basicvsr_plusplus_{head}": f"basicvsr_plusplus, and basicvsr_{head}"
        for head in ("liif", "lte", "dcgu")
    },
    "basicvsr_metasr": "basicvsr, and basicvsr_plusplus_metasr",
    "ada_ssr": "ada_vsr",
    "ada_tsr": "ada_vsr",
    "rdg": "rdg_s",
    "dap_128": "dap_64",
    "edvr_l": "edvr_m",
    "realesr_general": "realesr_animevideo",
    "sdatc": "sdatc_mini",
}
"""Networks made of the same modules as others, which stand for them in the short form."""


def case(name: str, *more: object):
    """The parameters of a test of a network. In `make test`, Lite stands for its variants."""
    variant = name.endswith("_lite") or name.startswith("lite_")
    marks = [pytest.mark.long] * (name in TWINS) + [pytest.mark.slow] * variant
    return pytest.param(name, *more, marks=marks)


def each(names: Iterable[str]) -> pytest.MarkDecorator:
    """Run a test for every network."""
    return pytest.mark.parametrize("name", [*map(case, names)])


def small(name: str, **options: object) -> Network:
    """A network with random parameters of realistic size, in double precision so that the order of
    additions hardly matters.
    """
    if name not in TINY:
        pytest.fail(
            f"the network {name} has no tiny options: add them to TINY in {Path(__file__).name}."
        )
    torch.manual_seed(0)
    network = models.create(name, **{**TINY[name], **options})
    liven(network)
    return network.eval().double()


def example(
    network: Network,
    height: int = 8,
    width: int = 12,
    frames: int = 3,
    count: int = 1,
    seed: int = 1,
) -> list[Tensor]:
    """A clip and its priors."""
    torch.manual_seed(seed)
    frames = network.window or max(frames, network.min_frames)
    given = {"flow": 2 * torch.randn(count, frames, 4, height, width, dtype=torch.float64)}
    given |= {
        "masks": (
            torch.randint(0, 9, (count, frames, 1, height, width))
            == torch.arange(MASK_CHANNELS)[:, None, None]
        ).double()
    }
    for name in ("motion", "normalised_depth", "normals", "normalised_albedo"):
        planes = torch.rand(count, frames, KINDS[name].channels, height, width, dtype=torch.float64)
        given[name] = (
            4 * planes - 2 if name == "motion" else 2 * planes - 1 if name == "normals" else planes
        )
    clip = torch.rand(count, frames, 3, height, width, dtype=torch.float64)
    precision = next((parameter.dtype for parameter in network.parameters()), torch.float64)
    return [x.to(precision) for x in (clip, *(given[prior] for prior in network.priors))]


def run(network: Network, inputs: list[Tensor], **keywords: object) -> Tensor:
    with torch.no_grad():
        return call(network, inputs, **keywords)


def call(network: Network, inputs: list[Tensor], **keywords: object) -> Tensor:
    """Run a network on a clip and its priors."""
    return network(inputs[0], **dict(zip(network.priors, inputs[1:], strict=True)), **keywords)
