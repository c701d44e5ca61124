"""Creates and loads the networks of `models`, with errors as `VSRError`."""

from __future__ import annotations

import copy
import inspect
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext
from functools import lru_cache, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

import torch
from torch import nn

import models
from models import Network
from models.common import frozen, registry
from models.common.foreign import guard
from models.common.registry import Options
from pipelines.support import checkout, settings
from pipelines.support.disk import checks, files
from pipelines.support.errors import VSRError
from pipelines.support.importing import snapshot, user_code

if TYPE_CHECKING:
    from pipelines.own_code.watching import Watch
    from pipelines.params import Profile


def _locate(part: str, source: frozen.Source, whole: bool) -> Path:
    # Imported here, because other networks restore without the schema of params.yaml.
    from pipelines.weights import pretrained

    return pretrained.locate(part, source, whole)


def _profiles(name: str) -> tuple[Path, list[Profile]]:
    """Return the workspace, and the profiles that its recipes have for a method."""
    from pipelines import params
    from pipelines.params import inheritance

    recipes = params.FILES["methods"]
    own = settings.NETWORKS.get()
    root = Path(own).absolute().parent if own else params.find().parent
    if files.is_remote() or not (root / recipes).is_file():
        root = params.ROOT
    return root, inheritance.networks_of(snapshot.local(root / recipes), name)


def _declared_constructor(name: str) -> Callable[[Options], Network] | None:
    root, profiles = _profiles(name)
    return (
        partial(_create_adapter, name, root, profiles[0])
        if profiles and profiles[0].network
        else None
    )


_OPTIONAL = {"tiles", "priors"}
"""The keys of a profile's `network` that its arguments omit while they are unset."""


def _create_adapter(name: str, root: Path, profile: Profile, options: Options) -> Network:
    """Create the class that a profile names. `options` replace its `arguments`."""
    from models.backbones.adapter import adapt
    from pipelines.own_code import loading

    assert profile.network is not None
    for option in options.keys() - profile.arguments.keys() - _OPTIONAL:
        raise ValueError(registry.unknown_name(f"option of {name}", option, profile.arguments))
    # The arguments of a profile or checkpoint are complete, except for optional keys.
    complete = options.keys() >= profile.arguments.keys() - _OPTIONAL
    arguments = options if complete else profile.arguments | options
    with _as_value_error():
        return loading.create(
            profile.network.class_, root, lambda constructor: adapt(name, constructor, arguments)
        )


@contextmanager
def imported(reference: str, root: Path) -> Iterator[Callable[..., Any]]:
    """Yield a user's class or function, while its neighbours can be imported by their names.

    Raises:
        ValueError: its file is missing, or its module fails or lacks it.
    """
    from pipelines.own_code import loading

    with ExitStack() as stack:
        with _as_value_error():
            code = stack.enter_context(loading.imported(reference, root))
        yield code


@contextmanager
def _as_value_error() -> Iterator[None]:
    """Raise faults of a user's code as `ValueError`, which is what callers of `models` expect."""
    try:
        yield
    except VSRError as error:
        raise ValueError(str(error)) from error


def check_importable(name: str) -> None:
    """Raise `VSRError` unless a network exists, and its file and packages can be imported."""
    files.enter_workspace()
    try:
        if registry.network_class(name) is Network:
            root, (profile, *_) = _profiles(name)
            assert profile.network is not None
            with _watched(name), imported(profile.network.class_, root):
                pass
    except ValueError as error:
        raise VSRError(str(error)) from error


def _variants(name: str) -> Iterator[Options]:
    """Yield the default options of a network, then those of its profiles."""
    if name in registry.names():
        yield {}
    yield from (profile.arguments for profile in _profiles(name)[1])


def _watched(name: str) -> AbstractContextManager[None]:
    """Observe the files that the code of a user's network opens, if this is a stage."""
    if checks.current is None:
        return nullcontext()
    return _watch(name, checks.current.name).active()


@lru_cache(maxsize=64)
def _watch(name: str, session: str) -> Watch:
    """The watch of a network. `session` is only a key of the cache."""
    from pipelines.own_code import watching

    root, profiles = _profiles(name)
    if profiles and profiles[0].network:
        reference = profiles[0].network.class_
        return watching.Watch(reference, user_code.split(reference)[0], root, is_network=True)
    file = f"{checkout.NETWORKS / name}.py"
    return watching.Watch(file, file, root, registered=True, is_network=True)


