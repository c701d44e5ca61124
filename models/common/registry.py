"""Registry of networks by name.

The file `models/<name>.py` is imported when its network is requested.

The files in the folder that `VSR_NETWORKS` names count as files of `models/`: they are the user's
own networks. Classes that recipes name are created by the function given to `declare_with`.
"""

from __future__ import annotations

import copy
import difflib
import functools
import importlib
import inspect
import json
import math
import os
import re
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from dataclasses import asdict
from pathlib import Path
from types import MappingProxyType
from typing import Any, Self

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from models.common import foreign
from models.common.foreign import attributes, guard
from models.common.frozen import Frozen, Source
from models.common.padded_priors import with_reflected_vectors
from models.common.weights import Published

Options = dict[str, Any]
"""The keyword arguments of a network's class.

They are JSON values, whose types differ from class to class.
"""


class Network(nn.Module):
    """Base class of all registered networks.

    Attributes:
        name, options: recreate the network by `create(name, **options)`.
        scale: output size over input size.
        time_scale: frame rate factor. A clip of T frames becomes `time_scale * (T - 1) + 1` frames:
            the given ones, restored, and the interpolated ones between them.
        min_frames: length of the shortest clip that the network accepts.
        window: None if the network restores all frames of a clip, (N, T, 3, H, W) to
            (N, T, 3, sH, sW). Otherwise the number of input frames from which it restores the
            centre frame, (N, 3, sH, sW).
        period: number of frames after which the computation on a long clip repeats.
        skips: whether `forward` takes the keyword `kept`, the range of the frames to restore, and
            saves work on the others.
        any_scale: whether `forward` takes the keyword `size`, the output size (H, W). Its default
            is `round(scale * side)`.
        priors: keywords of the priors that `forward` takes, each (N, T, channels, H, W) on the grid
            of the clip.
        prior_shapes: the `channels` and `stride` of each prior that the user's own code computes,
            by keyword. Such a prior is (N, T, channels, H / stride, W / stride), and `create` makes
            the network pad its frames to multiples of the stride.
        lookahead: number of future frames that a restored frame depends on; None for all of them.
        chunk: number of frames that the network processes jointly in longer clips.
        needs_truth: whether `learn` takes the keyword `truth`, the HR clip (N, T, 3, sH, sW).
            Diffusion models do, since they learn to denoise it.
        recomputes: whether `learn` saves memory by computing activations twice; a recipe with
            `recompute` sets it.
        adjustable: options that any parameters work with, so that a profile may change them.
        restores: False for networks that are only parts of others and do not map clips to clips.
        discriminator: class of the discriminator for adversarial training. The network's own file
            imports it, so that DVC tracks its code.
        frozen: the parts of a pretrained pipeline that it uses, by name. They are not among its
            parameters.
        pass_overlap: frames that a pass over footage drops at each inner edge; None for the default.
        on_frame: if set, a recurrent network calls it with the number of frames that its current
            pass has made.
        added_options: options that are newer than the network, with their defaults. Its files omit
            them at these values, so that an unchanged training keeps its bytes.
        pad_to: the number that the sides of its input must be multiples of. `create` makes the
            network pad other frames, and crop its output.
        allows_shortcuts: whether it works with channels-last tensors, native kernels and inference
            mode; None to decide by `takes_shortcuts`.
        wraps_foreign: whether its layers are defined outside this package, although its class is not.
        vsr_attributes: the plain attributes that a foreign network needs beside its parameters and
            buffers, see `foreign/attributes.py`. They are a part of its state dict.
    """

    name: str
    options: Options
    scale: float = 1
    time_scale: int = 1
    min_frames: int = 1
    window: int | None = None
    period: int = 1
    skips: bool = False
    any_scale: bool = False
    priors: tuple[str, ...] = ()
    prior_shapes: Mapping[str, Mapping[str, int]] = MappingProxyType({})
    lookahead: int | None = None
    chunk: int = 1
    needs_truth: bool = False
    recomputes: bool = False
    adjustable: tuple[str, ...] = ()
    restores: bool = True
    discriminator: type[Network] | None = None
    frozen: Mapping[str, Frozen] = MappingProxyType({})
    pass_overlap: int | None = None
    on_frame: Callable[[int], None] | None = None
    added_options: Mapping[str, object] = MappingProxyType({})
    pad_to: int = 1
    allows_shortcuts: bool | None = None
    wraps_foreign: bool = False
    vsr_attributes: Tensor | None = None

    def eval(self) -> Self:
        """Set evaluation mode and return the network, even if an override of `train` does not."""
        self.train(False)
        return self

    def _save_to_state_dict(self, destination: Any, prefix: str, keep_vars: bool) -> None:
        """Add `vsr_attributes`, and the name and options as metadata for `checkpoints.load`."""
        super()._save_to_state_dict(destination, prefix, keep_vars)
        if self.vsr_attributes is not None:
            destination[prefix + attributes.KEY] = self.vsr_attributes
        if hasattr(destination, "_metadata") and hasattr(self, "options"):
            frozen = {name: asdict(source) for name, source in self.frozen_sources.items()}
            note = {"network": self.name, "options": self.options, "frozen": frozen}
            destination._metadata[prefix[:-1]]["vsr"] = json.dumps(note, default=repr)

    def _load_from_state_dict(self, state: Any, prefix: str, *others: Any) -> None:
        """Also take `vsr_attributes`, if this is a foreign network."""
        key = prefix + attributes.KEY
        self.keep_attributes(state.pop(key) if key in state and is_foreign(self) else None)
        if self.vsr_attributes is not None:
            attributes.assign(self, self.vsr_attributes)
        super()._load_from_state_dict(state, prefix, *others)

    def keep_attributes(self, packed: Tensor | None) -> None:
        """Set `vsr_attributes`, without changing the attributes themselves."""
        vars(self).pop(attributes.KEY, None)
        if packed is not None:
            self.vsr_attributes = packed

    def output_frames(self, frames: int) -> int:
        """Number of output frames for a clip of `frames` frames."""
        return self.time_scale * (frames - 1) + 1

    def prior_stride(self, name: str) -> int:
        """The side of the square of LR pixels that one value of the named prior describes."""
        return self.prior_shapes.get(name, {}).get("stride", 1)

    def for_scale(self, scale: float) -> Network:
        """The network to run if its frames are then resized to `scale`: itself, or a cheaper one."""
        return self

    def check_length(self, clip: Tensor) -> None:
        """Check that a clip, (N, T, 3, H, W), has at least `min_frames` frames.

        Raises:
            ValueError: it is shorter.
        """
        if clip.shape[1] < self.min_frames:
            raise ValueError(
                f"{self.name} restores clips of at least {self.min_frames} frames but got {clip.shape[1]}: give a longer clip."
            )

    @property
    def causal(self) -> bool:
        """Whether a frame depends on no future frame."""
        return self.lookahead == 0

    @property
    def last_layer(self) -> nn.Module | None:
        """The layer whose output is added to the base: the attribute `last`, or else None."""
        return getattr(self, "last", None)  # a default in this class would hide the submodule

    @property
    def pass_frames(self) -> int | None:
        """The number of frames of footage to restore at a time; None for the default."""
        return None

    @property
    def needs_weights(self) -> bool:
        """Whether the network has parameters, and so needs trained weights."""
        return any(True for _ in self.parameters())

    @property
    def frozen_sources(self) -> dict[str, Source]:
        """The source of each frozen part by name, for the parts that have one.

        A part gets its source from the initial checkpoint, see `attach`.
        """
        return {name: part.source for name, part in self.frozen.items() if part.source}

    def learn(self, clip: Tensor, **keywords: Any) -> dict[str, Tensor]:
        """The forward pass in training.

        Returns:
            `restored`, the output of `forward` for the same arguments, and whatever else the losses
            of this network need, by name: further frames, or a loss as a scalar.
        """
        return {"restored": self(clip, **keywords)}

    def attach(self, parts: Mapping[str, Frozen]) -> None:
        """Take the sources of the parts in `frozen` from the `parts` of the same names.

        The initial checkpoint of a training supplies these parts of a pretrained pipeline.

        Raises:
            ValueError: a part does not fit the network.
        """
        for name in parts.keys() & self.frozen.keys():
            self.frozen[name].source = parts[name].source

    def build(self, state: Mapping[str, Tensor]) -> Mapping[str, Tensor]:
        """Map the parameters of a checkpoint to this network's names.

        A network whose options do not define its layers first creates them here.

        Raises:
            ValueError: the parameters do not fit this kind of network.
        """
        return state

    @staticmethod
    def options_of(state: Mapping[str, Tensor]) -> Options | None:
        """Infer the options from the names and shapes of pretrained weights.

        Returns None if the weights belong to another network.
        """
        return None


