"""Saving and loading networks: this project's files, published checkpoints of BasicSR and mmagic, and single-image networks.

This project saves safetensors whose metadata contain the name and options of the network. For published checkpoints, the
network is recognised by the names and shapes of the parameters, which are then renamed.
"""

from __future__ import annotations

import functools
import hashlib
import importlib.util
import json
import os
import pickle
import re
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any

import safetensors.torch
import torch
from torch import Tensor

from models.parts.registry import Network, create, names, network_class, unknown_name, weights

METADATA = "vsr"
"""The only metadata key. The order of several keys in the file would differ from run to run."""

VERSION = 2
"""Of the format of this project's files, which state it as `version` beside the name and options."""

WRAPPERS = (
    *("params_ema", "params-ema", "generator_ema", "net_g_ema", "model_ema", "ema_model", "state_dict_ema", "ema"),
    *("params", "state_dict", "model_state_dict", "generator", "net_g", "netG", "model", "net", "weights", "module", "_orig_mod"),
)
"""Keys under which checkpoints nest the parameters, or prefixes of the parameter names. Averaged parameters (EMA), with which
papers report results, come first. Everything else, such as a discriminator, is ignored."""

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
    "basicvsr_plusplus": ("backbone.backward_1.main.0.weight", "spynet.mean"),
    "edvr": ("pcd_align.offset_conv1.l3.weight", "conv_l2_1.weight"),
    "rdg": ("encoders.0.0.dfm.proj_in.0.weight", "first_conv.weight"),
    "raft": ("feature_encoder.convnormrelu.0.weight", "context_encoder.convnormrelu.0.weight"),
}
"""Parameter names that identify a network, for error messages about checkpoints that cannot be loaded: of networks that are not
registered, and of variants and parts of registered ones."""


FALLBACK = "image"
"""The network that loads whatever spandrel recognises. It is tried after all others."""


def save(network: Network, path: Path | str) -> None:
    """Write a network's parameters, buffers, name and options to a safetensors file, atomically.

    The same parameters give the same bytes.
    """
    path = Path(path)
    path.parent.mkdir(parents=True, exist_ok=True)
    identity = json.dumps({"network": network.name, "options": network.options, "version": VERSION}, sort_keys=True)
    state = {key: value.detach().cpu().contiguous() for key, value in network.state_dict().items()}
    partial = path.with_name(f".{path.name}.partial")
    # `save_file` would create a file that only its owner can read.
    partial.write_bytes(safetensors.torch.save(state, metadata={METADATA: identity}))
    os.replace(partial, path)


def load(path: Path | str, expect: str | None = None) -> Network:
    """Load a checkpoint and create its network, on the CPU and in evaluation mode.

    Args:
        path: safetensors of this project; a checkpoint of BasicSR or mmagic, or one with the same parameter names, nested in
            any of `WRAPPERS`; or a single-image network that spandrel supports.
        expect: the required network, or None for any.

    Raises:
        ValueError: the file is missing, damaged or of a newer format, or it belongs to another network than `expect` or to an unknown one.
    """
    path = Path(path)
    if expect is not None and expect not in names():
        raise ValueError(unknown_name("network", expect, names()))
    content, identity = _read(path)
    state = _tensors(content)
    if identity is None:
        for state in _unwrap(content):
            identity = (_recognise(state, [expect]) if expect else None) or _recognise(state, _candidates())
            if identity is not None:
                name, options = identity
                identity = name, {**options, **_published_options(path, name)}
                break
    if identity is None and not state:
        raise ValueError(
            f"{path} contains no parameters but {_describe(content)}: give a checkpoint, a mapping of names to tensors."
        )
    if identity is None or (expect is not None and identity[0] != expect):
        raise ValueError(_mismatch(path, state, identity and identity[0], expect))
    name, options = identity
    try:
        network = create(name, **options)
    except ValueError as error:
        raise ValueError(f"{path} was saved by another version of this project: {error}") from error
    try:
        state = dict(network.build(state))
    except ValueError as error:
        raise ValueError(f"{path}: {error}") from error
    difference = _difference(network.state_dict(), state)
    if difference:
        raise ValueError(f"{path} looks like a checkpoint of {name}, but it {difference}: use an undamaged file.")
    network.load_state_dict(state)
    return network.eval()


