"""Converts frames to what a player shows on an ordinary screen: square pixels, and SDR colours."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import closing

import cv2
import ffmpeg
import numpy as np

from pipelines.clips.video.frames import raw_format, raw_input
from pipelines.clips.video.images import to_uint8
from pipelines.clips.video.probing import VideoInfo
from pipelines.clips.video.process import SINGLE_THREAD, Converter, arguments_of

REFERENCE_WHITE = 203
"""The luminance of diffuse white in HDR, in cd/m² (ITU-R BT.2408)."""
USUAL_PEAK = 1000
"""The peak luminance of HDR video that states none, in cd/m²."""
_KNEE = 0.75
"""Light up to this share of diffuse white is kept as it is, and all brighter light is compressed.

Diffuse white then has about 95 % of the signal, and the rest keeps the detail of highlights.
"""


def is_hdr(info: VideoInfo | None) -> bool:
    """Whether a video has the transfer function PQ or HLG."""
    return info is not None and info.transfer in ("smpte2084", "arib-std-b67")


def has_wide_gamut(info: VideoInfo) -> bool:
    """Whether a video has the primaries of BT.2020 or P3."""
    return info.primaries in ("bt2020", "smpte431", "smpte432")


def shown_size(size: tuple[int, int], info: VideoInfo | None) -> tuple[int, int]:
    """The (height, width) of a video's frames in square pixels. No side shrinks."""
    aspect = info.pixel_aspect if info else 1
    return round(size[0] / min(aspect, 1)), round(size[1] * max(aspect, 1))


def shown(frames: Sequence[np.ndarray], info: VideoInfo | None) -> Iterator[np.ndarray]:
    """Yield RGB frames (H, W, 3) of a video, or of images if `info` is None, as uint8 to display.

    Raises:
        VSRError: ffmpeg cannot convert the colours.
    """
    height, width = shown_size(frames[0].shape[:2], info)
    if info and (is_hdr(info) or has_wide_gamut(info)):
        frames = _in_bt709(frames, info)
    for frame in frames:
        yield cv2.resize(to_uint8(frame), (width, height), interpolation=cv2.INTER_CUBIC)


def _in_bt709(frames: Sequence[np.ndarray], info: VideoInfo) -> list[np.ndarray]:
    """Convert frames of a wide gamut to uint8 in BT.709, tone-mapping HDR."""
    height, width = frames[0].shape[:2]
    pixels = raw_format(frames[0].dtype == np.uint16, False)
    stream = ffmpeg.input("pipe:", **raw_input(height, width, 25, pixels), **SINGLE_THREAD)
    stream = stream.filter("format", "gbrpf32le").filter(
        "setparams",
        color_trc=info.transfer if is_hdr(info) else "bt709",
        color_primaries=info.primaries or "bt2020",
    )
    stream = stream.filter("zscale", transfer="linear", primaries="bt709", npl=REFERENCE_WHITE)
    if is_hdr(info):
        peak = max(USUAL_PEAK, info.hdr.content[0] if info.hdr.content else 0)
        curve = {"param": _KNEE, "desat": 0, "peak": peak / REFERENCE_WHITE}
        stream = stream.filter("tonemap", "mobius", **curve)
    stream = stream.filter("zscale", transfer="bt709").filter("format", "gbrp")
    output = ffmpeg.output(
        stream, "pipe:", format="rawvideo", pix_fmt="rgb24", fps_mode="passthrough", **SINGLE_THREAD
    )
    with closing(
        Converter(arguments_of(output), frames[0].size, "converting to BT.709")
    ) as convert:
        return [
            np.frombuffer(convert(frame.tobytes()), np.uint8).reshape(frame.shape)
            for frame in frames
        ]
