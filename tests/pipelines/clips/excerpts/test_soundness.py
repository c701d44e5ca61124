"""Excerpts are sharp, clean, whole and without copies, and sound footage is not lost."""

from itertools import product

import cv2
import numpy as np
import pytest
from skimage import data
from skimage.metrics import peak_signal_noise_ratio as psnr

from benchmarks.excerpts import choose
from pipelines.clips.corpora.source_clips import Frames, SourceClip
from pipelines.clips.excerpts import choice, survey
from pipelines.clips.excerpts.thresholds import Thresholds
from pipelines.clips.places import Folder
from pipelines.params import Excerpts
from tests.pipelines.clips.excerpts.test_reading import LOSSLESS, excerpt
from tests.support import films
from tests.support.front_door import pngs
from tests.support.shots import film, shot

ALL = Excerpts(frames=7, per_video=1000)


def pan(count=16, size=(256, 320), photograph=data.astronaut, step=2):
    """Crops of a photograph that move by whole pixels, so that none is interpolated."""
    image = photograph()
    return np.stack([image[20:, step * t :][: size[0], : size[1]] for t in range(count)])


def enlarged(frames, factor):
    return [
        cv2.resize(f, None, fx=factor, fy=factor, interpolation=cv2.INTER_CUBIC) for f in frames
    ]


def chosen_of(tmp_path, frames, *options, **keys):
    (chosen,) = choose([film(tmp_path / "a.mp4", frames, *options)], ALL.model_copy(update=keys))
    return chosen


def sides(chosen):
    return {each.treatment.side for each in chosen.excerpts}


def pictures(chosen):
    return {each.treatment.picture for each in chosen.excerpts}


def test_sharp_footage_keeps_its_size_and_the_manifest_has_its_measures(tmp_path):
    frames, about = excerpt(film(tmp_path / "a.mp4", pan()))
    assert frames.shape[1:3] == (256, 320) and about.parameters["conversions"] == []
    assert about.parameters["sharpness"] > Thresholds.min_sharpness
    assert about.parameters["noise"] < 2 and about.parameters["blockiness"] < 0.15


def test_upscaled_footage_is_downscaled_until_it_is_sharp(tmp_path):
    frames, about = excerpt(film(tmp_path / "a.mp4", enlarged(pan(size=(160, 192)), 2)))
    assert 128 <= frames.shape[1] <= 192
    assert "made smaller for its sharpness" in about.parameters["conversions"]


def lettered(frames, *heights):
    """The frames with a line of outlined text at each of these shares of their height."""
    frames = np.array(frames)
    for frame, height in product(frames, heights):
        for colour, thickness in ((0, 0, 0), 3), ((255, 255, 255), 1):
            place = 40, round(height * len(frame))
            cv2.putText(frame, "2024-05-17 14:32:08 CAM 1", place, 0, 0.5, colour, thickness)
    return frames


@pytest.mark.parametrize(
    ("heights", "turns"), [([0.95], 0), ([0.52], 0), ([0.08, 0.85, 0.93], 0), ([0.95], 1)]
)
def test_sharp_text_does_not_hide_that_footage_was_upscaled(heights, turns, tmp_path):
    frames = lettered(enlarged(pan(8, (160, 192)), 2), *heights)
    chosen = chosen_of(tmp_path, np.rot90(frames, turns, (1, 2)))
    assert max(sides(chosen)) <= 208 if chosen.excerpts else "soft" in chosen.dropped


def test_sharp_footage_keeps_its_size_under_text(tmp_path):
    assert sides(chosen_of(tmp_path, lettered(pan(8), 0.95))) == {256}


@pytest.mark.parametrize(
    ("reason", "key"),
    [
        ("soft", {"min_sharpness": 0}),
        ("noisy", {"max_noise": 99}),
        ("blocky", {"max_blockiness": 99, "min_sharpness": 0}),
    ],
)
def test_unsound_footage_is_left_out_unless_a_key_allows_it(reason, key, tmp_path):
    frames, options = pan(), ()
    if reason == "soft":
        frames = enlarged(pan(size=(64, 80), step=1), 4)
    elif reason == "noisy":
        noise = np.random.default_rng(0).normal(0, 10, (*frames.shape[:3], 1))
        frames = (frames + noise).clip(0, 255).astype(np.uint8)
    else:
        options = ("-c:v", "mjpeg", "-q:v", 31, "-pix_fmt", "yuvj420p")
    chosen = chosen_of(tmp_path, frames, *options, min_side=256)
    assert not chosen.excerpts and chosen.dropped[reason].frames == 16
    assert sides(chosen_of(tmp_path, frames, *options, min_side=256, **key)) == {256}


