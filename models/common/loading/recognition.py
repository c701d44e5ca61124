"""Recognises the network of a third party's checkpoint by the names and shapes of its parameters."""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Iterable, Mapping
from contextlib import suppress
from pathlib import Path

import torch
from torch import Tensor

from models.common import formats, inert
from models.common.loading.differences import describe_difference, summarise
from models.common.loading.metadata import METADATA, Identity, identify, identity_of
from models.common.loading.unwrapping import (
    WRAPPERS,
    Named,
    renamed_as_ours,
    tensors_of,
    unwrap,
)
from models.common.registry import (
    Options,
    create,
    names,
    network_class,
    weights,
)

SIGNATURES = {
    "iconvsr": ("edvr.conv_first.weight", "forward_fusion.weight"),
    "basicvsr_plusplus": ("backbone.backward_1.main.0.weight", "backbone.forward_1.main.0.weight"),
    "realbasicvsr": ("image_cleaning.0.main.0.weight", "backward_trunk.main.0.weight"),
    "basicvsr": ("backward_trunk.main.0.weight", "forward_trunk.main.0.weight"),
    "edvr": ("pcd_align.offset_conv1.l3.weight", "conv_l2_1.weight"),
    "rdg": ("encoders.0.0.dfm.proj_in.0.weight", "first_conv.weight"),
    "raft": ("feature_encoder.convnormrelu.0.weight", "context_encoder.convnormrelu.0.weight"),
}
"""Parameter names that identify a network, for errors about checkpoints that cannot be loaded.

They cover networks that are not registered, and variants and parts of registered ones.
"""

FALLBACK = "image"
"""The network that loads whatever spandrel recognises. It is tried after all others."""


def match_variant(
    path: Path, content: object, name: str, variants: Iterable[Options]
) -> tuple[dict[str, Tensor], Identity] | None:
    """The parameters in a file that have the names and shapes of a variant of the network `name`.

    Returns None if there are none, or if the network recognises the file, and so knows its options.

    Raises:
        ValueError: several variants fit, and the defaults are not among them.
    """
    network_class(name)  # raises if its file cannot be imported
    states = [state for _, state in unwrap(content, (), set(), dict)]
    if name == FALLBACK or any(
        isinstance(state, Named) or _recognise(renamed_as_ours(state), [name]) for state in states
    ):
        return None
    fitting = {}
    for options in variants:
        # The defaults may be incomplete, and another profile a draft.
        with suppress(ValueError), torch.device("meta"):
            network = create(name, **options)
            for state in states:
                if not describe_difference(network.state_dict(), network.build(state)):
                    fitting[identify(network)] = state, (name, options)
                    break
        if fitting and not options:
            break
    if len(fitting) > 1:
        raise ValueError(
            f"{path} fits several profiles of {name}: make it a baseline with the right one, and "
            "use that baseline's model.safetensors."
        )
    return next(iter(fitting.values()), None)


def search(
    path: Path, content: object, expect: str | None
) -> tuple[dict[str, Tensor], Identity | None]:
    """Find the parameters in a third party's checkpoint, and the network that they belong to.

    If no network is recognised, returns the likeliest parameters and None.

    Raises:
        ValueError: the file has no parameters, or those of several networks with no hint which is
            meant.
    """
    candidates = list(unwrap(content, (), set(), renamed_as_ours))
    if not candidates:
        state_only = isinstance(content, Mapping) and any(
            "optimizer" in str(key) for key in content
        )
        advice = "give the network that was saved with this training state, such as BasicSR's net_g_5000.pth"
        raise ValueError(
            f"{path} contains no parameters but {_describe(content)}: "
            f"{advice if state_only else 'give a checkpoint, a mapping of names to tensors'}."
        )
    guesses: dict[str, tuple[dict[str, Tensor], Identity]] = {}
    for keys, state in candidates:
        found = state.identity if isinstance(state, Named) else None
        if found and expect and expect != found[0]:  # spandrel may know the same parameters
            found = _recognise(state, [expect]) or found
        found = (
            found
            or (_recognise(state, [expect]) if expect else None)
            or _recognise(state, _candidates(state))
        )
        if found is None:
            continue
        identity = found[0], {**found[1], **_published_options(path, found[0])}
        if set(keys) <= set(WRAPPERS) and not guesses:
            return state, identity
        if network_class(found[0]).restores or found[0] == expect:
            guesses[".".join(keys)] = state, identity
    averaged = [key for key in guesses if re.search(r"(?<![a-z])ema(?![a-z])", key.lower())]
    if len(meant := averaged or list(guesses)) > 1:
        raise ValueError(
            f"{path} holds several networks, under {' and '.join(meant)}: save the one to use in a file of its own."
        )
    if meant:
        return guesses[meant[0]]
    states = [state for _, state in reversed(candidates)]
    likeliest = max(states, key=lambda state: (bool(family_of(state)), len(state)))
    return likeliest, None


def family_of(state: Mapping[str, Tensor]) -> str | None:
    """The entry of `SIGNATURES` that parameters match."""
    return next((name for name, keys in SIGNATURES.items() if state.keys() >= set(keys)), None)


def _candidates(state: Mapping[str, Tensor]) -> list[str]:
    """Return the names of the networks to compare parameters with, in order.

    `FALLBACK` takes seconds to import. It is left out if the parameters match one of `SIGNATURES`,
    since it loads none of these.
    """
    return [name for name in names() if name != FALLBACK] + [FALLBACK] * (family_of(state) is None)


def _recognise(
    state: Mapping[str, Tensor], candidates: Iterable[str]
) -> tuple[str, Options] | None:
    """The first network whose pretrained weights match, with its options."""
    for name in candidates:
        try:
            network_type = network_class(name)
        except ValueError:  # a draft in networks/ stops only those who name it
            continue
        options = network_type.options_of(state)
        if options is None:
            options = _like_shipped(state, name)
        if options is not None:
            return name, options
    return None


def _like_shipped(state: Mapping[str, Tensor], name: str) -> Options | None:
    """Return the options of the shipped weights that have the names and shapes of `state`."""
    for published in weights(name).values():
        file = Path(__file__).parents[2] / "shipped" / published.file
        if not file.is_file():
            continue
        content, metadata = formats.read(file)
        if not describe_difference(tensors_of(content), state):
            return identity_of(json.loads(metadata[METADATA]), file)[1]
    return None


def _published_options(path: Path, name: str) -> Mapping[str, object]:
    """The options of a published file of a network. Its parameters do not determine all of them."""
    known = [published for published in weights(name).values() if published.options]
    sha256 = hashlib.sha256(path.read_bytes()).hexdigest() if known else ""
    return next(
        (published.options for published in known if sha256.startswith(published.sha256)), {}
    )


def _describe(content: object) -> str:
    """Describe the content of a file without parameters."""
    if isinstance(content, inert.Inert):
        return f"a pickled {content.origin}"
    if isinstance(content, Mapping):
        return f"a mapping of {summarise(map(str, content))}"
    return f"a {type(content).__name__}"
