"""Saves and loads networks.

Loading accepts this project's files, published checkpoints of BasicSR and mmagic, and single-image
networks.

This project saves safetensors whose metadata contain the name and options of the network. For
published checkpoints, the network is recognised by the names and shapes of the parameters, which
are then renamed.
"""

from __future__ import annotations

import functools
import hashlib
import importlib.util
import json
import os
import pickle
import re
import zlib
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import asdict
from pathlib import Path
from typing import Any

import safetensors.torch
import torch
from torch import Tensor

from models.common import foreign, formats, inert
from models.common.foreign import attributes
from models.common.frozen import Source
from models.common.registry import (
    Network,
    Options,
    create,
    exists,
    names,
    network_class,
    unknown_name,
    weights,
)

METADATA = "vsr"
"""The only metadata key. The order of several keys in the file would differ from run to run."""

VERSION = 3
"""The version of this project's file format, stored as `version` beside the name and options.

Version 3 adds `frozen`, the sources of pretrained parts. Networks without any are written as
version 2, which earlier releases read.
"""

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

FROZEN = "frozen.pt"
"""The file beside a training state with the weights that the training never updates."""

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


VARIANT = "for a variant with other layers, add its network to the folder networks/"
"""The advice in the error for parameters that only resemble those of a known network."""

FALLBACK = "image"
"""The network that loads whatever spandrel recognises. It is tried after all others."""


def save(network: Network, path: Path | str) -> None:
    """Write a network to a safetensors file, atomically.

    The file has its parameters, buffers, name and options, and the sources of its frozen parts.

    The same parameters give the same bytes.
    """
    path = Path(path)
    path.parent.mkdir(parents=True, exist_ok=True)
    state = separate(network.state_dict())
    partial = path.with_name(f".{path.name}.partial")
    # `save_file` would create a file that only its owner can read.
    partial.write_bytes(safetensors.torch.save(state, metadata={METADATA: identify(network)}))
    os.replace(partial, path)


def separate(state: Mapping[str, Tensor]) -> dict[str, Tensor]:
    """Return tensors as safetensors takes them: on the CPU, contiguous, and with tied ones copied.

    Raises:
        ValueError: a value is no tensor.
    """
    tensors, storages = {}, set()
    for key, value in state.items():
        if not isinstance(value, Tensor):
            raise ValueError(f"{key!r} is a {type(value).__name__}, but only tensors can be saved.")
        tensor = value.detach().cpu().contiguous()
        storage = tensor.untyped_storage().data_ptr()
        tensors[key] = tensor.clone() if storage in storages else tensor
        storages.add(storage)
    return tensors


def identify(network: Network) -> str:
    """Return the JSON text that a network's files hold under `METADATA`.

    It has the network's name and options, and the sources of its frozen parts.
    """
    sources = {name: asdict(source) for name, source in network.frozen_sources.items()}
    version = {"version": VERSION, "frozen": sources} if sources else {"version": 2}
    added = network.added_options.items()
    options = dict(item for item in network.options.items() if item not in added)
    return json.dumps({"network": network.name, "options": options, **version}, sort_keys=True)


def trained_weights(state: Mapping[str, Any]) -> dict[str, Tensor]:
    """Return the network's weights from a training state of this project.

    These are the weights that were chosen at the end of the training. Before that, they are the
    first learner's, or its moving average if it has one.
    """
    selection, first = state.get("selection") or {}, next(iter(state["learners"].values()))
    if selection.get("outcome") and selection["best"]:
        return selection["best"]
    return first["network"] if first["average"] is None else first["average"]


def checksum(weights: Mapping[str, Tensor]) -> int:
    """The CRC-32 of the values of tensors, whatever their device and layout."""
    crc = 0
    for name in sorted(weights):
        crc = zlib.crc32(
            weights[name].cpu().flatten().contiguous().view(torch.uint8).numpy().data, crc
        )
    return crc


