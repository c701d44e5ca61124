"""Stages, commands and functions on one core, on a small input and one ten times as large.

Each stands beside its floor on the large input: the decoder, the disk, or the arithmetic.
"""

from __future__ import annotations

import tempfile
from pathlib import Path

from benchmarks.wide import extras, interfaces, services, study
from benchmarks.wide.floors import Timed
from benchmarks.workers import limit_cores
from models.common.threads import limit_threads

LARGE = 10


def main() -> dict[str, float]:
    """Print a Markdown table, and return the times on the large input relative to their floors."""
    with limit_cores(1), limit_threads(1):
        small, large = _measure(1), _measure(LARGE)
    print("| work | small, s | large, s | floor, s | the floor is |\n|---|--:|--:|--:|---|")
    ratios = {}
    for name, timed in large.items():
        floor = " |"
        if timed.floor:
            floor = f"{timed.floor.seconds:.2f} | {timed.floor.name}"
            ratios[name] = timed.seconds / timed.floor.seconds
        print(f"| {name} | {small[name].seconds:.2f} | {timed.seconds:.2f} | {floor} |")
    return ratios


def _measure(factor: int) -> dict[str, Timed]:
    """Time everything on an input that is `factor` times the small one."""
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder, "study")
        root.mkdir()
        times = study.stages(root, factor)
        denoising = study.gmacs_per_frame(root)["all_sdatc"]
        times |= extras.stages(Path(folder, "extras"), factor, denoising)
        times |= interfaces.commands(root, factor) | services.commands(root)
        return times | interfaces.functions(root)
