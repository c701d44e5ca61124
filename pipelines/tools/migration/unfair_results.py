"""Recognises the results that made a table unfair, up to release 0.11.

A fault that shows only in a record or in the clips is found only if these are on the disk.
"""

from __future__ import annotations

import math
import re
from collections.abc import Sequence
from contextlib import nullcontext, suppress

import torch
from safetensors import safe_open

from models import Network
from models.common.padded_priors import VECTOR_CHANNELS, relate_frames
from models.common.registry import is_foreign
from pipelines import networks
from pipelines.clips.store import MANIFEST, Clip, Store
from pipelines.evaluation import results
from pipelines.graph.run import folder_of, hashes
from pipelines.params import Training
from pipelines.priors import kinds
from pipelines.support import layout
from pipelines.support.errors import VSRError
from pipelines.tools.migration.stored import Stored
from pipelines.training import saved_network
from pipelines.training.objectives.objective import RESTORED

_UNUSED_CLIPS = re.compile(
    r"held out for validation:"
    r"|left out of the training: .*(fewer than `clip_length`|smaller than|has no shot)"
)
"""The notes of a training whose corpus had training clips that gave no samples."""

_OWN_LAST_LAYER = re.compile(r"network\.last\.|last\.\d+\.")
"""The tensors of a `last` that was overlooked: that of a plain class, or an `nn.Sequential`."""


def selected_on_other_frames(stored: Stored) -> bool:
    """Whether a row of a comparison chose its weights by other frames than its rivals.

    A network with a window was validated on one frame of each crop, one with `drop_frames` on
    frames that it had interpolated, and none on clips that were too short for it. A training
    that kept its last weights is right, since those frames then changed nothing.
    """
    recipe, name = stored.recipe, stored.stage.key
    if not isinstance(recipe, Training) or not recipe.selects or _kept_last(stored, recipe):
        return False
    if not any(name in row.stages for row in stored.loaded.compared.values()):
        return False
    if not recipe.degradation and "left out of the validation:" in _notes(stored):
        return True
    network = _network(stored)
    if network is None:
        return False
    if network.window is not None:
        return True
    # One that learns only to interpolate is validated as it was.
    of_result = any(getattr(loss, "of", None) in (None, RESTORED) for loss in recipe.losses)
    upscales = of_result and (network.any_scale or network.scale != 1)
    return bool(recipe.drop_frames) and network.time_scale > 1 and upscales


def _kept_last(stored: Stored, recipe: Training) -> bool:
    """Whether a training's record shows that it ended with the weights of its last step."""
    if not stored.entry or not (stored.output / saved_network.RECORD).is_file():
        return False
    kept = saved_network.read(stored.output).get("kept")
    return kept is not None and (kept["step"], kept["blend"]) == (recipe.iterations, 1)


def weighed_unused_clips(stored: Stored) -> bool:
    """Whether clips that gave no samples counted for the share of their corpus in a mix."""
    if stored.stage.kind != "train" or not stored.recipe:
        return False
    is_mix = len(stored.loaded.experiments[stored.stage.key].corpora) > 1
    return is_mix and bool(_UNUSED_CLIPS.search(_notes(stored)))


def missed_last_layer(stored: Stored) -> bool:
    """Whether `initial: near_base` was not applied, although the user's class has a `last`."""
    weights = stored.output / saved_network.WEIGHTS
    if not stored.recipe or "it has no layer `last`" not in _notes(stored) or not weights.is_file():
        return False
    with safe_open(weights, "pt") as file:
        return any(map(_OWN_LAST_LAYER.match, file.keys()))


def padded_priors_wrongly(stored: Stored) -> bool:
    """Whether a network got priors that did not describe the padding of its frames.

    A window at an end of a clip kept the flow of each mirrored frame. Where a foreign network's
    frames were padded by reflection, their vectors kept their direction.
    """
    kind, reads_priors = stored.stage.kind, bool(_stores(stored, layout.PRIORS, on_disk=False))
    network = _network(stored) if kind in ("train", "restore") and reads_priors else None
    if network is None:
        return False
    if kind == "restore":
        parts = [part for part in network.modules() if isinstance(part, Network)]
        if any(part.window and relate_frames(part.priors) for part in parts):
            return True
        clips = [clip for store in _stores(stored, layout.LR) for clip in _read(stored, store)]
        sides = [side for clip in clips for side in (clip.attributes.height, clip.attributes.width)]
    else:
        sides = [stored.recipe.crop] if isinstance(stored.recipe, Training) else []
    if not is_foreign(network) or VECTOR_CHANNELS.keys().isdisjoint(network.priors):
        return False
    multiple = math.lcm(network.pad_to, *map(network.prior_stride, network.priors))
    return any(side % multiple for side in sides)


def had_no_masks(stored: Stored) -> bool:
    """Whether a network was trained or tested with a segmenter that had found nothing."""
    if stored.stage.kind not in ("train", "restore"):
        return False
    (column,) = kinds.KINDS["masks"].columns
    for path in _stores(stored, layout.PRIORS):
        store, clips = Store(stored.root / path), [clip.name for clip in _read(stored, path)]
        if clips and column in store.columns(clips[0]) and not kinds.has_masks(store, clips):
            return True
    return False


def scored_one_kind_of_frame(stored: Stored) -> bool:
    """Whether a metric of few frames was computed where some frames are given and others not."""
    if stored.stage.kind != "score":
        return False
    with suppress(VSRError):  # the result is not here
        result = results.read(stored.output)
        for name, scores in result.protocols.items():
            if f"{name}_made" in result.protocols and scores.metrics.keys() & (result.sparse or {}):
                return True
    return False


def _notes(stored: Stored) -> str:
    """The notes of a finished training, one in each line; empty if its record is not here."""
    if not stored.entry or not (stored.output / saved_network.RECORD).is_file():
        return ""
    return "\n".join(saved_network.read(stored.output).get("notes", ()))


def _network(stored: Stored) -> Network | None:
    """The network of a stage, without its weights; None if it cannot be created here."""
    method = stored.stage.keys[0]
    entry = stored.loaded.networks_tested.get(method)
    if entry is None:
        return None
    arguments = stored.loaded.profile_of(method).arguments
    for device in torch.device("meta"), nullcontext():  # the first needs no memory
        with suppress(VSRError), device:
            return networks.create(entry.method, **arguments)
    return None


def _stores(stored: Stored, folder: str, on_disk: bool = True) -> list[str]:
    """The paths of the clip stores below a folder that a stage has read."""
    paths = [path for path in hashes(stored.entry, "deps") if folder_of(path) == folder]
    return [path for path in paths if not on_disk or (stored.root / path / MANIFEST).is_file()]


def _read(stored: Stored, store: str) -> Sequence[Clip]:
    """The clips of a store on which a stage has trained or tested its network."""
    split = "train"
    if stored.stage.kind == "restore":
        test = stored.loaded.tests.corpora.get(stored.stage.keys[1])
        split = test.split if test else "test"
    clips = Store(stored.root / store).clips.values()
    return [clip for clip in clips if clip.attributes.split == split]
