"""Completes profiles with what they inherit: a recipe, a `network`, and the workspace's defaults."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from pydantic import ValidationError

from pipelines.params import faults, yaml_files
from pipelines.params.base import Strict
from pipelines.params.methods import Profile
from pipelines.support.errors import VSRError, unknown

KEY = "inherits"

DEFAULTS = Path("recipes/defaults.yaml")
"""The optional file of a workspace's `Defaults`."""


class Defaults(Strict):
    """Keys for all training recipes that do not set them.

    Through them, new workspaces get a behaviour that would change the results of older ones.
    """

    within_shots: bool | None = None
    """Draw no training sample across a scene cut of your own footage."""


def completed(methods: dict[str, Any]) -> dict[str, Any]:
    """Return the parsed recipes/methods.yaml with the inherited keys written out.

    A key of a recipe replaces the inherited value as a whole. Whatever is not a mapping where one
    belongs is left for the schema to report.

    Raises:
        VSRError: a recipe inherits one that does not exist, or itself; or a method has two classes.
    """
    for method, profiles in methods.items():
        _share_network(method, profiles)
    recipes = _recipes(methods)

    def written_out(name: str, heirs: tuple[str, ...] = ()) -> dict[str, Any]:
        parent, where = recipes[name].get(KEY), f"recipes/methods.yaml: {name}.training.{KEY}"
        if parent is None:
            return recipes[name]
        if not isinstance(parent, str) or parent not in recipes:
            raise VSRError(f"{where}: {unknown('METHOD.PROFILE', str(parent), recipes)}")
        if parent in (*heirs, name):
            raise VSRError(f"{where} leads back to {name}: name another recipe.")
        return written_out(parent, (*heirs, name)) | recipes[name]

    heirs = {name: written_out(name) for name, recipe in recipes.items() if KEY in recipe}
    for name, recipe in heirs.items():
        recipes[name].update(recipe)  # in place: an alias of the recipe inherits the same
    return methods


def add_defaults(methods: Any, root: Path) -> None:
    """Add the `Defaults` of the workspace `root` to the parsed recipes/methods.yaml, in place.

    Raises:
        VSRError: their file is invalid.
    """
    if not (root / DEFAULTS).is_file():
        return
    try:
        defaults = Defaults.model_validate(yaml_files.read(root / DEFAULTS))
    except ValidationError as error:
        raise _invalid(str(DEFAULTS), error, Defaults) from error
    for recipe in _recipes(methods).values():
        if recipe.get(KEY) is None:
            recipe.update(defaults.model_dump(exclude_none=True) | recipe)


def networks_of(file: Path, method: str) -> list[Profile]:
    """Read only `network` and `options` of a method's profiles from a recipes/methods.yaml.

    Raises:
        VSRError: the file is not YAML, or these keys are invalid.
    """
    profiles = yaml_files.read(file).get(method) if file.is_file() else None
    _share_network(method, profiles)
    try:
        return [
            Profile(network=profile.get("network"), options=profile.get("options", {}))
            for profile in _mappings(profiles).values()
        ]
    except ValidationError as error:
        raise _invalid(f"recipes/methods.yaml: {method}", error, Profile) from error


def _invalid(where: str, error: ValidationError, schema: type[Strict]) -> VSRError:
    sentence = faults.sentence(faults.most_important(error), schema.model_json_schema())
    return VSRError(f"{where}: {sentence}")


def _mappings(tree: object) -> dict[str, dict[str, Any]]:
    entries = tree.items() if isinstance(tree, dict) else ()
    return {key: value for key, value in entries if isinstance(value, dict)}


def _recipes(methods: dict[str, Any]) -> dict[str, dict[str, Any]]:
    recipes = {}
    for method, profiles in methods.items():
        for name, profile in _mappings(profiles).items():
            if "training" in _mappings(profile):
                recipes[f"{method}.{name}"] = profile["training"]
    return recipes


def _share_network(method: str, profiles: Any) -> None:
    """Give the first `network` among a method's parsed profiles to those that have none."""
    named = [
        each["network"] for each in _mappings(profiles).values() if "network" in _mappings(each)
    ]
    classes = {str(network["class"]) for network in named if "class" in network}
    if len(classes) > 1:
        raise VSRError(
            f"recipes/methods.yaml: {method} has the classes {' and '.join(sorted(classes))}: "
            "make a method of each."
        )
    for name, profile in _mappings(profiles).items() if named else ():
        profiles[name] = {"network": named[0], **profile}