def load(
    path: Path | str, expect: str | None = None, variants: Iterable[Options] = ({},)
) -> Network:
    """Load a checkpoint and create its network, on the CPU and in evaluation mode.

    Args:
        path: safetensors, a `state_dict()` or a training state of this project; a checkpoint of
            BasicSR or mmagic, or one with the same parameter names, anywhere in a training state or
            as a pickled module; or a single-image network that spandrel supports.
        expect: the required network, or None for any.
        variants: options of `expect`, to try on a file that does not tell its own. The network
            must then have exactly the file's tensors. By default, its defaults are tried.

    Raises:
        ValueError: the file is missing, damaged or of a newer format, or it belongs to another
            network than `expect` or to an unknown one.
    """
    path = Path(path)
    if expect is not None and not exists(expect):
        raise ValueError(unknown_name("network", expect, names()))
    content, metadata = formats.read(path)
    if isinstance(content, Mapping) and {"learners", "step", "frozen"} <= content.keys():
        if METADATA not in content:  # the shapes of the parameters do not determine all options
            raise ValueError(
                f"{path} is a training state that does not name its network: resume the training, and use its next state."
            )
        frozen = {}
        if "omitted" in content:
            file = path.with_name(FROZEN)
            frozen = _tensors(formats.read(file)[0]) if file.is_file() else {}
            if checksum(frozen) != content["omitted"]:
                raise ValueError(
                    f"{path} omits the frozen weights: put the {FROZEN} of its training beside it."
                )
        content, metadata = frozen | trained_weights(content), {METADATA: str(content[METADATA])}
    identity: Identity | None
    if METADATA in metadata:
        state, identity = _tensors(content), _identity(json.loads(metadata[METADATA]), path)
    elif expect and (matched := _match(path, content, expect, variants)):
        state, identity = matched
    else:
        state, identity = _search(path, content, expect)
        if isinstance(state, _Named):
            metadata = {METADATA: state.note}
    if identity is None or (expect is not None and identity[0] != expect):
        raise ValueError(_mismatch(path, state, identity and identity[0], expect))
    name, options = identity
    if not exists(name):
        raise ValueError(
            f"{path} was saved by another version of this project, or in a workspace that defines "
            f"the network {name!r}: run the command there, or set VSR_NETWORKS to its networks/."
        )
    is_ours = _is_ours(name)
    try:
        network = create(name, **options)
    except ValueError as error:
        if not is_ours:
            raise ValueError(f"{path}: {error}") from error
        raise ValueError(f"{path} was saved by another version of this project: {error}") from error
    try:
        state = dict(network.build(state))
    except ValueError as error:
        raise ValueError(f"{path}: {error}") from error
    difference = _difference(network.state_dict(), state)
    if difference:
        raise ValueError(
            f"{path} looks like a checkpoint of {name}, but it {difference}: {VARIANT}."
        )
    try:
        network.load_state_dict(state)
    except (RuntimeError, ValueError, pickle.UnpicklingError) as error:  # of its attributes
        raise ValueError(
            f"{path} does not fit {name} ({error}): use the code that it was trained with."
        ) from error
    for part, source in json.loads(metadata.get(METADATA, "{}")).get("frozen", {}).items():
        network.frozen[part].source = Source(**source)
    return network.eval()


Identity = tuple[str, Options]
"""The name and the options of a network."""


class _Named(dict[str, Tensor]):
    """A `state_dict()` of one of our networks. `note` is JSON text like that of `identify`."""

    note: str
    identity: Identity


def _named_parameters(content: object) -> _Named | None:
    """The parameters of a `state_dict()` whose metadata name a network that they still fit."""
    modules = getattr(content, "_metadata", None)
    for prefix, entries in modules.items() if isinstance(modules, Mapping) else ():
        if not set(str(prefix).split(".")) <= {"", *WRAPPERS}:
            continue
        with suppress(KeyError, TypeError, ValueError):  # no note, or one of an unknown network
            stored = json.loads(entries[METADATA])
            tensors = _tensors(content).items()
            state = _Named((key.removeprefix(f"{prefix}."), value) for key, value in tensors)
            state.note, state.identity = entries[METADATA], (stored["network"], stored["options"])
            with torch.device("meta"):
                wanted = create(stored["network"], **stored["options"]).state_dict()
            return None if _difference(wanted, state) else state
    return None


