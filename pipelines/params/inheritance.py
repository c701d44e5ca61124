"""Completes training recipes that name another one as `inherits`."""

from __future__ import annotations

from typing import Any

from pipelines.support.errors import VSRError, unknown

KEY = "inherits"


def completed(methods: dict[str, Any]) -> dict[str, Any]:
    """Return the parsed recipes/methods.yaml with the inherited keys written out.

    A key of a recipe replaces the inherited value as a whole. Whatever is not a mapping where one
    belongs is left for the schema to report.

    Raises:
        VSRError: a recipe inherits one that does not exist, or itself.
    """
    recipes = {
        f"{method}.{name}": profile["training"]
        for method, profiles in methods.items()
        for name, profile in (profiles.items() if isinstance(profiles, dict) else ())
        if isinstance(profile, dict) and isinstance(profile.get("training"), dict)
    }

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
