"""Reduces a run's params to its *effective settings*: the values that can change its result.

Names that a user chose, defaults that are written out, and the order of keys do not count. An
inherited recipe counts like the same recipe written out.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from functools import cache
from typing import Any

from pydantic import TypeAdapter, ValidationError

from pipelines import params
from pipelines.graph.kind import Param
from pipelines.graph.registry import kind_of_run
from pipelines.graph.run import FOREIGN, Run

Settings = dict[str, Any]
"""Values by dotted name, such as `training.iterations`. Those at their default are left out."""

OptionDefaults = Callable[[str, str | None], Mapping[str, object]]
"""Returns the default options of a method, given its name and any `class` of its profile."""

METHODS = params.FILES["methods"].as_posix()
INHERITED_TRAINING = f"the training in {METHODS}"
"""The entry of a profile's fingerprint that has its complete recipe."""
_DEGRADATIONS = params.FILES["recipes"].as_posix()

_SAME_AS_UNSET = {
    "training.keep": "last",
    "training.validate_by": "psnr",
    "training.within_shots": True,
    "training.keep_misregistration": False,
    "adaptation.between": False,
    "offsets": {},
    "sparse": {},
    "normals": "world",
    "input": "frames",
    "rendered.noise": 0,
    "rendered.varied": 0,
    "soft": 0,
    "restless": 0,
    "edited": 0,
}
"""What an optional key means while it is unset. Its schema has only the default None."""


def effective(
    run: Run,
    inherited: Mapping[str, Any],
    option_defaults: OptionDefaults,
    chosen: Mapping[str, Any] | None = None,
) -> Settings:
    """Reduce a run's params to the values that can change its result, by dotted name.

    Args:
        inherited: the complete `network` and `training` of the run's profile, if the profile
            inherits them. The params show a profile only as it is written, so these values come
            from the run's fingerprints.
        option_defaults: looks up a network's default options. An option at its default is left out.
        chosen: the keys of its recipe that a search has chosen. They count as if they were written.
    """
    if run.kind == FOREIGN:
        return {"command": run.command, **_flatten(run.params)}
    kind = kind_of_run(run)
    settings: Settings = {}
    for key, value in run.values_of("params.yaml").items():
        settings |= _settings_of_param(kind.param_at(key), key, value, run)
    for name, steps in run.values_of(_DEGRADATIONS).items():
        settings["steps"] = _canonical(params.Recipe, steps)
        settings["name"] = name  # it seeds the random draws
    for key, profile in run.values_of(METHODS).items():
        method = key.partition(".")[0]
        if chosen:
            profile = {**profile, "training": {**profile["training"], **chosen}}
        if chosen and "training" in inherited:
            recipe = _canonical(params.Training, {**inherited["training"], **chosen})
            inherited = {**inherited, "training": recipe}
        # The profile comes first, so that an experiment's seed replaces its own.
        settings = _settings_of_profile(method, {**profile}, inherited, option_defaults) | settings
    for option in kind.options:
        if value := run.option(option):
            settings[option] = value
    return _without_idle_values(settings)


def naming(run: Run) -> Settings:
    """The params that only name or select a run's inputs, and that `effective` therefore omits."""
    kind = kind_of_run(run)
    names: Settings = {}
    for key, value in run.values_of("params.yaml").items():
        param = kind.param_at(key)
        if param.reduce:
            names[key] = value
        elif isinstance(value, Mapping):
            names[key] = {name: value.get(name) for name in param.ignored}
    return names


def idle(values: Mapping[str, Any], prefix: str = "training.") -> set[str]:
    """The names of a recipe's `values` that its other values leave without effect on the weights.

    That is `validate_every`, unless validation selects the weights or stops the training. Each name
    in `values` and in the result begins with `prefix`.
    """
    selects = values.get(f"{prefix}keep") == "best" or values.get(f"{prefix}patience") is not None
    return set() if selects else {f"{prefix}validate_every"}


def tested_split(run: Run) -> str | None:
    """The only split that a run reads; None if it reads all clips."""
    for key, value in run.values_of("params.yaml").items():
        if key.startswith("tests.corpora."):
            if key.endswith(".split") and isinstance(value, str):
                return value
            if isinstance(value, Mapping) and "split" in value:
                return str(value["split"])
    return run.option("split")


def _settings_of_param(param: Param, key: str, value: Any, run: Run) -> Settings:
    """The settings in one `value` of params.yaml, whose dotted `key` is like `priors.raft`."""
    value = _canonical(param.schema, value)  # the name of a preset stands for its values
    if param.reduce:
        value = param.reduce(value, run)
    if not isinstance(value, Mapping):
        return {key.rpartition(".")[2]: value}
    return _flatten({name: each for name, each in value.items() if name not in param.ignored})


def _settings_of_profile(
    method: str,
    profile: dict[str, Any],
    inherited: Mapping[str, Any],
    option_defaults: OptionDefaults,
) -> Settings:
    if "network" in inherited:
        profile.setdefault("network", inherited["network"])
    if "training" in inherited:
        del profile["training"]
    canonical = dict(_canonical(params.Profile, profile))
    if "training" in inherited:
        canonical["training"] = inherited["training"]
    if options := canonical.pop("options", None):
        defaults = option_defaults(method, canonical.get("network", {}).get("class"))
        for name, value in options.items():
            # As text, since 1, 1.0 and True are equal in Python but not to every network.
            if name not in defaults or repr(value) != repr(defaults[name]):
                # A network may tell an empty mapping from none, so an option is not flattened.
                canonical[f"options.{name}"] = json.dumps(value, default=str)
    return _flatten(canonical)


def _without_idle_values(settings: Settings) -> Settings:
    """Remove the settings that are at their default, or that the others leave without effect."""
    for name, default in _SAME_AS_UNSET.items():
        if settings.get(name) == default:
            del settings[name]
    for name in idle(settings):
        settings.pop(name, None)
    return settings


def _canonical(schema: Any, value: Any) -> Any:
    """A value as its schema spells it, without defaults.

    A value that today's schema rejects stays as it is. An earlier release may have recorded it.
    """
    if schema is None:
        return value
    try:
        validated = _adapter(schema).validate_python(value)
    except ValidationError:
        return value
    return _adapter(schema).dump_python(validated, mode="json", exclude_defaults=True)


@cache
def _adapter(schema: Any) -> TypeAdapter[Any]:
    return TypeAdapter(schema)


def _flatten(tree: Mapping[str, Any], prefix: str = "") -> Settings:
    """Turn nested mappings into one with dotted names.

    An empty mapping stays as a value, because it may have an effect: `offsets: {a: {}}` exempts the
    clip `a` from its corpus's `offset`.
    """
    flat: Settings = {}
    for key, value in tree.items():
        if isinstance(value, Mapping) and value:
            flat |= _flatten(value, f"{prefix}{key}.")
        else:
            flat[f"{prefix}{key}"] = value
    return flat
