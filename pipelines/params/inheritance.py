"""Completes profiles with inherited recipe keys, a shared `network` and workspace defaults."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from pydantic import ValidationError

from pipelines.params import faults, yaml_files
from pipelines.params.base import Strict
from pipelines.params.methods import Profile
from pipelines.support.errors import VSRError, unknown
from pipelines.support.importing import snapshot

KEY = "inherits"

DEFAULTS = Path("recipes/defaults.yaml")
"""The optional file of a workspace's `Defaults`."""


class Defaults(Strict):
    """The content of recipes/defaults.yaml: keys for all training recipes that do not set them.

    The file is optional. Workspaces of the releases 0.7 to 0.10 have it.
    """

    within_shots: bool | None = None
    """With `false`, training samples may span the scene cuts of your own footage."""


def completed(methods: dict[str, Any]) -> dict[str, Any]:
    """Fill in the inherited keys of the parsed recipes/methods.yaml in place, and return it.

    A training recipe with `inherits` gets the keys of that other recipe, unless it sets them
    itself. Nested values are not merged: a recipe's own `optimiser` replaces the whole inherited
    one. A profile without a `network` gets that of its method's other profiles.

    Malformed parts, such as a list in place of a profile, are left for the schema to report.

    Raises:
        VSRError: a recipe inherits one that does not exist, or itself; or a method has two classes.
    """
    for method, profiles in methods.items():
        _share_network(method, profiles)
    recipes = _recipes(methods)

    def written_out(name: str, heirs: tuple[str, ...] = ()) -> dict[str, Any]:
        """The recipe `name` with its inherited keys. `heirs` are passed down to detect a cycle."""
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
    if not snapshot.is_file(root / DEFAULTS):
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
    profiles = yaml_files.read(file).get(method) if snapshot.is_file(file) else None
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
    """The entries of a parsed mapping whose values are mappings; empty for any other input."""
    entries = tree.items() if isinstance(tree, dict) else ()
    return {key: value for key, value in entries if isinstance(value, dict)}


def _recipes(methods: dict[str, Any]) -> dict[str, dict[str, Any]]:
    """The training recipes in the parsed recipes/methods.yaml by `METHOD.PROFILE`, not copied."""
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
