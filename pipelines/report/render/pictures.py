"""The report's images and videos as data URIs.

These are the middle frames of a few clips under a movable lens, x-t slices and short videos.
"""

from __future__ import annotations

import base64
import io
from collections.abc import Container, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

import numpy as np
from numpy.typing import NDArray
from PIL import Image

from pipelines.evaluation.pictures import FILMED, PANE_HEIGHT, PANE_WIDTH
from pipelines.evaluation.results import VIDEO, Cell
from pipelines.params import Params
from pipelines.report.analysis.samples import read
from pipelines.report.analysis.tables import Pair
from pipelines.report.analysis.titles import title
from pipelines.support.colour import LUMA

Picture = NDArray[np.uint8]
"""`(H, W, 3)` RGB."""

CLIPS = 4  # clips shown per test pair
STEP = 8  # grid on which crops start, so that they show whole LR pixels at the usual scales
HIGHLIGHT = 208  # side of the first picture: large enough to tell what it shows
REGION = (384, 512)  # height and width that larger frames are cropped to

PICTURES = 6_000_000
"""Maximum total size of the page's images, in encoded bytes. In the page, base64 adds a third."""
VIDEOS = 1_000_000
"""Maximum total size of the videos in the page's viewers, in bytes."""
FILMS = 5_000_000
"""Maximum bytes of the videos beside the table of gains that the page embeds. It links the rest."""
LINKED = "videos"
"""The folder of the report with the videos that the page links."""
COVERED = 32
"""Difference from LR, in 8-bit levels, at which a pixel of a hallucination map is fully red."""


@dataclass(frozen=True)
class Tile:
    """A labelled image or video on the page; `source` is its data URI.

    `psnr` is that of the whole clip under the pair's protocol, and `title` the method's display
    name.
    """

    label: str
    source: str
    psnr: float | None = None
    title: str = ""


@dataclass(frozen=True)
class Viewer:
    """One region of a clip's middle frame, as LR, restored by each method, and as ground truth.

    `tiles` are those images. `size` is the (width, height) of the region, and `lens` the (left,
    top, side) of the movable lens in it, in pixels. `whole` is a thumbnail of the region in the
    ground truth. `profiles` are x-t slices, `invented` hallucination maps, and `videos` the
    methods' videos. `featured` are the videos that the first screen already holds, and their
    `source` is the `Film.name` there. `without_video` names the methods whose videos did not fit
    the page's size limit.
    """

    clip: str
    whole: str
    size: tuple[int, int]
    lens: tuple[int, int, int]
    tiles: tuple[Tile, ...]
    profiles: tuple[Tile, ...]
    invented: tuple[Tile, ...]
    featured: tuple[Tile, ...] = ()
    videos: tuple[Tile, ...] = ()
    without_video: tuple[str, ...] = ()


@dataclass
class Album:
    """The viewers of a test pair, and the clips left out to keep the page within its size limit."""

    viewers: list[Viewer] = field(default_factory=list)
    left_out: list[str] = field(default_factory=list)


