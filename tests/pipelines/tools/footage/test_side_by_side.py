"""A preview shows what a player would show, from a part that is worth looking at."""

import numpy as np
import pytest
from PIL import Image

from pipelines import api
from pipelines.clips import video
from pipelines.tools.footage.side_by_side import open_sample, restore_excerpt
from tests.support import films
from tests.support.front_door import moving, put


def previewed(folder, filters):
    source = folder / "in.mkv"
    colour = "color=0x903020:s=64x48:r=10:d=0.2,format=rgb24"
    films.run("-f", "lavfi", "-i", colour, "-vf", filters, "-c:v", "ffv1", source)
    preview = restore_excerpt(open_sample(source), {"": api.load(method="bicubic")}, 1.5, folder)
    return preview, np.asarray(Image.open(folder / "0" / "0.jpg"))


def test_pixels_are_square(tmp_path):
    preview, image = previewed(tmp_path, "setdar=16/9")
    assert preview.size == image.shape[:2] == (72, 128)


@pytest.mark.parametrize("transfer", ["smpte2084", "arib-std-b67", "bt709"])
def test_hdr_and_a_wide_gamut_keep_their_colours(tmp_path, transfer):
    preview, image = previewed(
        tmp_path,
        "setparams=color_trc=bt709:color_primaries=bt709,"
        f"zscale=t={transfer}:p=bt2020:m=bt2020nc:r=tv:npl=203,format=yuv420p10le",
    )
    assert image[36, 48].tolist() == pytest.approx([0x90, 0x30, 0x20], abs=6)
    assert ("tone-mapped" in preview.about) == (transfer != "bt709")


def test_the_sample_skips_black_frames_and_titles(tmp_path):
    title = np.zeros((16, 32, 3), np.uint8)
    title[6:10, 8:24:2] = 255
    frames = [*[0 * title] * 30, *[title] * 40, *moving(60, 16, 32)]
    video.encode(frames, tmp_path / "in.mp4", 25)
    for source in tmp_path / "in.mp4", put(tmp_path / "in", frames):
        sample = open_sample(source)
        assert (sample.first, sample.part.count) == (70, 60)
