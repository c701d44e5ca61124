"""Detects cuts, duplicate frames, interlacing, black borders and clipping in frame statistics."""

from __future__ import annotations

import numpy as np

from pipelines.clips.cuts import cuts_of
from pipelines.degradations.estimation.estimate import Unknown
from pipelines.tools.diagnosis.look import DARK, Look
from pipelines.tools.diagnosis.records import Interlacing

AROUND = 4
"""Neighbouring frames on each side that define the usual amount of motion."""

ALIKE = 0.3
"""A duplicate differs from the previous frame by less than this share of the usual difference."""

STILL = 0.25
"""Minimum usual difference between frames, in 8-bit levels, for duplicates to be detected.

Below it, they cannot be distinguished from a still scene.
"""

COMB = 1.05
"""Minimum comb ratio of frames made of two fields. Progressive frames have 0.5 to 0.9."""


def cuts(seen: Look) -> list[int]:
    """Return the indices of the frames that follow a scene cut."""
    return cuts_of(seen.signatures)


def doubled(seen: Look) -> list[int] | Unknown:
    """Return the indices of frames that repeat the previous one.

    In a moving scene, near duplicates count too. Returns `Unknown` if hardly anything moves and no
    frame is an exact duplicate.
    """
    steps = seen.steps
    if np.median(steps[1:]) < STILL and (steps[1:] > 0).any():
        still = "hardly anything moves, so a duplicate looks like a normal frame"
        if not (steps[1:] == 0).any():
            return Unknown(still)
        return [int(index) for index in np.flatnonzero(steps == 0)]
    candidates = []
    for index in range(1, len(steps)):
        around = np.concatenate(
            [steps[max(1, index - AROUND) : index], steps[index + 1 : index + 1 + AROUND]]
        )
        usual = float(np.quantile(around, 0.6)) if len(around) else 0.0
        if steps[index] == 0 or (usual > STILL and steps[index] < ALIKE * usual):
            candidates.append(index)
    duplicates: list[int] = []
    for run in np.split(candidates, np.flatnonzero(np.diff(candidates) > 1) + 1):
        # Motion stops abruptly at a duplicate. Where it reverses, as at the end of a pan, it slows
        # down first.
        adjacent = (run[0] - 1, run[-1] + 1) if len(run) else ()
        neighbours = [steps[index] for index in adjacent if 0 < index < len(steps)]
        duplicates += [
            int(index)
            for index in run
            if steps[index] == 0 or steps[index] < ALIKE * max(neighbours, default=0)
        ]
    return duplicates


def fields(seen: Look) -> Interlacing | Unknown:
    """Classify a clip as `progressive`, `interlaced` or `telecine` by its combed frames.

    Telecine combs two or three of every five frames. The result also has the fraction of moving
    frames that are combed; it is `Unknown` if there is too little motion.
    """
    moving = np.isfinite(seen.combs)
    if moving.sum() < 2:
        return Unknown("there is too little motion to show fields")
    combed = seen.combs > COMB
    share = float(combed[moving].mean())
    kind = "progressive"
    if share > 0.2:
        kind = "interlaced"
        indices = np.flatnonzero(combed)
        phases = np.bincount(indices % 5, minlength=5) / max(1, len(seen.combs) / 5)
        if (
            len(seen.combs) >= 15
            and share < 0.65
            and (np.sort(phases)[:2] < 0.2).all()
            and np.sort(phases)[-2:].min() > 0.6
        ):
            kind = "telecine"
    return {"kind": kind, "share": round(share, 3)}


def letterbox(seen: Look) -> dict[str, int]:
    """The number of rows and columns on each side that are black in all frames."""

    def sides(lines: np.ndarray) -> tuple[int, int]:
        lit = np.flatnonzero(lines >= DARK)
        # A night sky has only a few bright pixels, and is no border.
        return (int(lit[0]), int(len(lines) - 1 - lit[-1])) if len(lit) else (0, 0)

    (top, bottom), (left, right) = sides(seen.rows), sides(seen.columns)
    borders = {"top": top, "bottom": bottom, "left": left, "right": right}
    return {side: width if width > 1 else 0 for side, width in borders.items()}


def levels(seen: Look) -> dict[str, float]:
    """Return the clip's luma range and its fractions of black and white pixels.

    `low` and `high` ignore the darkest and the brightest 0.01 % of the pixels.
    """
    total = seen.levels.sum()
    below = np.cumsum(seen.levels) / total
    low, high = int(np.searchsorted(below, 1e-4)), int(np.searchsorted(below, 1 - 1e-4))
    return {
        "low": low,
        "high": min(high, 255),
        "black": round(float(seen.levels[:2].sum() / total), 5),
        "white": round(float(seen.levels[254:].sum() / total), 5),
    }
