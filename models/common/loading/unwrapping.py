"""Finds the sets of parameters inside a checkpoint, and gives them this project's names."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress

import torch
from torch import Tensor

from models.common import inert
from models.common.loading.differences import describe_difference
from models.common.loading.metadata import METADATA, Identity
from models.common.registry import (
    create,
)

WRAPPERS = (
    *(
        "params_ema",
        "params-ema",
        "generator_ema",
        "net_g_ema",
        "model_ema",
        "ema_model",
        "state_dict_ema",
        "ema",
    ),
    *(
        "params",
        "state_dict",
        "model_state_dict",
        "generator",
        "net_g",
        "netG",
        "model",
        "net",
        "weights",
        "module",
        "_orig_mod",
    ),
)
"""Keys under which checkpoints nest the parameters, or prefixes of the parameter names.

Averaged parameters (EMA), with which papers report results, come first. Everything else, such as a
discriminator, is ignored.
"""

OTHER_PARTS = re.compile(
    r"(?i).*(optim|sched|scaler|discr|critic|loss|percep|lpips|vgg|metric|psnr|ssim|preprocessor).*|(net_?|model_?)?d(_.*)?"
)
"""Keys and prefixes of what a training saves besides its network."""

MAX_NESTING = 8

REALBASICVSR_PREFIX = re.compile(r"^basicvsr\.")

MMAGIC = (
    (re.compile(r"^(backward|forward)_resblocks\."), r"\1_trunk."),
    (re.compile(r"^upsample(\d)\.upsample_conv\."), r"upconv\1."),
    # EDVR, also within IconVSR
    (re.compile(r"^(edvr\.)?feat_l(\d)_conv(\d)\.conv\."), r"\1conv_l\2_\3."),
    (re.compile(r"^(edvr\.)?pcd_alignment\."), r"\1pcd_align."),
    (re.compile(r"^((?:edvr\.)?(?:pcd_align|fusion)\.[\w.]+)\.conv\."), r"\1."),
)

MMAGIC_FLOW = re.compile(r"(basic_module\.\d\.basic_module)\.(\d)\.conv\.")


class Named(dict[str, Tensor]):
    """A `state_dict()` of one of our networks. `note` is JSON text like that of `identify`."""

    note: str
    identity: Identity


def _named_parameters(content: object) -> Named | None:
    """The parameters of a `state_dict()` whose metadata name a network that they still fit."""
    modules = getattr(content, "_metadata", None)
    for prefix, entries in modules.items() if isinstance(modules, Mapping) else ():
        if not set(str(prefix).split(".")) <= {"", *WRAPPERS}:
            continue
        with suppress(KeyError, TypeError, ValueError):  # no note, or one of an unknown network
            stored = json.loads(entries[METADATA])
            tensors = tensors_of(content).items()
            state = Named((key.removeprefix(f"{prefix}."), value) for key, value in tensors)
            state.note, state.identity = entries[METADATA], (stored["network"], stored["options"])
            with torch.device("meta"):
                wanted = create(stored["network"], **stored["options"]).state_dict()
            return None if describe_difference(wanted, state) else state
    return None


def tensors_of(content: object) -> dict[str, Tensor]:
    """The tensors of a mapping, by name."""
    items = content.items() if isinstance(content, Mapping) else ()
    return {
        key: value for key, value in items if isinstance(key, str) and isinstance(value, Tensor)
    }


def unwrapped(content: object) -> Iterator[dict[str, Tensor]]:
    """Yield each set of tensors in a checkpoint's content that may be a network's, by name.

    These are its own tensors, and those under an entry or prefix such as `generator`. Averaged
    weights come before the others.
    """
    for _, state in unwrap(content, (), set(), dict):
        yield state


def unwrap(
    content: object,
    keys: tuple[str, ...],
    seen: set[int],
    rename: Callable[[Mapping[str, Tensor]], dict[str, Tensor]],
) -> Iterator[tuple[tuple[str, ...], dict[str, Tensor]]]:
    """Yield each set of tensors that may be the parameters, with the keys that lead to it.

    The content itself comes first, then what it holds under `WRAPPERS`, and then what it holds
    under other keys. Each set is passed through `rename`. `seen` are the containers that were
    searched already.
    """
    if (
        not isinstance(content, Mapping | list | tuple)
        or len(keys) > MAX_NESTING
        or id(content) in seen
    ):
        return
    seen.add(id(content))
    if named := _named_parameters(content):
        yield keys, named
        return
    content = (
        inert.state_of(content) or content
        if isinstance(content, Mapping)
        else dict(enumerate(content))
    )
    state = tensors_of(content)
    if state:
        yield keys, rename(state)
    prefixed: dict[str, dict[str, Tensor]] = {}
    for key, value in state.items():
        prefix, dot, rest = key.partition(".")
        if dot and not OTHER_PARTS.fullmatch(prefix):
            prefixed.setdefault(prefix, {})[rest] = value
    if (
        len({re.sub(r"_?ema_?", "", prefix) for prefix in prefixed}) > 1
    ):  # the layers of a network, of which none is the whole
        prefixed = {prefix: part for prefix, part in prefixed.items() if prefix in WRAPPERS}
    nested = {
        str(key): value for key, value in content.items() if not OTHER_PARTS.fullmatch(str(key))
    } | prefixed
    rank = {key: index for index, key in enumerate(WRAPPERS)}
    for key in sorted(nested, key=lambda key: rank.get(key, len(rank))):
        # The parts by prefix are new objects, whose identities may be used again.
        yield from unwrap(nested[key], (*keys, key), set() if key in prefixed else seen, rename)


def renamed_as_ours(state: Mapping[str, Tensor]) -> dict[str, Tensor]:
    """Rename parameters to the names of this project, which are those of BasicSR."""
    renamed = {}
    for key, value in state.items():
        key = REALBASICVSR_PREFIX.sub("", key)
        if key == "step_counter":  # mmagic counts its training steps in the generator
            continue
        for pattern, replacement in MMAGIC:
            key = pattern.sub(replacement, key)
        key = MMAGIC_FLOW.sub(lambda match: f"{match[1]}.{2 * int(match[2])}.", key)
        renamed[key] = value
    return renamed
