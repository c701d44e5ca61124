"""Resizing to the size of LR, whatever the steps before made of the frames. Its entry is one of the step `resize`."""

from __future__ import annotations

import numpy as np

from pipelines.degradations.entries import ClipState, Entry, choose
from pipelines.degradations.registry import register
from pipelines.degradations.resize import reduced_size
from pipelines.degradations.steps import resize
from pipelines.degradations.streams import framewise
from pipelines.params.degradations import Fit


def draw(step: Fit, generator: np.random.Generator, state: ClipState) -> list[Entry]:
    size = reduced_size(state.hr, (step.scale, step.scale))
    return [resize.entry_for(choose(step.modes, generator), [size] * state.count, state)]


register(Fit, draw, framewise(resize.apply), scale=lambda step, before: (step.scale, step.scale))
