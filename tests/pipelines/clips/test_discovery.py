"""Folders as they lie on disk: the same clips are found by all commands and by ingest, and the rest
is named.
"""

from __future__ import annotations

import json
import random
import re
from pathlib import Path

import numpy as np
import pytest
from PIL import Image

from pipelines import params
from pipelines.clips import video
from pipelines.clips.media import Reading, open_source
from pipelines.clips.readers import list_clips, open_clip
from pipelines.clips.video.images import encode_png
from pipelines.support.errors import VSRError
from tests.support.front_door import Vsr, error, film, moving, pngs, put, run_ffmpeg, tree

Clips = dict[str, list[np.ndarray]]


def opened(path: Path, reading: Reading = Reading()) -> Clips:  # noqa: B008
    return {name: list(clip.frames()) for name, clip in open_source(path, reading=reading).items()}


def ingested(path: Path, kind: str = "frames", **more: object) -> Clips:
    corpus = params.Footage.model_validate(
        {"kind": kind, "source": str(path), "split": "test", **more}
    )
    found = {}
    for clip in list_clips(corpus, Path("/")):
        with open_clip(clip) as reader:
            found[clip.name] = [frame["rgb"] for frame in reader.frames]
    return found


def same(found: Clips, expected: Clips) -> bool:
    return found.keys() == expected.keys() and all(
        np.array_equal(found[name], expected[name]) for name in expected
    )


def tiny(seed: int, count: int = 3) -> list[np.ndarray]:
    return moving(count, 8, 12, seed)


NAMES = [
    "{}.png",
    "{:08d}.png",
    "im{}.PNG",
    "{:04d}_x4.png",
    "take2_{}_BasicVSR.bmp",
    "Frame ({}).tif",
    "x264 {:03d} v2.png",
]
LITTER = [
    ".DS_Store",
    "._0.png",
    "Thumbs.db",
    "desktop.ini",
    "__MACOSX/a/1.png",
    "@eaDir/1.png/thumb.jpg",
    "1.png:Zone.Identifier",
]
STRAY = ["notes.txt", "meta_info.txt", "cover.jpg", "preview_1080p.jpg", "logs/train.log"]


@pytest.mark.parametrize("seed", range(60))
def test_nesting_naming_and_stray_files_do_not_change_the_clips(
    tmp_path: Path, caplog: pytest.LogCaptureFixture, seed: int
) -> None:
    draw, root = random.Random(seed), tmp_path / "data"
    layout = draw.choice(["{}", "{}", "GT/{}", "{}/truth"])
    expected: Clips = {}
    doubled = None
    for index in range(draw.randint(1, 3)):
        name = "/".join(
            [*draw.choices(["00001", "day 2", "é"], k=draw.randint(0, 3)), f"clip{index}"]
        )
        expected[name] = tiny(10 * seed + index, draw.randint(4, 6))
        folder = root / layout.format(name)
        folder.parent.mkdir(parents=True, exist_ok=True)
        real = tmp_path / f"elsewhere{index}" if draw.random() < 0.3 else folder
        real.mkdir()
        if real != folder:
            folder.symlink_to(real)
        pattern, first = draw.choice(NAMES), draw.choice([0, 1, 8, 98])
        series = [pattern, f"other_{pattern}"] if draw.random() < 0.1 else [pattern]
        doubled = doubled or (folder if len(series) > 1 else None)
        for form in series:
            for number, frame in enumerate(expected[name], first):
                Image.fromarray(frame).save(real / form.format(number))
        if layout != "{}":
            put(
                root / layout.replace("GT", "BIx4").replace("truth", "blur4").format(name),
                tiny(999, 2),
            )
    folders = sorted({root, *(root / layout.format(name) for name in expected)})
    strays = [draw.choice(folders) / name for name in draw.sample(STRAY, 2)]
    for file in [*strays, *(draw.choice(folders) / name for name in draw.sample(LITTER, 3))]:
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text("x")
    if doubled:
        for read in (lambda: opened(root, Reading(side="hr")), lambda: ingested(root)):
            with pytest.raises(
                VSRError, match="has two series of frames with the same numbers, such as .*other_"
            ):
                read()
        return
    assert same(opened(root, Reading(side="hr")), expected)
    assert same(
        ingested(root), {name.replace("/", "_"): frames for name, frames in expected.items()}
    )
    assert all(file.name.replace("train.log", "logs") in caplog.text for file in strays)
    assert not re.search("MACOSX|Thumbs|remove|delete", caplog.text.replace(str(tmp_path), ""))