def is_foreign(network: nn.Module) -> bool:
    """Whether a network, or one inside it, was written outside this package.

    Only what holds for every `nn.Module` may be assumed of it.
    """
    return any(
        isinstance(part, Network) and (part.wraps_foreign or not foreign.is_ours(type(part)))
        for part in network.modules()
    )


def takes_shortcuts(network: nn.Module) -> bool:
    """Whether channels-last tensors, native kernels and inference mode are safe for a network.

    They are for our own networks, for those that say so, and if `foreign.ignores_layout`.
    """
    declared = {part.allows_shortcuts for part in network.modules() if isinstance(part, Network)}
    if declared - {None}:
        return False not in declared
    return not is_foreign(network) or all(
        map(foreign.ignores_layout, {type(part) for part in network.modules()})
    )


Declared = Callable[[str], Callable[[Options], Network] | None]
"""A lookup from a network's name to the function that creates it from its options.

It returns None unless recipes name a class for that network.
"""

_declared: list[Declared] = []


def declare_with(lookup: Declared) -> None:
    """Set where to look up the networks that no file registers."""
    _declared[:] = [lookup]


Neighbours = Callable[[Path], AbstractContextManager[None]]
"""Gives the context in which a user's file can import the files around it by their names."""

_neighbours: list[Neighbours] = []


