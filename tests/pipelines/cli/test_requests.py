"""`vsr restore` to any size, of a part, of a single image, and of footage with fields."""

from __future__ import annotations

import shutil
from fractions import Fraction
from pathlib import Path

import av
import cv2
import numpy as np
import pytest
import torch
from PIL import Image

import models
from pipelines import params
from pipelines.clips import video
from tests.support.front_door import NTSC, Vsr, error, film, moving, pngs, put, run_ffmpeg, stored
from tests.support.project import ROOT

SAME = "--method", "bicubic", "--scale", 1
LOSSLESS = *SAME, "--codec", "ffv1"


@pytest.fixture(scope="module")
def x4(tmp_path_factory: pytest.TempPathFactory) -> Path:
    path = tmp_path_factory.mktemp("weights") / "x4.safetensors"
    torch.manual_seed(0)
    models.save(
        models.create("basicvsr", channels=4, blocks=1, upsample_channels=4, flow="dis"), path
    )
    return path


def restored(vsr: Vsr, *words: object) -> str:
    done = vsr("restore", *words)
    assert done.code == 0, done.err
    return done.err


@pytest.mark.parametrize(
    ("words", "size"),
    [
        (["--scale", 2], (64, 48)),
        (["--height", 60], (80, 60)),
        (["--width", 200], (200, 150)),
        (["--size", "30x40"], (40, 30)),
    ],
)
def test_any_size_from_a_network_for_x4(
    vsr: Vsr, tmp_path: Path, x4: Path, words: list[object], size: tuple[int, int]
) -> None:
    source = put(tmp_path / "lr", moving(1, 24, 32))
    assert "resized" not in restored(vsr, source, tmp_path / "x4", "--weights", x4, "--scale", 4)
    said = restored(vsr, source, tmp_path / "out", "--weights", x4, *words)
    assert (
        f"restores 32x24 to 128x96, which is then resized to {size[0]}x{size[1]}" in said
        and "aspect" not in said
    )
    expected = np.asarray(
        Image.open(tmp_path / "x4/000.png").resize(size, Image.Resampling.BICUBIC), int
    )
    assert (
        np.abs(pngs(tmp_path / "out")[0] - expected)[3:-3, 3:-3].max() <= 2
    )  # Pillow rounds between its passes


def test_sizes_of_videos_are_even_and_a_swapped_size_is_said(vsr: Vsr, tmp_path: Path) -> None:
    source = film(tmp_path / "in.mp4", 2, "50x34")
    assert "75x51 become 76x52" in restored(
        vsr, source, tmp_path / "out.mp4", "--method", "bicubic", "--scale", 1.5
    )
    assert video.probe(tmp_path / "out.mp4").coded == (52, 76)
    assert "you may mean --size 68x100" in restored(
        vsr, source, tmp_path / "o.mp4", "--method", "bicubic", "--size", "100x68"
    )


