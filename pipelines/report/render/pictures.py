"""Pictures of the report as data URIs: middle frames of a few clips under a movable lens, x-t slices and videos."""

from __future__ import annotations

import base64
import io
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

import numpy as np
from numpy.typing import NDArray
from PIL import Image

from pipelines.evaluation.pictures import FILMED
from pipelines.report.analysis.samples import read
from pipelines.report.analysis.tables import Pair
from pipelines.report.analysis.titles import title
from pipelines.results import Cell

Picture = NDArray[np.uint8]
"""`(H, W, 3)` RGB."""

CLIPS = 4  # clips shown per test pair
STEP = 8  # grid on which crops start, so that they show whole LR pixels at the usual scales
REGION = (384, 512)  # height and width that larger frames are cropped to

PICTURES = 6_000_000
"""Maximum size of all pictures of the page together, in encoded bytes. In the page, base64 adds a third."""
VIDEOS = 1_000_000
"""The same for all videos."""
COVERED = 32
"""Difference from LR, in 8-bit levels, at which a pixel is fully red on a map of invented detail."""


@dataclass(frozen=True)
class Tile:
    """A picture or video of a method. `psnr` is that of the whole clip, by the pair's protocol, and `title` the name beside its key."""

    label: str
    source: str
    psnr: float | None = None
    title: str = ""


@dataclass(frozen=True)
class Viewer:
    """One region of the middle frame, as LR, restored by each method, and as ground truth, with a movable lens.

    `size` is the width and height of the region, and `lens` the left, top and side of the lens in it, in pixels. `whole` is a
    thumbnail of the ground truth. `profiles` are x-t slices, `invented` maps of invented detail, and `videos` the methods' videos.
    """

    clip: str
    whole: str
    size: tuple[int, int]
    lens: tuple[int, int, int]
    tiles: tuple[Tile, ...]
    profiles: tuple[Tile, ...]
    invented: tuple[Tile, ...]
    videos: tuple[Tile, ...]
    without_video: tuple[str, ...]


@dataclass
class Album:
    """The viewers of a test pair, and the clips left out for lack of room."""

    viewers: list[Viewer] = field(default_factory=list)
    left_out: list[str] = field(default_factory=list)


def albums(
    shown: Sequence[tuple[Pair, Sequence[Cell]]], pictures: int = PICTURES, videos: int = VIDEOS
) -> list[Album]:
    """Viewers for a few clips of each test pair, with the methods in the order of the cells.

    The pairs take turns, so each shows its first clips if room runs out.

    Args:
        shown: test pairs and their results.
        pictures: maximum size of all pictures together, in bytes.
        videos: maximum size of all videos together, in bytes.

    Raises:
        VSRError: a sample is damaged, or its size differs from the ground truth.
    """
    samples = [[cell.samples() for cell in cells] for _, cells in shown]
    clips = [few(sorted({clip for one in found for clip in one})) for found in samples]
    made = [Album() for _ in shown]
    for place in range(CLIPS):
        for (pair, cells), found, names, album in zip(shown, samples, clips, made, strict=True):
            if place >= len(names):
                continue
            clip = names[place]
            folders = {
                one[clip]: cell for cell, one in zip(cells, found, strict=True) if clip in one
            }
            viewer, room = _viewer(pair, clip, folders, videos, place < FILMED)
            weight = len(viewer.whole) + sum(
                len(tile.source) for tile in (*viewer.tiles, *viewer.profiles, *viewer.invented)
            )
            if weight > pictures:
                album.left_out.append(clip)
                continue
            pictures, videos = pictures - weight, room
            album.viewers.append(viewer)
    return made


@dataclass(frozen=True)
class Highlight:
    """The same crop of a few methods' frames and of the ground truth, where they differ most."""

    clip: str
    tiles: tuple[Tile, ...]


