"""The tags that say how to read the colours of a decoded frame."""

from __future__ import annotations

import re
from dataclasses import dataclass
from fractions import Fraction

import av
from av.filter import Graph

from pipelines.clips.video import libav_log

# ffmpeg's names for the code points of ITU-T H.273 | ISO/IEC 23091-2, tables 2 to 4.
PRIMARIES = {1: "bt709", 4: "bt470m", 5: "bt470bg", 6: "smpte170m", 7: "smpte240m", 8: "film",
             9: "bt2020", 10: "smpte428", 11: "smpte431", 12: "smpte432",
             22: "ebu3213"}  # fmt: skip
TRANSFERS = {1: "bt709", 4: "bt470m", 5: "bt470bg", 6: "smpte170m", 7: "smpte240m", 8: "linear",
             9: "log100", 10: "log316", 11: "iec61966-2-4", 12: "bt1361e", 13: "iec61966-2-1",
             14: "bt2020-10", 15: "bt2020-12", 16: "smpte2084", 17: "smpte428",
             18: "arib-std-b67"}  # fmt: skip
USUAL_MATRICES = {0: "gbr", 1: "bt709", 4: "fcc", 5: "bt470bg", 6: "smpte170m", 7: "smpte240m",
                  9: "bt2020nc"}  # fmt: skip
"""The matrices that libav's scaler converts."""
RARE_MATRICES = {8: "ycgco", 10: "bt2020c", 12: "chroma-derived-nc", 13: "chroma-derived-c",
                 14: "ictcp"}  # fmt: skip
"""The matrices that only ffmpeg's filter `zscale` converts."""
UNREADABLE_MATRICES = {11: "smpte2085", 15: "ipt-c2", 16: "ycgco-re", 17: "ycgco-ro"}
"""The matrices that ffmpeg cannot convert."""
MATRICES = USUAL_MATRICES | RARE_MATRICES | UNREADABLE_MATRICES
RANGES = {1: "tv", 2: "pc"}

_UNSPECIFIED = 2
"""The code point for a missing tag of the matrix, the primaries or the transfer."""


@dataclass(frozen=True)
class ColourTags:
    """ffmpeg's names of a frame's tags; None for a tag that is missing or has no meaning."""

    matrix: str | None = None
    primaries: str | None = None
    transfer: str | None = None
    range: str | None = None


def of_frame(frame: av.VideoFrame) -> ColourTags:
    """Read the tags of a decoded frame."""
    return ColourTags(
        MATRICES.get(int(frame.colorspace)),
        PRIMARIES.get(int(frame.color_primaries)),
        TRANSFERS.get(int(frame.color_trc)),
        RANGES.get(int(frame.color_range)),
    )


def make_scalable(frame: av.VideoFrame) -> None:
    """Remove the tags for which libav's scaler may refuse a frame, even just to resize it."""
    if frame.colorspace not in USUAL_MATRICES:
        frame.colorspace = _UNSPECIFIED
    frame.color_primaries = frame.color_trc = _UNSPECIFIED


def siting(frame: av.VideoFrame) -> str | None:
    """ffmpeg's name for the position of a frame's chroma samples, such as "left"; None if untagged.

    PyAV has no attribute for this tag, so it is taken from the report of the filter `showinfo`.
    """
    with libav_log.everything() as log:
        graph = Graph()
        graph.threads = 1
        source = graph.add_buffer(
            width=frame.width, height=frame.height, format=frame.format, time_base=Fraction(1)
        )
        graph.link_nodes(source, graph.add("showinfo", checksum="0"), graph.add("buffersink"))
        graph.configure()
        graph.push(frame)
        graph.pull()
    match = re.search(r" cl:(\w+)", "".join(text for _, _, text in log))
    assert match, "showinfo reports the siting of every frame"
    return None if match[1] in ("unspecified", "unknown") else match[1]
