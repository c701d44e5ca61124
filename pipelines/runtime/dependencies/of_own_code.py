"""The entries that a user's code adds to a fingerprint."""

from __future__ import annotations

from contextlib import suppress
from importlib import metadata
from pathlib import Path

from pipelines.params.own_code import entries_in
from pipelines.runtime.dependencies import imports, named_files
from pipelines.support import user_code
from pipelines.support.errors import VSRError


def inside(owner: object, root: Path) -> dict[str, str]:
    """The entries for all of a user's code in a recipe, profile, prior or start."""
    fingerprint = {}
    for entry in entries_in(owner):
        place, _ = user_code.split(entry.code)
        fingerprint |= named_files.of_options({"": [entry.options, entry.files]}, root)
        with suppress(VSRError):  # a missing or broken file stops only the stages that import it
            if file := user_code.file_of(place, root):
                sources = user_code.Repository(file).files
                for module, source in sorted(sources.items()):
                    fingerprint[f"{place} {module}"] = imports.analyse(module, source).digest
                fingerprint |= named_files.of_code(sources.values(), root)
            else:
                for name in metadata.packages_distributions().get(place.partition(".")[0], ()):
                    fingerprint[f"package {name}"] = metadata.version(name).partition("+")[0]
    return fingerprint
