"""The params of a tiny workspace."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import imageio_ffmpeg
import numpy as np
from PIL import Image

from tests.support import choices


def tiny(params: dict[str, Any]) -> None:
    """Seconds instead of minutes, a network of each kind: sizes and steps that prove nothing but
    that it works.
    """
    params["corpora"] = {"parallax": params["corpora"]["parallax"]}
    params["corpora"]["parallax"] |= {
        "height": 64,
        "width": 96,
        "frames": 6,
        "clips": {"train": 2, "validation": 1, "test": 1},
    }
    training = {
        "initial": "near_base",
        "groups": [{"prefix": "spynet.", "rate": 0.125, "frozen": 2}],
    }
    training |= {
        "losses": [{"kind": "charbonnier", "weight": 1, "reduction": "mean"}],
        "precision": "float32",
    }
    training |= {
        "optimiser": {"kind": "adam", "betas": [0.9, 0.99], "decay": 0},
        "mirror": False,
        "recompute": False,
    }
    training |= {
        "iterations": 6,
        "batch": 2,
        "crop": 8,
        "clip_length": 3,
        "rate": 1e-3,
        "final_rate": 1e-6,
        "ema": 0.5,
    }
    training |= {"clip_gradients": 1.0, "validate_every": 3, "seed": 0}
    any_scale = [{"op": "bicubic", "scale": {"low": 1, "high": 4}}]
    learning_flow = [{"prefix": "spynet.", "rate": 0.125, "frozen": 0}]  # it begins at random
    options = {"channels": 4, "blocks": 1, "base": "bicubic"}
    params["methods"] = {
        "bicubic": params["methods"]["bicubic"],
        "seem_basicvsr": {
            "small": {"options": {**options, "upsample_channels": 4}, "training": training}
        },
        "basicvsr_dcgu": {
            "small": {
                "options": {**options, "hidden": 16},
                "training": {**training, "degradation": any_scale, "groups": learning_flow},
            }
        },
    }
    start = {**params["starts"]["spynet_parallax"], "corpus": "parallax"}
    params["starts"] = {"spynet_parallax": start}
    start["training"] |= {"iterations": 2, "batch": 2, "crop": 32, "validate_every": 2}
    made = {
        "profile": "small",
        "corpus": "parallax",
        "degradation": "bi_x4",
        "prior": "none",
        "start": "spynet_parallax",
    }
    params["experiments"] = {
        "seem": {**made, "method": "seem_basicvsr", "prior": "segments", "start": "both"},
        "dcgu": {**made, "method": "basicvsr_dcgu", "degradation": "in_step", "start": "scratch"},
    }
    params["flows"] = {"motion_parallax_bi_x4": {"prior": "motion", "frames": "lr/parallax/bi_x4"}}
    params["joins"] = {"both": {"first": "spynet_parallax", "second": "dcgu"}}
    params["baselines"] = {
        "bicubic": {"method": "bicubic", "profile": "published", "prior": "none"}
    }
    params["degradations"] = ["bi_x4"]
    test = {
        "split": "test",
        "protocols": ["y", "rgb"],
        "metrics": ["psnr", "ssim"],
        "passes": {"window": 8, "overlap": 2},
    }
    params["tests"] = {"corpora": {"parallax": test}, "degradations": ["bi_x4"]}
    methods = ["bicubic", "seem", "dcgu"]
    shown = {
        "title": "All",
        "methods": methods,
        "corpora": ["parallax"],
        "degradations": ["bi_x4"],
        "metrics": ["psnr", "ssim"],
    }
    params["suites"] = {"all": shown}


def with_every_kind(params: dict[str, Any]) -> None:
    """`tiny`, with a stage of every kind. It needs `add_files_of_every_kind`."""
    denoiser = params["methods"]["sdatc_mini"]["small_denoiser"]
    tiny(params)
    short = {"iterations": 2, "validate_every": 2, "batch": 1}
    denoiser["training"] |= {**short, "crop": 8, "clip_length": 2}
    params["methods"]["sdatc_mini"] = {"small_denoiser": denoiser}
    autoencoder = choices.shipped()["starts"]["latents_parallax"]
    autoencoder["training"] |= {**short, "crop": 32}
    params["starts"]["autoencoder"] = autoencoder
    pair = {"corpus": "parallax", "degradation": "bi_x4"}
    params["experiments"]["denoiser"] = {
        "method": "sdatc_mini",
        "profile": "small_denoiser",
        "prior": "motion",
        "start": "autoencoder",
        **pair,
    }
    params["latents"] = {"sampled": {"start": "denoiser", **pair}}
    params["corpora"]["photos"] = {
        "kind": "frames",
        "source": "photos",
        "split": "train",
        "hold_out": {"test": 1},
    }
    params["corpora"]["real"] = {"kind": "unpaired", "source": "photos", "scale": 4}
    params["priors"]["grey"] = {"backend": "own", "code": "networks/grey.py:grey", "takes": "frame"}
    scale = "scale={width}:{height}"
    command = [
        imageio_ffmpeg.get_ffmpeg_exe(),
        "-i",
        "{input}/%08d.png",
        "-vf",
        scale,
        "{output}/%08d.png",
    ]
    params["externals"] = {"tool": {"command": command}}
    params["cells"] = "named"


def add_files_of_every_kind(root: Path) -> None:
    """Write the footage and the code that `with_every_kind` names."""
    noise = np.random.default_rng(0).integers(0, 256, (3, 3, 32, 32, 3), np.uint8)
    for name, frames in zip("abc", noise, strict=True):
        (root / "photos" / name).mkdir(parents=True)
        for index, frame in enumerate(frames):
            Image.fromarray(frame).save(root / "photos" / name / f"{index:03d}.png")
    (root / "networks/grey.py").write_text("def grey(x):\n    return x.mean(-3, keepdim=True)\n")
