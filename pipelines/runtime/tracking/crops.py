"""Shows each evaluation in MLflow as one enlarged crop: LR, bicubic, restored and ground truth."""

from __future__ import annotations

import math
from collections.abc import Mapping
from pathlib import Path
from tempfile import TemporaryDirectory

import numpy as np
from PIL import Image, ImageDraw, ImageFont

from pipelines.evaluation.results import Cell
from pipelines.report.analysis.samples import read
from pipelines.report.render.pictures import busiest_window, enlarge
from pipelines.runtime import tracking

_LOGGED = "vsr.crop"
"""The tag with the name of a run's crop, once that is logged."""

_DESCRIPTION = "mlflow.note.content"
"""The tag with the Markdown at the top of a run's page."""
_FILE = "crop.png"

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
    """Log a result's crop, unless its run's `tags` say that it has one. Returns the tags to set.

    The crop is an image for the charts, and the beginning of the run's description.

    Raises:
        VSRError: a sample image is damaged, or MLflow does not answer.
    """
    folder, image_name = _folder(cell), name(cell)
    if folder is None or image_name is None:
        return {}
    description = tags.get(_DESCRIPTION, "")
    link = f"(get-artifact?path={_FILE}&run_uuid={run.id})"
    if _LOGGED in tags and link in description:
        return {}
    sheet = compose(folder)
    run.images(0, {image_name: sheet}, thumbnails=False)
    with TemporaryDirectory() as temporary:
        Image.fromarray(sheet).save(Path(temporary, _FILE))
        run.artifact(Path(temporary, _FILE))
    if link not in description:
        description = (
            f"![A crop of the restored frame, beside its ground truth]{link}\n\n{description}"
        )
    return {_LOGGED: image_name, _DESCRIPTION: description}


def _folder(cell: Cell) -> Path | None:
    """The folder with the sample images of a result's first clip."""
    if cell.network == "bicubic":  # every other method's crop shows it
        return None
    return next(iter(cell.samples().values()), None)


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
    return _two_columns(frames, max(CAPTION, width // 9))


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
    panes = {}
    for caption, frame in frames.items():
        panes[caption] = enlarge(frame[top : top + side, left : left + side], PANE, PANE)
    return _two_columns(panes, CAPTION)


def _two_columns(panes: Mapping[str, np.ndarray], caption_height: int) -> np.ndarray:
    """Arrange images of one size in rows of two, each below its caption."""
    height, width = next(iter(panes.values())).shape[:2]
    rows = math.ceil(len(panes) / 2)
    sheet = Image.new("RGB", (2 * width + GAP, rows * (caption_height + height)), "white")
    pen = ImageDraw.Draw(sheet)
    font = ImageFont.load_default(0.7 * caption_height)
    for index, (caption, pane) in enumerate(panes.items()):
        row, column = divmod(index, 2)
        x, y = column * (width + GAP), row * (caption_height + height)
        pen.text((x + 2, y + 2), caption, fill="black", font=font)
        sheet.paste(Image.fromarray(pane), (x, y + caption_height))
    return np.asarray(sheet)
