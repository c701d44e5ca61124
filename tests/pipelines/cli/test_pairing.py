"""`vsr score` says what it guesses, scores the common part, finds shifts, and counts what a metric
cannot score.
"""

from __future__ import annotations

import json
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import cv2
import numpy as np
import pytest
from PIL import Image

from tests.support.front_door import Vsr, error, moving, put, run_ffmpeg


def textures(count: int, height: int = 48, width: int = 64) -> list[np.ndarray]:
    """Frames that resemble no other frame, and themselves at no shift."""
    noise = np.random.default_rng(0).integers(0, 256, (count, height, width, 3), np.uint8)
    return [cv2.GaussianBlur(frame, (3, 3), 0) for frame in noise]


def numbered(
    folder: Path, frames: Iterable[np.ndarray], first: int, form: str = "{:04d}.png"
) -> Path:
    folder.mkdir(parents=True)
    for number, frame in enumerate(frames, first):
        Image.fromarray(frame).save(folder / form.format(number))
    return folder


def scored(vsr: Vsr, *words: object) -> dict[str, Any]:
    done = vsr("score", *words, "--json")
    assert done.code == 0, done.err
    found: dict[str, Any] = json.loads(done.out)
    assert all(note in done.err for note in found.get("notes", []))
    return found | {"said": " ".join(found.get("notes", []))}


def test_frames_are_paired_by_number(vsr: Vsr, tmp_path: Path) -> None:
    frames = textures(8)
    truth, later = (
        numbered(tmp_path / "gt", frames[:6], 0),
        numbered(tmp_path / "later", frames[2:], 2, "f{}_x4.png"),
    )
    found = scored(vsr, later, truth)
    assert (found["frames"], found["lossless"]) == (
        4,
        4,
    ) and "numbers 2 to 7 and true ones 0 to 5" in found["said"]
    assert scored(vsr, later, truth, "--pair", "position")["lossless"] == 0
    from_one = numbered(tmp_path / "from_one", frames[:6], 1)
    found = scored(vsr, from_one, truth)
    assert found["lossless"] == 6 and "paired in order" in found["said"]
    found = scored(vsr, from_one, truth, "--pair", "number")
    assert (found["frames"], found["lossless"]) == (5, 0) and "1 frame late" in found["said"]
    assert "notes" not in scored(vsr, truth, truth)


def test_the_common_part(vsr: Vsr, tmp_path: Path) -> None:
    frames = textures(7)
    for name in ("walk", "city"):
        numbered(tmp_path / "gt" / name, frames, 0)
    numbered(tmp_path / "sr/results/walk_x4", [frame[4:-4, 6:-6] for frame in frames[2:5]], 2)
    numbered(tmp_path / "sr/results/other", frames, 0)
    assert "score those that both have with --common" in error(
        vsr("score", tmp_path / "sr", tmp_path / "gt")
    )
    found = scored(vsr, tmp_path / "sr", tmp_path / "gt", "--common")
    assert list(found["clips"]) == ["walk"] and (found["frames"], found["lossless"]) == (3, 3)
    assert all(
        part in found["said"]
        for part in ("results/walk_x4 with walk", "left out: city", "central 52x40")
    )


def test_one_image_per_clip(vsr: Vsr, tmp_path: Path) -> None:
    frames = textures(21)
    (tmp_path / "flat").mkdir()
    (tmp_path / "nested/00001").mkdir(parents=True)
    for index, name in enumerate(("0266", "0267", "0270")):
        numbered(tmp_path / "gt/00001" / name, frames[7 * index :][:7], 1, "im{}.png")
        for file in (f"flat/00001_{name}_EDVR.png", f"nested/00001/{name}.png"):
            Image.fromarray(frames[7 * index + 3]).save(tmp_path / file)
    for results in ("flat", "nested"):
        for words in (["--protocol", "vimeo90k_t"], ["--common"]):
            found = scored(vsr, tmp_path / results, tmp_path / "gt", *words)
            assert (found["frames"], found["lossless"], len(found["clips"])) == (3, 3, 3)


