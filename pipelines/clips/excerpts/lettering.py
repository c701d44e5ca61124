"""Finds lines of text that are much sharper than the picture, such as a camera's clock or subtitles.

They were added after the picture was upscaled or blurred, so they say nothing about its sharpness.
"""

from __future__ import annotations

import numpy as np

from pipelines.clips.excerpts.timing import runs

_PICTURE = 0.7
"""At least this share of the rows has no text."""
_RAISED, _STANDS_OUT = 4, 25
"""All rows of a line of text, and its strongest row, have so many times the fine detail of those."""
_STROKES = 60
"""The least mean energy of that detail in text, whose strokes have more contrast than textures."""
_THICKEST = 0.2
"""The most of the picture's height that adjacent lines of text take."""
_LONG = 4
"""Text is at least this many times as wide as it is high, and a small subject is not."""
_FAINT = 0.1
"""A column belongs to the text if it has this share of the text's mean detail."""


def rows(detail: np.ndarray, stride: int, floor: float) -> np.ndarray:
    """Whether each of some evenly spaced rows of a picture crosses a line of sharp text.

    Args:
        detail: (rows, W) the energy of the fine detail along them.
        stride: their distance in pixels.
        floor: the energy that a plain picture has.
    """
    of_rows = detail.mean(1)
    usual = np.quantile(of_rows, _PICTURE) + floor
    is_text = np.zeros(len(detail), bool)
    for start, stop in runs(of_rows > _RAISED * usual):
        height = stop - start
        if height > _THICKEST * len(detail) or of_rows[start:stop].max() < _STANDS_OUT * usual:
            continue
        of_columns = detail[start:stop].mean(0)
        columns = np.flatnonzero(of_columns > _FAINT * of_columns.mean())
        is_long = np.ptp(columns) >= _LONG * stride * height
        if is_long and of_columns[columns].mean() > _STROKES:
            margin = 1 + height // 2  # text often has a box around it
            is_text[max(0, start - margin) : stop + margin] = True
    return is_text