def highlight(pair: Pair, cells: Sequence[Cell]) -> Highlight | None:
    """Crops of the clip on which the PSNR of these results differs most; None without pictures.

    Raises:
        VSRError: a sample is damaged, or its size differs from the ground truth.
    """
    samples = [cell.samples() for cell in cells]
    scores = [cell.protocols[pair.protocol].clips for cell in cells]
    apart = {}
    for clip in sorted(set.intersection(*(set(one) for one in samples))):
        values = [
            one[clip].metrics["psnr"]
            for one in scores
            if clip in one and "psnr" in one[clip].metrics
        ]
        if len(values) == len(cells):
            apart[clip] = max(values) - min(values)
    if not apart:
        return None
    clip = max(apart, key=lambda clip: apart[clip])
    truth = read(samples[0][clip] / "truth.png")
    frames = [read(one[clip] / "restored.png", truth.shape) for one in samples]
    side = crop_side(*truth.shape[:2])
    top, left = busiest_window([truth, *frames], side)
    window = np.s_[top : top + side, left : left + side]
    tiles = [
        Tile(cell.method, _lossless(frame[window]), one[clip].metrics["psnr"], title(cell))
        for cell, frame, one in zip(cells, frames, scores, strict=True)
    ]
    return Highlight(clip, (*tiles, Tile("truth", _lossless(truth[window]))))


def few(names: Sequence[str], count: int = CLIPS) -> list[str]:
    """At most `count` names, evenly spaced, including the first and the last."""
    if len(names) <= count:
        return list(names)
    return [names[round(index * (len(names) - 1) / (count - 1))] for index in range(count)]


def _viewer(
    pair: Pair, clip: str, samples: Mapping[Path, Cell], room: int, filmed: bool
) -> tuple[Viewer, int]:
    """The viewer of a clip, with videos if `filmed`, and the bytes of `room` that are left for further videos."""
    folders, cells = list(samples), list(samples.values())
    known = (folders[0] / "truth.png").exists() or any(
        name in cells[0].lead.metrics for name in ("psnr", "ssim")
    )
    truth = read(
        folders[0] / ("truth.png" if known else "bicubic.png")
    )  # footage without ground truth has none
    frames: list[tuple[str, Picture, float | None]] = []
    for folder, cell in samples.items():
        scores = cell.protocols.get(pair.protocol)
        score = scores.clips.get(clip) if scores else None
        frames.append(
            (
                cell.method,
                read(folder / "restored.png", truth.shape),
                score.metrics.get("psnr") if score else None,
            )
        )
    if all(cell.network != "bicubic" for cell in cells):
        frames.insert(0, ("bicubic", read(folders[0] / "bicubic.png", truth.shape), None))
    height, width = truth.shape[:2]
    side = crop_side(height, width)
    top, left = busiest_window([truth, *(picture for _, picture, _ in frames)], side)
    rows, columns = around(top, side, height, REGION[0]), around(left, side, width, REGION[1])
    lr = enlarge(read(folders[0] / "lr.png"), height, width)
    frames = [("LR", lr, None), *frames, *[("truth", truth, None)] * known]
    videos, without = [], []
    for folder, cell in samples.items():
        if filmed and (folder / "clip.mp4").is_file():
            source = _data("video/mp4", (folder / "clip.mp4").read_bytes())
            if len(source) > room:
                without.append(cell.method)
                continue
            room -= len(source)
            videos.append(Tile(cell.method, source, title=title(cell)))
    titles = {cell.method: title(cell) for cell in cells}
    viewer = Viewer(
        clip,
        _thumbnail(truth[rows, columns]),
        (columns.stop - columns.start, rows.stop - rows.start),
        (left - columns.start, top - rows.start, side),
        tuple(
            Tile(label, _lossless(picture[rows, columns]), psnr, titles.get(label, ""))
            for label, picture, psnr in frames
        ),
        tuple(_profiles(samples)),
        tuple(_invented(samples, rows, columns)),
        tuple(videos),
        tuple(without),
    )
    return viewer, room


def _profiles(samples: Mapping[Path, Cell]) -> Iterator[Tile]:
    """The saved x-t slices: those of the methods, then that of the ground truth."""
    found = [
        (folder, cell) for folder, cell in samples.items() if (folder / "profile.png").is_file()
    ]
    for folder, cell in found:
        yield Tile(cell.method, _lossless(read(folder / "profile.png")), title=title(cell))
    if found:
        yield Tile("truth", _lossless(read(found[0][0] / "profile_truth.png")))


