"""The parsed params with all that their comparisons generate."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any

from pipelines.params.comparisons.generated import Generated
from pipelines.params.comparisons.schema import Compared


@dataclass(frozen=True)
class Expanded:
    """The parsed params, as if the user had written what their comparisons generate.

    Attributes:
        tree: the content of params.yaml, with the recipe files under `recipes` and `methods`.
        generated: the dotted key of each entry that no file has, such as `experiments.papers_dap`.
        compared: the place of each generated experiment in its table.
    """

    tree: dict[str, Any] = field(compare=False, repr=False)
    generated: frozenset[str] = frozenset()
    compared: dict[str, Compared] = field(default_factory=dict)

    @staticmethod
    def of(written: dict[str, Any], generated: Generated) -> Expanded:
        """Add the generated entries to the parsed params, which stay as they are."""
        tree = dict(written)
        for path, entry in generated.entries.items():
            tree = _with_entry(tree, path, entry)
        listed = generated.written
        tree["degradations"] = _joined(listed.degradations, generated.degradations)
        tested = _joined(listed.tests.degradations, generated.tested_degradations)
        tree["tests"] = {**tree["tests"], "degradations": tested}
        if listed.cells is None:
            tree["cells"] = "named"  # else LR clips would be made that nothing reads
        keys = {".".join(path) for path in generated.entries}
        return Expanded(tree, frozenset({*keys, "tests.degradations"}), generated.compared)

    def is_written(self, key: str) -> bool:
        """Whether the files have the whole value of a dotted key, such as `tests.corpora.own`."""
        for entry in self.generated:
            if f"{key}.".startswith(f"{entry}.") or entry.startswith(f"{key}."):
                return False
        return True

    def value(self, key: str) -> Any:
        """The value of a dotted key."""
        found = self.tree
        for part in key.split("."):
            found = found[part]
        return found


def _with_entry(tree: dict[str, Any], path: tuple[str, ...], entry: Any) -> dict[str, Any]:
    """A copy of nested mappings with one more entry."""
    first, *rest = path
    return {**tree, first: _with_entry(tree.get(first, {}), (*rest,), entry) if rest else entry}


def _joined(first: list[str], second: list[str]) -> list[str]:
    return list(dict.fromkeys([*first, *second]))