def _like_shipped(state: Mapping[str, Tensor], name: str) -> Options | None:
    """Return the options of the shipped weights that have the names and shapes of `state`."""
    for published in weights(name).values():
        file = Path(__file__).with_name("shipped") / published.file
        if not file.is_file():
            continue
        content, metadata = formats.read(file)
        if not _difference(_tensors(content), state):
            return _identity(json.loads(metadata[METADATA]), file)[1]
    return None


def _is_ours(name: str) -> bool:
    return name in names() and foreign.is_ours(network_class(name))


def _match(
    path: Path, content: object, name: str, variants: Iterable[Options]
) -> tuple[dict[str, Tensor], Identity] | None:
    """The parameters in a file that have the names and shapes of a variant of the network `name`.

    Returns None if there are none, or if the network recognises the file, and so knows its options.

    Raises:
        ValueError: several variants fit, and the defaults are not among them.
    """
    network_class(name)  # raises if its file cannot be imported
    states = [state for _, state in _unwrap(content, (), set(), dict)]
    if name == FALLBACK or any(
        isinstance(state, _Named) or _recognise(_rename(state), [name]) for state in states
    ):
        return None
    fitting = {}
    for options in variants:
        # The defaults may be incomplete, and another profile a draft.
        with suppress(ValueError), torch.device("meta"):
            network = create(name, **options)
            for state in states:
                if not _difference(network.state_dict(), network.build(state)):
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


def _search(
    path: Path, content: object, expect: str | None
) -> tuple[dict[str, Tensor], Identity | None]:
    """Find the parameters in a third party's checkpoint, and the network that they belong to.

    If no network is recognised, returns the likeliest parameters and None.

    Raises:
        ValueError: the file has no parameters, or those of several networks with no hint which is
            meant.
    """
    candidates = list(_unwrap(content, (), set(), _rename))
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
        found = state.identity if isinstance(state, _Named) else None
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
    likeliest = max(states, key=lambda state: (bool(_family(state)), len(state)))
    return likeliest, None


def _identity(stored: Mapping[str, Any], path: Path) -> tuple[str, Options]:
    """The name and options of the network in a file of this project, from its metadata."""
    version = stored.get("version")
    if version is not None and version not in range(1, VERSION + 1):
        # The sentence of `pipelines.support.errors.check_version`, which this package cannot
        # import.
        raise ValueError(
            f"the network {path} has format version {version!r}, and this vsr reads up to version {VERSION}: upgrade vsr."
        )
    name, options = stored["network"], stored["options"]
    if version is None and name in ("basicvsr_lte", "basicvsr_plusplus_lte"):
        options = {"clip_cell": False, **options}  # version 1 had no such option, and did not clip
    return name, options


def _tensors(content: object) -> dict[str, Tensor]:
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
    for _, state in _unwrap(content, (), set(), dict):
        yield state


