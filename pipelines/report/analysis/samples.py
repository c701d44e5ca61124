"""Reads the sample images that the stage `score` saves for a clip."""

from __future__ import annotations

from pathlib import Path

import numpy as np
from numpy.typing import NDArray
from PIL import Image

from pipelines.support.errors import VSRError


def read(path: Path, shape: tuple[int, ...] | None = None) -> NDArray[np.uint8]:
    """Read a sample image of a result as (H, W, 3) uint8 RGB.

    Raises:
        VSRError: the file is missing or damaged, or `shape` is given and the image has another.
    """
    try:
        with Image.open(path) as image:
            pixels = np.asarray(image.convert("RGB"))
    except (OSError, SyntaxError) as error:
        raise VSRError(
            f"the sample {path} is missing or damaged: "
            f"delete the folder {path.parents[2]} and evaluate again."
        ) from error
    if shape is not None and pixels.shape != shape:
        raise VSRError(
            f"the sample {path} is {pixels.shape[1]}x{pixels.shape[0]} but its ground truth is "
            f"{shape[1]}x{shape[0]}: delete the folder {path.parents[2]} and evaluate again."
        )
    return pixels