def albums(
    shown: Sequence[tuple[Pair, Sequence[Cell]]],
    pictures: int = PICTURES,
    videos: int = VIDEOS,
    *,
    params: Params | None = None,
    featured: Container[Path] = (),
) -> list[Album]:
    """Build an album of viewers for a few clips of each test pair, within the page's size limits.

    Methods appear in the order of the results. The pairs take turns, so that each still shows its
    first clips if the limit is reached.

    Args:
        shown: test pairs and their results.
        pictures: maximum size of all images together, in bytes.
        videos: maximum size of all videos together, in bytes. The pairs share it equally, and the
            videos of the best methods come first.
        params: params.yaml, for the methods' titles.
        featured: the folders of the results whose videos the first screen holds, see `films`.
            They take no room here.

    Raises:
        VSRError: a sample is damaged, or its size differs from the ground truth.
    """
    samples = [_samples_by_clip(cells) for _, cells in shown]
    clips = [few(sorted(by_clip)) for by_clip in samples]
    built = [Album() for _ in shown]
    for place in range(CLIPS):
        waiting = sum(place < len(names) for names in clips)
        for (pair, _), by_clip, names, album in zip(shown, samples, clips, built, strict=True):
            if place >= len(names):
                continue
            clip = names[place]
            viewer = _viewer(pair, clip, by_clip[clip], params)
            if place < FILMED:
                viewer = _with_videos(viewer, by_clip[clip], featured, videos // waiting, params)
            waiting -= 1
            weight = len(viewer.whole) + sum(
                len(tile.source) for tile in (*viewer.tiles, *viewer.profiles, *viewer.invented)
            )
            if weight > pictures:
                album.left_out.append(clip)
                continue
            pictures -= weight
            videos -= sum(len(tile.source) for tile in viewer.videos)
            album.viewers.append(viewer)
    return built


def _samples_by_clip(cells: Sequence[Cell]) -> dict[str, dict[Path, Cell]]:
    """For each clip, the folders of its sample images, each with the result that it belongs to."""
    by_clip: dict[str, dict[Path, Cell]] = {}
    for cell in cells:
        for clip, folder in cell.samples().items():
            by_clip.setdefault(clip, {})[folder] = cell
    return by_clip


@dataclass(frozen=True)
class Highlight:
    """The same crop of a few methods' frames and of the ground truth, where they differ most."""

    clip: str
    tiles: tuple[Tile, ...]


def highlight(pair: Pair, cells: Sequence[Cell], params: Params | None = None) -> Highlight | None:
    """Crop the clip on which these results differ most in PSNR; None without sample images.

    Raises:
        VSRError: a sample is damaged, or its size differs from the ground truth.
    """
    samples = [cell.samples() for cell in cells]
    scores = [cell.protocols[pair.protocol].clips for cell in cells]
    psnr_range = {}
    for clip in sorted(set.intersection(*(set(by_clip) for by_clip in samples))):
        values = [
            by_clip[clip].metrics["psnr"]
            for by_clip in scores
            if clip in by_clip and "psnr" in by_clip[clip].metrics
        ]
        if len(values) == len(cells):
            psnr_range[clip] = max(values) - min(values)
    if not psnr_range:
        return None
    clip = max(psnr_range, key=lambda clip: psnr_range[clip])
    truth = read(samples[0][clip] / "truth.png")
    frames = [read(by_clip[clip] / "restored.png", truth.shape) for by_clip in samples]
    side = min(*truth.shape[:2], HIGHLIGHT)
    top, left = busiest_window([truth, *frames], side)
    window = np.s_[top : top + side, left : left + side]
    tiles = [
        Tile(
            cell.method, lossless(frame[window]), by_clip[clip].metrics["psnr"], title(cell, params)
        )
        for cell, frame, by_clip in zip(cells, frames, scores, strict=True)
    ]
    return Highlight(clip, (*tiles, Tile("ground truth", lossless(truth[window]))))


@dataclass(frozen=True)
class Film:
    """A result's sample video, with `stills` of its panes: bicubic, restored and ground truth.

    Footage without ground truth has only the first two. `name` identifies the result on the page.
    `video` is a data URI, or empty if the result has no video. If the page has no room for it, it
    is a path in the report instead, to which the file `linked` must be copied.
    The panes of an upright video stand side by side, so that both fit on the first screen.
    """

    name: str
    clip: str
    stills: tuple[Tile, ...]
    video: str
    linked: Path | None
    is_upright: bool = False


def films(cells: Sequence[Cell], params: Params, room: int = FILMS) -> list[Film | None]:
    """Return each result's sample video; None without samples.

    The first video is embedded, and the others as long as all fit into `room` bytes.

    Raises:
        VSRError: a sample is damaged.
    """
    made: list[Film | None] = []
    for cell in cells:
        samples = cell.samples()
        filmed = [clip for clip, folder in samples.items() if (folder / VIDEO).is_file()]
        if not samples:
            made.append(None)
            continue
        clip = (filmed or list(samples))[0]
        video = _data("video/mp4", (samples[clip] / VIDEO).read_bytes()) if filmed else ""
        linked = None
        if video and made and len(video) > room:
            linked = samples[clip] / VIDEO
            video = f"{LINKED}/{_film_name(cell)}.mp4"
        else:
            room -= len(video)
        stills = [
            Tile("bicubic", _still(samples[clip] / "bicubic.png"), title="Bicubic"),
            Tile(cell.method, _still(samples[clip] / "restored.png"), title=title(cell, params)),
        ]
        if (truth := samples[clip] / "truth.png").is_file():
            stills.append(Tile("ground truth", _still(truth), title="Ground truth"))
        height, width = read(samples[clip] / "restored.png").shape[:2]
        is_upright = width < min(height, PANE_HEIGHT)
        made.append(Film(_film_name(cell), clip, tuple(stills), video, linked, is_upright))
    return made


def _film_name(cell: Cell) -> str:
    return f"{cell.method}-{cell.corpus}-{cell.degradation}"


def _still(sample: Path) -> str:
    """The part of a sample image that a pane of its video shows, as a data URI."""
    frame = read(sample)
    top = max(0, frame.shape[0] - PANE_HEIGHT) // 2
    left = max(0, frame.shape[1] - PANE_WIDTH) // 2
    return _encode(frame[top : top + PANE_HEIGHT, left : left + PANE_WIDTH], "webp", quality=90)


def few(names: Sequence[str], count: int = CLIPS) -> list[str]:
    """At most `count` names, evenly spaced, including the first and the last."""
    if len(names) <= count:
        return list(names)
    return [names[round(index * (len(names) - 1) / (count - 1))] for index in range(count)]


def _viewer(pair: Pair, clip: str, samples: Mapping[Path, Cell], params: Params | None) -> Viewer:
    """Build a clip's viewer, without videos."""
    folders, cells = list(samples), list(samples.values())
    has_truth = (folders[0] / "truth.png").exists() or any(
        name in cells[0].lead.metrics for name in ("psnr", "ssim")
    )
    # For footage without ground truth, the bicubic frame sets the size and the thumbnail.
    truth = read(folders[0] / ("truth.png" if has_truth else "bicubic.png"))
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
    frames.insert(0, ("LR", lr, None))
    if has_truth:
        frames.append(("ground truth", truth, None))
    titles = {cell.method: title(cell, params) for cell in cells}
    return Viewer(
        clip,
        _thumbnail(truth[rows, columns]),
        (columns.stop - columns.start, rows.stop - rows.start),
        (left - columns.start, top - rows.start, side),
        tuple(
            Tile(label, lossless(picture[rows, columns]), psnr, titles.get(label, ""))
            for label, picture, psnr in frames
        ),
        tuple(_profiles(samples, params)),
        tuple(_hallucination_maps(samples, rows, columns, params)),
    )


def _with_videos(
    viewer: Viewer,
    samples: Mapping[Path, Cell],
    featured: Container[Path],
    room: int,
    params: Params | None,
) -> Viewer:
    """Add the `featured` results' videos, and those that fit into `room` bytes, best PSNR first.

    Bicubic gets no video of its own, because it is the first pane of every video.
    """
    psnr = {tile.label: tile.psnr or 0 for tile in viewer.tiles}
    shared = []
    videos = []
    without = []
    for folder, cell in sorted(samples.items(), key=lambda item: -psnr[item[1].method]):
        if cell.network == "bicubic" or not (folder / VIDEO).is_file():
            continue
        if cell.folder in featured:
            shared.append(Tile(cell.method, _film_name(cell), title=title(cell, params)))
            continue
        source = _data("video/mp4", (folder / VIDEO).read_bytes())
        if len(source) > room:
            without.append(cell.method)
            continue
        room -= len(source)
        videos.append(Tile(cell.method, source, title=title(cell, params)))
    return replace(
        viewer, featured=tuple(shared), videos=tuple(videos), without_video=tuple(without)
    )


def _profiles(samples: Mapping[Path, Cell], params: Params | None) -> Iterator[Tile]:
    """The saved x-t slices: those of the methods, then that of the ground truth."""
    profiled = [
        (folder, cell) for folder, cell in samples.items() if (folder / "profile.png").is_file()
    ]
    for folder, cell in profiled:
        yield Tile(cell.method, lossless(read(folder / "profile.png")), title=title(cell, params))
    if profiled:
        yield Tile("ground truth", lossless(read(profiled[0][0] / "profile_truth.png")))


def _hallucination_maps(
    samples: Mapping[Path, Cell], rows: slice, columns: slice, params: Params | None
) -> Iterator[Tile]:
    """Yield each method's hallucination map: its middle frame in grey with a red overlay.

    Red marks where the restored frame, degraded again, differs from the LR frame.
    """
    for folder, cell in samples.items():
        if (folder / "invented.png").is_file():
            frame = read(folder / "restored.png")
            difference = enlarge(read(folder / "invented.png"), *frame.shape[:2])
            yield Tile(
                cell.method,
                _encode(overlay(frame, difference)[rows, columns], "webp", quality=80),
                title=title(cell, params),
            )


def overlay(frame: Picture, doubt: Picture) -> Picture:
    """Convert a frame to grey and tint it red in proportion to the difference map `doubt`.

    `doubt` is (H, W, 3) in 8-bit levels; a pixel is fully red from `COVERED` on.
    """
    grey = (frame.astype(np.float64) @ np.array(LUMA))[..., None]
    share = np.minimum(doubt[..., :1] / COVERED, 1)
    return np.rint((1 - share) * grey + share * np.array([220.0, 0, 0])).astype(np.uint8)


def around(start: int, side: int, whole: int, most: int) -> slice:
    """Choose the part of a frame to show, along one axis, so that it surrounds the lens.

    The axis has `whole` pixels. The lens begins at `start` and is `side` pixels long. The result is
    a slice of at most `most` pixels, which is roughly centred on the lens.
    """
    if whole <= most:
        return slice(0, whole)
    begin = min(max(0, start + side // 2 - most // 2) // STEP * STEP, whole - most)
    return slice(begin, begin + most)


def crop_side(height: int, width: int) -> int:
    """Return the lens size in pixels: about a fifth of the height, 48 to 128, within the frame."""
    return min(height, width, max(48, min(128, height // 5 // 16 * 16)))


def busiest_window(pictures: Sequence[Picture], side: int) -> tuple[int, int]:
    """Return the (top, left) of the `side` x `side` window in which the images differ most.

    The images are (H, W, 3). The measure is the variance of luma across them, summed over the
    window in integer arithmetic. The first window wins a tie.
    """
    luma = np.stack(
        [(picture.astype(np.int64) @ np.array([77, 150, 29])) >> 8 for picture in pictures]
    )
    spread = len(pictures) * (luma**2).sum(0) - luma.sum(0) ** 2
    # A summed-area table gives the sum over any window from its four corners.
    total = np.pad(spread.cumsum(0).cumsum(1), ((1, 0), (1, 0)))
    tops = np.arange(0, luma.shape[1] - side + 1, STEP)
    lefts = np.arange(0, luma.shape[2] - side + 1, STEP)
    rows = total[tops + side] - total[tops]
    best = int(np.argmax(rows[:, lefts + side] - rows[:, lefts]))
    return int(tops[best // len(lefts)]), int(lefts[best % len(lefts)])


def enlarge(picture: Picture, height: int, width: int) -> Picture:
    """Upscale an image to `height` x `width` by nearest neighbour, at any ratio."""
    rows = (2 * np.arange(height) + 1) * picture.shape[0] // (2 * height)
    columns = (2 * np.arange(width) + 1) * picture.shape[1] // (2 * width)
    return picture[rows[:, None], columns]


def lossless(picture: Picture) -> str:
    """Return an image as the data URI of a lossless WebP file."""
    # A higher `method` takes three times as long to save 7 %. `quality` is the effort here, and
    # its default takes twice as long to save 1 %.
    return _encode(picture, "webp", lossless=True, exact=True, method=2, quality=25)


def _thumbnail(picture: Picture, width: int = 480) -> str:
    """Return a lossy WebP thumbnail of an image, at most `width` pixels a side, as a data URI."""
    image = Image.fromarray(picture)
    image.thumbnail((width, width), Image.Resampling.LANCZOS)
    return _encode(np.asarray(image), "webp", quality=80)


def _encode(picture: Picture, form: str, **options: int | bool) -> str:
    buffer = io.BytesIO()
    Image.fromarray(np.ascontiguousarray(picture)).save(buffer, form, **options)
    return _data(f"image/{form}", buffer.getvalue())


def _data(kind: str, content: bytes) -> str:
    return f"data:{kind};base64,{base64.b64encode(content).decode()}"