def _read(path: Path) -> tuple[Any, tuple[str, dict[str, Any]] | None]:
    """Read a file. Returns its content and, for files of this project, the name and options of the network."""
    if not path.is_file():
        raise ValueError(f"{path} does not exist: give the path of a checkpoint.")
    with path.open("rb") as file:
        head = file.read(512)
    text = head.lstrip().lower()
    if not head:
        raise ValueError(f"{path} is empty: download it again.")
    if text.startswith(b"version https://git-lfs"):
        raise ValueError(f"{path} is a Git LFS pointer, not the file itself: fetch the file, e.g. with `git lfs pull`.")
    if text.startswith((b"<!doctype html", b"<html")):
        raise ValueError(f"{path} is a web page, not a checkpoint: download the file that the page links to.")
    zipped = head.startswith(b"PK")
    if not zipped and (path.suffix.lower() == ".safetensors" or head[7:9] == b"\0{"):  # the header follows its 8-byte length
        try:
            with safetensors.safe_open(path, framework="pt") as file:
                state = {key: file.get_tensor(key) for key in file.keys()}  # noqa: SIM118 - not a mapping
                metadata = file.metadata() or {}
        except (safetensors.SafetensorError, OSError) as error:
            raise ValueError(f"{path} cannot be read as safetensors ({error}): download it again.") from error
        if METADATA not in metadata:
            return state, None
        return state, _identity(json.loads(metadata[METADATA]), path)
    try:
        return torch.load(path, map_location="cpu", weights_only=True), None
    except pickle.UnpicklingError as error:
        pickled = re.search(r"GLOBAL ([\w.]+)", str(error))
        detail = f" (it contains a pickled {pickled[1]})" if pickled else ""
        raise ValueError(f"{path} is not a PyTorch checkpoint of tensors only{detail}: give one that is.") from error
    except Exception as error:  # torch raises many different errors for files that are no checkpoints
        reason = str(error).strip().split("\n")[0].split(". ")[0] or type(error).__name__
        raise ValueError(f"{path} cannot be read as a PyTorch checkpoint ({reason}): download it again.") from error


def _identity(stored: Mapping[str, Any], path: Path) -> tuple[str, dict[str, Any]]:
    """The name and options of the network in a file of this project, from its metadata."""
    version = stored.get("version")
    if version is not None and version not in range(1, VERSION + 1):
        # The sentence of `pipelines.errors.check_version`, which this package cannot import.
        raise ValueError(
            f"the network {path} has format version {version!r}, and this vsr reads up to version {VERSION}: upgrade vsr."
        )
    name, options = stored["network"], stored["options"]
    if version is None and name in ("basicvsr_lte", "basicvsr_plusplus_lte"):
        options = {"clip_cell": False, **options}  # version 1 had no such option, and did not clip
    return name, options


def _tensors(content: Any) -> dict[str, Tensor]:
    """The tensors of a mapping, by name."""
    return {key: value for key, value in content.items() if isinstance(value, Tensor)} if isinstance(content, Mapping) else {}


def _unwrap(content: Any) -> Iterator[dict[str, Tensor]]:
    """Yield the candidates for the parameters, renamed to the names of this project: the content itself, then the content of
    each nested wrapper."""
    while True:
        state = _tensors(content)
        if state:
            yield _rename(state)
        if not isinstance(content, Mapping):
            return
        for wrapper in WRAPPERS:
            if isinstance(content.get(wrapper), Mapping):
                content = content[wrapper]
                break
            nested = {key.removeprefix(f"{wrapper}."): value for key, value in state.items() if key.startswith(f"{wrapper}.")}
            if nested:
                content = nested
                break
        else:
            return


