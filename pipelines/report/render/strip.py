"""Draws a paper's visual comparison: a frame with a box, and each method's crop of that box."""

from __future__ import annotations

import io
import logging
import math
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from matplotlib import style
from matplotlib.figure import Figure
from matplotlib.font_manager import FontProperties
from matplotlib.patches import Rectangle
from matplotlib.textpath import text_to_path

from pipelines.clips import fit
from pipelines.clips.store import Store
from pipelines.evaluation.results import Cell
from pipelines.params import Params, entry
from pipelines.report.analysis import restored, titles
from pipelines.report.analysis.tables import Heading
from pipelines.report.render import fonts, pictures
from pipelines.support import layout
from pipelines.support.errors import VSRError

log = logging.getLogger(__name__)

Box = tuple[int, ...]
"""Left, top, width and height, in pixels of the restored frame."""

_CROP = 1.2
"""The width of a crop's column, in inches like the next two."""
_GAP = 0.05
"""The space between two columns, and on each side of a label."""
_LINE = 0.14
"""The height of a line of a label."""
_MOST_COLUMNS = 4

_STYLE = {
    **fonts.FOR_PDF,
    "font.size": 7.5,
    "text.parse_math": False,
}


@dataclass(frozen=True)
class _Panel:
    """A whole frame (H, W, 3) with its label, in which `detail` stands below `name`."""

    image: pictures.Picture
    name: str
    detail: str


def draw(
    root: Path,
    cells: Sequence[Cell],
    metric: Heading,
    clip: str | None,
    frame: int | None,
    box: Box | None,
    params: Params | None = None,
) -> tuple[dict[str, bytes], str]:
    """Draw a frame with a box, and beside it that box from each result and the ground truth.

    Args:
        root: the workspace.
        cells: the results on one test pair.
        metric: the metric whose value on the clip stands below each crop.
        clip: by default the first.
        frame: its index in the clip; by default the middle one.
        box: by default where the images differ most.
        params: params.yaml, for the methods' titles.

    Returns:
        The contents of the files by suffix, `pdf` and `png`, and a caption.

    Raises:
        VSRError: the frames are not here, or there is no such clip, frame or box.
    """
    stores = [restored.frames(root, cell) for cell in cells]
    first = cells[0]
    clip = clip or next(iter(first.lead.clips))
    entry("test clip", first.lead.clips, clip)
    frame = stores[0].clip(clip).frames // 2 if frame is None else frame
    labels = {cell.method: titles.label(cell, params) for cell in cells}
    names = titles.told_apart(labels)
    tiles = []
    for cell, store in zip(cells, stores, strict=True):
        score = cell.lead.clips[clip].metrics.get(metric.name)
        text = "" if score is None else f"{metric.write(score)} {metric.unit}".strip()
        name = str(replace(labels[cell.method], name=names[cell.method]))
        tiles.append(_Panel(store.frame(clip, frame), name, text))
    whole = tiles[0].image
    height, width = whole.shape[:2]
    hr = Store(root / layout.HR / first.corpus)
    if fit.has_truth(hr.clip(clip)):
        lr = Store(root / layout.LR / first.corpus / first.degradation).clip(clip)
        whole = hr.frame(clip, fit.spanned(lr)[frame])[:height, :width]
        tiles.append(_Panel(whole, "ground truth", f"scores: {metric.label} {metric.arrow}"))
    if box is None:
        side = pictures.crop_side(height, width)
        top, left = pictures.busiest_window([tile.image for tile in tiles], side)
        box = (left, top, side, side)
    if not (box[2] and box[3] and box[0] + box[2] <= width and box[1] + box[3] <= height):
        raise VSRError(f"the box does not fit the frame of {width}x{height}: choose one inside it.")

    families, panels = _with_fonts([_Panel(whole, clip, f"frame {frame}"), *tiles])
    files = {}
    with style.context(["default", _STYLE, {"font.family": families}]):
        figure = _figure(panels[0], panels[1:], box)
        for suffix, metadata in ("pdf", {"CreationDate": None}), ("png", {}):
            buffer = io.BytesIO()
            figure.savefig(buffer, format=suffix, dpi=300, metadata=metadata)
            files[suffix] = buffer.getvalue()
    place = f"{clip}, frame {frame}, box {','.join(map(str, box))}"
    caption = f"{place}. Scores are the clip's {metric.label} by protocol {first.lead_protocol}."
    return files, caption