def import_with(neighbours: Neighbours) -> None:
    """Set how the file of a user's registered network finds its neighbours."""
    _neighbours[:] = [neighbours]


def _declaration(name: str) -> Callable[[Options], Network] | None:
    return _declared[0](name) if _declared and name not in names() else None


def exists(name: str) -> bool:
    """Whether a file registers a network of this name, or recipes name a class for it."""
    return name in names() or _declaration(name) is not None


_IMPORTED: dict[str, type[Network]] = {}


def register[NetworkClass: type[Network]](name: str) -> Callable[[NetworkClass], NetworkClass]:
    """Class decorator that makes a network available to `create`.

    `name` must be the name of its file. A plain `nn.Module` gets the defaults of `Network`.
    """

    def add(network: NetworkClass) -> NetworkClass:
        network.name = name
        _IMPORTED[name] = (
            network
            if issubclass(network, Network)
            else type(network.__name__, (network, Network), {"__module__": network.__module__})
        )
        return network

    return add


_FOLDER = Path(__file__).resolve().parent.parent
_PACKAGE = __name__.removesuffix(".common.registry")  # `import vsr` may give `models` another name


def _folders() -> list[Path]:
    own = os.environ.get("VSR_NETWORKS")
    return [_FOLDER, *([Path(own).absolute()] if own else [])]


@functools.cache
def _files(folder: Path) -> frozenset[str]:
    """Return the names of the networks that a folder's files register, without importing them.

    A file counts only if it registers a network under its own name.
    """
    texts = {
        path.stem: path.read_text(encoding="utf-8", errors="replace")
        for path in folder.glob("*.py")
        if path.is_file()
    }
    return frozenset(
        name
        for name, text in texts.items()
        if re.search(rf"""^@register\(['"]{re.escape(name)}['"]\)""", text, re.M)
    )


def names() -> list[str]:
    """The names of all networks, sorted. Imports none of them."""
    return sorted(set(_IMPORTED).union(*map(_files, _folders())))


