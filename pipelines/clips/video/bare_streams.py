"""Puts a stream that `recompression` has encoded into an MP4 file, without encoding it again."""

from __future__ import annotations

from fractions import Fraction
from pathlib import Path

import av

from pipelines.clips.video.frames import rational
from pipelines.clips.video.process import Encoder, url
from pipelines.clips.video.reader import open_file
from pipelines.clips.video.recompression import demuxer_of


def wrap(stream: Path, encoder: Encoder, target: Path, fps: Fraction | float) -> tuple[int, int]:
    """Copy the packets of the file `stream` into the MP4 file `target`, at `fps` frames per second.

    Returns:
        The (height, width) of its frames.

    Raises:
        OSError: `target` cannot be written.
    """
    positions = _display_positions(stream, encoder)
    # No packet may be decoded later than it is displayed.
    delay = max(index - position for index, position in enumerate(positions))
    frame_time = 1 / rational(fps)
    with (
        open_file(stream, format=demuxer_of(encoder)) as source,
        av.open(url(target), "w", format="mp4") as output,
    ):
        track = output.add_stream_from_template(source.streams.video[0], opaque=True)
        track.time_base = frame_time
        packets = (packet for packet in source.demux(video=0) if packet.size)
        for index, packet in enumerate(packets):
            packet.stream, packet.time_base = track, frame_time
            packet.pts, packet.dts, packet.duration = positions[index], index - delay, 1
            output.mux(packet)
        return track.codec_context.height, track.codec_context.width


def _display_positions(stream: Path, encoder: Encoder) -> list[int]:
    """For each packet, the number of its frame in display order.

    A bare stream has no time stamps, and B-frames are stored out of order. So each packet is
    stamped with its own number, which the decoder passes on to its frame.
    """
    displayed: list[int] = []
    with open_file(stream, format=demuxer_of(encoder)) as source:
        for index, packet in enumerate(source.demux(video=0)):
            packet.pts = packet.dts = index
            displayed += [frame.pts for frame in packet.decode()]  # type: ignore[misc]
    return sorted(range(len(displayed)), key=displayed.__getitem__)
