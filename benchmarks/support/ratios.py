"""The ratios of the benchmarks, kept beside the code so that a change of speed is seen."""

from __future__ import annotations

import csv
from collections.abc import Mapping
from pathlib import Path

FILE = Path(__file__).parent.with_name("ratios.csv")
TOLERANCE = 0.1

Ratios = dict[tuple[str, str], float]
"""Time relative to that of the benchmark's reference, by benchmark and case."""


def read(file: Path = FILE) -> Ratios:
    """The kept ratios; none if there is no file."""
    if not file.exists():
        return {}
    with file.open(newline="") as lines:
        return {
            (row["benchmark"], row["case"]): float(row["ratio"]) for row in csv.DictReader(lines)
        }


def write(ratios: Mapping[tuple[str, str], float], file: Path = FILE) -> None:
    """Write a row per ratio, sorted, with three significant digits."""
    with file.open("w", newline="") as lines:
        rows = csv.writer(lines, lineterminator="\n")
        rows.writerow(["benchmark", "case", "ratio"])
        rows.writerows([*key, f"{ratio:.3g}"] for key, ratio in sorted(ratios.items()))


def moved(before: Ratios, now: Ratios) -> list[str]:
    """A line per ratio that changed by more than `TOLERANCE`, the largest change first, and per
    case without a kept ratio.
    """
    changes = {key: ratio / before[key] for key, ratio in now.items() if key in before}
    changes = {
        key: change for key, change in changes.items() if max(change, 1 / change) > 1 + TOLERANCE
    }
    lines = [
        f"{name}, {case}: {before[name, case]:.2f} -> {now[name, case]:.2f}, {abs(change - 1):.0%} {'slower' if change > 1 else 'faster'}"
        for (name, case), change in sorted(
            changes.items(), key=lambda item: -max(item[1], 1 / item[1])
        )
    ]
    return lines + [
        f"{name}, {case}: {now[name, case]:.2f}, none was kept"
        for name, case in now
        if (name, case) not in before
    ]
