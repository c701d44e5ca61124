"""Collects the entries that comparisons add to the params."""

from __future__ import annotations

from dataclasses import dataclass, field
from functools import cache
from typing import TYPE_CHECKING, Any

from pipelines.params import inheritance, yaml_files
from pipelines.params.comparisons.schema import Compared, Size
from pipelines.params.comparisons.table import table
from pipelines.params.methods import Profile
from pipelines.support import checkout
from pipelines.support.errors import VSRError

if TYPE_CHECKING:
    from pipelines.params import Params


@dataclass
class Generated:
    """The entries that the comparisons of some params add to them.

    Attributes:
        written: the params as the user wrote them.
        entries: each new entry as a user would write it, by its path, such as `("priors", "sam")`.
        degradations: those that are trained or tested under.
        tested_degradations: those that are tested under.
        compared: the place of each tested experiment in its table.
    """

    written: Params
    entries: dict[tuple[str, ...], Any] = field(default_factory=dict)
    degradations: list[str] = field(default_factory=list)
    tested_degradations: list[str] = field(default_factory=list)
    compared: dict[str, Compared] = field(default_factory=dict)

    def add(self, section: str, name: str, entry: object) -> str:
        """Add an entry to a section of params.yaml, and return its name.

        Raises:
            VSRError: the section has another entry of that name.
        """
        is_written = name in getattr(self.written, section)
        # Rows share starts and priors, but no two may train under one name.
        is_trained_twice = section == "experiments" and (section, name) in self.entries
        is_other = self.entries.setdefault((section, name), entry) != entry
        if is_written or is_trained_twice or is_other:
            raise VSRError(f"it generates {section}.{name}, and that name is taken: rename one.")
        return name

    def prior(self, name: str, size: Size) -> str:
        """Add the default of the prior `sam` or `raft` unless it is written, and return its name."""
        preset = table().priors[size].get(name)
        if preset is None or name in self.written.priors:
            return name
        return preset if preset in self.written.priors else self.add("priors", preset, preset)

    def profile(self, method: str, name: str) -> Profile:
        """Return a profile. It is that of the package if recipes/methods.yaml has none such."""
        if name in self.written.methods.get(method, {}):
            return self.written.methods[method][name]
        if ("methods", method, name) not in self.entries:
            self.entries["methods", method, name] = shipped_methods()[method][name]
        return Profile.model_validate(self.entries["methods", method, name])


@cache
def shipped_methods() -> dict[str, Any]:
    """The parsed recipes/methods.yaml of the package. An older workspace lacks some of it."""
    return inheritance.completed(yaml_files.read(checkout.SHIPPED / "recipes" / "methods.yaml"))
