"""Files with several tracks or rare tags give the frames that were filmed."""

from dataclasses import replace

import numpy as np
import pytest
from skimage.metrics import peak_signal_noise_ratio as psnr

from pipelines.clips import media, video
from pipelines.clips.video import display
from pipelines.support.errors import VSRError
from tests.support import films
from tests.support.shots import film, shot

FILMED = shot(0, 3)
LOSSLESS = ("-c:v", "libx264", "-qp", 0)


def frames_of(path):
    frames = np.stack(list(video.decode(path, deep=True)))
    return frames / (257 if frames.dtype == np.uint16 else 1)


@pytest.mark.parametrize(
    ("tracks", "read"),
    [
        ([("48x32", 3, "0"), ("96x64", 3, "default")], 2),
        ([("96x64", 3, "0"), ("48x32", 3, "default")], 2),
        ([("48x32", 3, "default"), ("96x64", 3, "default")], 2),
        ([("96x64", 1, "default"), ("48x32", 3, "default")], 2),  # a motion photo
        ([("48x32", 3, "default"), ("48x32", 4, "default")], 1),
    ],
)
def test_the_main_track_is_read(tracks, read, tmp_path):
    inputs, options = [], []
    for index, (size, frames, disposition) in enumerate(tracks):
        inputs += films.picture(1, frames, size)
        options += ["-map", index, f"-disposition:v:{index}", disposition]
    films.run(*inputs, *options, tmp_path / "a.mp4")
    info = video.probe(tmp_path / "a.mp4")
    assert (f"{info.width}x{info.height}", info.frames) == tracks[read - 1][:2]
    assert info.extras.others == (f"video track {3 - read}",)


@pytest.mark.parametrize("siting", ["left", "center", "topleft"])
@pytest.mark.parametrize(("name", "codec"), [("a.mp4", LOSSLESS), ("a.y4m", ())])
def test_chroma_is_read_where_its_tag_says(siting, name, codec, tmp_path):
    # Upsampling restores a ramp exactly, unless it is shifted.
    rows, columns = np.mgrid[:24, :24]
    ramps = np.dstack([8 * columns + 30, 0 * rows + 128, 8 * rows + 30]).astype(np.uint8)
    to_yuv = f"zscale=matrix=470bg:range=limited:chromal={siting},format=yuv420p"
    path = film(tmp_path / name, [ramps], "-vf", f"format=gbrp,{to_yuv}", *codec)
    assert video.probe(path).siting == siting
    shift = (frames_of(path)[0] - ramps)[4:-4, 4:-4].mean((0, 1))
    assert np.abs(shift).max() < 0.8


@pytest.mark.parametrize("pixels", ["yuv444p", "yuv420p10le"])
@pytest.mark.parametrize(
    "matrix", ["ycgco", "bt2020c", "chroma-derived-nc", "chroma-derived-c", "ictcp"]
)
def test_rare_matrices_are_converted(matrix, pixels, tmp_path):
    transfer = "smpte2084" if matrix == "ictcp" else "bt709"
    tags = f"format=gbrp,setparams=color_primaries=bt2020:color_trc={transfer}"
    to_yuv = f"{tags},zscale=matrix={matrix}:range=limited,format={pixels}"
    path = film(tmp_path / "a.mkv", FILMED, "-vf", to_yuv, *LOSSLESS)
    info = video.probe(path)
    least = 45 if pixels == "yuv444p" and matrix != "ictcp" else 34
    assert info.matrix == matrix and psnr(FILMED / 1, frames_of(path), data_range=255) > least
    assert video.coding(tmp_path / "b.mkv", info).matrix == "bt2020nc"


@pytest.mark.slow
@pytest.mark.parametrize(
    "tag", ["matrix_coefficients", "colour_primaries", "transfer_characteristics"]
)
def test_every_value_of_a_colour_tag_is_read_or_named(tag, tmp_path):
    plain, path = film(tmp_path / "plain.mp4", FILMED), tmp_path / "a.ts"
    refused = []
    for value in *range(1, 19), 22, 200:
        tags = {"colour_primaries": 9, "transfer_characteristics": 16, tag: value}
        options = ":".join(f"{key}={each}" for key, each in tags.items())
        films.run("-i", plain, "-c", "copy", "-bsf:v", f"h264_metadata={options}", path)
        info = video.probe(path)
        assert len(list(video.lumas(path, info))) == len(FILMED)
        try:
            next(display.shown([next(video.decode(path))], info))
        except VSRError as error:
            assert "a.ts has the colour matrix" in str(error)
            refused.append(value)
    assert refused == ([11, 15, 16, 17] if tag == "matrix_coefficients" else [])


@pytest.mark.parametrize(("transfer", "white"), [("arib-std-b67", 0.75), ("smpte2084", 0.58)])
def test_diffuse_white_of_hdr_is_white_and_highlights_are_brighter(transfer, white, tmp_path):
    """ITU-R BT.2408 gives these signal levels for diffuse white."""
    info = video.probe(film(tmp_path / "a.mp4", FILMED))
    frames = [np.full((4, 4, 3), 65535 * level, np.uint16) for level in (white, white + 0.1)]
    paper, lamp = display.shown(frames, replace(info, transfer=transfer, primaries="bt2020"))
    assert 235 <= paper.min() <= paper.max() < lamp.min() - 5


def test_an_overstated_length_of_the_packets_is_no_damage(tmp_path):
    path = film(tmp_path / "a.mp4", FILMED, "-movflags", "+faststart")
    data = bytearray(path.read_bytes())
    data[data.index(b"mdat") - 3] += 1
    path.write_bytes(data)
    assert len(frames_of(path)) == len(FILMED)


def test_a_date_out_of_range_is_ignored(tmp_path):
    path = film(tmp_path / "a.nut", FILMED, "-metadata", "creation_time=0001-01-01T00:00:00+01:00")
    assert "creation_time" not in dict(video.probe(path).extras.tags)


def test_a_bare_stream_is_a_clip_unless_it_has_a_copy(tmp_path):
    for name in "a.h264", "b.h264", "b.mp4":
        film(tmp_path / name, FILMED)
    clips = media.open_source(tmp_path)
    assert {name: clip.path.name for name, clip in clips.items()} == {"a": "a.h264", "b": "b.mp4"}
    assert psnr(FILMED, np.stack(list(clips["a"].frames()))) > 30


@pytest.mark.slow
@pytest.mark.parametrize("year", [1965, 1970, 2045])
def test_a_date_that_mp4_cannot_hold_is_left_out_there_and_kept_in_matroska(tmp_path, year):
    date = f"{year}-01-01T00:00:00.000000Z"
    source = film(tmp_path / "a.mkv", FILMED, "-metadata", f"creation_time={date}")
    for name, expected in ("out.mp4", None), ("out.mkv", date):
        films.remade(source, tmp_path / name)
        assert dict(video.probe(tmp_path / name).extras.tags).get("creation_time") == expected