@pytest.mark.parametrize("ground", ["blurred", "sky"])
def test_a_sharp_subject_on_a_plain_ground_is_sound(ground, tmp_path):
    subject = pan()
    frames = np.stack([cv2.GaussianBlur(frame, (0, 0), 6) for frame in subject])
    if ground == "sky":
        frames[:] = np.linspace(150, 190, 256)[:, None, None]
    frames[:, 60:180, 120:240] = subject[:, 60:180, 120:240]
    assert sides(chosen_of(tmp_path, frames, "-c:v", "libx264", "-pix_fmt", "yuv420p")) == {256}


def test_a_tiny_video_among_larger_ones_is_left_out(tmp_path):
    paths = film(tmp_path / "a.mp4", pan()), film(tmp_path / "b.mp4", shot(1, 16, (80, 112)))
    usual, tiny = choose(paths, ALL)
    assert usual.excerpts and not tiny.excerpts and "16 (too small)" in tiny.why_none()


@pytest.mark.slow
@pytest.mark.sampled(5)
@pytest.mark.parametrize("factor", [1, 2, 4])
@pytest.mark.parametrize("name", ["calendar", "city", "foliage", "walk"])
def test_vid4_is_sound_unless_it_is_upscaled(name, factor, shared_data, tmp_path):
    folder = next(shared_data.glob(f"Vid4*/GT/{name}"), None)
    if folder is None:
        pytest.skip(f"needs the clip {name} of Vid4")
    frames = pngs(folder)
    own = min(frames[0].shape[:2])
    if factor == 1:
        location = Frames(Folder(folder), tuple(sorted(path.name for path in folder.glob("*.png"))))
        (outline,) = survey.outline(location)
        pieces = [next(survey.Surveyor()(job)) for job in survey.jobs(location, outline)]
        clip = SourceClip(name, "train", name, None, location)
        (chosen,) = choice.choose([(clip, survey.Survey(outline, pieces.__getitem__))], ALL)
        assert not chosen.dropped and not any(e.treatment.too_large_for for e in chosen.excerpts)
        assert min(sides(chosen)) >= own - 12  # calendar has black lines at two edges
    else:
        options = ("-c:v", "libx264", "-preset", "ultrafast", "-crf", 12, "-pix_fmt", "yuv420p")
        chosen = chosen_of(tmp_path, enlarged(frames[:8], factor), *options)
        assert chosen.excerpts and max(sides(chosen)) <= 1.5 * own


@pytest.mark.parametrize("hold", [2, 4])
def test_animation_gives_its_drawings(hold, tmp_path):
    drawings = shot(0, 48)[::3]
    frames, about = excerpt(film(tmp_path / "a.mp4", drawings.repeat(hold, 0)))
    errors = np.abs(frames[:, None].astype(int) - drawings).mean((2, 3, 4))
    assert (np.diff(errors.argmin(1)) == 1).all() and about.fps == 24 / hold


def test_no_excerpt_spans_a_gap_in_time_or_lost_frames(tmp_path):
    gap = ("-vf", "setpts='PTS+gte(N,10)/TB'", "-fps_mode", "passthrough", *LOSSLESS)
    paused = chosen_of(tmp_path, shot(1, 20), *gap)
    skipping = chosen_of(tmp_path, shot(1)[[*range(10), *range(16, 26)]])
    for chosen in paused, skipping:
        first, second = (each.frame for each in chosen.excerpts)
        assert first + 7 <= 10 <= second


def test_frames_that_a_change_of_rate_has_dropped_are_noticed(tmp_path):
    converted = np.delete(pan(30, step=3), np.s_[2::5], axis=0)  # from 30 to 24 per second
    chosen = chosen_of(tmp_path, converted)
    assert not chosen.excerpts and "unevenly spaced" in chosen.why_none()
    assert len(chosen_of(tmp_path, converted, max_jitter=1).excerpts) == 3


def test_a_still_image_is_frozen_while_a_caption_fades_on_it(tmp_path):
    frames = shot(1)[[0] * 60].copy()
    frames[:, 80:84, 20:40] = np.minimum(100 + 2 * np.arange(60), 160)[:, None, None, None]
    assert chosen_of(tmp_path, frames, *LOSSLESS).dropped["frozen"].frames == 60