def test_the_limit_of_restored_pixels(
    vsr: Vsr, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    words = put(tmp_path / "lr", moving(1, 24, 32)), tmp_path / "out", "--method", "bicubic"
    for size in (["--scale", 1e308], ["--height", 100_000]):
        assert "above the limit of 536,870,912 pixels" in error(vsr("restore", *words, *size))
    monkeypatch.setenv("VSR_MAX_OUTPUT_PIXELS", str(96 * 128 - 1))
    assert "would become 128x96" in error(vsr("restore", *words))
    monkeypatch.setenv("VSR_MAX_OUTPUT_PIXELS", str(96 * 128))
    restored(vsr, *words)


def test_without_a_network_the_default_is_taken_and_said(
    vsr: Vsr, tmp_path: Path, x4: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(
        "pipelines.weights.default.choose", lambda: (str(x4), "No --weights: using these.")
    )
    source = put(tmp_path / "lr", moving(1, 24, 32))
    assert "using these" in restored(vsr, source, tmp_path / "default")
    assert "using these" not in restored(
        vsr, source, tmp_path / "named", "--weights", x4
    ) + restored(vsr, source, tmp_path / "b", *SAME)
    assert np.array_equal(pngs(tmp_path / "default"), pngs(tmp_path / "named"))


def test_a_single_image(vsr: Vsr, tmp_path: Path, x4: Path) -> None:
    folder = put(tmp_path / "lr", moving(1, 24, 32))
    restored(vsr, folder, tmp_path / "frames", "--weights", x4)
    for name in ("out.png", "new/out.webp", "out.jpg", "folder"):
        restored(vsr, folder / "000.png", tmp_path / name, "--weights", x4)
        file = tmp_path / (name if "." in name else "folder/000.png")
        off = np.abs(np.asarray(Image.open(file), int) - pngs(tmp_path / "frames")[0]).mean()
        assert off < 4 if name.endswith("jpg") else off == 0
    assert "already exists" in error(
        vsr("restore", folder / "000.png", tmp_path / "out.png", *SAME)
    )


def test_a_store_as_lossless_videos(vsr: Vsr, tmp_path: Path) -> None:
    assert (
        vsr(
            "export", stored(tmp_path / "store", {"a": moving(2)}), tmp_path / "out", "--lossless"
        ).code
        == 0
    )
    assert np.array_equal(list(video.decode(tmp_path / "out/a.mkv")), moving(2))


def beep_time(path: Path) -> tuple[float, float]:
    """When the sound gets loud and when it ends, in seconds from the first frame."""
    with av.open(path) as file:
        first = min(float(frame.time) for frame in file.decode(video=0))
    with av.open(path) as file:
        frames = list(file.decode(audio=0))
    levels = np.abs(np.concatenate([frame.to_ndarray()[0] for frame in frames]).astype(float))
    start = float(frames[0].time) - first
    return start + int(np.argmax(levels > levels.max() / 2)) / frames[0].rate, start + len(
        levels
    ) / frames[0].rate


@pytest.mark.slow
@pytest.mark.parametrize(
    ("source", "target"), [("in.mp4", "out.mkv"), ("in.ts", "out.mp4"), ("in.mkv", "out.mp4")]
)
def test_a_part_keeps_its_sound_in_sync(vsr: Vsr, tmp_path: Path, source: str, target: str) -> None:
    beep = "aevalsrc='sin(2*PI*1000*t)*gte(t,1.25)':d=3:s=48000"
    run_ffmpeg(
        "-f",
        "lavfi",
        "-i",
        "testsrc2=s=48x32:r=10:d=3",
        "-f",
        "lavfi",
        "-i",
        beep,
        "-c:v",
        "libx264",
        "-c:a",
        "aac",
        tmp_path / source,
    )
    how = LOSSLESS if target == "out.mkv" else SAME
    assert "frames 10 to 19 of 30 are taken" in restored(
        vsr, tmp_path / source, tmp_path / target, *how, "--from", "0:01", "--to", 2
    )
    frames = np.array(list(video.decode(tmp_path / target)), int)
    assert np.abs(frames - list(video.decode(tmp_path / source))[10:20]).mean() <= (
        0 if how == LOSSLESS else 6
    )
    begins, ends = beep_time(tmp_path / target)
    assert abs(begins - (beep_time(tmp_path / source)[0] - 1)) < 0.003 and abs(ends - 1) < 0.03


def test_a_part_by_frames(vsr: Vsr, tmp_path: Path) -> None:
    folder = put(tmp_path / "in", moving(6))
    (folder / "000.png").unlink()
    restored(vsr, folder, tmp_path / "out", *SAME, "--from", 2, "--to", 3)
    assert (
        np.array_equal(pngs(tmp_path / "out"), moving(6)[2:4])
        and (tmp_path / "out/002.png").exists()
    )
    source = film(tmp_path / "in.mp4")
    restored(vsr, source, tmp_path / "out.mkv", *LOSSLESS, "--from", "9f")
    assert np.array_equal(list(video.decode(tmp_path / "out.mkv")), list(video.decode(source))[9:])
    assert "--from and --to leave none" in error(
        vsr("restore", source, tmp_path / "no.mp4", *SAME, "--from", 9)
    )
    assert "give a time such as" in error(
        vsr("restore", source, tmp_path / "no.mp4", *SAME, "--to", "end")
    )


def pan(count: int) -> list[np.ndarray]:
    """A smooth grey texture that moves three pixels per frame."""
    texture = cv2.GaussianBlur(
        np.random.default_rng(0).normal(size=(64, 96 + 3 * count)), (0, 0), 3
    )
    grey = (128 + 40 * texture / texture.std()).clip(0, 255).astype(np.uint8)
    return [np.dstack([grey[:, 3 * index :][:, :96]] * 3) for index in range(count)]


def woven(frames: list[np.ndarray], fields: list[tuple[int, int]]) -> list[np.ndarray]:
    """Frames whose even and odd lines are those of the frames with these indices."""
    return [
        np.where(np.arange(64)[:, None, None] % 2, frames[odd], frames[even])
        for even, odd in fields
    ]


PULLDOWN = [
    (4 * cycle + even, 4 * cycle + odd)
    for cycle in range(4)
    for even, odd in ((0, 0), (1, 1), (1, 2), (2, 3), (3, 3))
]
FIELDS = {
    "interlaced, top field first": ([(2 * t, 2 * t + 1) for t in range(8)], slice(0, 16, 2)),
    "interlaced, bottom field first": ([(2 * t + 1, 2 * t) for t in range(8)], slice(0, 16, 2)),
    "telecined, top field first": (PULLDOWN, slice(16)),
    "progressive": ([(t, t) for t in range(16)], slice(16)),
}


@pytest.mark.slow
def test_fields_are_kept_on_request(vsr: Vsr, tmp_path: Path) -> None:
    combed = woven(pan(16), FIELDS["interlaced, top field first"][0])
    source, target = put(tmp_path / "in", combed), tmp_path / "out.mkv"
    restored(vsr, source, target, *LOSSLESS, "--no-deinterlace")
    assert np.array_equal(list(video.decode(target)), combed)


@pytest.mark.slow
@pytest.mark.parametrize("as_video", [False, True])
@pytest.mark.parametrize("kind", FIELDS)
def test_fields_are_found_and_undone(vsr: Vsr, tmp_path: Path, kind: str, as_video: bool) -> None:
    fields, shown = FIELDS[kind]
    source, target = put(tmp_path / "in", woven(pan(16), fields)), tmp_path / "out.mkv"
    if as_video:
        sound = "-f", "lavfi", "-i", f"sine=d={float(len(fields) / NTSC)}"
        run_ffmpeg(
            "-r",
            NTSC,
            "-i",
            source / "%03d.png",
            *sound,
            "-pix_fmt",
            "yuv420p",
            "-qp",
            2,
            source := tmp_path / "in.mp4",
        )
    said = restored(vsr, source, target, *LOSSLESS)
    assert "field" not in said if kind == "progressive" else kind in said
    off = np.abs(np.array(list(video.decode(target)), int) - pan(16)[shown]).mean()
    assert off < (
        1.5 if as_video or "interlaced" in kind else 1e-9
    )  # woven frames are off by about 10
    if as_video:
        info = video.probe(target)
        assert (
            info.has_audio
            and abs(info.fps - (Fraction(24000, 1001) if "telecined" in kind else NTSC)) < 0.1
        )


def test_weights_by_the_name_of_an_experiment(
    vsr: Vsr, tmp_path: Path, x4: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    shutil.copytree(ROOT / "recipes", tmp_path / "recipes")
    for file in "params.yaml", "dvc.yaml":
        shutil.copy(ROOT / file, tmp_path)
    name = next(iter(params.load(tmp_path / "params.yaml").experiments))
    monkeypatch.chdir(tmp_path)
    source = put(Path("frames"), moving(2))
    assert f"run `vsr repro {name}`" in error(vsr("restore", source, "a", "--weights", name))
    assert f"did you mean {name!r}" in error(vsr("restore", source, "a", "--weights", f"{name}x"))
    (folder := Path("data/trained", name)).mkdir(parents=True)
    shutil.copy(x4, folder / "model.safetensors")
    restored(vsr, source, "by_name", "--weights", name)
    restored(vsr, source, "by_file", "--weights", x4)
    assert np.array_equal(pngs(Path("by_name")), pngs(Path("by_file")))
