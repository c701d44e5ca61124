"""The trainings of a comparison's methods, on a generated clip and with random weights.

It also runs with the code of release 0.11.
"""

from __future__ import annotations

import tempfile
from dataclasses import replace
from pathlib import Path
from typing import Any

import numpy as np
import torch
from skimage import data

import models
from pipelines import api, params
from pipelines.clips.store import ClipAttributes, ClipWriter, assemble
from pipelines.params.comparisons.table import table
from pipelines.params.prior_presets import PRESETS
from pipelines.priors.flows import Flows
from pipelines.priors.masks import Masks
from pipelines.support import checkout
from pipelines.training.restoration import Restoration
from pipelines.training.tasks import restoration_task

METHODS = tuple(table().methods)
SIZES = ("small", "published")
_SIDE = 96


def write_stores(folder: Path) -> None:
    """Write a pan over a photograph with its LR frames, masks and flow, as four stores."""
    photo, side = data.astronaut(), 4 * _SIDE
    hr = np.stack([photo[t : t + side, 2 * t : 2 * t + side] for t in range(20)])
    lr = api.degrade(hr, "bi_x4")
    masks = Masks(params.Felzenszwalb.model_validate(PRESETS["felzenszwalb"]), "cpu")
    flows = Flows(params.Dis.model_validate(PRESETS["dis"]), "cpu")
    stores = {
        "hr": ([{"rgb": frame} for frame in hr], side, {}),
        "lr": ([{"rgb": frame} for frame in lr], _SIDE, {}),
        "masks": (list(masks.stream(lr, (_SIDE, _SIDE))), _SIDE, masks._provenance),
        "flow": (list(flows.stream(lr, (_SIDE, _SIDE))), _SIDE, flows._provenance),
    }
    for name, (frames, length, provenance) in stores.items():
        for split in "train", "validation":
            with ClipWriter(folder / f"{name}_parts", split) as writer:
                for frame in frames:
                    writer.append(frame)
                attributes = ClipAttributes(split, 25, length, length)
                writer.finish(replace(attributes, parameters=provenance))
        assemble(folder / f"{name}_parts", ["train", "validation"], folder / name)


def stages(method: str, size: str) -> int:
    """The number of trainings that a method has at a size."""
    return len(getattr(table().methods[method], size).stages)


def task_of(
    method: str,
    size: str,
    stores: Path,
    stage: int = -1,
    options: dict[str, Any] | None = None,
    **changes: Any,
) -> Restoration:
    """Build a stage of a method's training, with the budget of a comparison of this size.

    No group of parameters is frozen only at first, as in most steps of a long training. Losses that
    need a download are left out, and pretrained parts are trained like the rest.

    Args:
        stores: the folder of `write_stores`.
        options: replace those of the network.
        changes: replace keys of the recipe.
    """
    chosen = getattr(table().methods[method], size).stages[stage]
    profile = params.load(checkout.SHIPPED / "params.yaml").methods[chosen.method][chosen.profile]
    assert profile.training is not None
    recipe = profile.training.model_dump()
    recipe |= {
        key: value for key, value in table().budgets[size].items() if key not in chosen.keeps
    }
    recipe["groups"] = [group | {"frozen": 0} for group in recipe["groups"]]
    recipe["losses"] = [loss for loss in recipe["losses"] if loss["kind"] != "perceptual"]
    recipe |= chosen.training | {"keep": None, "validate_every": 10**6} | changes
    training = params.Training.model_validate(recipe)
    options = {key: value for key, value in profile.options.items() if key != "pretrained"} | (
        options or {}
    )
    with torch.device("meta"):
        kinds = models.create(chosen.method, **options).priors
    priors = {kind: stores / ("masks" if kind == "masks" else "flow") for kind in kinds}
    if chosen.method == "star":
        return _star(options, training, stores)
    return restoration_task(
        chosen.method, options, training, stores / "hr", stores / "lr", priors=priors
    )


def _star(options: dict[str, Any], training: params.Training, stores: Path) -> Restoration:
    """STAR with a random autoencoder of the published size, and a tiny text encoder."""
    from diffusers import AutoencoderKLTemporalDecoder

    from models.diffusion.star import star_release
    from pipelines.clips.store import Store
    from pipelines.training.batches import samplers
    from tests.support.networks import tiny_pipelines, tiny_star

    folder = Path(tempfile.mkdtemp(dir=stores))
    if options.keys() >= tiny_star.OPTIONS.keys():
        tiny_star.save_parts(folder)
    else:
        tiny_pipelines.save_text(folder, 1024, 77)
        sizes = {key: value for key, value in star_release.CONFIGS["vae"].items() if key[0] != "_"}
        AutoencoderKLTemporalDecoder(**sizes).save_pretrained(folder / "vae")
    with torch.device("cuda" if torch.cuda.is_available() else "cpu"):
        network = models.create("star", **options)
    network.attach(tiny_star.handles(folder))
    source = samplers.source(training, Store(stores / "hr"), Store(stores / "lr"), {})
    return Restoration(network, training, source)
