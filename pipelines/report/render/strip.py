"""The usual figure of a paper: a frame with a box, and each method's crop with its name and score."""

from __future__ import annotations

import io
import math
import textwrap
from collections.abc import Sequence
from pathlib import Path

from matplotlib import style
from matplotlib.figure import Figure
from matplotlib.patches import Rectangle

from pipelines.clips import fit
from pipelines.clips.store import Store
from pipelines.params import entry
from pipelines.report.analysis import restored
from pipelines.report.analysis.tables import Heading
from pipelines.report.render import pictures
from pipelines.results import Cell
from pipelines.support.errors import VSRError

Box = tuple[int, ...]
"""Left, top, width and height, in pixels of the restored frame."""

_CROP, _GAP, _LABEL = 1.2, 0.05, 0.42
"""Inches: the width of a crop, the gap beside it, and the height of its label."""


def draw(
    root: Path,
    cells: Sequence[Cell],
    metric: Heading,
    clip: str | None,
    frame: int | None,
    box: Box | None,
) -> tuple[dict[str, bytes], str]:
    """Draw the results of one test pair; return the files by suffix, and a caption.

    The defaults are the first clip, its middle frame, and the box where the images differ most.

    Raises:
        VSRError: the frames are not here, or there is no such clip, frame or box.
    """
    stores = [restored.frames(root, cell) for cell in cells]
    first = cells[0]
    clip = clip or next(iter(first.lead.clips))
    entry("test clip", first.lead.clips, clip)
    frame = stores[0].clip(clip).frames // 2 if frame is None else frame
    tiles = {}
    for cell, store in zip(cells, stores, strict=True):
        image = store.frame(clip, frame)
        score = cell.lead.clips[clip].metrics.get(metric.name)
        text = "" if score is None else f"{metric.write(score)} {metric.unit}".strip()
        tiles[f"{_wrap_name(cell.method)}\n{text}"] = image
    whole = next(iter(tiles.values()))
    height, width = whole.shape[:2]
    hr = Store(root / "data" / "hr" / first.corpus)
    if fit.has_truth(hr.clip(clip)):
        lr = Store(root / "data" / "lr" / first.corpus / first.degradation).clip(clip)
        whole = hr.frame(clip, fit.spanned(lr)[frame])[:height, :width]
        tiles[f"ground truth\n{metric.label} {metric.arrow}"] = whole
    if box is None:
        side = pictures.crop_side(height, width)
        box = (*pictures.busiest_window([*tiles.values()], side)[::-1], side, side)
    if not (box[2] and box[3] and box[0] + box[2] <= width and box[1] + box[3] <= height):
        raise VSRError(f"the box does not fit the frame of {width}x{height}: choose one inside it.")
    files = {}
    # Publishers refuse matplotlib's default, Type 3 fonts.
    with style.context(
        ["default", {"pdf.fonttype": 42, "font.size": 7.5, "text.parse_math": False}]
    ):
        figure = _figure(whole, f"{clip}, frame {frame}", tiles, box)
        for suffix, metadata in ("pdf", {"CreationDate": None}), ("png", {}):
            figure.savefig(buffer := io.BytesIO(), format=suffix, dpi=300, metadata=metadata)
            files[suffix] = buffer.getvalue()
    place = f"{clip}, frame {frame}, box {','.join(map(str, box))}"
    return (
        files,
        f"{place}. Scores are the clip's {metric.label} by protocol {first.lead_protocol}.",
    )


def _wrap_name(name: str) -> str:
    """Break a method's name into lines that fit under a crop, after underscores where possible."""
    return textwrap.fill(name.replace("_", "_ "), 22).replace("_ ", "_")


def _figure(
    whole: pictures.Picture, title: str, tiles: dict[str, pictures.Picture], box: Box
) -> Figure:
    left, top, width, height = box
    rows = math.ceil(len(tiles) / 4)
    columns = math.ceil(len(tiles) / rows)
    crop = [_CROP * side / max(width, height) for side in (width, height)]
    row = crop[1] + _LABEL
    tall = rows * row - _LABEL
    wide = tall * whole.shape[1] / whole.shape[0]
    total = wide + columns * (_CROP + _GAP)
    figure = Figure(figsize=(total, rows * row))
    panels = [(title, whole, 0.0, 0.0, wide, tall)]
    for index, (label, image) in enumerate(tiles.items()):
        x, y = wide + _GAP + index % columns * (_CROP + _GAP), (rows - 1 - index // columns) * row
        panels.append((label, image[top : top + height, left : left + width], x, y, _CROP, crop[1]))
    for label, image, x, y, across, up in panels:
        axes = figure.add_axes(
            (x / total, (y + _LABEL) / (rows * row), across / total, up / (rows * row))
        )
        axes.imshow(image, interpolation="auto" if image is whole else "none")
        axes.set(xticks=[], yticks=[], xlabel=label, frame_on=False)
    figure.axes[0].add_patch(
        Rectangle((left - 0.5, top - 0.5), width, height, fill=False, color="red")
    )
    return figure
