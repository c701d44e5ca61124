"""Reads how a video was encoded: encoder settings, quantisers, frame types and key frames.

x264 and x265 write their settings into the stream as user data (ITU-T H.264 and H.265, annex D,
unregistered SEI message). libavcodec exports the quantiser of every block
(`export_side_data=venc_params`) for H.264, MPEG-1, 2 and 4 and VP9. For HEVC and AV1, ffmpeg's
filter `trace_headers` prints the quantiser in the header of every slice or frame.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from fractions import Fraction
from itertools import islice
from pathlib import Path
from typing import Any

import av
from av.sidedata.sidedata import Type as SideData

from pipelines.clips.video.process import capture, find_binary, url
from pipelines.clips.video.reader import VideoReader, codec_name

TRACED = 600
"""Number of frames whose headers are read."""


@dataclass(frozen=True)
class Stream:
    """How a video stream was encoded.

    Attributes:
        container: libavformat's name of the container.
        bit_rate: of the video alone, in bits per second.
        settings: the settings text that x264 or x265 embedded; None if the stream has none.
        kinds: I, P or B for every displayed frame.
        quantisers: the mean quantiser of every displayed frame; None if the decoder exports none.
        initial: the initial quantiser in H.264's picture parameters.
        keys: the indices of the key frames.
        codec: ffmpeg's name of the codec.
        coded: (is a key frame, quantiser on the codec's own scale) for each frame whose quantiser
            is known.
    """

    container: str
    bit_rate: int
    settings: str | None
    kinds: tuple[str, ...]
    quantisers: tuple[float | None, ...]
    initial: int | None
    keys: tuple[int, ...]
    codec: str = ""
    coded: tuple[tuple[bool, float], ...] = ()

    def setting(self, name: str) -> str | None:
        """The value of one of the embedded encoder settings, e.g. `crf`; None if it is absent."""
        match = re.search(rf"(?:^|\s){re.escape(name)}=(\S+)", self.settings or "")
        return match[1] if match else None

    @property
    def gop(self) -> int | None:
        """The maximum distance between key frames; None if there is only one."""
        return max(
            (after - before for before, after in zip(self.keys, self.keys[1:], strict=False)),
            default=None,
        )


def stream(path: Path, fps: Fraction, frames: int | None = None) -> Stream:
    """Decode a video, or its first `frames` frames, and return how it was encoded.

    `fps` is its frame rate, from which the bit rate is computed.

    Raises:
        VSRError: see `probing.probe`.
    """
    settings, kinds, quantisers, keys, initial = None, [], [], [], None
    with VideoReader(path) as file:
        decoder = file.decoder
        decoder.options = {**decoder.options, "export_side_data": "venc_params"}
        for index, frame in enumerate(islice(file.frames(), frames)):
            side_data: Any = frame.side_data
            message = side_data.get(SideData.SEI_UNREGISTERED)
            if settings is None and message is not None:
                text = bytes(message)[16:].split(b"\0")[0].decode("ascii", errors="replace")
                settings = text if "options:" in text else None
            encoding = side_data.get(SideData.VIDEO_ENC_PARAMS)
            quantisers.append(_mean_quantiser(encoding) if encoding is not None else None)
            if encoding is not None and initial is None and decoder.name == "h264":
                initial = int(encoding.qp)
            kinds.append(av.video.frame.PictureType(frame.pict_type).name)
            if frame.key_frame:
                keys.append(index)
        container, codec = file.container.format.name, codec_name(file.stream)
        track = file.stream.index
    with VideoReader(path) as file:
        size = sum(packet.size for packet in islice(file.container.demux(file.stream), frames))
    bit_rate = round(size * 8 * fps / max(len(kinds), 1))
    coded = [
        (kind == "I", level)
        for kind, level in zip(kinds, quantisers, strict=True)
        if level is not None
    ]
    coded = _from_headers(path, track) if codec in ("hevc", "av1") else coded
    return Stream(
        container,
        bit_rate,
        settings,
        tuple(kinds),
        tuple(quantisers),
        initial,
        tuple(keys),
        codec,
        tuple(coded),
    )


def _from_headers(path: Path, track: int) -> list[tuple[bool, float]]:
    """Read (is a key frame, quantiser) from the headers of the first `TRACED` frames of a track.

    For HEVC (ITU-T H.265, 7.4.7.1) and AV1 (its specification, 5.9.12); see `Stream.coded`.
    """
    trace = [
        "-map",
        f"0:{track}",
        "-c",
        "copy",
        "-bsf:v",
        "trace_headers",
        "-frames:v",
        str(TRACED),
        "-f",
        "null",
        "-",
    ]
    log = capture(
        [
            find_binary(),
            "-hide_banner",
            "-nostats",
            "-protocol_whitelist",
            "file",
            "-i",
            url(path),
            *trace,
        ]
    ).stderr
    quantisers, initial, is_key = [], 26, False
    for name, text in re.findall(
        rb"\d +(init_qp_minus26|slice_type|slice_qp_delta|frame_type|base_q_idx) +[01]+ = (-?\d+)",
        log,
    ):
        match name, int(text):
            case b"init_qp_minus26", value:
                initial = 26 + value
            case b"slice_type", value:
                is_key = value == 2
            case b"frame_type", value:
                is_key = value == 0
            case _, value:
                quantisers.append(
                    (is_key, float(value if name == b"base_q_idx" else initial + value))
                )
    return quantisers


def _mean_quantiser(encoding: Any) -> float:
    """The mean quantiser over the blocks of a frame, from its exported encoding parameters."""
    if not encoding.nb_blocks:
        return float(encoding.qp)
    try:
        return float(encoding.qp_map().mean())
    except RuntimeError:  # interlaced coding can have more rows of blocks than the frame
        deltas = [encoding.block_params(index).delta_qp for index in range(encoding.nb_blocks)]
        return float(encoding.qp + sum(deltas) / len(deltas))
