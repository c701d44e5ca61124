"""Reads and writes video files; also compression as a degradation, and VMAF.

Only this package uses ffmpeg and its libraries.

`reader`, `probing` and `decoding` read files through PyAV, which includes libav, and so get a
file's properties from libav's structures instead of parsing a program's output. `encoding` writes
files with the ffmpeg program that imageio-ffmpeg ships (`IMAGEIO_FFMPEG_EXE` selects another); its
arguments are built by ffmpeg-python, and frames go through a pipe. `remux` replaces the frames of a
video and keeps its other tracks, as `track_plan` decides and `comparison` checks. Memory does not
grow with the length of a video.

Colour: a file is read by its own matrix and range tags. Without a matrix tag it is read as players
do, by BT.601 below 720 lines and BT.709 from there. A remade video keeps the tags of its source.
`encode` writes untagged frames as BT.709 limited and tags the file, so players and `decode` return
the same colours. `recompressed` uses BT.601 limited in both directions, as
`ffmpeg -i %08d.png -pix_fmt yuv420p` does, the command behind published compressed test sets.

By default frames have 8 bits and no transparency. More than that is an error unless the caller asks
for it; nothing is dropped silently.
"""

from pipelines.clips.video.decoding import (
    READABLE,
    UNCOMMON,
    check_pixels,
    colour_notes,
    conversion,
    decode,
    fields_of,
    lumas,
    with_colours,
)
from pipelines.clips.video.encoding import CODECS, WRITABLE, Coding, coding, encode
from pipelines.clips.video.frames import PixelFormat, rational
from pipelines.clips.video.probing import VideoInfo, probe
from pipelines.clips.video.process import Encoder, check_encoder, check_vmaf
from pipelines.clips.video.raw import Raw, is_raw
from pipelines.clips.video.raw import described as raw_format_of
from pipelines.clips.video.recompression import recompressed
from pipelines.clips.video.remux import remake
from pipelines.clips.video.stream import Matrix, Stream, raw_header
from pipelines.clips.video.stream import write as write_stream
from pipelines.clips.video.track_plan import Plan, notes_of, plan
from pipelines.clips.video.vmaf import VMAF_SMALLEST, Vmaf

# With this list, a stage's fingerprint has only the modules behind the names that it uses.
__all__ = [
    "CODECS",
    "READABLE",
    "UNCOMMON",
    "VMAF_SMALLEST",
    "WRITABLE",
    "Coding",
    "Encoder",
    "Matrix",
    "PixelFormat",
    "Plan",
    "Raw",
    "Stream",
    "VideoInfo",
    "Vmaf",
    "check_encoder",
    "check_pixels",
    "check_vmaf",
    "coding",
    "colour_notes",
    "conversion",
    "decode",
    "encode",
    "fields_of",
    "is_raw",
    "lumas",
    "notes_of",
    "plan",
    "probe",
    "rational",
    "raw_format_of",
    "raw_header",
    "recompressed",
    "remake",
    "with_colours",
    "write_stream",
]
