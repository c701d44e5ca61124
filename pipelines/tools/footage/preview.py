"""A contact sheet for a recipe: one frame after each step, with the step's parameters.

Each frame is shown whole and as a magnified detail.

The font is DejaVu Sans from Matplotlib, because Pillow's own font has no Greek letters. No font or
layout engine of the system is used, so the same frames and labels give the same pixels on every
machine.
"""

from __future__ import annotations

import math
import re
from collections.abc import Sequence
from functools import lru_cache
from pathlib import Path
from typing import Any

import cv2
import numpy as np
import torch
from matplotlib import get_data_path
from PIL import Image, ImageDraw, ImageFont

from pipelines.clips.levels import quantise
from pipelines.degradations.entries import Entry
from pipelines.degradations.resize import bicubic
from pipelines.evaluation.metrics import PSNR_CAP, luma, psnr

TILE = 384
"""Width of a tile and maximum height of the images in it, in pixels."""

MAX_COLUMNS = 6

ASPECT = 1.5
"""Preferred width-to-height ratio of a sheet."""

REGIONS = (128, 96, 64, 48, 32, 24)
"""Possible widths of the detail in HR pixels. They divide `TILE`, so all pixels grow equally."""

GAP, MARGIN, PAD = 28, 32, 8  # between tiles, around the sheet, between the parts of a tile
BACKGROUND = 255
TEXT, MUTED, MARK, WHITE = (24, 24, 27), (95, 95, 104), (213, 94, 0), (255, 255, 255)

LEGEND = (
    "Orange: the part enlarged below each frame, pixel by pixel.  "
    "dB: luma PSNR against HR of the whole frame, brought to HR's size by bicubic interpolation."
)

_ORDER = (
    *("kind", "mode", "convention", "crf", "bit_rate", "preset", "gop", "fps", "pixel_format"),
    *("sigma", "sigma_x", "sigma_y", "theta", "beta", "cutoff", "weight", "radius", "threshold"),
)
"""Parameters that come first in a caption; the others follow in alphabetical order."""

_HIDDEN = {"op", "frame", "frames", "seed", "size", "height", "width", "kernel", "measured"}
_SYMBOLS = {
    "sigma": "σ",
    "sigma_x": "σx",
    "sigma_y": "σy",
    "theta": "θ",
    "beta": "β",
    "cutoff": "ωc",
}

Box = tuple[int, int, int, int]
"""left, top, width, height"""


# ---------------------------------------------------------------- captions


def caption(step: Entry) -> str:
    """The caption of a drawn step: its name and its parameters, separated by two spaces.

    Sizes and scales are left out, as the images show them, and so are matrices, seeds and unset
    parameters.

    Args:
        step: an entry of a drawn recipe, for one frame.

    Returns:
        For example `anisotropic  σx 2.10  σy 0.70  θ 0.30`.
    """
    if step["op"] == "own":
        name = step["code"].replace(":", ".").rpartition(".")[2]
        step = {**step["options"], **step["drawn"], "op": name}
    # The `scale` of Poisson noise is its strength, not a size.
    hidden = _HIDDEN if step["op"] == "poisson_noise" else _HIDDEN | {"scale"}
    order = [*(key for key in _ORDER if key in step), *sorted(step.keys() - {*_ORDER})]
    items = [
        _item(key, step[key])
        for key in order
        if key not in hidden and isinstance(step[key], str | int | float)
    ]
    return "  ".join([step["op"].replace("_", " "), *filter(None, items)])


def _item(key: str, value: Any) -> str:
    if isinstance(value, str):
        return value.replace("_", " ")
    name = _SYMBOLS.get(key, key.replace("_", " "))
    if isinstance(value, bool):
        return name if value else ""
    return f"{name} {_number(value)}"


def _number(value: float) -> str:
    """Format a number with three digits, such as 0.30, 2.10, 12.5 or 153; integers in full."""
    if value == int(value):
        return str(int(value))
    if 0 < abs(value) < 0.1:
        return f"{value:.3g}"
    if abs(value) < 9.995:
        return f"{value:.2f}"
    return f"{value:.1f}" if abs(value) < 99.95 else f"{value:.0f}"


# ---------------------------------------------------------------- the sheet