def network_class(name: str) -> type[Network]:
    """The class of a network; `Network` itself for one that recipes declare.

    Raises:
        ValueError: no network has this name, or a user's file cannot be imported.
    """
    if name not in _IMPORTED:
        if _declaration(name):
            return Network
        folder = next((folder for folder in _folders() if (folder / f"{name}.py").is_file()), None)
        if folder is None:
            raise ValueError(unknown_name("network", name, names()))
        if name not in _files(folder):
            raise ValueError(
                f'{folder.name}/{name}.py registers no network of this name: write @register("{name}") above its class.'
            )
        sys.modules[_PACKAGE].__path__ = list(map(str, _folders()))
        if folder == _FOLDER:
            importlib.import_module(f"{_PACKAGE}.{name}")
        else:
            neighbours = _neighbours[0](folder / f"{name}.py") if _neighbours else nullcontext()
            with _foreign_code(f"{name} cannot be imported"), neighbours, guard.watched(name):
                importlib.import_module(f"{_PACKAGE}.{name}")
    return _IMPORTED[name]


def weights(name: str) -> Mapping[str, Published]:
    """The pretrained weights of a network: `WEIGHTS` in its file.

    Raises:
        ValueError: no network has this name.
    """
    return getattr(importlib.import_module(network_class(name).__module__), "WEIGHTS", {})


def create(name: str, **options: object) -> Network:
    """Create a network. Options that are not given keep their published defaults.

    Raises:
        ValueError: the network or the option does not exist, or the option has an invalid value.
    """
    if declared := _declaration(name):
        with _real_device(), guard.watched(name):
            network = declared(options)
    else:
        class_ = network_class(name)
        with nullcontext() if foreign.is_ours(class_) else guard.watched(name):
            network, all_options = construct(name, class_, options)
        network.name = name
        network.options = all_options
    strides = {name: network.prior_stride(name) for name in network.priors}
    multiple = math.lcm(network.pad_to, *strides.values())
    if multiple > 1:
        for method in ("forward", "step") if hasattr(network, "unroll") else ("forward",):
            if callable(call := getattr(network, method, None)):
                setattr(network, method, functools.partial(_call_padded, multiple, strides, call))
    if any(map(nn.parameter.is_lazy, network.parameters())):
        with _foreign_code(f"the lazy layers of {name} cannot be created"), torch.no_grad():
            frames = network.window or max(2, network.min_frames)
            priors = {}
            for keyword, shape in network.prior_shapes.items():
                side = math.ceil(64 / strides[keyword])
                priors[keyword] = torch.zeros(1, frames, shape["channels"], side, side)
            network.eval()(torch.zeros(1, frames, 3, 64, 64), **priors)
        network.train()
    if declared or not foreign.is_ours(type(network)):
        methods = ["forward", "learn"]
        if can_stream(network):
            methods.append("stream")
        if hasattr(network, "unroll"):
            methods.append("unroll")
        guard.install(network, name, methods)
    return network


def can_stream(network: Network) -> bool:
    """Whether a network has a method `stream`, and no subclass has since changed `forward`."""
    for owner in network, *type(network).__mro__:
        if vars(owner).keys() & {"stream", "forward", "restore"}:
            return "stream" in vars(owner)
    return False


def construct(name: str, constructor: Callable[..., Any], options: Options) -> tuple[Any, Options]:
    """Call the constructor of the network `name`.

    Returns:
        Its result, and the options with all defaults that JSON can hold.

    Raises:
        ValueError: an option is unknown, or the constructor fails.
    """
    parameters = inspect.signature(constructor).parameters
    if all(parameter.kind != parameter.VAR_KEYWORD for parameter in parameters.values()):
        for option in options:
            if option not in parameters:
                raise ValueError(unknown_name(f"option of {name}", option, parameters))
    defaults = {}
    for key, parameter in parameters.items():
        with suppress(TypeError, ValueError):  # no default, or one such as a class
            defaults[key] = json.loads(json.dumps(parameter.default))
    defaults.pop("name", None)  # `create` could not take it
    # JSON turns tuples into lists, so a loaded network would otherwise have other options.
    stored = defaults | {
        key: list(value) if isinstance(value, tuple) else value for key, value in options.items()
    }
    if isinstance(constructor, type) and foreign.is_ours(constructor):
        return constructor(**options), stored
    arguments = copy.deepcopy(options)  # the constructor may change them
    for key in options.keys() & defaults.keys():
        default = parameters[key].default
        if options[key] == defaults[key] and type(options[key]) is type(defaults[key]):
            arguments[key] = copy.deepcopy(default)  # with the types that JSON has lost
        elif isinstance(default, tuple) and isinstance(options[key], list):
            arguments[key] = tuple(arguments[key])
    with _foreign_code(f"{name} cannot be created"):
        return constructor(**arguments), stored


