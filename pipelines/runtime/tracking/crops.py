"""Shows each evaluation in MLflow as one enlarged crop: LR, bicubic, restored and ground truth."""

from __future__ import annotations

import math
from collections.abc import Mapping
from pathlib import Path

import numpy as np
from PIL import Image, ImageDraw, ImageFont

from pipelines.evaluation.results import Cell
from pipelines.report.analysis.samples import read
from pipelines.report.render.pictures import busiest_window, enlarge

SIDE = 64
"""The side of the crop in pixels of the ground truth."""
PANE = 192
"""The side of the enlarged crop in pixels."""
CAPTION = 20
"""The height in pixels of the caption above a pane."""
GAP = 4
"""The pixels between two panes."""

_SMALL_PANE = (75, 105)
"""The (height, width) of the part of an enlarged crop that `strip` shows."""


def folder_of(cell: Cell) -> Path | None:
    """The folder with the sample images of a result's first clip; None if it gets no crop."""
    if cell.network == "bicubic":  # every other method's crop shows it
        return None
    return next(iter(cell.samples().values()), None)


def name(cell: Cell, folder: Path) -> str:
    """The name in MLflow's charts of the crop from a result's `folder_of`."""
    return f"{cell.corpus}/{folder.name}/crop"


def whole_frames(folder: Path) -> np.ndarray:
    """A clip's restored frame beside its ground truth, with captions; (H, W, 3) uint8.

    Without ground truth, the LR frame stands there.
    """
    restored = read(folder / "restored.png")
    height, width = restored.shape[:2]
    frames = {"restored": restored}
    if (folder / "truth.png").is_file():
        frames["ground truth"] = read(folder / "truth.png", restored.shape)
    else:
        frames["LR"] = enlarge(read(folder / "lr.png"), height, width)
    # MLflow shows it at a small size first, so the captions grow with the frames.
    return _arranged(frames, 2, max(CAPTION, width // 9))


def panes(folder: Path) -> dict[str, np.ndarray]:
    """The same enlarged crop of a clip's sample images by caption; each is (H, W, 3) uint8.

    The crop is where bicubic interpolation is furthest from the ground truth, so it is the same for
    every method. Without ground truth, it is where the LR frame has the most edges.
    """
    restored = read(folder / "restored.png")
    height, width = restored.shape[:2]
    frames = {
        "LR": enlarge(read(folder / "lr.png"), height, width),
        "bicubic": read(folder / "bicubic.png", restored.shape),
        "restored": restored,
    }
    if (folder / "truth.png").is_file():
        frames["ground truth"] = read(folder / "truth.png", restored.shape)
    side = min(SIDE, height, width)
    sharpest = frames.get("ground truth", frames["LR"])
    top, left = busiest_window([sharpest, frames["bicubic"]], side)
    enlarged = {}
    for caption, frame in frames.items():
        enlarged[caption] = enlarge(frame[top : top + side, left : left + side], PANE, PANE)
    return enlarged


def sheet(images: Mapping[str, np.ndarray]) -> np.ndarray:
    """Arrange the `panes` in two rows; returns (H, W, 3) uint8."""
    return _arranged(images, 2, CAPTION)


def strip(images: Mapping[str, np.ndarray]) -> np.ndarray:
    """Arrange the centres of the `panes` in one row, which is low enough for a run's description."""
    height, width = _SMALL_PANE
    top, left = (PANE - height) // 2, (PANE - width) // 2
    centres = {key: image[top : top + height, left : left + width] for key, image in images.items()}
    return _arranged(centres, len(centres), CAPTION)


def _arranged(images: Mapping[str, np.ndarray], columns: int, caption_height: int) -> np.ndarray:
    """Arrange images of one size in rows, each below its caption."""
    height, width = next(iter(images.values())).shape[:2]
    rows = math.ceil(len(images) / columns)
    size = columns * (width + GAP) - GAP, rows * (caption_height + height)
    canvas = Image.new("RGB", size, "white")
    pen = ImageDraw.Draw(canvas)
    font = ImageFont.load_default(0.7 * caption_height)
    for index, (caption, image) in enumerate(images.items()):
        row, column = divmod(index, columns)
        x, y = column * (width + GAP), row * (caption_height + height)
        pen.text((x + 2, y + 2), caption, fill="black", font=font)
        canvas.paste(Image.fromarray(image), (x, y + caption_height))
    return np.asarray(canvas)
