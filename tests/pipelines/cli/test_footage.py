"""The output of `vsr degrade`, `vsr restore` and `vsr export`."""

from __future__ import annotations

import json
import os
import re
import shutil
from fractions import Fraction
from pathlib import Path

import cv2
import numpy as np
import OpenEXR
import pytest
from PIL import Image

from pipelines.clips import media, video
from pipelines.clips.video.images import read_picture, write_png
from tests.support.front_door import (
    NTSC,
    Vsr,
    cut,
    error,
    film,
    moving,
    nonsense,
    pngs,
    put,
    resized,
    run_ffmpeg,
    stored,
    tree,
)

# ---------------------------------------------------------------- videos


def pcm(path: Path) -> bytes:
    """The audio track, decoded."""
    return run_ffmpeg("-i", path, "-map", "0:a", "-f", "s16le", "pipe:").stdout


@pytest.mark.slow
@pytest.mark.parametrize("sound", [True, False])
def test_a_video_comes_back_playable(vsr: Vsr, tmp_path: Path, sound: bool) -> None:
    source, target = film(tmp_path / "in.mp4", 24, sound=sound), tmp_path / "new/out.mp4"
    done = vsr("restore", source, target, "--method", "bicubic")
    assert (done.code, done.out) == (0, "") and tree(tmp_path / "new") == {"out.mp4"}
    assert (
        run_ffmpeg("-i", target, "-f", "null", "-").stderr == b""
    )  # a player's decoder has nothing to say
    info = video.probe(target)
    assert (info.width, info.height, info.frames, info.fps, info.variable) == (
        192,
        128,
        24,
        NTSC,
        False,
    )
    assert info.has_audio == sound
    if sound:
        assert pcm(target) == pcm(source) and len(pcm(source)) > 44100
    for ours, low in zip(video.decode(target), video.decode(source), strict=True):
        assert np.abs(ours.astype(int) - resized(low, 4)).mean() < 3  # CRF 12 and halved chroma


def test_a_folder_of_videos_and_frames(vsr: Vsr, tmp_path: Path) -> None:
    film(tmp_path / "in/a.mp4", 5, sound=True)
    film(tmp_path / "in/b.mkv", 6, size="32x32", rate=Fraction(25))
    put(tmp_path / "in/c", moving(2, 24, 20))
    done = vsr("restore", tmp_path / "in", tmp_path / "out", "--method", "bicubic", "--scale", 2)
    assert done.code == 0
    assert tree(tmp_path / "out") == {".restored", "a.mp4", "b.mkv", "c", "c/000.png", "c/001.png"}
    a, b = video.probe(tmp_path / "out/a.mp4"), video.probe(tmp_path / "out/b.mkv")
    assert (a.width, a.height, a.frames, a.fps, a.has_audio) == (96, 64, 5, NTSC, True)
    assert (b.width, b.height, b.frames, b.fps, b.has_audio) == (64, 64, 6, 25, False)
    assert pngs(tmp_path / "out/c")[0].shape == (48, 40, 3)


def test_degraded_videos_become_frames_or_a_named_video(vsr: Vsr, tmp_path: Path) -> None:
    source = film(tmp_path / "in.mp4", 7, size="96x64")
    for recipe in ("bi_x4", "crf25_x4"):
        assert vsr("degrade", source, tmp_path / recipe, "--recipe", recipe).code == 0
        assert [frame.shape for frame in pngs(tmp_path / recipe)] == [(16, 24, 3)] * 7
    exact = [resized(frame, 1 / 4) for frame in video.decode(source)]
    assert all((a == b).all() for a, b in zip(pngs(tmp_path / "bi_x4"), exact, strict=True))
    coded = [
        np.abs(a.astype(int) - b).mean()
        for a, b in zip(pngs(tmp_path / "crf25_x4"), exact, strict=True)
    ]
    assert 0.2 < np.mean(coded) < 20
    assert vsr("degrade", source, tmp_path / "lr.mp4", "--recipe", "bi_x4").code == 0
    info = video.probe(tmp_path / "lr.mp4")
    assert (info.width, info.height, info.frames, info.fps) == (24, 16, 7, NTSC)


def test_odd_sizes(vsr: Vsr, tmp_path: Path) -> None:
    put(tmp_path / "odd", moving(2, 13, 11))
    before = tree(tmp_path)
    told = error(
        vsr(
            "restore",
            tmp_path / "odd",
            tmp_path / "out.mp4",
            "--method",
            "bicubic",
            "--size",
            "39x33",
        )
    )
    assert (
        "33x39, both sides must be even: write a .mkv with --codec ffv1 (`vsr restore`) or, from frames, a folder of PNG frames"
        in told
    )
    assert tree(tmp_path) == before
    assert (
        vsr("restore", tmp_path / "odd", tmp_path / "out", "--method", "bicubic", "--scale", 3).code
        == 0
    )
    assert pngs(tmp_path / "out")[1].shape == (39, 33, 3)