@contextmanager
def _real_device() -> Iterator[None]:
    """Leave the meta device, whose tensors have no values for foreign code to read."""
    with torch.device("cpu") if torch.get_default_device().type == "meta" else nullcontext():
        yield


@contextmanager
def _foreign_code(failure: str) -> Iterator[None]:
    with foreign.explained(failure), _real_device():
        yield


def pad_frames(frames: Tensor, below: int, right: int) -> Tensor:
    """Pad (..., C, H, W) by reflection, or by repeating the edge if the frames are too small."""
    mode = "reflect" if below < frames.shape[-2] and right < frames.shape[-1] else "replicate"
    return F.pad(frames.flatten(0, -4), (0, right, 0, below), mode).unflatten(0, frames.shape[:-3])


def _call_padded(
    multiple: int,
    strides: Mapping[str, int],
    call: Callable[..., Any],
    frames: Tensor,
    *rest: Any,
    **inputs: Any,
) -> Any:
    """Call `forward` or `step` on frames and priors padded to a multiple, and crop the result.

    `strides` has the `Network.prior_stride` of the priors, each of which divides `multiple`.
    """
    height, width = frames.shape[-2:]
    below, right = -height % multiple, -width % multiple
    if not (below or right):
        return call(frames, *rest, **inputs)
    taller, wider = 1 + below / height, 1 + right / width
    for key, value in inputs.items():
        if isinstance(value, Tensor):
            stride = strides.get(key, 1)
            padded = pad_frames(value, below // stride, right // stride)
            inputs[key] = with_reflected_vectors(key, padded, *value.shape[-2:])
    if size := inputs.get("size"):
        inputs["size"] = round(size[0] * taller), round(size[1] * wider)
    result = call(pad_frames(frames, below, right), *rest, **inputs)
    restored = result[0] if isinstance(result, tuple) else result
    restored = restored[
        ..., : round(restored.shape[-2] / taller), : round(restored.shape[-1] / wider)
    ]
    return (restored, *result[1:]) if isinstance(result, tuple) else restored


def check_positive(network: str, **options: object) -> None:
    """Check that options are positive integers.

    Raises:
        ValueError: an option is not.
    """
    for option, value in options.items():
        if not isinstance(value, int) or isinstance(value, bool) or value < 1:
            raise ValueError(
                f"option {option!r} of {network} is {value!r}: give a positive integer."
            )


def check_booleans(network: str, **options: object) -> None:
    """Check that options are booleans.

    Raises:
        ValueError: an option is not.
    """
    for option, value in options.items():
        if not isinstance(value, bool):
            raise ValueError(f"option {option!r} of {network} is {value!r}: give true or false.")


def unknown_name(kind: str, name: str, valid: Iterable[str]) -> str:
    """Return the error message for an unknown name.

    It suggests the closest match, and lists the valid names, or only the nearest if there are many.
    """
    choices = sorted(valid)
    by_lower_case = {choice.lower(): choice for choice in choices}
    matches = difflib.get_close_matches(name.lower(), by_lower_case, n=3, cutoff=0.5)
    closest = [by_lower_case[match] for match in matches]
    typos = [choice for choice in closest if _is_typo(name, choice)]
    hint = f"did you mean {typos[0]!r}? " if typos else ""
    if closest and len(choices) > 12:
        choices = [*closest, f"and {len(choices) - len(closest)} others"]
    return f"unknown {kind} {name!r}: {hint}Known: {', '.join(choices) or 'none'}."


def _is_typo(name: str, choice: str) -> bool:
    """Whether a name has nearly the letters of a choice, or the same ones in another order."""
    similarity = difflib.SequenceMatcher(None, name.lower(), choice.lower()).ratio()
    return similarity >= 0.8 or sorted(choice) == sorted(name)