def _with_fonts(panels: Sequence[_Panel]) -> tuple[list[str], list[_Panel]]:
    """Choose font families for the panels' labels; return them and the panels.

    A text that no installed font can draw would appear as empty boxes. It is left out of its
    panel, and a warning says so.
    """
    families, missing = fonts.families_for("".join(panel.name + panel.detail for panel in panels))

    def drawable(text: str) -> str:
        if missing.isdisjoint(text):
            return text
        log.warning(
            f"warning: no installed font can draw {text!r}, so the figure leaves it out: install "
            "a font that has its characters, such as Noto Sans CJK for Chinese, Japanese and Korean."
        )
        return ""

    return families, [
        replace(panel, name=drawable(panel.name), detail=drawable(panel.detail)) for panel in panels
    ]


def _label(panel: _Panel, column_width: float) -> list[str]:
    """The lines below a panel, in a column of this many inches."""
    width = column_width - 2 * _GAP
    return _wrap(panel.name, width) + _wrap(panel.detail, width)


def _wrap(text: str, width: float) -> list[str]:
    """Break a text into lines of at most `width` inches, preferably after `_`, `-` or a space."""
    lines = []
    while text:
        end = len(text)
        while end > 1 and _inches(text[:end]) > width:
            end -= 1
        last_separator = max(text.rfind(separator, 0, end) for separator in "_- ")
        if end < len(text) and last_separator > 0:
            end = last_separator + 1
        lines.append(text[:end].strip())
        text = text[end:]
    return lines


def _inches(line: str) -> float:
    """The width of a line in the current font."""
    points, _, _ = text_to_path.get_text_width_height_descent(line, FontProperties(), ismath=False)
    return points / 72


def _figure(whole: _Panel, tiles: Sequence[_Panel], box: Box) -> Figure:
    """Lay out the whole frame on the left, and the tiles' crops in rows on its right.

    All lengths are in inches. The frame is as tall as the rows of crops.
    """
    left, top, width, height = box
    rows = math.ceil(len(tiles) / _MOST_COLUMNS)
    columns = math.ceil(len(tiles) / rows)
    crop_height = _CROP * height / max(width, height)
    tile_labels = [_label(tile, _CROP) for tile in tiles]
    tile_label_height = _LINE * (1 + max(map(len, tile_labels)))
    row_height = crop_height + tile_label_height
    frame_height = rows * row_height - tile_label_height
    # A portrait frame is narrower than its label, so its column is at least as wide as a crop's.
    frame_width = max(_CROP, frame_height * whole.image.shape[1] / whole.image.shape[0])
    frame_label = _label(whole, frame_width)
    label_height = max(tile_label_height, _LINE * (1 + len(frame_label)))
    figure_width = frame_width + columns * (_GAP + _CROP)
    figure_height = frame_height + label_height
    figure = Figure(figsize=(figure_width, figure_height))

    def place(x: float, y: float, across: float, down: float) -> tuple[float, float, float, float]:
        """Convert a rectangle from its top left corner to matplotlib's shares of the figure."""
        bottom = figure_height - y - down
        return x / figure_width, bottom / figure_height, across / figure_width, down / figure_height

    axes = figure.add_axes(place(0, 0, frame_width, frame_height))
    axes.imshow(whole.image, interpolation="auto")
    axes.add_patch(Rectangle((left - 0.5, top - 0.5), width, height, fill=False, color="red"))
    for index, tile in enumerate(tiles):
        row, column = divmod(index, columns)
        x = frame_width + _GAP + column * (_CROP + _GAP)
        axes = figure.add_axes(place(x, row * row_height, _CROP, crop_height))
        axes.imshow(tile.image[top : top + height, left : left + width], interpolation="none")
    for axes, lines in zip(figure.axes, [frame_label, *tile_labels], strict=True):
        axes.set(xticks=[], yticks=[], xlabel="\n".join(lines), frame_on=False)
    return figure
