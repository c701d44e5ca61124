"""Detects interlacing and telecine, and turns such frames into progressive ones.

Interlaced frames go through ffmpeg's filter `bwdif`, which keeps the first field and interpolates
the other. Telecine (3:2 pulldown) spreads four frames of film over five; `fieldmatch` and
`decimate` put them together again.
"""

from __future__ import annotations

import itertools
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from fractions import Fraction
from typing import Literal

import av
import cv2
import numpy as np
from av.filter import Graph

Order = Literal["tff", "bff", "auto"]

CYCLE = 5
"""The length of a telecine cycle in frames. It repeats one top and one bottom field."""

_MOVING = 0.5
"""The mean difference between two fields, in 8-bit levels, above which they count as moving."""

_ENOUGH = 20 * CYCLE
"""Detection stops after this many frames with motion."""

_FAINT = 0.04
"""Two ways of weaving are alike if their combing differs by less than this share."""

COMPARED = 5
"""The number of values that `compare` returns."""

_FEWEST_PIXELS = 20_000
"""In a clip with fewer pixels, noise can look like combing, so only its tag is believed."""


@dataclass(frozen=True)
class Fields:
    """How a clip is interlaced: its field order, and whether it is telecined film.

    `order` is "tff" (top field first), "bff" (bottom field first), or "auto" to follow the file.
    """

    order: Order
    telecine: bool = False

    def __str__(self) -> str:
        order = {"tff": ", top field first", "bff": ", bottom field first", "auto": ""}[self.order]
        return ("telecined" if self.telecine else "interlaced") + order

    def undone(self, frames: Iterable[av.VideoFrame]) -> Iterator[av.VideoFrame]:
        """Yield progressive frames: one per input frame, or four for every five of telecine."""
        graph = None
        for index, frame in enumerate(frames):
            graph = graph or self._graph(frame)
            # The filters need evenly spaced time stamps; the rate does not matter.
            frame.pts, frame.time_base = index, Fraction(1, 30)
            graph.push(frame)
            yield from _ready(graph)
        if graph:
            graph.push(None)
            yield from _ready(graph)

    def _graph(self, frame: av.VideoFrame) -> Graph:
        graph = Graph()
        graph.threads = 1
        source = {
            "video_size": f"{frame.width}x{frame.height}",
            "pix_fmt": frame.format.name,
            "time_base": "1/30",
        }
        source |= {
            "frame_rate": "30",
            "colorspace": str(int(frame.colorspace)),
            "range": str(int(frame.color_range)),
        }
        # With telecine, only frames whose fields have no match, as at a cut, are interpolated.
        steps = [
            (
                "bwdif",
                {
                    "mode": "send_frame",
                    "parity": self.order,
                    "deint": "interlaced" if self.telecine else "all",
                },
            )
        ]
        if self.telecine:
            steps = [
                ("fieldmatch", {"order": self.order, "combmatch": "full"}),
                *steps,
                ("decimate", {"cycle": str(CYCLE)}),
            ]
        nodes = [
            graph.add(name, **options)
            for name, options in [("buffer", source), *steps, ("buffersink", {})]
        ]
        graph.link_nodes(*nodes).configure()
        return graph

    def undone_rgb(self, frames: Iterable[np.ndarray]) -> Iterator[np.ndarray]:
        """Deinterlace (H, W, 3) RGB arrays, uint8 or uint16, as `undone` does decoded frames.

        The channels pass through the filters as YUV planes, green as luma, without colour
        conversion.
        """

        def planar(frame: np.ndarray) -> av.VideoFrame:
            yuv = av.VideoFrame(
                frame.shape[1],
                frame.shape[0],
                "yuv444p" if frame.dtype == np.uint8 else "yuv444p16le",
            )
            for plane, channel in zip(planes_of(yuv), (1, 0, 2), strict=True):
                plane[:] = frame[..., channel]
            return yuv

        for yuv in self.undone(map(planar, frames)):
            green, red, blue = planes_of(yuv)
            yield np.dstack([red, green, blue])


def planes_of(frame: av.VideoFrame) -> list[np.ndarray]:
    """Views (H, W) of the planes of a frame whose colours are not subsampled."""
    kind = np.uint8 if frame.format.components[0].bits == 8 else np.uint16
    return [
        np.frombuffer(memoryview(plane), kind).reshape(frame.height, -1)[:, : frame.width]
        for plane in frame.planes
    ]


