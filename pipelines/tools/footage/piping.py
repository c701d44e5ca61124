"""Chooses the format in which a clip from disk is written as a y4m stream."""

from __future__ import annotations

from fractions import Fraction

from pipelines.clips.media.source import Footage
from pipelines.clips.video.decoding import matrix_of
from pipelines.clips.video.frames import SCALE_MATRICES, subsampling
from pipelines.clips.video.stream import Header
from pipelines.support.errors import VSRError


def stream_format(
    clip: Footage, size: tuple[int, int], fps: Fraction | None
) -> tuple[Header, str, list[str]]:
    """Return the header, the colour matrix, and notes on what the stream does not carry.

    A video keeps its shape, chroma, range and matrix; images become 4:4:4 in BT.709. More than 8
    bits become 10.

    Args:
        size: (height, width) of the new frames.
        fps: the frame rate, instead of the clip's.

    Raises:
        VSRError: the clip is transparent.
    """
    if clip.transparent:
        raise VSRError("a stream has no transparency: give --no-alpha, or restore to a file.")
    info = clip.info
    chroma = {(2, 2): "420", (1, 2): "422"}.get(subsampling(info.pixels), "444") if info else "444"
    if clip.deep:
        chroma += "p10"
    elif chroma == "420":
        chroma += "mpeg2"
    rate = fps or clip.rate
    stretch = Fraction(size[0] * clip.size[1], size[1] * clip.size[0])
    aspect = (info.pixel_aspect * stretch).limit_denominator(1000) if info else Fraction(1)
    full_range = info and info.range == "pc" and not info.rgb
    tags = (
        f"F{rate.numerator}:{rate.denominator}",
        "Ip",
        f"A{aspect.numerator}:{aspect.denominator}",
        f"C{chroma}",
        f"XCOLORRANGE={'FULL' if full_range else 'LIMITED'}",
    )
    matrix = matrix_of(info) if info else "bt709"
    colours = {
        "colorspace": matrix,
        "color_primaries": info and info.primaries,
        "color_trc": info and info.transfer,
    }
    setting = ":".join(f"{key}={value}" for key, value in colours.items() if value)
    notes = [f"a stream has no audio or colour tags: give ffmpeg `-vf setparams={setting}`"]
    if info and info.variable:
        notes.append(f"the varying frame rate becomes a constant {float(rate):g} per second")
    return Header(size[1], size[0], tags), SCALE_MATRICES.get(matrix, matrix), notes
