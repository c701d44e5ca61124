"""Finds the settings in which the two sides of a claim differ, and refuses an unfair control.

Here, `tested` is the side `with` the claimed part, and `control` is the side `without` it.
"""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from itertools import zip_longest
from typing import TYPE_CHECKING, Any

from pydantic_core import to_jsonable_python

from pipelines.params.claims import Claim, Subject
from pipelines.params.priors import NO_PRIOR, names_in
from pipelines.support.errors import VSRError

if TYPE_CHECKING:
    from pipelines.params import Params

Settings = dict[str, Any]
"""Values by dotted key, such as `options.channels` or `start.training.seed`."""

_STEPS = "training.iterations"
_SEED = "training.seed"
_DATA = (
    "corpus",
    "overlaps",
    "degradation",
    *(
        f"training.{key}"
        for key in ("degradation", "batch", "crop", "clip_length", "mirror", "upright")
    ),
)
"""The keys that determine the samples of a training step."""

_AUGMENTATIONS = tuple(
    f"training.{key}"
    for key in ("flips", "keep_misregistration", "reverse", "intervals", "augment")
)
"""The keys of augmentations, which also change the samples.

A claim may differ in them without `subject: data`, but only if its sides differ in nothing else.
"""

_LISTS_OF_ENTRIES = ("training.degradation", "training.losses", "training.augment")

_ANCESTORS = re.compile(r"^(start\.|first\.|second\.)*")
_PRETRAINED = ("weights", "sha256")


def settings(params: Params, name: str) -> Settings:
    """Return all settings that determine the network `name`, by dotted key.

    `name` is an experiment, a baseline, or an entry of `starts`, `joins` or `latents`. Any other
    name, such as `scratch`, has no settings.

    The settings of the network's initial checkpoint have the prefix `start.`. An experiment without
    a training instead has the settings of its initial checkpoint, overridden by its own. The names
    of experiments and profiles are left out, since only their content matters.
    """
    if latents := params.latents.get(name):
        return settings(params, latents.start)
    if join := params.joins.get(name):
        return _flat({side: settings(params, part) for side, part in join})
    if start := params.starts.get(name):
        return _flat(start.model_dump(mode="json"))
    entry = params.experiments.get(name) or params.baselines.get(name)
    if entry is None:
        return {}
    profile = params.profile_of(name)
    prior = params.priors_for(name) if isinstance(entry.prior, list) else entry.prior
    own: Settings = {"method": entry.method, "prior": prior}
    own |= profile.model_dump(mode="json", exclude={"training", "as_published"})
    if name in params.baselines:
        return _flat(own | entry.model_dump(include={*_PRETRAINED}))
    experiment = params.experiments[name]
    # Adaptation happens when a network restores, so it is not inherited.
    inherited = {
        key: value
        for key, value in settings(params, experiment.start).items()
        if not key.startswith("adaptation.")
    }
    training = experiment.training(profile)
    if training is None:
        return inherited | _flat(own)
    own |= experiment.model_dump(include={"corpus", "degradation", "overlaps"})
    recipe = training.model_dump(mode="json", exclude=set(experiment.searched_keys))
    if experiment.search:  # the values that it will choose are not known here
        own["search"] = list(experiment.search.values())
    return _flat({**own, "training": recipe, "start": inherited})


def _flat(tree: Mapping[str, Any]) -> Settings:
    """Flatten nested mappings to dotted keys, without the values that are None."""
    flat: Settings = {}
    for key, value in tree.items():
        if isinstance(value, Mapping):
            flat |= {f"{key}.{inner}": leaf for inner, leaf in _flat(value).items()}
        elif value is not None:
            flat[key] = value
    return flat


def steps(network: Settings) -> int:
    """The training steps of a network, including those of its initial checkpoints."""
    return _budget(network).total()


def _budget(network: Settings) -> Counter[str]:
    """Count a network's training steps for each kind of training data, with initial checkpoints.

    A key is the values of a training's `_DATA` settings, as JSON. Pretrained weights appear under
    their name and checksum with 0 steps, so that other weights count as other data.
    """
    budget: Counter[str] = Counter()
    for key, value in network.items():
        local_key = _ANCESTORS.sub("", key)
        if local_key == _STEPS:
            prefix = key.removesuffix(local_key)
            budget[json.dumps([network.get(prefix + name) for name in _DATA])] += value
        elif local_key in _PRETRAINED:
            budget[value] += 0
    return budget


def _seeds(network: Settings) -> Settings:
    """The training seeds among a network's settings, including those of its initial checkpoints."""
    return {key: value for key, value in network.items() if _ANCESTORS.sub("", key) == _SEED}


def _changed_keys(network: Settings, control: Settings) -> list[str]:
    """The keys with different values, except for seeds."""
    seeds = _seeds(network | control)
    return [
        key
        for key in network | control
        if network.get(key) != control.get(key) and key not in seeds
    ]


