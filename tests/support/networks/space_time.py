"""Clips at half the frame rate, and tiny networks that interpolate frames, for the tests of
space-time super-resolution.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

import torch
from pydantic import TypeAdapter

import models
from models import Network
from pipelines import params
from pipelines.clips.store import ClipAttributes, ClipWriter, Store, assemble
from pipelines.degradations import recipes
from tests.support.moving import SPLITS, picture, store, training

TINY: dict[str, dict[str, Any]] = {
    "ada_vsr": {"tsr_channels": 3, "tsr_blocks": 1, "channels": 3, "blocks": 1},
    "temporal_profile": {"channels": 4, "profile_blocks": 1, "blocks": 1},
    "zooming_slowmo": {
        "channels": 4,
        "extraction_blocks": 1,
        "reconstruction_blocks": 1,
        "groups": 2,
    },
}
SECOND = {"op": "temporal", "factor": 2, "window": 1}
MEAN = {"op": "temporal", "factor": 2, "window": 3}
BLUR = {
    "op": "anisotropic",
    "sigma_x": {"low": 0.8, "high": 3},
    "sigma_y": {"low": 0.8, "high": 3},
    "theta": 0.5,
    "size": 21,
    "scale": 4,
}
CHOICE = {
    "op": "choice",
    "of": [{"share": 0.5, "steps": [SECOND]}, {"share": 0.5, "steps": [MEAN]}],
}
LOSSES = [{"kind": "l1", "weight": 1}, {"kind": "l1", "weight": 1, "of": "between"}]


def lively(name: str, seed: int = 0, **options: object) -> Network:
    """A tiny network with random parameters in all layers."""
    torch.manual_seed(seed)
    network = models.create(name, **{**TINY[name], **options})
    with torch.no_grad():
        for parameter in network.parameters():
            parameter.add_(0.05 * torch.randn_like(parameter))
    return network.eval()


def in_step(*steps: dict[str, Any], **changes: object) -> params.Training:
    recipe = {
        "degradation": [*steps],
        "groups": [],
        "losses": LOSSES,
        "clip_length": 5,
        "batch": 2,
        "ema": None,
    }
    return training(**{**recipe, **changes})


def meta(steps: int, order: int, rate: float = 0.05, **changes: object) -> params.Training:
    return in_step(
        CHOICE,
        BLUR,
        **{"meta": {"steps": steps, "rate": rate, "order": order}, "batch": 1, **changes},
    )


def hr_clips(folder: Path) -> Store:
    """Clips of 12 to 14 frames: two to train on, one to validate and one to test."""
    splits = {**SPLITS, "z": "test"}
    clips = {
        name: (splits[name], [{"rgb": picture(t, seed)} for t in range(12 + seed)])
        for seed, name in enumerate(splits)
    }
    return store(folder / "hr", clips)


def lr_clips(hr: Store, folder: Path) -> dict[str, Store]:
    """The clips blurred and reduced: with every second frame, with the means of three frames, and
    with all frames.
    """
    made = {"second": [SECOND, BLUR], "mean": [MEAN, BLUR], "all": [BLUR]}
    return {name: degraded(hr, folder, name, steps) for name, steps in made.items()}


def degraded(hr: Store, folder: Path, name: str, steps: list[dict[str, Any]]) -> Store:
    worker = recipes.Degrade(TypeAdapter(params.Recipe).validate_python(steps), name)
    for clip in hr.clips:
        with ClipWriter(folder / f"{name}-parts", clip) as writer:
            for batch in worker(recipes.ClipJob(hr.path, clip)):
                if isinstance(batch, ClipAttributes):
                    writer.finish(batch)
                else:
                    for frame in batch:
                        writer.append(frame)
    assemble(folder / f"{name}-parts", list(hr.clips), folder / name)
    return Store(folder / name)
