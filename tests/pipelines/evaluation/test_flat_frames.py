"""Frames whose ground truth has no detail decide no score, except under a paper's protocol."""

from __future__ import annotations

import cv2
import numpy as np
import pytest
import skimage.data

from pipelines.evaluation import flat_frames, protocols
from pipelines.evaluation.score import score_clip, summarise
from pipelines.support.detail import is_flat

PHOTO = skimage.data.astronaut()[100:164, 180:244] // 2
BLACK = np.zeros_like(PHOTO)


def psnr(levels):
    return 20 * np.log10(255 / levels)


def scored(clips, protocol, error_on_photo, error_on_black, **options):
    scores = []
    for name, truth in clips.items():
        restored = [each + (error_on_black if each is BLACK else error_on_photo) for each in truth]
        scores.append(
            score_clip(
                restored, truth, protocols.get(protocol), clip=name, frames=len(truth), **options
            )
        )
    return summarise(scores, {})


def test_what_is_flat():
    ramp = np.broadcast_to(np.linspace(20, 60, 64)[:, None].round(), BLACK.shape).astype(np.uint8)
    speckled = (np.random.default_rng(0).random(BLACK.shape) < 0.1).astype(np.uint8)
    assert all(map(is_flat, [BLACK, BLACK + 255, ramp, speckled, PHOTO // 100]))
    assert not any(map(is_flat, [PHOTO, PHOTO // 5]))


@pytest.mark.parametrize("place", [0, 1, 2])
def test_a_black_frame_and_a_black_clip_are_left_out_and_counted(place):
    fade = [PHOTO, PHOTO]
    fade.insert(place, BLACK)
    scores = scored(
        {"fade": fade, "night": [BLACK] * 2}, "rgb", 4, 0, metrics=["psnr", "tof_farneback"]
    )
    assert scores.metrics["psnr"] == pytest.approx(psnr(4))
    assert (list(scores.clips), scores.frames, scores.lossless) == (["fade"], 2, 0)
    assert flat_frames.notes(scores) == ["leaves out 3 frames without detail in fade and night"]


def test_a_papers_protocol_keeps_its_numbers_and_says_that_the_ranking_changes():
    clips = {"fade": [BLACK, PHOTO], "day": [PHOTO]}
    by_method = {"plain": scored(clips, "reds4", 8, 0), "net": scored(clips, "reds4", 4, 1)}
    assert by_method["plain"].metrics["psnr"] == pytest.approx(25 + 0.75 * psnr(8))
    assert flat_frames.changed_rankings(by_method, ["psnr"]) == [
        "psnr is ranked differently without the frames that have no detail: net 36.09, plain 30.07"
    ]
    by_method["net"] = scored(clips, "reds4", 4, 0)
    assert not flat_frames.changed_rankings(by_method, ["psnr"])


def test_only_flat_frames_are_scored_with_a_note():
    scores = scored({"night": [BLACK]}, "rgb", 0, 2)
    assert scores.metrics["psnr"] == pytest.approx(psnr(2))
    assert "say little" in flat_frames.notes(scores)[0]


def test_without_ground_truth_a_method_cannot_hide_a_frame_by_blanking_it():
    assert scored({"fade": [BLACK, PHOTO]}, "rgb", 0, 0, has_truth=False).frames == 2


@pytest.mark.parametrize("width", [320, 323])
def test_a_tall_frame_is_flat_by_the_error_of_all_its_rows(width):
    """Its middle rows are examined first, and must not decide otherwise."""
    generator = np.random.default_rng(0)
    verdicts = set()
    for rows in np.s_[:], np.s_[:40], np.s_[170:230], np.s_[136:140]:
        for strength in np.geomspace(0.1, 12, 25):
            frame = np.full((400, width, 3), 100.0)
            frame[rows] += generator.normal(0, strength, frame[rows].shape[:2])[..., None]
            frame = frame.round().astype(np.uint8)
            grey = frame[..., 0].astype(np.float32)
            small = cv2.resize(grey, (width // 4, 100), interpolation=cv2.INTER_AREA)
            error = np.sqrt(np.mean((grey - cv2.resize(small, (width, 400))) ** 2))
            assert is_flat(frame) == (error < 0.5)
            verdicts.add(is_flat(frame))
    assert verdicts == {True, False}