def test_each_command_takes_its_side_of_a_dataset(
    vsr: Vsr, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    for index, name in enumerate(("00001/0266", "00002/0004")):
        put(tmp_path / "set/GT" / name, moving(2, seed=index))
    assert vsr("degrade", tmp_path / "set", tmp_path / "lq", "--recipe", "bi_x4").code == 0
    (tmp_path / "lq").rename(tmp_path / "set/LQ")
    assert vsr("restore", tmp_path / "set", tmp_path / "sr", "--method", "bicubic").code == 0
    assert "left out beside the LR frames: GT." in caplog.text and ".json" not in caplog.text
    assert [frame.shape for frame in pngs(tmp_path / "sr/00002/0004")] == [(48, 64, 3)] * 2
    scores = json.loads(vsr("score", tmp_path / "sr", tmp_path / "set", "--json").out)
    assert list(scores["clips"]) == ["00001/0266", "00002/0004"] and 25 < scores["psnr"] < 45


def test_layouts_of_earlier_releases_read_the_same(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    put(tmp_path / "frames/gt", tiny(0))
    put(tmp_path / "frames/lr", tiny(1))
    put(tmp_path / "frames/lr/thumbnails", tiny(2))
    assert (
        same(ingested(tmp_path / "frames"), {"gt": tiny(0), "lr": tiny(1)})
        and "lr/thumbnails" in caplog.text
    )
    film(tmp_path / "videos/old/a.mp4", 2)
    assert list(ingested(tmp_path / "videos", "videos")) == ["old_a"]
    film(tmp_path / "videos/b.mp4", 2)
    assert list(ingested(tmp_path / "videos", "videos")) == ["b"] and "frames: old." in caplog.text


def test_links_that_lead_back_or_nowhere(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    put(tmp_path / "data/a/clip", tiny(0))
    put(tmp_path / "outside", tiny(1))
    for name, target in (
        ("a/again", "data"),
        ("up", "."),
        ("gone", "nothing"),
        ("itself", "data/itself"),
    ):
        (tmp_path / "data" / name).symlink_to(tmp_path / target)
    assert same(opened(tmp_path / "data"), {"a/clip": tiny(0)})
    assert (
        "lead nowhere are left out: gone, itself." in caplog.text
        and "already are left out: a/again, up." in caplog.text
    )


def test_gaps_are_found_wherever_the_number_stands(tmp_path: Path) -> None:
    for number in (1, 2, 4):
        Image.fromarray(tiny(0)[0]).save(tmp_path / f"{number:04d}_x4.png")
    with pytest.raises(VSRError, match=r"lacks frame 3, after 0002_x4\.png"):
        open_source(tmp_path)


def test_a_clip_is_left_out_by_name(vsr: Vsr, tmp_path: Path) -> None:
    for name in ("a/one", "a/two", "b"):
        put(tmp_path / "in" / name, tiny(0, 4))
    (tmp_path / "in/a/two/002.png").unlink()
    for name in ("a_two", "a/two", "*two"):
        assert list(ingested(tmp_path / "in", exclude=[name])) == ["a_one", "b"]
    with pytest.raises(VSRError, match="unknown clip to exclude .*'a_tow': did you mean 'a_two'"):
        ingested(tmp_path / "in", exclude=["a_tow"])
    words = "restore", tmp_path / "in", tmp_path / "out", "--method", "bicubic"
    failed = vsr(*words[:2], tmp_path / "others", *words[3:])
    assert (
        failed.code == 1
        and "or exclude what does not belong" in failed.err
        and (tmp_path / "others/b").is_dir()
    )
    assert vsr(*words, "--exclude", "a/two").code == 0
    assert {path for path in tree(tmp_path / "out") if "." not in path} == {"a", "a/one", "b"}


def test_frames_beside_their_video(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    film(put(tmp_path / "clip", tiny(0)) / "preview.mp4", 2)
    assert same(opened(tmp_path / "clip"), {"clip": tiny(0)}) and "preview.mp4" in caplog.text


@pytest.mark.parametrize("key", ["{}/{:08d}", "{}_{:08d}"])
def test_lmdb(vsr: Vsr, tmp_path: Path, key: str) -> None:
    lmdb = pytest.importorskip("lmdb")
    clips, path = {"000": tiny(0), "011": tiny(1)}, tmp_path / "train_sharp_with_val.lmdb"
    with lmdb.open(str(path)) as database, database.begin(write=True) as transaction:
        for name, frames in clips.items():
            for index, frame in enumerate(frames):
                transaction.put(key.format(name, index).encode(), encode_png(frame))
    assert (
        same(opened(path), clips) and same(opened(tmp_path), clips) and same(ingested(path), clips)
    )
    assert vsr("restore", path, tmp_path / "out", "--method", "bicubic", "--scale", 1).code == 0
    assert same(opened(tmp_path / "out"), clips)
    (tmp_path / "cut.lmdb").mkdir()
    (tmp_path / "cut.lmdb/data.mdb").write_bytes((path / "data.mdb").read_bytes()[:-4096])
    with pytest.raises(VSRError, match="data.mdb is cut short"):
        open_source(tmp_path / "cut.lmdb")


@pytest.mark.parametrize(
    ("name", "size", "pixels", "fps"),
    [
        ("BasketballPass_48x32_50.yuv", "48x32", "yuv420p", 50),
        ("Counted_48x32_3.yuv", "48x32", "yuv420p", 25),  # it has three frames
        ("Stated_48x32_3fps.yuv", "48x32", "yuv420p", 3),
        ("Fast_48x32_100.yuv", "48x32", "yuv420p", 100),
        ("akiyo_qcif.yuv", "176x144", "yuv420p", 25),
        ("Beauty_48x32_120fps_422_10bit_YUV.YUV", "48x32", "yuv422p10le", 120),
        ("camera-48x32-nv12.yuv", "48x32", "nv12", 25),
    ],
)
def test_raw_video_by_its_name(tmp_path: Path, name: str, size: str, pixels: str, fps: int) -> None:
    coded, raw = film(tmp_path / "coded.mp4", 3, size), tmp_path / "in" / name
    raw.parent.mkdir()
    run_ffmpeg("-i", coded, "-pix_fmt", pixels, "-f", "rawvideo", raw)
    (clip,) = open_source(raw.parent, reading=Reading(deep=True)).values()
    frames = np.array(list(clip.frames())) / (257 if clip.deep else 1)
    assert (clip.count, clip.fps) == (3, fps) and np.abs(frames - opened(coded)["coded"]).mean() < (
        3 if clip.deep else 1e-9
    )


def test_raw_video_by_an_option(vsr: Vsr, tmp_path: Path) -> None:
    run_ffmpeg("-i", film(tmp_path / "coded.mp4", 3), "-f", "rawvideo", tmp_path / "a.yuv")
    words = "restore", tmp_path / "a.yuv", tmp_path / "out.mp4", "--method", "bicubic"
    assert "its name does not state its size" in error(vsr(*words))
    assert "does not hold whole frames of 50x32:yuv420p@25" in error(vsr(*words, "--raw", "50x32"))
    assert "--raw applies only to streams and .yuv" in error(
        vsr("restore", tmp_path / "coded.mp4", *words[2:], "--raw", "48x32")
    )
    assert vsr(*words, "--raw", "48x32:yuv420p@30").code == 0
    info = video.probe(tmp_path / "out.mp4")
    assert (info.width, info.frames, info.fps) == (192, 3, 30)