def recipe_and_seeds(params: Params, name: str) -> tuple[str, str]:
    """Return a network's `settings` as two JSON texts: all but the seeds, and the seeds."""
    network = settings(params, name)
    seeds = _seeds(network)
    recipe = {key: value for key, value in network.items() if key not in seeds}
    return json.dumps(recipe, sort_keys=True), json.dumps(seeds, sort_keys=True)


def by_seed(params: Params, side: Sequence[str]) -> list[str]:
    """Sort the experiments on one side of a claim by their seeds.

    When both sides are sorted like this, the experiments at the same index are compared.
    """
    return sorted(side, key=lambda name: list(_seeds(settings(params, name)).values()))


def differences(params: Params, claim: Claim) -> list[str]:
    """Describe each setting in which the two sides of a claim differ, in one line each.

    An example is `options.channels: 64, instead of 32`. The first value is that of the side `with`
    the part.
    """
    tested, control = (settings(params, side[0]) for side in (claim.with_, claim.without))
    lines = []
    for key in _changed_keys(tested, control):
        lines += _describe_key(params, key, tested.get(key), control.get(key))
    return lines + list(_other_seeds(params, claim))


def check_options(params: Params) -> None:
    """Refuse a claim one of whose sides has probably forgotten the network's options.

    `inherits` copies only the training recipe. A profile that inherits in order to change a loss,
    and does not repeat the `options`, therefore builds another network by accident. This is assumed
    if both sides have the same method, their trainings differ, and only one side has any options.

    Loading the params does not call this, so that stored results with such a claim still open.
    """
    for name, claim in params.claims.items():
        places = filter(None, map(params.compared.get, claim.experiments))
        if any(params.comparisons[each.comparison].listed(each.method).options for each in places):
            continue  # a row's `options` are no accident
        tested, control = (settings(params, side[0]) for side in (claim.with_, claim.without))
        changed = _changed_keys(tested, control)
        if "method" in changed or not any(key.startswith("training.") for key in changed):
            continue
        if _profiles_recipe(params, claim.with_[0]) == _profiles_recipe(params, claim.without[0]):
            continue  # no profile changes the recipe, as in a trial's copy of a comparison's rows
        tested_options = [key for key in tested if key.startswith("options.")]
        control_options = [key for key in control if key.startswith("options.")]
        if bool(tested_options) != bool(control_options):
            raise VSRError(
                f"params.yaml: claims.{name}: its sides differ in their training, and only one sets "
                f"{', '.join(tested_options + control_options)}, which `inherits` does not copy: "
                "write the `options` into both profiles, even if they are meant to differ."
            )


def _profiles_recipe(params: Params, name: str) -> Settings | None:
    """The recipe of a network's profile, without the keys of the network's own `training`."""
    entry = params.networks_tested[name]
    training = params.methods[entry.method][entry.profile].training
    return training.model_dump(mode="json") if training else None


def _describe_key(params: Params, key: str, tested: Any, control: Any) -> list[str]:
    """Describe a changed key. If a user's code is involved, name the piece that differs."""
    whole = [_describe_change(key, tested, control)]
    local_key = _ANCESTORS.sub("", key)
    if local_key == "prior":
        return whole + _describe_priors(params, key, tested or NO_PRIOR, control or NO_PRIOR)
    if local_key == "degradation" and isinstance(tested, str) and isinstance(control, str):
        recipes = [params.recipes.get(name, []) for name in (tested, control)]
        tested_steps, control_steps = (to_jsonable_python(recipe) for recipe in recipes)
        return whole + _describe_entries(key, tested_steps, control_steps)
    if local_key in _LISTS_OF_ENTRIES:
        return _describe_entries(key, tested or [], control or []) or whole
    return whole


def _describe_priors(params: Params, key: str, tested: Any, control: Any) -> list[str]:
    """Describe the settings that differ between two values of `prior`, if a user's own is involved."""
    lines = []
    for names in zip_longest(names_in(tested), names_in(control)):
        if (params.own_priors | params.given_priors).keys() & names:
            priors = [to_jsonable_python(params.priors.get(name, {})) for name in names]
            lines += _describe_inside(key, *map(_flat, priors))
    return lines


def _describe_entries(
    key: str, tested_entries: list[Settings], control_entries: list[Settings]
) -> list[str]:
    """Describe how two lists of steps or losses differ; empty if neither has a user's code."""
    if not any("code" in entry for entry in tested_entries + control_entries):
        return []
    tested, control = _by_name(tested_entries), _by_name(control_entries)
    lines = []
    for name in tested | control:
        if name in tested and name in control:
            lines += _describe_inside(f"{key}.{name}", tested[name], control[name])
        else:
            lines.append(_describe_change(f"{key}.{name}", tested.get(name), control.get(name)))
    return lines


