"""The time of a training step of each method, beside BasicSR and beside an earlier release."""

from __future__ import annotations

import json
import math
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from benchmarks.gpu import turns
from pipelines.support import checkout

WITH_BASICSR = ("basicvsr", "edvr")
_FAILED: dict[str, Any] = {"seconds": math.nan, "way": "failed"}
_MICROBATCHES = {"sdatc": 1, "star": 2}
"""The samples at a time for the published methods whose batch fits no GPU."""


def cases(
    method: str, size: str, stores: Path, release: Path | None, basicsr: Path | None
) -> dict[str, turns.Case]:
    """The trainings to time for a method, by name. All but `bfloat16` have its recipe's precision.

    Args:
        stores: the folder of `tasks.write_stores`.
        release, basicsr: the folders of their source code, if they are compared.
    """
    changes: dict[str, Any] = {}
    if size == "published" and method in _MICROBATCHES:
        changes["microbatch"] = _MICROBATCHES[method]

    def ours(code: Path, **more: str) -> turns.Case:
        arguments = [method, size, str(stores), json.dumps(changes | more)]
        return turns.Case(["benchmarks.gpu.our_step", *arguments], code)

    found = {"ours": ours(checkout.CODE)}
    if release:
        found["release"] = ours(release)
    if basicsr and size == "published" and method in WITH_BASICSR:
        found["bfloat16"] = ours(checkout.CODE, precision="bfloat16")
        for form in "plain", "tuned":
            arguments = ["benchmarks.gpu.basicsr_step", str(basicsr), method, form]
            found[form] = turns.Case(arguments, checkout.CODE)
    return found


def rows(
    methods: Sequence[str], size: str, stores: Path, release: Path | None, basicsr: Path | None
) -> Iterator[tuple[str, float, float, str]]:
    """Time some methods together; yield each comparison's name, their seconds, ours, and a remark."""
    named = {
        f"{method} {name}": case
        for method in methods
        for name, case in cases(method, size, stores, release, basicsr).items()
    }
    results = turns.measure(named, in_turn=size == "published")
    for method in methods:
        if f"{method} release" not in named:
            alone = results.get(f"{method} ours", _FAILED)
            yield f"a step of {method}, {size}", math.nan, alone["seconds"], alone["way"]
        for label, theirs, ours in (
            ("over the earlier release", "release", "ours"),
            ("over BasicSR", "plain", "ours"),
            ("in bfloat16, over BasicSR", "plain", "bfloat16"),
            ("in bfloat16, over BasicSR with that and channels last", "tuned", "bfloat16"),
        ):
            if f"{method} {theirs}" in named:
                slow, fast = (results.get(f"{method} {name}", _FAILED) for name in (theirs, ours))
                name = f"a step of {method}, {size}, {label}"
                yield name, slow["seconds"], fast["seconds"], fast["way"]