# ---------------------------------------------------------------- more than 8 bits, and transparency


def linear(frame: np.ndarray) -> np.ndarray:
    """sRGB levels as linear light (IEC 61966-2-1), float32."""
    value = frame / 255
    return np.where(value <= 0.04045, value / 12.92, ((value + 0.055) / 1.055) ** 2.4).astype(
        np.float32
    )


def write_exr(path: Path, frame: np.ndarray, layer: str = "") -> None:
    """(H, W, 3) or (H, W, 4) float32 as an EXR file by OpenEXR."""
    channels = {
        f"{layer}{name}": np.ascontiguousarray(frame[..., index])
        for index, name in enumerate("RGBA"[: frame.shape[2]])
    }
    header = {
        "compression": OpenEXR.ZIP_COMPRESSION,
        "type": OpenEXR.scanlineimage,
        "manifest": "x" * 100_000,
    }  # as Cryptomatte's
    OpenEXR.File(header, channels).write(str(path))


@pytest.mark.parametrize("layer", ["", "ViewLayer.Combined."])
def test_exr_frames_are_restored_with_16_bits(vsr: Vsr, tmp_path: Path, layer: str) -> None:
    frames = moving(3)
    (tmp_path / "render").mkdir()
    for index, frame in enumerate(frames):
        write_exr(tmp_path / f"render/{index:03d}.exr", linear(frame), layer)
        assert (read_picture(tmp_path / f"render/{index:03d}.exr") == frame).all()
    assert (
        vsr(
            "restore", tmp_path / "render", tmp_path / "out", "--method", "bicubic", "--scale", 1
        ).code
        == 0
    )
    restored = [
        cv2.imread(str(path), cv2.IMREAD_UNCHANGED)[..., ::-1]
        for path in sorted((tmp_path / "out").iterdir())
    ]
    assert [frame.dtype for frame in restored] == [np.uint16] * 3
    assert all(
        np.abs(ours / 257 - frame).max() < 0.01
        for ours, frame in zip(restored, frames, strict=True)
    )
    assert (
        vsr("restore", tmp_path / "render", tmp_path / "out.mp4", "--method", "bicubic").code == 0
    )
    assert video.probe(tmp_path / "out.mp4").depth == 10


