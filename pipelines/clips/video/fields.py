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
import numpy as np
from av.filter import Graph

Order = Literal["tff", "bff", "auto"]

CYCLE = 5
"""The length of a telecine cycle in frames. It repeats one top and one bottom field."""

_MOVING = 0.5
"""The mean difference between two fields, in 8-bit levels, above which they count as moving."""

_ENOUGH = 20
"""Detection stops after this many cycles with motion."""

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
            for plane, channel in zip(_planes(yuv), (1, 0, 2), strict=True):
                plane[:] = frame[..., channel]
            return yuv

        for yuv in self.undone(map(planar, frames)):
            green, red, blue = _planes(yuv)
            yield np.dstack([red, green, blue])


def _planes(frame: av.VideoFrame) -> list[np.ndarray]:
    kind = np.uint8 if frame.format.components[0].bits == 8 else np.uint16
    return [
        np.frombuffer(memoryview(plane), kind).reshape(frame.height, -1)[:, : frame.width]
        for plane in frame.planes
    ]


def _ready(graph: Graph) -> Iterator[av.VideoFrame]:
    while True:
        try:
            yield graph.vpull()
        except (av.BlockingIOError, av.EOFError):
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
    combs = np.zeros(3)
    cycles: list[bool] = []
    steps: list[list[float]] = []
    for previous, frame in itertools.pairwise(
        luma[: len(luma) // 2 * 2, ::2].astype(np.float32) for luma in lumas
    ):
        if len(frame) < 4 or len(cycles) == _ENOUGH:
            break
        steps.append([float(np.abs(frame[side::2] - previous[side::2]).mean()) for side in (0, 1)])
        if max(steps[-1]) > _MOVING:
            combs += _comb(frame, frame), _comb(frame, previous), _comb(previous, frame)
        if len(steps) == CYCLE:
            median_step = np.median(steps, axis=0)
            cycles += (
                [bool((np.min(steps, axis=0) < 0.35 * median_step).all())]
                if median_step.min() > _MOVING
                else []
            )
            steps = []
    own, top_first, bottom_first = combs
    near, far = sorted((top_first, bottom_first))
    if own < 0.8 * near:
        return None
    if far <= 1.15 * near:
        return Fields("auto") if tagged else None
    return Fields(
        "tff" if top_first < bottom_first else "bff", bool(cycles) and float(np.mean(cycles)) > 0.7
    )


def _comb(top: np.ndarray, bottom: np.ndarray) -> float:
    """Measure the combing when the even lines of `top` are woven with the odd lines of `bottom`.

    It is the mean of |line above + line below - 2 * odd line|.
    """
    return float(np.abs(top[:-2:2] + top[2::2] - 2 * bottom[1:-1:2]).mean())
