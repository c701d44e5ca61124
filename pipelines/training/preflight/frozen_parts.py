"""Checks that no part of a network is frozen while it has random weights."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator

import torch
from torch import nn

from models import Network
from models.autoencoder import Autoencoder
from models.backbones.adapter import PREFIX
from models.common.registry import is_foreign
from pipelines import networks
from pipelines.params import Params, Training
from pipelines.params.comparisons.schema import Compared
from pipelines.params.methods import PIPELINE, SCRATCH
from pipelines.support.console.notes import briefly
from pipelines.support.errors import VSRError
from pipelines.training.optimisation import groups
from pipelines.training.preflight import independence
from pipelines.training.starts.warm_start import module_of, modules_from


def check(
    loaded: Params, name: str, network: Network, training: Training, row: Compared | None = None
) -> None:
    """Check that the start of the experiment `name` supplies each frozen part of its `network`.

    A part is frozen by a group of the recipe, for all steps or for the first. So is a SPyNet that
    the constructor has frozen, and an autoencoder, whose encoder gets no gradient. A foreign
    network may also load such a part in its constructor. No checkpoint is read, so `network` may
    be on the meta device. `row` is the experiment's place in a comparison, if it has one.

    Raises:
        VSRError: such a part would have random weights, or as `groups.groups`.
    """
    start = loaded.experiments[name].start
    if not network.state_dict():  # its layers come from its start
        if row and start == SCRATCH:
            raise VSRError(
                "the network has no layers of its own, so a comparison cannot train it: remove it "
                "from `methods`, and list a baseline of it under `references`."
            )
        return
    random = _frozen(network, training)
    if all(getattr(loss, "of", None) == "between" for loss in training.losses):
        return  # only the interpolator learns, and the frozen upscaler behind it has no effect
    for source in _sources(loaded, start) if random else ():
        if not source.state_dict():  # only its checkpoint shows what it has
            return
        supplied = tuple(f"{module}." for module in modules_from(network, source))
        random = [each for each in random if not f"{each}.".startswith(supplied)]
    if random and is_foreign(network):
        random = _drawn_by_constructor(loaded, name, random)
    if not random:
        return
    modules = dict.fromkeys(module_of(each, network).removeprefix(PREFIX) for each in random)
    remedies = ["load it in the constructor"] if is_foreign(network) else []
    if row:  # the `start` of a comparison cannot name a network
        lacking = "the comparison has no weights for it"
        if set(random).isdisjoint(_frozen(network, training.model_copy(update={"groups": []}))):
            remedies.append("give that method `training: {groups: []}`, which freezes nothing")
        remedies.append("leave that method out")
    else:
        lacking = "it has no `start`" if start == SCRATCH else f"its start {start} has none of it"
        remedies.insert(
            0, "set `start` to a trained network or an entry of `starts` with that part"
        )
        if _autoencoders(network).isdisjoint(random):
            remedies.append("do not freeze it")
    raise VSRError(
        f"the frozen part {briefly(list(modules))} would have random weights, as {lacking}: "
        f"{', or '.join(remedies)}."
    )


def _frozen(network: Network, training: Training) -> list[str]:
    """The names of the parameters that the first step does not train, although they need training."""
    frozen: set[nn.Parameter] = set()
    for group in groups.groups(network, training):
        if group.frozen:
            frozen.update(group.parameters)
    for module in network.modules():
        if type(module).__name__.lower() == "spynet":  # BasicSR and mmagic have their own classes
            frozen.update(each for each in module.parameters() if not each.requires_grad)
    encoding = _autoencoders(network)
    return [name for name, each in network.named_parameters() if each in frozen or name in encoding]


def _autoencoders(network: Network) -> set[str]:
    """The names of the parameters of a network's autoencoders."""
    names: set[str] = set()
    for prefix, module in network.named_modules():
        if isinstance(module, Autoencoder):
            names.update(name for name, _ in module.named_parameters(prefix))
    return names


def _sources(loaded: Params, start: str) -> Iterator[Network]:
    """Create the networks of an initial checkpoint, without weights."""
    if join := loaded.joins.get(start):
        yield from _sources(loaded, join.first)
        yield from _sources(loaded, join.second)
    elif latents := loaded.latents.get(start):
        yield from _sources(loaded, latents.start)
    elif part := loaded.starts.get(start):
        profile = loaded.methods[part.network][part.profile] if part.profile else None
        if part.network != PIPELINE:  # its parts are no parameters
            yield _without_weights(part.network, profile.arguments if profile else part.options)
    elif entry := loaded.experiments.get(start) or loaded.baselines.get(start):
        yield _without_weights(entry.method, loaded.methods[entry.method][entry.profile].arguments)


def _without_weights(method: str, options: dict[str, object]) -> Network:
    with torch.device("meta"):
        return networks.create(method, **options)


def _drawn_by_constructor(loaded: Params, name: str, parameters: Collection[str]) -> list[str]:
    """Those of an experiment's `parameters` that lie in a part which its constructor does not load.

    Most values of such a part depend on the seed. A loaded part may have a few that do, as in the
    new head of a pretrained backbone.
    """
    method, options = loaded.experiments[name].method, loaded.profile_of(name).arguments
    one, other = (independence.with_seed(method, options, seed) for seed in (0, 1))
    values: Counter[str] = Counter()
    drawn: Counter[str] = Counter()
    for each in parameters:
        first, second = one.get_parameter(each), other.get_parameter(each)
        values[module_of(each, one)] += first.numel()
        drawn[module_of(each, one)] += int((first != second).sum())
    random = {module for module in values if drawn[module] > values[module] / 2}
    return [each for each in parameters if module_of(each, one) in random]