def sheet(stages: Sequence[tuple[str, np.ndarray]], title: str) -> np.ndarray:
    """Draw the contact sheet: a title, a legend, and a grid with one tile per stage.

    Args:
        stages: (label, frame) pairs: first HR, cropped to the part that the recipe uses, then the
            result of each step. Frames are (H, W, 3) uint8 RGB of any size and show the same scene.
            The part of a label before two spaces is the tile's heading.
        title: the heading of the sheet.

    Returns:
        (H, W, 3) uint8 RGB, less than 2600 pixels wide.
    """
    hr = stages[0][1]
    region = detail_region(hr)
    tiles = [
        _tile(number, label, frame, hr, region) for number, (label, frame) in enumerate(stages)
    ]
    columns = _columns(len(tiles), max(len(head) + len(body) for head, body in tiles))
    width = columns * TILE + (columns - 1) * GAP
    heading = _join([_text(title, 28, width, bold=True), _text(LEGEND, 16, width, MUTED)], 0, PAD)
    rows = [_row(tiles[first : first + columns]) for first in range(0, len(tiles), columns)]
    return np.pad(
        _join([heading, *rows], 0, GAP),
        ((MARGIN, MARGIN), (MARGIN, MARGIN), (0, 0)),
        constant_values=BACKGROUND,
    )


