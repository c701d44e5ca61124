"""Finds the flips that would turn the blur of stored LR clips, so that a training leaves them out.

A flipped pair has the flipped blur. A network that is meant for one horizontal blur would then be
trained on a vertical one in half of its samples. Crops that are degraded in the training step are
flipped before that, so they need no such care.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Any

import numpy as np

from pipelines.clips.store import Store
from pipelines.params import Choice, Step, Training
from pipelines.params.augmentation import Flip
from pipelines.params.degradations import Drawn, Range, high, low
from pipelines.support.console.notes import Note
from pipelines.training.batches.pair_checks import common_scale
from pipelines.training.batches.registration import Offsets

_MIRRORS: set[Flip] = {"horizontal", "vertical"}
_SAME_ANGLE = 0.01
"""Angles that differ by fewer radians count as equal: recipes spell pi as 3.14 or 3.141593."""
_LEAST_STRETCH = 0.05
"""A measured blur is round unless its variances along two axes differ by this many LR pixels²."""
_DEVIATIONS = 4


def without_turning_flips(training: Training, turning: set[Flip]) -> tuple[Training, list[Note]]:
    """Return the recipe without the flips `turning`, and a note if it loses any."""
    left_out = [flip for flip in training.allowed_flips if flip in turning]
    if not left_out:
        return training, []
    kept = [flip for flip in training.allowed_flips if flip not in turning]
    note = f"the flips that would turn the blur of its LR clips are left out: {', '.join(left_out)}"
    return training.model_copy(update={"flips": kept}), [Note(note)]


def may_leave_out_flips(training: Training) -> bool:
    """Whether a recipe flips stored LR clips, and does not ask to flip them as BasicSR does."""
    flips_pairs = training.degradation is None and bool(training.allowed_flips)
    return flips_pairs and not training.as_published and not training.keep_misregistration


def turning_steps(steps: Sequence[Step]) -> set[Flip]:
    """Return the flips after which built-in steps would draw other blurs than they do."""
    turning: set[Flip] = set()
    step: Any
    # Only settings are read, so that a training on stored clips needs no code of the degradations.
    for step in steps:
        if isinstance(step, Choice):
            for option in step.of:
                turning |= turning_steps(option.steps)
        elif step.op == "anisotropic":
            turning |= _turning_ellipse(step.sigma_x, step.sigma_y, step.theta)
        elif step.op == "blur":
            kinds = [kind for kind, share in step.shares.items() if share]
            if any(kind.endswith("aniso") for kind in kinds):
                turning |= _turning_ellipse(step.sigma, step.sigma, step.theta)
    return turning


def _turning_ellipse(sigma_x: Drawn, sigma_y: Drawn, theta: Drawn) -> set[Flip]:
    """Return the flips that change the distribution of a kernel with these axes and this angle."""
    are_alike = (low(sigma_x), high(sigma_x)) == (low(sigma_y), high(sigma_y))
    is_fixed = not isinstance(sigma_x, Range) or sigma_x.low == sigma_x.high
    # Half a turn gives the same kernel. A quarter only exchanges two sigmas that are drawn alike.
    period = math.pi / 2 if are_alike else math.pi
    if (are_alike and is_fixed) or high(theta) - low(theta) > period - _SAME_ANGLE:
        return set()

    def is_symmetric_about(axis: float) -> bool:
        return abs(math.remainder(low(theta) + high(theta) - 2 * axis, period)) < _SAME_ANGLE

    turning = set() if is_symmetric_about(0) else set(_MIRRORS)
    if not is_symmetric_about(math.pi / 4):
        turning.add("transpose")
    return turning


def turning_measured(hr: Store, lr: Store) -> set[Flip]:
    """Return the flips that would turn the blur of supplied LR clips, or of a user's own step.

    The blur is fitted on up to 16 training clips. It counts if they agree on its direction.
    """
    clips = lr.split("train")
    if not clips:
        return set()
    scale, _ = common_scale(hr, clips, str(lr.path))
    measured = Offsets(hr, lr, clips, scale).measured.values()
    if not measured:
        return set()
    # Medians, because the fit is arbitrary on a clip with little detail.
    stretches = np.array([each.stretch for each in measured])
    stretch = np.median(stretches, 0)
    scatter = np.median(np.abs(stretches - stretch), 0) / math.sqrt(len(stretches))
    misfit = np.median([each.error for each in measured]) / scale  # from noise and compression
    doubt = np.maximum(_DEVIATIONS * scatter, _LEAST_STRETCH) + misfit
    along_axis, along_diagonal = np.abs(stretch) > doubt
    turning = set(_MIRRORS) if along_diagonal else set()
    if along_axis:
        turning.add("transpose")
    return turning