def _describe(content: Any) -> str:
    """Describe the content of a file without parameters."""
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


def _candidates() -> list[str]:
    """All networks, in the order in which a checkpoint is compared with them."""
    return sorted(names(), key=lambda name: (name == FALLBACK, name))


def _recognise(state: Mapping[str, Tensor], candidates: Iterable[str]) -> tuple[str, dict[str, Any]] | None:
    """The first network whose published parameters match, with its options."""
    for name in candidates:
        options = network_class(name).options_of(state)
        if options is not None:
            return name, options
    return None


def _published_options(path: Path, name: str) -> Mapping[str, Any]:
    """The options of a published file of a network. Its parameters do not determine all of them."""
    known = [published for published in weights(name).values() if published.options]
    sha256 = hashlib.sha256(path.read_bytes()).hexdigest() if known else ""
    return next((published.options for published in known if sha256.startswith(published.sha256)), {})


def _mismatch(path: Path, state: Mapping[str, Tensor], found: str | None, expect: str | None) -> str:
    """The error message for a checkpoint of another network than the expected one, or of an unknown network."""
    like = found or next((name for name, keys in SIGNATURES.items() if all(key in state for key in keys)), None)
    reference = expect or _closest(state)
    difference = _difference(_shapes(reference), state) if reference else f"holds {len(state)} tensors, {_first_tensors(state)}"
    likeness = f"looks like a checkpoint of {like}" if like else "looks like a checkpoint of no known network"
    wanted = f", not of {expect}" if expect else ""
    compared = "" if expect or not reference else f"; compared with {reference},"
    mend = f"give a checkpoint of {expect or ' or '.join(_loadable())}."
    if expect in (None, FALLBACK) and importlib.util.find_spec("spandrel") is None:
        mend = f"{mend[:-1]}, or `pip install 'vsr[image]'` to have networks of single images recognised."
    return f"{path} {likeness}{wanted}{compared or ':'} it {difference}; {mend}"


def _loadable() -> list[str]:
    """The networks that have parameters."""
    return [name for name in names() if _shapes(name)]


@functools.cache
def _shapes(name: str) -> dict[str, Tensor]:
    """The names and shapes of a network's parameters and buffers, as meta tensors; empty if an optional package is missing."""
    try:
        with torch.device("meta"):
            return create(name).state_dict()
    except ValueError:
        return {}


def _closest(state: Mapping[str, Tensor]) -> str | None:
    """The network that shares the most parameter names with a checkpoint, if any."""
    shared = {name: len(_shapes(name).keys() & state.keys()) for name in names()}
    best = max(shared, key=lambda name: shared[name])
    return best if shared[best] else None


def _difference(wanted: Mapping[str, Tensor], found: Mapping[str, Tensor]) -> str:
    """Describe missing and unexpected parameters, or the first wrong shape; empty if the parameters match."""
    missing = [key for key in wanted if key not in found]
    unexpected = [key for key in found if key not in wanted]
    parts = [f"lacks {_summarise(missing)}"] * bool(missing) + [f"has unexpected {_summarise(unexpected)}"] * bool(unexpected)
    if parts:
        return " and ".join(parts)
    for key, value in wanted.items():
        if value.shape != found[key].shape:
            return f"has {key!r} of shape {tuple(found[key].shape)} instead of {tuple(value.shape)}"
    return ""


def _first_tensors(state: Mapping[str, Tensor]) -> str:
    """Describe the first tensors of a file with their shapes."""
    return ", ".join(f"{key!r} {tuple(state[key].shape)}" for key in list(state)[:3]) + " …" * (len(state) > 3)


def _summarise(keys: Iterable[str]) -> str:
    keys = list(keys)
    more = f" and {len(keys) - 1} more" if len(keys) > 1 else ""
    return f"{keys[0]!r}{more}" if keys else "no tensors"
