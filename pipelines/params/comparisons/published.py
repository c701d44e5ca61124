"""Turns the name of published weights into an entry of `baselines`."""

from __future__ import annotations

from typing import Any

from pipelines.params.comparisons.generated import Generated, shipped_methods
from pipelines.params.comparisons.schema import Size
from pipelines.params.comparisons.table import table
from pipelines.support.errors import VSRError


def add_reference(name: str, size: Size, generated: Generated) -> str:
    """Add the baseline of `bicubic` or of published weights, unless the name is written already.

    Raises:
        VSRError: there are no such weights.
    """
    if name in generated.written.tested:
        return name
    entry = baseline(name)
    if entry is None:
        raise VSRError(
            f"the reference {name!r} is no baseline, no other tool and no published weights: "
            "choose one of those that `vsr weights` lists."
        )
    if "options" in entry:  # no profile has them
        generated.entries["methods", entry["method"], name] = {"options": entry.pop("options")}
        entry["profile"] = name
    generated.profile(entry["method"], entry["profile"])
    if "prior" in entry:
        entry["prior"] = generated.prior(entry["prior"], size)
    return generated.add("baselines", name, entry)


def baseline(name: str) -> dict[str, Any] | None:
    """The entry of `baselines` for `bicubic`, or for the published weights of this name.

    It is None if the name does not begin with that of a method. The stage `check` finds out whether
    there are such weights, because that imports PyTorch.
    """
    if needs := table().by_shipped_weights.get(name):
        last = needs.stages[-1]
        prior = {"prior": needs.prior[0]} if needs.prior else {}
        return {"method": last.method, "profile": last.profile, "weights": name, **prior}
    shipped = shipped_methods()
    methods = [method for method in shipped if f"{name}_".startswith(f"{method}_")]
    if not methods:
        return None
    method = max(methods, key=len)
    profile = "shipped" if "shipped" in shipped[method] else next(iter(shipped[method]))
    if "published" in shipped[method]:
        profile = "published"
    weights = {} if name == "bicubic" else {"weights": name}
    return {"method": method, "profile": profile, **weights, **table().references.get(name, {})}