def _unwrap(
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
    state = _tensors(content)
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
        yield from _unwrap(nested[key], (*keys, key), set() if key in prefixed else seen, rename)


def _describe(content: object) -> str:
    """Describe the content of a file without parameters."""
    if isinstance(content, inert.Inert):
        return f"a pickled {content.origin}"
    if isinstance(content, Mapping):
        return f"a mapping of {_summarise(map(str, content))}"
    return f"a {type(content).__name__}"


def _rename(state: Mapping[str, Tensor]) -> dict[str, Tensor]:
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


def _candidates(state: Mapping[str, Tensor]) -> list[str]:
    """Return the names of the networks to compare parameters with, in order.

    `FALLBACK` takes seconds to import. It is left out if the parameters match one of `SIGNATURES`,
    since it loads none of these.
    """
    return [name for name in names() if name != FALLBACK] + [FALLBACK] * (_family(state) is None)


def _family(state: Mapping[str, Tensor]) -> str | None:
    """The entry of `SIGNATURES` that parameters match."""
    return next((name for name, keys in SIGNATURES.items() if state.keys() >= set(keys)), None)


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


def _published_options(path: Path, name: str) -> Mapping[str, object]:
    """The options of a published file of a network. Its parameters do not determine all of them."""
    known = [published for published in weights(name).values() if published.options]
    sha256 = hashlib.sha256(path.read_bytes()).hexdigest() if known else ""
    return next(
        (published.options for published in known if sha256.startswith(published.sha256)), {}
    )


def _mismatch(
    path: Path, state: Mapping[str, Tensor], found: str | None, expect: str | None
) -> str:
    """Return the error message for a checkpoint of an unexpected or unknown network."""
    like = found or _family(state)
    nearest = _nearest(state, like)
    reference = expect or next(iter(nearest), None)
    if expect and not _is_ours(expect):
        network = create(expect)
        difference = _difference(network.state_dict(), network.build(state))
    else:
        difference = _difference(_shapes(reference), state) if reference else ""
    difference = difference or f"holds {len(state)} tensors, {_first_tensors(state)}"
    likeness = (
        f"looks like a checkpoint of {like}"
        if like
        else "looks like a checkpoint of no known network"
    )
    wanted = f", not of {expect}" if expect else ""
    compared = "" if expect or not reference else f"; compared with {reference},"
    mend = (
        f"give a checkpoint of {expect or ' or '.join(nearest) or 'a network of docs/methods.md'}."
    )
    if not expect:
        mend = f"{mend[:-1]}, or add its network to the folder networks/."
    if expect in (None, FALLBACK) and importlib.util.find_spec("spandrel") is None:
        mend = (
            f"{mend[:-1]}, or `pip install spandrel` to have networks of single images recognised."
        )
    return f"{path} {likeness}{wanted}{compared or ':'} it {difference}; {mend}"


@functools.cache
def _shapes(name: str) -> dict[str, Tensor]:
    """Return a network's parameters and buffers by name, as meta tensors.

    The result is empty if the network needs an optional package that is missing.
    """
    try:
        with torch.device("meta"):
            return create(name).state_dict()
    except ValueError:
        return {}


def _nearest(state: Mapping[str, Tensor], family: str | None) -> list[str]:
    """Sort the networks of a family by how few parameter names differ from a checkpoint's."""
    members = [name for name in names() if family and name.startswith(f"{family}_")]
    if family in names():
        members = [family]
    return sorted(map(str, members), key=lambda name: len(_shapes(name).keys() ^ state.keys()))


def _difference(wanted: Mapping[str, Tensor], found: Mapping[str, Tensor]) -> str:
    """Describe missing and unexpected parameters, or the first wrong shape; empty if all match."""
    missing = [key for key in wanted if key not in found]
    unexpected = [key for key in found if key not in wanted and key != attributes.KEY]
    parts = [f"lacks {_summarise(missing)}"] * bool(missing) + [
        f"has unexpected {_summarise(unexpected)}"
    ] * bool(unexpected)
    if parts:
        return " and ".join(parts)
    for key, value in wanted.items():
        if value.shape != found[key].shape:
            return f"has {key!r} of shape {tuple(found[key].shape)} instead of {tuple(value.shape)}"
    return ""


def _first_tensors(state: Mapping[str, Tensor]) -> str:
    """Describe the first tensors of a file with their shapes."""
    return ", ".join(f"{key!r} {tuple(state[key].shape)}" for key in list(state)[:3]) + " …" * (
        len(state) > 3
    )


def _summarise(keys: Iterable[str]) -> str:
    keys = list(keys)
    more = f" and {len(keys) - 1} more" if len(keys) > 1 else ""
    return f"{keys[0]!r}{more}" if keys else "no tensors"