def test_a_drawing_that_is_held_for_half_a_second_is_frozen(tmp_path):
    frames = shot(1)[[0, 10, *[20] * 12, 30, 39]].copy()
    frames[::2, 40:43, 60:62] += 2  # as a codec changes it
    chosen = chosen_of(tmp_path, frames, *LOSSLESS)
    assert not chosen.excerpts and chosen.dropped["frozen"].frames == 12


def test_a_motion_photo_gives_its_video_and_not_its_stills(tmp_path):
    moving, stills = film(tmp_path / "m.mp4", shot(1)), film(tmp_path / "s.mp4", pan(2), rate=1)
    both = ("-map", 0, "-map", 1, "-c", "copy", "-disposition:v", "default")
    films.run("-i", moving, "-i", stills, *both, tmp_path / "a.mp4")
    assert sides(choose([tmp_path / "a.mp4"], ALL)[0]) == {96}


def test_a_face_that_hardly_moves_is_kept(tmp_path):
    frames = pan(30, step=0).copy()
    for time, frame in enumerate(frames):
        nod = np.float32([[1, 0, 0], [0, 1, 0.15 * time]])
        moved = cv2.warpAffine(frame, nod, frame.shape[1::-1], flags=cv2.INTER_LANCZOS4)
        frame[40:170, 160:290] = moved[40:170, 160:290]
    assert len(chosen_of(tmp_path, frames).excerpts) == 4


def test_a_long_pan_is_no_dissolve(tmp_path):
    photograph = cv2.resize(data.coffee(), (480, 480), interpolation=cv2.INTER_AREA)
    turns = np.arange(400) * 1.5 / 70
    centres = zip(240 + 80 * np.cos(turns), 240 + 83 * np.sin(1.3 * turns), strict=True)
    chosen = chosen_of(tmp_path, [cv2.getRectSubPix(photograph, (192, 128), at) for at in centres])
    assert "transition" not in chosen.dropped and len(chosen.excerpts) > 20


def test_a_dark_scene_is_kept_whole(tmp_path):
    rows, columns = np.mgrid[:180, :320]
    subject = pan(30, (180, 320))
    frames = []
    for time, frame in enumerate(subject):
        light = np.clip(5 - 5 * np.hypot((columns - 120 - 2 * time) / 105, (rows - 90) / 70), 0, 1)
        frames.append((frame * light.clip(0.07)[..., None]).astype(np.uint8))
    chosen = chosen_of(tmp_path, frames)
    assert sides(chosen) == {180} and pictures(chosen) == {None}


def test_a_dark_wall_in_one_shot_is_no_bar(tmp_path):
    walled = shot(1, 30).copy()
    walled[:, :, -20:] = 0
    chosen = chosen_of(tmp_path, [*walled, *shot(2, 14)])
    assert len(chosen.excerpts) == 6 and pictures(chosen) == {None}


@pytest.mark.parametrize("level", [0, 26])
def test_bars_are_cropped_also_where_a_shot_is_as_dark(level, tmp_path):
    night = shot(2, 14).copy()
    night[:, :20] = night[:, -14:] = level
    night[:, 20:30, :100] = night[:, -24:, 30:] = level
    frames = np.pad(
        [*shot(1, 28), *night], [(0, 0), (16, 16), (0, 0), (0, 0)], constant_values=level
    )
    chosen = chosen_of(tmp_path, frames, *LOSSLESS)
    assert len(chosen.excerpts) == 6 and pictures(chosen) == {(20, 0, 88, 128)}


def test_interlacing_is_found_after_a_black_leader(tmp_path):
    fields = shot(1, 120)[::3]
    woven = fields[0::2].copy()
    woven[:, 1::2] = fields[1::2, 1::2]
    frames, about = excerpt(film(tmp_path / "a.mp4", [*[woven[0] * 0] * 40, *woven], *LOSSLESS))
    own = slice(about.parameters["frame"] - 40, about.parameters["frame"] - 32)
    assert psnr(fields[0::2][own], frames) > psnr(fields[0::2][own], woven[own]) + 5


def test_progressive_frames_win_over_an_interlaced_tag(tmp_path):
    tagged = ("-vf", "setfield=tff", "-c:v", "libx264", "-crf", 4, "-flags", "+ildct+ilme")
    frames, about = excerpt(film(tmp_path / "a.mts", pan(), *tagged))
    assert psnr(pan()[about.parameters["frame"] :][:8], frames) > 44


def test_height_is_the_shorter_side_of_an_upright_video(tmp_path):
    frames, _ = excerpt(film(tmp_path / "a.mp4", pan(size=(442, 204))), height=192, width=384)
    assert frames.shape[1:3] == (384, 192)
