"""Generates the initial checkpoints of one row of a comparison."""

from __future__ import annotations

from typing import Any

from pipelines.params.comparisons import published
from pipelines.params.comparisons.rows import Row
from pipelines.params.comparisons.schema import PAPERS, PRETRAINED, SHIPPED
from pipelines.params.comparisons.table import Stage, table
from pipelines.params.methods import SCRATCH
from pipelines.support.errors import VSRError


def is_fine_tuned(row: Row) -> bool:
    """Whether a row starts from its shipped weights, or from some that it gets in the same way."""
    return row.start == PRETRAINED or _has_shipped_weights(row)


def pretrained(row: Row) -> str:
    """The name of the experiment that a row with `start: pretrained` starts from."""
    return f"{row.key}_pretraining_{row.chosen.row}"


def _has_shipped_weights(row: Row) -> bool:
    return row.needs.weights is not None and row.start in (SHIPPED, row.needs.weights)


def first(row: Row) -> str:
    """Add the initial checkpoint of a row's first stage, and return its name.

    Raises:
        VSRError: the row cannot begin with what its `start` names.
    """
    needs = row.needs
    if row.start == PRETRAINED:
        return pretrained(row)
    if _has_shipped_weights(row):
        last = needs.stages[-1]
        options = row.profile(last).options
        entry = {"network": last.method, "options": options, "weights": needs.weights}
        return _add(row, f"{row.chosen.method}_start", entry)
    if row.start not in (SHIPPED, SCRATCH):
        return _named(row, row.start)
    parts = [_part(row, part) for part in needs.parts]
    if len(parts) == 2:
        entry = {"first": parts[0], "second": parts[1]}
        return row.generated.add("joins", "_".join([row.key, *needs.parts]), entry)
    if parts:
        return parts[0]
    if row.chosen.start == SHIPPED:
        raise VSRError(f"{row.chosen.row} has no shipped weights: set its `start` to {PRETRAINED}.")
    return SCRATCH


def later(row: Row, before: str, stage: Stage, learnt: list[str]) -> str:
    """Add what a later stage starts from, given the stage `before`, and return its name."""
    # Stored latents cannot be flipped, so on a common budget the stage samples them itself.
    has_one_pair = len(row.corpora) == len(learnt) == 1
    may_store = row.comparison.conventions or has_one_pair
    if stage.from_latents and may_store and (row.stands_apart or row.comparison.training == PAPERS):
        entry = {"start": before, "corpus": _short(row.corpora), "degradation": _short(learnt)}
        return row.generated.add("latents", f"{before}_latents", entry)
    is_named = row.start not in (SHIPPED, SCRATCH, *row.generated.written.joins)
    if is_fine_tuned(row) or is_named:  # it may have modules that the stage before lacks
        entry = {"first": first(row), "second": before}
        return row.generated.add("joins", f"{before}_joined", entry)
    return before


def _short(names: list[str]) -> str | list[str]:
    return names[0] if len(names) == 1 else names


def _add(row: Row, name: str, entry: dict[str, Any]) -> str:
    return row.generated.add("starts", f"{row.key}_{name}", {**entry, "corpus": row.corpora[0]})


def _part(row: Row, part: str) -> str:
    """Add a part that the method builds on, such as SPyNet, unless params.yaml has it."""
    if part in row.generated.written.starts:
        return part
    entry = table().parts[part]
    if "weights" in entry and row.start == SCRATCH:
        raise VSRError(
            f"{row.chosen.row} builds on the pretrained part {part}, and so cannot begin "
            "with random weights: remove `start`, or leave that method out."
        )
    return _add(row, part, entry)


def _named(row: Row, name: str) -> str:
    """The initial checkpoint for the name of a network of params.yaml, or of published weights."""
    written = row.generated.written
    networks = {*written.starts, *written.joins, *written.latents, *written.networks_tested}
    # A comparison further down may generate the name, so it is looked up after the expansion.
    if name in networks or name.startswith(tuple(f"{key}_" for key in written.comparisons)):
        return name
    for part, entry in table().parts.items():
        if entry.get("weights") == name:
            return _add(row, part, entry)
    baseline = published.baseline(name)
    if baseline is None or "weights" not in baseline:
        raise VSRError(
            f"{row.chosen.row}: its `start` {name!r} is unknown: choose {SCRATCH}, {SHIPPED}, "
            f"{PRETRAINED}, an entry of `starts` or `experiments`, or weights of `vsr weights`."
        )
    profile = row.generated.profile(baseline["method"], baseline["profile"])
    options = baseline.get("options", profile.options)
    return _add(row, name, {"network": baseline["method"], "options": options, "weights": name})