guard.watch_with(_watched)
registry.import_with(lambda file: user_code.neighbours_of(file.resolve()).importing())
frozen.locate_with(_locate)
registry.declare_with(_declared_constructor)


def create(name: str, **options: object) -> Network:
    """Create a network by name, like `models.create`, but raising `VSRError`.

    Raises:
        VSRError: the network does not exist, or an option or its value is invalid.
    """
    files.enter_workspace()
    try:
        return models.create(name, **options)
    except ValueError as error:
        raise VSRError(str(error)) from error


def restorer(network: Network) -> Network:
    """Check that a network can restore clips on its own, and return it.

    Raises:
        VSRError: it is only a part of other networks, e.g. a flow network.
    """
    if not network.restores:
        raise VSRError(
            f"{network.name} is a part of other networks and cannot restore clips itself: choose a "
            "method, such as basicvsr; `vsr weights` lists pretrained ones."
        )
    return network


def load(
    path: Path, expect: str | None = None, variants: Iterable[Options] | None = None
) -> Network:
    """Load a network from a checkpoint, like `models.load`, but raising `VSRError`.

    By default, the `variants` include the workspace's profiles of `expect`.

    Raises:
        VSRError: the file is missing, damaged, or not a checkpoint of `expect` or of any known
            network.
    """
    files.enter_workspace()
    here = files.local(path)
    try:
        return models.load(here, expect, variants or (_variants(expect) if expect else ()))
    except ValueError as error:
        raise VSRError(str(error).replace(str(here), str(path))) from error


def load_as(path: Path, name: str, options: Mapping[str, object]) -> Network:
    """Load a checkpoint of the network `name`, and check or apply the given options.

    Raises:
        VSRError: as for `create` and `load`, or the checkpoint differs in an option that is not
            `adjustable`.
    """
    wanted, network = create(name, **options), load(path, name, [dict(options)])
    differing = {
        option for option, value in wanted.options.items() if network.options.get(option) != value
    }
    if other := sorted(differing.difference(wanted.adjustable)):
        has, asked = (
            " and ".join(f"{option} {each.options.get(option)!r}" for option in other)
            for each in (network, wanted)
        )
        raise VSRError(
            f"{path} is a checkpoint of {name} with {has}, not {asked}: choose other weights or "
            "other options in params.yaml."
        )
    if differing:
        wanted.load_state_dict(network.state_dict())
        for part, handle in network.frozen.items():
            wanted.frozen[part].source = handle.source
        return wanted.eval()
    return network


def step_keyword(network: Network, step: int) -> dict[str, int]:
    """Return the keyword argument `step` if the network's `learn` names it, else an empty dict."""
    return {"step": step} if "step" in inspect.signature(type(network).learn).parameters else {}


def duplicate[Module: nn.Module](network: Module) -> Module:
    """Return an independent copy of a network, on the same device.

    A foreign network is created anew and given the weights. `copy.deepcopy` fails on normalised
    weights and locks, and leaves lambdas and hooks bound to the original's layers.
    """
    if not (
        isinstance(network, Network)
        and hasattr(network, "options")
        and registry.is_foreign(network)
    ):
        return copy.deepcopy(network)
    with torch.random.fork_rng(devices=[]):
        twin = create(network.name, **network.options)
        if network.state_dict() and not twin.state_dict():
            twin.build(network.state_dict())
    twin.load_state_dict(network.state_dict())
    twin.attach(network.frozen)
    twin.train(network.training)
    twin.to(next((parameter.device for parameter in network.parameters()), None))
    return cast(Module, twin)


def set_layout(network: nn.Module, layout: torch.memory_format) -> None:
    """Convert the weights of convolutions to a memory format such as channels-last, in place.

    Their outputs then have the same format. `torch.channels_last_3d` applies to 3D convolutions,
    and any other format to 2D ones.
    """
    dimensions = 5 if layout == torch.channels_last_3d else 4
    for parameter in network.parameters():
        if parameter.dim() == dimensions:
            parameter.data = parameter.data.contiguous(memory_format=layout)


def subnetworks(network: Network) -> list[str]:
    """Return the names of a network's direct submodules that can be trained on their own.

    Examples are a flow network and the EDVR feature extractor of IconVSR. Submodules without
    parameters are left out.
    """
    return [
        name
        for name, child in network.named_children()
        if getattr(child, "pretrained", isinstance(child, Network))
        and any(True for _ in child.parameters())
    ]
