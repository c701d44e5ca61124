"""Shows each evaluation in MLflow as one enlarged crop: LR, bicubic, restored and ground truth."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

import numpy as np
from PIL import Image, ImageDraw, ImageFont

from pipelines.evaluation.results import Cell
from pipelines.report.analysis.samples import read
from pipelines.report.render.pictures import busiest_window, enlarge
from pipelines.runtime import tracking

_LOGGED = "vsr.crop"
"""The tag with the name of a run's crop, once that is logged."""

SIDE = 64
"""The side of the crop in pixels of the ground truth."""
PANE = 192
"""The side of the enlarged crop in pixels."""
CAPTION = 20
"""The height in pixels of the caption above a pane."""
GAP = 4
"""The pixels between two panes."""


def name(cell: Cell) -> str | None:
    """The name in MLflow of a result's crop; None if the result has none."""
    folder = _folder(cell)
    return f"{cell.corpus}/{folder.name}/crop" if folder else None


def log(run: tracking.Run, tags: Mapping[str, str], cell: Cell) -> dict[str, str]:
    """Log a result's crop, unless its run's `tags` say that it has one. Returns the tag to set.

    Raises:
        VSRError: a sample image is damaged, or MLflow does not answer.
    """
    folder, image_name = _folder(cell), name(cell)
    if _LOGGED in tags or folder is None or image_name is None:
        return {}
    run.images(0, {image_name: compose(folder)}, thumbnails=False)
    return {_LOGGED: image_name}


def _folder(cell: Cell) -> Path | None:
    """The folder with the sample images of a result's first clip."""
    if cell.network == "bicubic":  # every other method's crop shows it
        return None
    return next(iter(cell.samples().values()), None)


def compose(folder: Path) -> np.ndarray:
    """Arrange the same crop of a clip's sample images in two rows; returns (H, W, 3) uint8.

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

    sheet = Image.new("RGB", (2 * PANE + GAP, 2 * (CAPTION + PANE)), "white")
    pen = ImageDraw.Draw(sheet)
    font = ImageFont.load_default(14)
    for index, (caption, frame) in enumerate(frames.items()):
        row, column = divmod(index, 2)
        x, y = column * (PANE + GAP), row * (CAPTION + PANE)
        pen.text((x + 2, y + 2), caption, fill="black", font=font)
        pane = enlarge(frame[top : top + side, left : left + side], PANE, PANE)
        sheet.paste(Image.fromarray(pane), (x, y + CAPTION))
    return np.asarray(sheet)