def detail_region(frame: np.ndarray) -> Box:
    """The (left, top, width, height) of a frame's most detailed region, at most 128x85 pixels.

    Detail is the sum of squared differences between neighbouring pixels. The first region wins a
    tie.

    Args:
        frame: (H, W, 3) uint8.
    """
    rows, columns = frame.shape[:2]
    width = next((side for side in REGIONS if 3 * side <= columns), min(REGIONS[-1], columns))
    height = min(rows, max(1, 2 * width // 3))
    values = frame.astype(np.int64)
    energy = np.zeros((rows, columns), np.int64)
    energy[:, 1:] += np.square(np.diff(values, axis=1)).sum(2)
    energy[1:] += np.square(np.diff(values, axis=0)).sum(2)
    total = np.pad(energy.cumsum(0).cumsum(1), ((1, 0), (1, 0)))
    sums = (
        total[height:, width:]
        - total[:-height, width:]
        - total[height:, :-width]
        + total[:-height, :-width]
    )
    top, left = np.unravel_index(int(sums.argmax()), sums.shape)
    return int(left), int(top), width, height


def _columns(count: int, height: int) -> int:
    """The number of columns for `count` tiles of this height in pixels.

    It brings the sheet close to `ASPECT` and leaves few gaps in the last row.
    """

    def cost(columns: int) -> float:
        rows = math.ceil(count / columns)
        aspect = columns * (TILE + GAP) / (rows * (height + GAP))
        return abs(math.log(aspect / ASPECT)) + (columns * rows - count) / count

    return min(range(1, min(MAX_COLUMNS, count) + 1), key=cost)


def _row(tiles: Sequence[tuple[np.ndarray, np.ndarray]]) -> np.ndarray:
    """Join (heading, body) tiles side by side, padding the headings so that the bodies align."""
    height = max(len(head) for head, _ in tiles)
    return _join([_join([_pad(head, height, TILE), body], 0, PAD) for head, body in tiles], 1, GAP)


def _join(images: Sequence[np.ndarray], axis: int, gap: int) -> np.ndarray:
    """Join images vertically (axis 0) or horizontally (axis 1), aligned at the top left."""
    height = max(image.shape[0] for image in images)
    width = max(image.shape[1] for image in images)
    if axis == 0:
        sizes = [(len(image) + gap, width) for image in images]
    else:
        sizes = [(height, image.shape[1] + gap) for image in images]
    joined = np.concatenate(
        [_pad(image, *size) for image, size in zip(images, sizes, strict=True)], axis
    )
    return joined[:-gap] if axis == 0 else joined[:, :-gap]


def _pad(image: np.ndarray, height: int, width: int) -> np.ndarray:
    """Pad an image to that size at the bottom and right."""
    more = ((0, height - image.shape[0]), (0, width - image.shape[1]), (0, 0))
    return np.pad(image, more, constant_values=BACKGROUND)


# ---------------------------------------------------------------- a tile


def _tile(
    number: int, label: str, frame: np.ndarray, hr: np.ndarray, region: Box
) -> tuple[np.ndarray, np.ndarray]:
    """Draw one stage as two images: its heading, and its frame, detail and caption."""
    name, _, values = label.partition("  ")
    height, width = frame.shape[:2]
    size = f"{width} × {height}" + (f"  {_fidelity(frame, hr)}" if number else "")
    parts = [_whole(frame, hr.shape, region), _detail(frame, hr.shape, region)]
    texts = [_text(values, 17, TILE)] if values.strip() else []
    body = _join([*parts, _join([*texts, _text(size, 17, TILE, MUTED)], 0, 2)], 0, PAD)
    return _text(f"{number}\u2002{name}" if number else name, 20, TILE, bold=True), body


def _fidelity(frame: np.ndarray, hr: np.ndarray) -> str:
    """The luma PSNR of a frame against HR as a label, after a bicubic resize to HR's size."""
    scale = (frame.shape[0] / hr.shape[0], frame.shape[1] / hr.shape[1])
    planes = torch.from_numpy(frame.copy()).permute(2, 0, 1)[None]
    upscaled = frame if scale == (1, 1) else quantise(bicubic(planes, scale)[0])
    value = psnr(luma(upscaled), luma(hr))
    return "equals HR" if value == PSNR_CAP else f"{value:.2f} dB"


def _whole(frame: np.ndarray, hr: tuple[int, ...], region: Box) -> np.ndarray:
    """Resize a frame to fit a tile and outline the region, given in pixels of HR's shape `hr`."""
    height, width = _fit(hr[0], hr[1])
    smaller = height < frame.shape[0] or width < frame.shape[1]
    image = cv2.resize(
        frame, (width, height), interpolation=cv2.INTER_AREA if smaller else cv2.INTER_CUBIC
    )
    left, top, across, down = (round(side * width / hr[1]) for side in region)
    return _outline_box(image, (left, top, across, down))


def _detail(frame: np.ndarray, hr: tuple[int, ...], region: Box) -> np.ndarray:
    """Crop the region, given in HR pixels, and magnify it to a tile by nearest neighbour."""
    left, top, width, height = region
    rows, columns = _fit(height, width)
    # Positions of the pixel centres in the frame, whose corner coincides with that of HR.
    y = (top + (np.arange(rows) + 0.5) / rows * height) * frame.shape[0] / hr[0]
    x = (left + (np.arange(columns) + 0.5) / columns * width) * frame.shape[1] / hr[1]
    return _outline_box(frame[y.astype(int)[:, None], x.astype(int)], (0, 0, columns, rows))


def _fit(height: int, width: int) -> tuple[int, int]:
    """Scale (height, width) so that the longer side is `TILE`."""
    factor = TILE / max(height, width)
    return max(1, round(height * factor)), max(1, round(width * factor))


def _outline_box(picture: np.ndarray, box: Box) -> np.ndarray:
    """Outline a box in orange between white lines, so that it shows on any background."""
    left, top, width, height = box
    image = Image.fromarray(picture)
    for inset, colour in enumerate((WHITE, MARK, MARK, WHITE)):
        if min(width, height) > 2 * inset:
            corners = (
                left + inset,
                top + inset,
                left + width - 1 - inset,
                top + height - 1 - inset,
            )
            ImageDraw.Draw(image).rectangle(corners, outline=colour)
    return np.array(image)


# ---------------------------------------------------------------- text


@lru_cache
def _font(size: int, bold: bool) -> ImageFont.FreeTypeFont:
    file = Path(get_data_path(), "fonts", "ttf", f"DejaVuSans{'-Bold' if bold else ''}.ttf")
    # The other layout engine depends on libraries of the system.
    return ImageFont.truetype(str(file), size, layout_engine=ImageFont.Layout.BASIC)


def _text(
    text: str, size: int, width: int, colour: tuple[int, int, int] = TEXT, bold: bool = False
) -> np.ndarray:
    """An image of wrapped text, (H, width, 3)."""
    font = _font(size, bold)
    lines = _wrap(_clean(text), font, width)
    ascent, descent = font.getmetrics()
    step = ascent + descent
    image = Image.new("RGB", (width, step * len(lines)), WHITE)
    for number, line in enumerate(lines):
        ImageDraw.Draw(image).text((0, number * step + ascent), line, colour, font, anchor="ls")
    return np.array(image)


def _clean(text: str) -> str:
    """Replace control characters and invalid characters, and reduce runs of spaces to two."""
    printable = re.sub(r"[\s\x00-\x1f\x7f-\x9f]", " ", text.encode(errors="replace").decode())
    return re.sub(" {3,}", "  ", printable).strip()


def _wrap(
    text: str, font: ImageFont.FreeTypeFont, width: int, separators: Sequence[str] = ("  ", " ", "")
) -> list[str]:
    """Break text into lines of at most `width` pixels.

    Lines break between items if possible, else between words, else within words.
    """
    if not separators or font.getlength(text) <= width:
        return [text]
    lines: list[str] = []
    for part in text.split(separators[0]) if separators[0] else text:
        if lines and font.getlength(longer := lines[-1] + separators[0] + part) <= width:
            lines[-1] = longer
        else:
            lines += _wrap(part, font, width, separators[1:])
    return lines
