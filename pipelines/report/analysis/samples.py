"""Reads the images that the stage `score` keeps of a clip."""

from __future__ import annotations

from pathlib import Path

import numpy as np
from numpy.typing import NDArray
from PIL import Image

from pipelines.support.errors import VSRError


def read(path: Path, shape: tuple[int, ...] | None = None) -> NDArray[np.uint8]:
    """An image of a result's samples, (H, W, 3) uint8 RGB.

    Raises:
        VSRError: it is missing, damaged, or not of this shape.
    """
    try:
        with Image.open(path) as image:
            picture = np.asarray(image.convert("RGB"))
    except (OSError, SyntaxError) as error:
        raise VSRError(
            f"the sample {path} is missing or damaged: delete the folder {path.parents[2]} and evaluate again."
        ) from error
    if shape is not None and picture.shape != shape:
        raise VSRError(
            f"the sample {path} is {picture.shape[1]}x{picture.shape[0]} but its ground truth is {shape[1]}x{shape[0]}: "
            f"delete the folder {path.parents[2]} and evaluate again."
        )
    return picture