@pytest.mark.parametrize(
    ("late", "down", "right", "told"),
    [
        (0, 1, -2, "1 pixel too low and 2 pixels too far left"),
        (-2, 0, 0, "2 frames early"),
        (1, -4, 0, "1 frame late and 4 pixels"),
    ],
)
def test_shifts(vsr: Vsr, tmp_path: Path, late: int, down: int, right: int, told: str) -> None:
    frames = textures(6)
    put(tmp_path / "gt", frames)
    put(tmp_path / "sr", list(np.roll(frames, (late, down, right), (0, 1, 2))))
    found = scored(vsr, tmp_path / "sr", tmp_path / "gt")
    assert found["psnr"] < 30 and told in found["said"] and "--align would gain" in found["said"]
    found = scored(vsr, tmp_path / "sr", tmp_path / "gt", "--align")
    assert found["frames"] == found["lossless"] == 6 - abs(late) and told in found["said"]


def test_blur_is_no_shift(vsr: Vsr, tmp_path: Path) -> None:
    put(tmp_path / "gt", moving(6))
    put(tmp_path / "sr", [cv2.GaussianBlur(frame, (5, 5), 0) for frame in moving(6)])
    assert scored(vsr, tmp_path / "sr", tmp_path / "gt") == scored(
        vsr, tmp_path / "sr", tmp_path / "gt", "--align"
    )


def test_guessed_colours_are_said_and_can_be_set(vsr: Vsr, tmp_path: Path) -> None:
    truth = put(tmp_path / "gt", moving(2))
    convert = "scale=out_color_matrix=bt709:out_range=pc,format=yuv444p"
    run_ffmpeg(
        "-i",
        truth / "%03d.png",
        "-vf",
        convert,
        "-f",
        "rawvideo",
        raw := tmp_path / "sr_64x48_444.yuv",
    )
    words = raw, truth, "--channel", "rgb"
    guessed = scored(vsr, *words)
    assert (
        guessed["psnr"] < 30
        and "read as bt601, by its size" in guessed["said"]
        and "read as limited" in guessed["said"]
    )
    given = scored(vsr, *words, "--matrix", "bt709", "--range", "full")
    assert given["psnr"] > 48 and not given["said"]
    assert "did you mean 'bt709'" in error(vsr("score", *words, "--matrix", "bt.709"))


def test_unscored_clips_are_counted(vsr: Vsr, tmp_path: Path) -> None:
    put(tmp_path / "clips/long", moving(3))
    put(tmp_path / "clips/single", moving(1))
    words = tmp_path / "clips", tmp_path / "clips", "--metrics", "psnr,tof_farneback,ms_ssim"
    found = scored(vsr, *words)
    assert (found["psnr"], found["tof_farneback"]) == (100, 0) and "tof_farneback" not in found[
        "clips"
    ]["single"]
    assert {name: entry["clips"] for name, entry in found["left_out"].items()} == {
        "ms_ssim": {"long": 3, "single": 1},
        "tof_farneback": {"single": 1},
    }
    assert (
        "\ntof_farneback leaves out 1 of 4 frames, first clip 'single'" in vsr("score", *words).out
    )


def test_niqe_needs_no_ground_truth_and_leaves_out_a_black_frame(
    vsr: Vsr, tmp_path: Path, shared_weights: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("VSR_WEIGHTS", str(shared_weights))
    frames = textures(2, 96, 192)
    plain, faded = (
        put(tmp_path / "plain", frames),
        put(tmp_path / "faded", [np.zeros_like(frames[0]), *frames]),
    )
    found = scored(vsr, faded, "--metrics", "niqe,psnr")
    assert (
        found["niqe"]
        == scored(vsr, plain)["niqe"]
        == scored(vsr, plain, plain, "--metrics", "niqe")["niqe"]
    )
    assert (found["left_out"]["niqe"]["frames"], found["lossless"], found["skipped"]) == (
        1,
        0,
        {"psnr": "needs ground truth"},
    )