def _by_name(entries: list[Settings]) -> dict[str, Settings]:
    """Name each step or loss by its function or class, or else by its `op` or `kind`."""
    named: dict[str, Settings] = {}
    for entry in entries:
        reference = entry.get("code") or entry.get("op") or entry["kind"]
        name = re.split("[.:]", reference)[-1]
        while name in named:  # it is used once more
            name += "+"
        named[name] = _flat(entry)
    return named


def _describe_inside(key: str, tested: Settings, control: Settings) -> list[str]:
    """Describe each setting that differs between two versions of the entry at `key`."""
    changed = [name for name in tested | control if tested.get(name) != control.get(name)]
    return [
        _describe_change(f"{key}.{name}", tested.get(name), control.get(name)) for name in changed
    ]


def _describe_change(key: str, tested: object, control: object) -> str:
    return f"{key}: {_as_text(tested)}, instead of {_as_text(control)}"


def _as_text(value: object) -> str:
    return "unset" if value is None else json.dumps(value).replace('"', "")


def _other_seeds(params: Params, claim: Claim) -> Iterator[str]:
    """Describe the seeds that differ, of the trainings that both sides have."""
    tested = [_seeds(settings(params, name)) for name in by_seed(params, claim.with_)]
    control = [_seeds(settings(params, name)) for name in by_seed(params, claim.without)]
    for key in tested[0]:
        if key in control[0]:
            tested_seeds = [seeds[key] for seeds in tested]
            control_seeds = [seeds[key] for seeds in control]
            if tested_seeds != control_seeds:
                yield _describe_change(key, tested_seeds, control_seeds)


def check(params: Params, name: str) -> None:
    """Check that the two sides of the claim `name` can be compared fairly.

    The caller must have checked that the claim's experiments exist.

    Raises:
        VSRError: an experiment is on both sides; the experiments of one side differ in more than
            their seeds, or repeat a seed; the sides have different numbers of experiments; or they
            differ in data, steps or seeds, and `subject` does not say so.
    """
    claim = params.claims[name]
    where = f"params.yaml: claims.{name}"
    on_both_sides = [experiment for experiment in claim.without if experiment in claim.with_]
    if on_both_sides:
        raise VSRError(f"{where}: {on_both_sides[0]} is on both sides: remove it from one.")
    for side in (claim.with_, claim.without):
        _check_repetitions(params, side, where)
    if len(claim.with_) != len(claim.without):
        raise VSRError(
            f"{where}: `with` has {len(claim.with_)} and `without` has {len(claim.without)} seeds: "
            "give both sides as many."
        )
    for subject, detail in _confounders(params, claim):
        if subject not in claim.subject:
            raise VSRError(
                f"{where}: its sides differ in their {subject} ({detail}): give both the same, or "
                f"add `{subject}` to the claim's `subject` if that difference is what it tests."
            )


def _check_repetitions(params: Params, side: Sequence[str], where: str) -> None:
    """Check that the experiments of one side differ only in their seeds, and that none repeats.

    `where` is the beginning of an error message, which names the claim.
    """
    networks = {name: settings(params, name) for name in side}
    seen: dict[str, str] = {}
    for name, network in networks.items():
        if changed := _changed_keys(networks[side[0]], network):
            raise VSRError(
                f"{where}: {side[0]} and {name} are on one side, but differ in {changed[0]}: list "
                "only experiments that differ in their seed."
            )
        if (twin := seen.setdefault(json.dumps(_seeds(network)), name)) != name:
            raise VSRError(
                f"{where}: {twin} and {name} have the same seed: give one another `seed`."
            )


def _is_trained(network: Settings, key: str) -> bool:
    """Whether a network has the training that a key such as `start.training.flips` belongs to."""
    return key.rpartition("training.")[0] + _STEPS in network


def _confounders(params: Params, claim: Claim) -> Iterator[tuple[Subject, str]]:
    """Yield the differences in data, steps and seeds between the sides, each with a description."""
    tested, control = (settings(params, side[0]) for side in (claim.with_, claim.without))
    tested_budget, control_budget = _budget(tested), _budget(control)
    same_data = tested_budget.keys() == control_budget.keys()
    changed = _changed_keys(tested, control)
    augmented = [key for key in changed if _ANCESTORS.sub("", key) in _AUGMENTATIONS]
    in_both = [key for key in augmented if _is_trained(tested, key) and _is_trained(control, key)]
    if not same_data:
        key = next(key for key in changed if _ANCESTORS.sub("", key) in _DATA + _PRETRAINED)
        yield "data", _describe_change(key, tested.get(key), control.get(key))
    elif in_both and augmented != changed:
        key = in_both[0]
        yield "data", _describe_change(key, tested.get(key), control.get(key))
    if tested_budget.total() != control_budget.total():
        yield (
            "steps",
            f"{tested_budget.total():,} with the part, {control_budget.total():,} without",
        )
    elif same_data and tested_budget != control_budget:
        yield "steps", "their trainings divide the same total differently"
    for detail in _other_seeds(params, claim):
        yield "seeds", detail