def _invented(samples: Mapping[Path, Cell], rows: slice, columns: slice) -> Iterator[Tile]:
    """The middle frames in grey, overlaid in red where they differ from LR after being degraded again."""
    for folder, cell in samples.items():
        if (folder / "invented.png").is_file():
            frame = read(folder / "restored.png")
            doubt = enlarge(read(folder / "invented.png"), *frame.shape[:2])
            yield Tile(
                cell.method,
                _encode(overlay(frame, doubt)[rows, columns], "webp", quality=80),
                title=title(cell),
            )


def overlay(frame: Picture, doubt: Picture) -> Picture:
    """A grey frame overlaid in red in proportion to `doubt`, (H, W, 3) in 8-bit levels, and fully red from `COVERED`."""
    grey = (frame.astype(np.float64) @ np.array([0.299, 0.587, 0.114]))[..., None]
    share = np.minimum(doubt[..., :1] / COVERED, 1)
    return np.rint((1 - share) * grey + share * np.array([220.0, 0, 0])).astype(np.uint8)


def around(start: int, side: int, whole: int, most: int) -> slice:
    """A range of at most `most` pixels within 0 to `whole`, centred on the `side` pixels from `start`."""
    if whole <= most:
        return slice(0, whole)
    begin = min(max(0, start + side // 2 - most // 2) // STEP * STEP, whole - most)
    return slice(begin, begin + most)


def crop_side(height: int, width: int) -> int:
    """The side of the lens: about a fifth of the height, between 48 and 128 pixels, and at most the frame."""
    return min(height, width, max(48, min(128, height // 5 // 16 * 16)))


def busiest_window(pictures: Sequence[Picture], side: int) -> tuple[int, int]:
    """(top, left) of the `side` x `side` window in which the pictures, (H, W, 3), differ most, by the variance of luma across them,
    summed over its pixels in integers. The first of equal windows wins."""
    luma = np.stack(
        [(picture.astype(np.int64) @ np.array([77, 150, 29])) >> 8 for picture in pictures]
    )
    spread = len(pictures) * (luma**2).sum(0) - luma.sum(0) ** 2
    total = np.pad(spread.cumsum(0).cumsum(1), ((1, 0), (1, 0)))
    tops = np.arange(0, luma.shape[1] - side + 1, STEP)
    lefts = np.arange(0, luma.shape[2] - side + 1, STEP)
    rows = total[tops + side] - total[tops]
    found = int(np.argmax(rows[:, lefts + side] - rows[:, lefts]))
    return int(tops[found // len(lefts)]), int(lefts[found % len(lefts)])


def enlarge(picture: Picture, height: int, width: int) -> Picture:
    """Nearest-neighbour enlargement by any ratio."""
    rows = (2 * np.arange(height) + 1) * picture.shape[0] // (2 * height)
    columns = (2 * np.arange(width) + 1) * picture.shape[1] // (2 * width)
    return picture[rows[:, None], columns]


def _lossless(picture: Picture) -> str:
    # A higher method takes three times as long for 7 % less, and the default `quality`, which is the effort, twice as long for 1 %.
    return _encode(picture, "webp", lossless=True, exact=True, method=2, quality=25)


def _thumbnail(picture: Picture, width: int = 480) -> str:
    """A small lossy copy."""
    image = Image.fromarray(picture)
    image.thumbnail((width, width), Image.Resampling.LANCZOS)
    return _encode(np.asarray(image), "webp", quality=80)


def _encode(picture: Picture, form: str, **options: int | bool) -> str:
    buffer = io.BytesIO()
    Image.fromarray(np.ascontiguousarray(picture)).save(buffer, form, **options)
    return _data(f"image/{form}", buffer.getvalue())


def _data(kind: str, content: bytes) -> str:
    return f"data:{kind};base64,{base64.b64encode(content).decode()}"
