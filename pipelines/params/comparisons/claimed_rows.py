"""Replaces the rows of a comparison that a claim names by the experiments of their seeds."""

from __future__ import annotations

from pipelines.params.claims import Claim
from pipelines.params.comparisons.generated import Generated
from pipelines.support.errors import VSRError, unknown


def resolve(key: str, claim: Claim, generated: Generated) -> None:
    """Give the claim `key` the experiments of the rows that it names, if it names any.

    Raises:
        VSRError: its rows are not those of exactly one comparison, or were not tested as it asks.
    """
    comparison = claim.comparison or _comparison_of(claim, generated)
    if comparison is None:
        return
    comparisons = generated.written.comparisons
    if comparison not in comparisons:
        raise unknown("comparison", comparison, comparisons)
    rows = [each.row for each in comparisons[comparison].methods]
    for side, names in ("with", claim.with_), ("without", claim.without):
        experiments = []
        for name in names:
            if name in rows:
                experiments += _seeds(generated, comparison, name, claim.degradation)
            elif _is_network(name, generated):
                experiments.append(name)
            else:
                raise unknown(f"row of {comparison}", name, rows)
        generated.entries["claims", key, side] = experiments


def _is_network(name: str, generated: Generated) -> bool:
    written = generated.written
    is_generated = any((each, name) in generated.entries for each in ("experiments", "baselines"))
    return is_generated or name in written.networks_tested or name in written.externals


def _comparison_of(claim: Claim, generated: Generated) -> str | None:
    """The comparison that has the rows which a claim names; None if it names no row."""
    named = {name for name in claim.experiments if not _is_network(name, generated)}
    found = {}
    for key, comparison in generated.written.comparisons.items():
        found[key] = len(named.intersection(each.row for each in comparison.methods))
    # If none has all of them, the closest one gives the best message.
    closest = [key for key, count in found.items() if count and count == max(found.values())]
    if len(closest) > 1:
        raise VSRError(
            f"the comparisons {' and '.join(closest)} have rows of its names: add a key such as "
            f"`comparison: {closest[0]}`."
        )
    return next(iter(closest), None)


def _seeds(generated: Generated, comparison: str, row: str, degradation: str) -> list[str]:
    """The experiments of a row to judge under a degradation: one for each seed."""
    places = generated.compared
    members = [name for name in places if places[name].row == (comparison, row)]
    if generated.written.comparisons[comparison].train == "mixed":
        return members
    tested = [name for name in members if degradation in places[name].degradations]
    if not tested:
        raise VSRError(
            f"{comparison} trains no network for {degradation}: add it to that comparison's "
            "`degradations`, or choose another."
        )
    return tested
