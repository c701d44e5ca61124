"""`vsr restore` keeps or names what an image holds, and gets through a folder with a broken or a
new clip.
"""

from __future__ import annotations

import shutil

import numpy as np
import pytest
from PIL import Image, ImageCms, PngImagePlugin

from pipelines.clips.video.transparency import visible_colours
from tests.support.front_door import error, film, moving, nonsense

PROFILE = ImageCms.ImageCmsProfile(ImageCms.createProfile("sRGB")).tobytes()
BICUBIC = ("--method", "bicubic")


@pytest.mark.parametrize("name", ["out.png", "out.jpg", "out.webp", "frames", "out.tif"])
def test_a_colour_profile_is_kept_or_its_loss_announced(vsr, tmp_path, name):
    Image.fromarray(moving(1, 8, 8)[0]).save(tmp_path / "in.png", icc_profile=PROFILE)
    done = vsr("restore", tmp_path / "in.png", tmp_path / name, *BICUBIC)
    with Image.open(tmp_path / name / "in.png" if name == "frames" else tmp_path / name) as image:
        assert image.info.get("icc_profile") == (None if name == "out.tif" else PROFILE)
    assert ("not kept: its ICC profile" in done.err) == (name == "out.tif")


def test_other_metadata_is_named(vsr, tmp_path):
    first, second = map(Image.fromarray, moving(2, 8, 8))
    text, exif = PngImagePlugin.PngInfo(), Image.Exif()
    text.add_text("Author", "someone")
    exif[0x010F] = "a camera"
    first.save(
        tmp_path / "in.png",
        pnginfo=text,
        exif=exif,
        dpi=(300, 300),
        save_all=True,
        append_images=[second],
    )
    said = vsr("restore", tmp_path / "in.png", tmp_path / "out.png", *BICUBIC).err
    assert (
        "not kept: its Exif data, text, resolution in dpi, further pages or animation frames."
        in said
    )
    first.save(tmp_path / "plain.tif")
    assert (
        "not kept"
        not in vsr("restore", tmp_path / "plain.tif", tmp_path / "plain.png", *BICUBIC).err
    )


def test_the_colour_under_transparency_leaves_no_outline(vsr, tmp_path):
    image = np.zeros((12, 12, 4), np.uint8)
    image[3:9, 3:9] = (240, 200, 40, 255)
    Image.fromarray(image).save(tmp_path / "in.png")
    assert vsr("restore", tmp_path / "in.png", tmp_path / "out.png", "--alpha", *BICUBIC).code == 0
    restored = np.asarray(Image.open(tmp_path / "out.png"))
    assert (restored[restored[..., 3] > 0, :3] == (240, 200, 40)).all()
    random = np.random.default_rng(0).integers(0, 4, (9, 7, 4), np.uint8)
    assert np.array_equal(
        visible_colours(random)[random[..., 3] > 0], random[random[..., 3] > 0, :3]
    )


def test_a_broken_clip_stops_no_other_and_a_grown_folder_is_continued(vsr, tmp_path):
    source, out = tmp_path / "in", tmp_path / "out"
    film(source / "a.mp4", 2, "16x16")
    nonsense(source / "b.mp4")
    done = vsr("restore", source, out, *BICUBIC)
    assert done.code == 1 and "1 of 2 clips failed" in done.err and "b.mp4" in done.err
    written = (out / "a.mp4").stat().st_mtime_ns
    for name in ("b.mp4", "c.mp4"):  # repaired, and added to a finished folder
        shutil.copyfile(source / "a.mp4", source / name)
        done = vsr("restore", source, out, *BICUBIC)
        assert done.code == 0 and "clips are already in" in done.err and (out / name).is_file()
    assert (out / "a.mp4").stat().st_mtime_ns == written
    assert "already exists" in error(vsr("restore", source, out, *BICUBIC))
    shutil.copyfile(source / "a.mp4", source / "d.mp4")
    other = vsr("restore", source, out, "--method", "bicubic", "--scale", "3")
    assert "repeat the weights and options" in error(other) and not (out / "d.mp4").exists()