def test_16_bit_pictures_keep_their_depth(vsr: Vsr, tmp_path: Path) -> None:
    frame = np.random.default_rng(0).integers(0, 2**16, (16, 20, 3), np.uint16)
    for suffix in ("png", "tif"):
        (tmp_path / suffix).mkdir()
        cv2.imwrite(str(tmp_path / suffix / f"0.{suffix}"), frame)
        assert (
            vsr(
                "restore",
                tmp_path / suffix,
                tmp_path / f"{suffix}-out",
                "--method",
                "bicubic",
                "--scale",
                1,
            ).code
            == 0
        )
        restored = cv2.imread(str(tmp_path / f"{suffix}-out/0.png"), cv2.IMREAD_UNCHANGED)
        assert restored.dtype == np.uint16 and np.abs(restored.astype(int) - frame).max() <= 1
    assert "has 16 bits per channel" in error(
        vsr("degrade", tmp_path / "png", tmp_path / "lr", "--recipe", "bi_x4")
    )
    cv2.imwrite(str(tmp_path / "png/1.png"), frame)
    cv2.imwrite(str(tmp_path / "png/0.png"), (frame // 257).astype(np.uint8))
    assert (
        vsr(
            "restore", tmp_path / "png", tmp_path / "mixed", "--method", "bicubic", "--scale", 1
        ).code
        == 0
    )
    mixed = [
        cv2.imread(str(tmp_path / f"mixed/{index}.png"), cv2.IMREAD_UNCHANGED).astype(int)
        for index in range(2)
    ]
    assert np.abs(mixed[0] - frame // 257 * 257).max() <= 1 and np.abs(mixed[1] - frame).max() <= 1


def transparent(count: int) -> list[np.ndarray]:
    """(H, W, 4) uint8: frames that fade from left to right."""
    fade = np.tile(np.linspace(0, 255, 64).astype(np.uint8), (48, 1))
    return [np.dstack([frame, fade]) for frame in moving(count)]


def test_transparency_is_restored_dropped_or_refused(vsr: Vsr, tmp_path: Path) -> None:
    source = put(tmp_path / "sprite", transparent(2))
    assert "has transparency" in error(
        vsr("restore", source, tmp_path / "out", "--method", "bicubic")
    )
    for option, channels in (("--alpha", 4), ("--no-alpha", 3)):
        assert (
            vsr(
                "restore", source, tmp_path / option, "--method", "bicubic", "--scale", 2, option
            ).code
            == 0
        )
        for path, frame in zip(sorted((tmp_path / option).iterdir()), transparent(2), strict=True):
            restored = np.asarray(Image.open(path))
            assert restored.shape == (96, 128, channels)
            grey = np.repeat(frame[..., 3:], 3, 2)
            if (
                option == "--alpha"
            ):  # the first column is invisible, and takes the colours of the second
                frame[:, 0, :3] = frame[:, 1, :3]
            expected = np.dstack([resized(frame[..., :3], 2), resized(grey, 2)[..., 0]])[
                ..., :channels
            ]
            assert np.abs(restored.astype(int) - expected).max() <= 1
    opaque = put(tmp_path / "opaque", moving(2))
    assert vsr("restore", opaque, tmp_path / "same", "--method", "bicubic", "--alpha").code == 0
    assert Image.open(tmp_path / "same/000.png").mode == "RGB"


@pytest.mark.slow
@pytest.mark.parametrize(("name", "codec"), [("out.mkv", "ffv1"), ("out.mov", "prores")])
def test_transparent_videos(vsr: Vsr, tmp_path: Path, name: str, codec: str) -> None:
    put(tmp_path / "frames", transparent(5))
    source = tmp_path / "overlay.webm"
    run_ffmpeg(
        "-framerate",
        24,
        "-i",
        tmp_path / "frames/%03d.png",
        "-c:v",
        "libvpx-vp9",
        "-pix_fmt",
        "yuva420p",
        "-crf",
        4,
        source,
    )
    told = error(vsr("restore", source, tmp_path / "out.mp4", "--method", "bicubic", "--alpha"))
    assert "out.mp4 would lose its transparency in H.264: give --codec prores" in told
    done = vsr(
        "restore", source, tmp_path / name, "--method", "bicubic", "--alpha", "--codec", codec
    )
    assert done.code == 0, done
    info = video.probe(tmp_path / name)
    assert (info.frames, info.alpha, info.width) == (5, True, 256)
    for frame in video.decode(tmp_path / name, info, deep=True, alpha="keep"):
        alpha = frame[..., 3] / np.iinfo(frame.dtype).max * 255
        assert np.abs(alpha - resized(transparent(1)[0][..., 1:], 4)[..., 2]).mean() < 3


# ---------------------------------------------------------------- places to write to


@pytest.mark.slow
def test_existing_files_are_not_overwritten(
    vsr: Vsr, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    frames, source = put(Path("frames"), moving(2)), film(Path("film.mp4"), 3)
    put(Path("there"), moving(1))
    nonsense(Path("there.mp4"))
    (Path("busy") / "film.mp4").mkdir(parents=True)
    (Path("busy") / "film.mp4/mine").write_text("mine")
    before = {path: path.read_bytes() for path in tmp_path.rglob("*") if path.is_file()}
    for target, told in (
        ("there", "there already exists: choose another name"),
        ("there.mp4", "there.mp4 already exists"),
        ("frames", "frames already exists"),
        ("out.png", "names one image"),
        (".", "give the name of a new folder or video"),
        ("..", "give the name of a new folder or video"),
    ):
        assert told in error(vsr("degrade", frames, target, "--recipe", "bi_x4"))
        assert told in error(vsr("restore", frames, target, "--method", "bicubic"))
    for target in ("there.mp4", "film.mp4", "busy"):
        assert "already exists" in error(vsr("restore", source, target, "--method", "bicubic"))
    assert "out.webm cannot be written: name it" in error(
        vsr("restore", source, "out.webm", "--method", "bicubic")
    )
    put(Path("many/a"), moving(1))
    assert "names one video but the source is a folder" in error(
        vsr("restore", "many", "all.mp4", "--method", "bicubic")
    )
    shutil.rmtree("many")
    assert {path: path.read_bytes() for path in tmp_path.rglob("*") if path.is_file()} == before


@pytest.mark.skipif(os.geteuid() == 0, reason="root may write anywhere")
def test_a_folder_that_is_not_writable(vsr: Vsr, tmp_path: Path) -> None:
    source = put(tmp_path / "frames", moving(2))
    (tmp_path / "locked").mkdir(mode=0o500)
    assert "Permission denied" in error(
        vsr("degrade", source, tmp_path / "locked/out", "--recipe", "bi_x4")
    )


def test_impossible_destinations(vsr: Vsr, tmp_path: Path) -> None:
    source, store = (
        put(tmp_path / "frames", moving(2)),
        stored(tmp_path / "store", {"clip": moving(2)}),
    )
    nonsense(tmp_path / "file")
    before = tree(tmp_path)
    for target in (tmp_path / "file/out", tmp_path / ("n" * 300)):
        assert "cannot be" in error(vsr("degrade", source, target, "--recipe", "bi_x4"))
        assert "cannot be" in error(vsr("restore", source, f"{target}.mp4", "--method", "bicubic"))
        assert "cannot be" in error(vsr("export", store, target))
    assert "cannot be" in error(
        vsr("degrade", tmp_path / ("n" * 300), tmp_path / "out", "--recipe", "bi_x4")
    )
    assert tree(tmp_path) == before


def test_options_that_would_have_no_effect(vsr: Vsr, tmp_path: Path) -> None:
    clip, frames = film(tmp_path / "in.mp4", 3), put(tmp_path / "frames", moving(2))
    assert "a video keeps its own" in error(
        vsr("restore", clip, tmp_path / "out.mp4", "--method", "bicubic", "--fps", 18)
    )
    assert "--fps is for videos" in error(
        vsr("restore", frames, tmp_path / "out", "--method", "bicubic", "--fps", 18)
    )
    assert "--codec and --crf are for" in error(
        vsr("restore", frames, tmp_path / "out", "--method", "bicubic", "--crf", 5)
    )


# ---------------------------------------------------------------- interruptions


def test_frames_of_another_size_are_not_resumed(
    vsr: Vsr, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    source, command = put(tmp_path / "lr", moving(5)), ("--method", "bicubic", "--scale")
    with monkeypatch.context() as patch:

        def write(path: Path, frame: np.ndarray, profile: bytes | None) -> None:
            if path.name == "003.png":
                raise KeyboardInterrupt
            write_png(path, frame)

        patch.setattr(media.destination, "write_png", write)
        assert vsr("restore", source, tmp_path / "sr", *command, 2).code == 130
    done = vsr("restore", source, tmp_path / "sr", *command, 3)
    assert done.code == 0 and "resumes" not in done.err
    assert [frame.shape for frame in pngs(tmp_path / "sr")] == [(144, 192, 3)] * 5


def test_a_folder_keeps_finished_clips_and_their_comparison(vsr: Vsr, tmp_path: Path) -> None:
    for source, seed in (("in", 0), ("other", 1)):
        for name in ("a", "c"):
            put(tmp_path / source / name, moving(2, seed=seed))
    film(tmp_path / "in/d.mp4", 3)
    put(tmp_path / "in/b", moving(2))
    whole = (tmp_path / "in/b/001.png").read_bytes()
    cut(tmp_path / "in/b/001.png", tmp_path / "in/b/001.png", 0.9)  # the header is in order
    out, report = tmp_path / "out", tmp_path / "r.json"
    command = (
        "restore",
        tmp_path / "in",
        out,
        "--method",
        "bicubic",
        "--report",
        report,
        "--scale",
    )
    assert "1 of 4 clips failed" in vsr(*command, 2).err
    compared = json.loads(report.read_text())
    assert list(compared) == ["d", "a", "c"] and compared["d"]["frames"]

    before = {path: path.read_bytes() for path in tmp_path.rglob("*") if path.is_file()}
    for words in (
        (*command, 3),
        ("restore", tmp_path / "other", out, "--method", "bicubic", "--scale", 2),
    ):
        assert "already exists: choose another name" in error(vsr(*words))
    nonsense(tmp_path / "mine.json")
    assert "mine.json already exists" in error(vsr(*command, 2, "--report", tmp_path / "mine.json"))
    (tmp_path / "mine.json").unlink()
    assert {path: path.read_bytes() for path in tmp_path.rglob("*") if path.is_file()} == before

    (tmp_path / "in/b/001.png").write_bytes(whole)
    done = vsr(*command, 2)
    assert done.code == 0 and f"3 of 4 clips are already in {out}" in done.err
    again = json.loads(report.read_text())
    assert (
        list(again) == ["d", "a", "b", "c"] and {name: again[name] for name in compared} == compared
    )
    assert {path.name for path in out.iterdir()} == {".restored", "a", "b", "c", "d.mp4"}


# ---------------------------------------------------------------- export


def test_export_gives_the_pixels_of_the_store(vsr: Vsr, tmp_path: Path) -> None:
    clips = {
        "plain": moving(3),
        "a/b; $(touch x)": moving(2, 20, 24),
        "..": moving(2, 16, 16),
        ".hidden": moving(2, 16, 16),
    }
    store = stored(tmp_path / "store", clips)
    assert vsr("export", store, tmp_path / "out").code == 0
    folders = ["plain", "a=2Fb; $(touch x)", "=2E.", "=2Ehidden"]  # none is elsewhere or hidden
    assert {path.name for path in (tmp_path / "out").iterdir()} == set(folders)
    for folder, frames in zip(folders, clips.values(), strict=True):
        assert all(
            (a == b).all() for a, b in zip(pngs(tmp_path / "out" / folder), frames, strict=True)
        )
    assert (
        vsr("export", store, tmp_path / "films", "--video", "--clip", "plain", "--clip", "..").code
        == 0
    )
    assert tree(tmp_path / "films") == {"plain.mp4", "=2E..mp4"}
    assert video.probe(tmp_path / "films/plain.mp4").fps == Fraction(24000, 1001)
    for ours, theirs in zip(
        video.decode(tmp_path / "films/plain.mp4"), clips["plain"], strict=True
    ):
        assert np.abs(ours.astype(int) - theirs).mean() < 8  # noise in chroma, which 4:2:0 halves
    assert vsr("export", store, tmp_path / "twice", "--clip", "plain", "--clip", "plain").code == 0
    assert len(tree(tmp_path / "twice")) == 4


def test_impossible_exports(vsr: Vsr, tmp_path: Path) -> None:
    store = stored(tmp_path / "store", {"one": moving(2), "odd": moving(2, 15, 16)})
    put(tmp_path / "frames", moving(1))
    shutil.copytree(store, tmp_path / "cut")
    cut(next((tmp_path / "cut").glob("*.arrow")), next((tmp_path / "cut").glob("*.arrow")))
    shutil.copytree(store, tmp_path / "lost")
    next((tmp_path / "lost").glob("*.arrow")).unlink()
    before = tree(tmp_path)
    for words, told in (
        (
            (store, tmp_path / "out", "--clip", "oen"),
            "unknown clip of .*store 'oen': did you mean 'one'",
        ),
        ((store, tmp_path / "out", "--video", "--clip", "oen"), "unknown clip of .*store 'oen'"),
        ((store, tmp_path / "frames"), "frames already exists"),
        ((store, tmp_path / "out", "--video"), "16x15, both sides must be even"),
        ((tmp_path / "frames", tmp_path / "out"), "is not a clip store"),
        ((tmp_path / "nowhere", tmp_path / "out"), "is not a clip store"),
        ((tmp_path / "cut", tmp_path / "out"), "cannot be read"),
        ((tmp_path / "lost", tmp_path / "out"), "cannot be read"),
    ):
        assert re.search(told, error(vsr("export", *words)))
        assert tree(tmp_path) == before


def test_photographs_of_several_sizes_are_degraded_restored_and_scored(
    vsr: Vsr, tmp_path: Path
) -> None:
    photos = {"baby": moving(1, 64, 64)[0], "bird": moving(1, 48, 80)[0], "0003": moving(1)[0]}
    (tmp_path / "hr").mkdir()
    for name, photo in photos.items():
        Image.fromarray(photo).save(tmp_path / "hr" / f"{name}.bmp")
    done = vsr("degrade", tmp_path / "hr", tmp_path / "lr", "--recipe", "bi_x4")
    assert done.code == 0 and "differ in size" in done.err
    assert vsr("restore", tmp_path / "lr", tmp_path / "sr", "--method", "bicubic").code == 0
    assert tree(tmp_path / "sr") == {".restored", *(f"{name}.png" for name in photos)}
    for name, photo in photos.items():
        small = np.asarray(Image.open(tmp_path / "lr" / f"{name}.png"))
        assert np.array_equal(small, resized(photo, 1 / 4))
        assert Image.open(tmp_path / "sr" / f"{name}.png").size == photo.shape[1::-1]
    assert vsr("score", tmp_path / "sr", tmp_path / "hr").code == 0


def test_one_frame_of_another_size_is_still_an_error(vsr: Vsr, tmp_path: Path) -> None:
    put(tmp_path / "clip", [*moving(3), *moving(1, 32, 32)])
    told = error(vsr("degrade", tmp_path / "clip", tmp_path / "lr", "--recipe", "bi_x4"))
    assert "all frames of a clip must have the same size" in told
