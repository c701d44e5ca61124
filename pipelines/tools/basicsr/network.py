"""Translates `network_g` into a profile's network, and `path` into its weights."""

from __future__ import annotations

from typing import Any

from pydantic import PositiveInt

from pipelines.support.disk import digests
from pipelines.support.errors import VSRError
from pipelines.tools.basicsr import network_inputs
from pipelines.tools.basicsr.account import Section
from pipelines.tools.basicsr.datasets import Dataset
from pipelines.tools.basicsr.definitions import Definition
from pipelines.tools.basicsr.fork import Fork
from pipelines.tools.basicsr.known_classes import ModelClass, Takes

UNKNOWN_SHA256 = "00000000"
"""Stands for the checksum of a missing file. The stage that reads the file prints the real one."""

_CHECKPOINTS = (".pth", ".pt", ".ckpt", ".safetensors", ".pkl")


def profile_of(
    options: Section, fork: Fork, model: ModelClass, dataset: Dataset, scale: int, takes: Takes
) -> tuple[dict[str, Any], Definition]:
    """Return a profile's keys `network` and `options`, and the network's class.

    Args:
        dataset: the training set, or else a test set.

    Raises:
        VSRError: the class cannot be found, or does not take RGB.
    """
    section = options.section("network_g")
    definition = fork.required("ARCH", section, "network.class")
    arguments = constructor_options(section, definition, fork, "the profile's options")
    for key in "num_in_ch", "num_out_ch", "in_chans":
        if arguments.get(key, 3) != 3:
            raise section.refusal(
                key, "is not 3, but vsr works on RGB: wrap the network in a class that converts it"
            )
    network_inputs.check_forward(section, definition, fork)
    # TOFlow's LR frames are stored upscaled.
    network = {
        "class": fork.reference(definition),
        "scale": 1 if definition.name == "TOFlow" else scale,
        "takes": takes,
    }
    if takes == "window":
        network["frames"] = dataset.section.take("num_frame", PositiveInt, "network.frames")
    if multiple := _multiple(definition.name, arguments, model):
        network["pad_to"] = multiple
    return {"network": network, "options": arguments}, definition


def constructor_options(
    section: Section, definition: Definition, fork: Fork, target: str
) -> dict[str, Any]:
    """Take the remaining keys of a class's section, with paths rewritten for the workspace."""
    for key in section:
        if key != "type" and not definition.accepts(key):
            section.differs(
                key,
                f"It is left out: {definition.name} has no such argument, so BasicSR would fail.",
            )
    arguments = section.take_rest(target)
    for key, value in arguments.items():
        if isinstance(value, str) and value.endswith(_CHECKPOINTS) and "://" not in value:
            arguments[key] = fork.from_workspace(fork.path(section, key, target))
    return arguments


def _multiple(name: str, arguments: dict[str, Any], model: ModelClass) -> int | None:
    """The number of which the sides of a frame must be multiples; None for any size."""
    if model.pads and isinstance(arguments.get("window_size"), int):
        return int(arguments["window_size"])
    # BasicSR fails on other sizes with these two, so padding changes none of its results.
    if name == "EDVR":
        return 16 if arguments.get("hr_in") else 4
    if name == "RRDBNet":
        return {1: 4, 2: 2}.get(arguments.get("scale", 4))
    return None


def weights_of(options: Section, fork: Fork) -> dict[str, Any] | None:
    """Return the keys that give `pretrain_network_g` to a start or baseline; None without it."""
    section = options.section("path")
    section.ignore(
        "experiments_root",
        "results_root",
        "models",
        "training_states",
        "log",
        "visualization",
        because="it only affects where BasicSR saves files",
    )
    section.expect(
        "resume_state", None, "The training begins at its first step: BasicSR's state is not read."
    )
    section.ignore("ignore_resume_networks", because="no state is resumed")
    section.ignore("strict_load_g", "param_key_g", because="there are no pretrained weights")
    if not section.take("pretrain_network_g", str, "weights", None):
        return None
    file = fork.path(section, "pretrain_network_g", "weights")
    path = fork.from_workspace(file)
    weights: dict[str, Any] = {"weights": path if "/" in path else f"./{path}"}
    if file.is_file():
        weights["sha256"] = digests.sha256(file)[:16]
    else:
        weights["sha256"] = UNKNOWN_SHA256
        section.account.to_do.append(
            f"Then replace `sha256: '{UNKNOWN_SHA256}'` in params.yaml by what `sha256sum` prints "
            "for those weights."
        )
    # A null `param_key_g` means that the tensors are at the top of the file.
    default_key = None if "param_key_g" in section else "params"
    if key := section.take("param_key_g", str, "the weights' key", default_key):
        weights["key"] = key
    if not section.take("strict_load_g", bool, "the weights' strict", True):
        weights["strict"] = False
    return weights


def missing_weights(options: Section) -> VSRError:
    """Build the error for a test without `pretrain_network_g`, whose weights may have another key."""
    section = options.section("path")
    for key in section:
        if str(section.peek(key, Any, "")).endswith(_CHECKPOINTS):
            return section.refusal(
                key,
                "names the weights, but only the fork's own code loads that key: save the state "
                "dict of a network that `network_g` builds, and name it as `pretrain_network_g`",
            )
    return section.refusal("pretrain_network_g", "is missing: name the weights")
