"""Excerpts of videos as phones and cameras save them equal the frames that were filmed."""

import numpy as np
import pytest
from PIL import Image
from skimage.metrics import peak_signal_noise_ratio as psnr

from benchmarks.excerpts import choose
from pipelines.clips.corpora.source_clips import SourceClip, Video
from pipelines.clips.excerpts import bars, reading
from pipelines.clips.places import Folder
from pipelines.params import Excerpts
from tests.support import films
from tests.support.shots import film, shot

LOSSLESS = ("-c:v", "libx264", "-qp", 0, "-pix_fmt", "yuv444p")
FILMED = shot(1, 60)


def excerpt(path, **size):
    """The frames and attributes of a video's one excerpt of 8 frames, from its middle."""
    settings = Excerpts(frames=8, per_video=1, **size)
    (chosen,) = choose([path], settings)
    whole = SourceClip(path.stem, "train", path.name, None, Video(Folder(path.parent), path.name))
    clip = reading.source_clip(whole, chosen.excerpts[0], settings, "test")
    *batches, about = reading.ExcerptReader()(clip)
    frames = np.stack([frame["rgb"] for batch in batches for frame in batch])
    assert frames.shape == (8, about.height, about.width, 3) and frames.dtype == np.uint8
    return frames, about


def filmed(about):
    return FILMED[about.parameters["frame"] :][:8]


@pytest.mark.parametrize("name", ["a.mp4", "a.ts", "a.avi"])
def test_the_manifest_has_the_file_and_the_time(name, tmp_path):
    frames, about = excerpt(film(tmp_path / name, FILMED, *LOSSLESS))
    assert psnr(filmed(about), frames) > 45 and about.parameters["conversions"] == []
    assert (about.source, about.fps, about.split) == (name, 24, "test")
    assert about.parameters["seconds"] == pytest.approx(about.parameters["frame"] / 24, abs=2e-3)


def test_frames_are_downscaled_and_cropped(tmp_path):
    frames, about = excerpt(film(tmp_path / "a.mp4", FILMED, *LOSSLESS), height=48, width=40)
    halved = filmed(about).reshape(8, 48, 2, 64, 2, 3).mean((2, 4))
    assert psnr(halved[:, :, 12:52], frames.astype(float), data_range=255) > 36
    assert about.parameters["conversions"] == ["downscaled to 64x48", "cropped to a width of 40"]


def test_ten_bits_are_rounded(tmp_path):
    frames, about = excerpt(film(tmp_path / "a.mov", FILMED, *LOSSLESS[:-1], "yuv444p10le"))
    assert psnr(filmed(about), frames) > 45
    assert about.parameters["conversions"] == ["10 bits rounded to 8"]


@pytest.mark.parametrize(("transfer", "name"), [("smpte2084", "PQ"), ("arib-std-b67", "HLG")])
def test_hdr_is_tone_mapped(transfer, name, tmp_path):
    to_hdr = "format=gbrpf32le,setparams=color_trc=bt709:color_primaries=bt709,zscale=npl=203:"
    to_hdr += f"transfer={transfer}:primaries=bt2020:matrix=bt2020nc:range=tv,format=yuv444p10le"
    frames, about = excerpt(film(tmp_path / "a.mp4", FILMED, "-vf", to_hdr, *LOSSLESS[:-2]))
    # The tone curve changes only highlights.
    is_dark = filmed(about).max(-1) < 140
    assert np.abs(frames.astype(float) - filmed(about))[is_dark].mean() < 2
    assert about.parameters["conversions"][0] == f"HDR ({name}) tone-mapped to BT.709"


def test_a_rotated_video_is_turned_upright(tmp_path):
    film(tmp_path / "stored.mp4", FILMED, *LOSSLESS)
    films.run(
        "-display_rotation", 90, "-i", tmp_path / "stored.mp4", "-c", "copy", tmp_path / "a.mp4"
    )
    frames, about = excerpt(tmp_path / "a.mp4")
    assert psnr(np.rot90(filmed(about), axes=(1, 2)), frames) > 45
    assert about.parameters["conversions"] == ["turned upright"]


def test_a_variable_rate_keeps_every_frame_and_its_time(tmp_path):
    uneven = ("-vf", "settb=1/1000,setpts='N*40+mod(N,2)*10'", "-fps_mode", "passthrough")
    path = film(tmp_path / "a.mkv", FILMED, *uneven, "-enc_time_base", "1/1000", *LOSSLESS)
    frames, about = excerpt(path)
    numbers = about.parameters["frame"] + np.arange(8)
    times = numbers * 0.04 + numbers % 2 * 0.01
    assert psnr(filmed(about), frames) > 45
    assert about.parameters["timestamps"] == pytest.approx(times - times[0])
    assert about.parameters["seconds"] == pytest.approx(times[0])


def test_wide_pixels_become_square(tmp_path):
    frames, about = excerpt(film(tmp_path / "a.mp4", FILMED, "-vf", "setsar=4/3", *LOSSLESS))
    assert frames.shape[1:3] == (72, 128) and "made square" in about.parameters["conversions"][0]


@pytest.mark.parametrize("order", ["tff", "bff"])
def test_interlacing_is_undone_without_a_tag(order, tmp_path):
    fields = shot(1, 240)[::3]
    woven = fields[0::2].copy()
    later = slice(1 if order == "tff" else 0, None, 2)
    woven[:, later] = fields[1::2, later]
    frames, about = excerpt(film(tmp_path / "a.mp4", woven, *LOSSLESS))
    own = slice(about.parameters["frame"], about.parameters["frame"] + 8)
    assert psnr(fields[0::2][own], frames) > psnr(fields[0::2][own], woven[own]) + 5
    assert about.parameters["conversions"][0].startswith("deinterlaced")


def test_telecine_gives_the_frames_of_the_film(tmp_path):
    original = shot(1, 120)[::2]
    frames, about = excerpt(film(tmp_path / "a.mp4", original, "-vf", "telecine", *LOSSLESS))
    errors = np.abs(frames[:, None].astype(int) - original).mean((2, 3, 4))
    assert (np.diff(errors.argmin(1)) == 1).all() and np.median(errors.min(1)) < 1
    assert about.fps == 24


@pytest.mark.parametrize("padding", [((16, 16), (0, 0)), ((0, 0), (60, 60)), ((8, 24), (20, 20))])
def test_black_bars_are_cropped(padding, tmp_path):
    frames, about = excerpt(film(tmp_path / "a.mp4", np.pad(FILMED, [(0, 0), *padding, (0, 0)])))
    assert frames.max(-1).min() > 20 and 88 <= about.height <= 96 and 120 <= about.width <= 128
    assert about.parameters["conversions"][0].startswith("black bars cropped")


def test_a_subtitle_in_a_bar_is_cropped_with_it():
    frame = np.pad(
        np.asarray(Image.fromarray(FILMED[0]).resize((256, 192))), [(40, 40), (0, 0), (0, 0)]
    )
    frame[245:260, 60:200:3] = 255
    (lines,) = bars.of_shots([bars.margins(frame[..., 1])[None]])
    assert bars.inside(lines, frame.shape[:2]) == (44, 0, 184, 256)