def _ready(graph: Graph) -> Iterator[av.VideoFrame]:
    while True:
        try:
            yield graph.vpull()
        except av.BlockingIOError, av.EOFError:
            return


def can_be_judged(count: int, size: tuple[int, int], tagged: bool) -> bool:
    """Whether `detect` can be trusted on a clip with `count` frames of a (height, width)."""
    pixels = (count - 1) * size[0] * size[1]
    return min(size) >= 4 and (tagged or pixels >= _FEWEST_PIXELS)


def detect(lumas: Iterable[np.ndarray], tagged: bool = False) -> Fields | None:
    """Detect whether a clip is interlaced or telecined, and its field order; None if progressive.

    The later field of a frame is one step from the earlier field of the next frame, and the other
    two fields are three steps apart. So one way of weaving neighbouring frames shows less combing
    than the other, and about as much as the frames themselves. Progressive frames show less than
    either.

    Args:
        lumas: the luma of its frames, (H, W) in 8-bit levels.
        tagged: whether its file is tagged as interlaced, which decides if the frames are
            inconclusive.
    """
    rows, moving = [], 0
    for previous, frame in itertools.pairwise(Woven(luma[:, ::2]) for luma in lumas):
        rows.append(compare(previous, frame))
        moving += min(rows[-1][:2]) > _MOVING
        if moving == _ENOUGH:
            break
    return judge(np.array(rows).reshape(-1, COMPARED), Fields("auto") if tagged else None)


class Woven:
    """The two fields of a luma (H, W) in 8-bit levels, prepared for `compare`."""

    def __init__(self, luma: np.ndarray) -> None:
        lines = len(luma) // 2 * 2
        self.top, self.bottom = (luma[side:lines:2].astype(np.float32) for side in (0, 1))
        self.around = self.top[:-1] + self.top[1:]
        self.between = 2 * self.bottom[:-1]


def compare(previous: Woven, frame: Woven) -> tuple[float, ...]:
    """Measure how the fields of two successive frames differ, for `judge`.

    Returns:
        The mean change of the top and of the bottom field; and the combing of the frame, of its top
        field with the previous bottom one, and of the reverse. Combing is the mean of
        |line above + line below - 2 * odd line|. All are 0 if the frames cannot be compared.
    """
    if previous.top.shape != frame.top.shape or len(frame.top) < 2:
        return (0.0,) * COMPARED
    pairs = [
        (frame.top, previous.top),
        (frame.bottom, previous.bottom),
        (frame.around, frame.between),
        (frame.around, previous.between),
        (previous.around, frame.between),
    ]
    return tuple(cv2.norm(one, other, cv2.NORM_L1) / one.size for one, other in pairs)


def judge(compared: np.ndarray, otherwise: Fields | None) -> Fields | None:
    """How successive frames are interlaced, as `detect` explains, given their rows of `compare`.

    The result is `otherwise` if they are inconclusive, as frames without motion are.
    """
    steps, combs = compared[:, :2], compared[:, 2:]
    combs = combs[steps.max(1) > _MOVING]
    if not len(combs):
        return otherwise
    own, top_first, bottom_first = combs.mean(0, dtype=float)
    near, far = sorted((top_first, bottom_first))
    # What stands still adds the same to all three, so their differences also show a small motion.
    is_even = near - own > max(_FAINT * near, 2 * (far - near))
    if own < 0.8 * near or is_even:
        return None
    agreeing = np.mean((combs[:, 1] < combs[:, 2]) == (top_first < bottom_first))
    is_steady = len(combs) >= 2 * CYCLE and agreeing > 0.9
    is_uneven = far - near > max(_FAINT * near, 2 * (near - own))
    if far <= 1.15 * near and not (is_steady and is_uneven):
        return otherwise
    return Fields("tff" if top_first < bottom_first else "bff", _is_telecine(steps))


def _is_telecine(steps: np.ndarray) -> bool:
    """Whether most cycles with motion repeat both fields, given the change (T, 2) of each field."""
    cycles = steps[: len(steps) // CYCLE * CYCLE].reshape(-1, CYCLE, 2)
    usual = np.median(cycles, axis=1)
    repeats_both = (cycles.min(1) < 0.35 * usual).all(1)[usual.min(1) > _MOVING]
    return bool(len(repeats_both) and repeats_both.mean() > 0.7)
