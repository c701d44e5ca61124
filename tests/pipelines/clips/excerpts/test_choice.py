"""Excerpts lie inside the known shots of spliced films, and leave out what was shown before."""

import numpy as np
import pytest

from benchmarks.excerpts import choose, judge
from benchmarks.support.splicing import splice
from pipelines.clips.excerpts import survey
from pipelines.params import Excerpts
from tests.support.shots import film, shot

ALL = Excerpts(frames=15, per_video=1000)


def starts(chosen):
    return [excerpt.frame for excerpt in chosen.excerpts]


@pytest.mark.slow
@pytest.mark.sampled(2)
@pytest.mark.parametrize("seed", range(6))
def test_no_excerpt_holds_a_cut_a_transition_a_title_or_a_still(seed, tmp_path):
    clips = [shot(number, 120, (144, 256)) for number in range(10)]
    truth = splice(clips, tmp_path / "film.mp4", (144, 256), seed)
    # Splicing enlarges its crops of these small clips, which makes many of them soft.
    (chosen,) = choose([tmp_path / "film.mp4"], ALL.model_copy(update={"min_sharpness": 0}))
    found = judge(chosen, truth)
    assert len(set(truth.kinds)) > 2 and found.usable == 10
    assert found.spoilt == [] and found.covered >= 0.9 * found.usable


def test_the_choice_does_not_depend_on_the_pieces(tmp_path, monkeypatch):
    frames = [*shot(0), *[shot(1)[0]] * 20, *shot(2)]
    path = film(tmp_path / "a.mp4", frames, "-c:v", "libx264", "-g", 10, "-pix_fmt", "yuv420p")
    whole = choose([path], ALL)
    monkeypatch.setattr(survey, "PIECE", 10)
    assert choose([path], ALL) == whole
    assert whole[0].dropped["frozen"].frames == 20
    assert all(start + 15 <= 40 or start >= 60 for start in starts(whole[0]))


def test_every_shot_gives_one_before_any_gives_two(tmp_path):
    path = film(tmp_path / "a.mp4", [*shot(0, 100), *shot(1), *shot(2)])
    few, more = (starts(choose([path], Excerpts(frames=15, per_video=n))[0]) for n in (3, 5))
    assert np.digitize(few, [100, 140]).tolist() == [0, 1, 2]
    assert set(few) < set(more) and min(np.diff(more)) >= 15


def test_a_shot_that_was_shown_before_is_left_out(tmp_path):
    first = film(tmp_path / "first.mp4", [*shot(0), *shot(1), *shot(0)])
    smaller = ("-vf", "scale=96:72", "-c:v", "libx264", "-crf", 23, "-pix_fmt", "yuv420p")
    second = film(tmp_path / "second.mp4", [*shot(1), *shot(2)], *smaller)
    (alone,) = choose([first], ALL)
    together = choose([first, second], ALL)
    assert together[0] == alone and max(starts(alone)) < 80 and "repeated" in alone.dropped
    assert min(starts(together[1])) >= 40


def test_a_slow_pan_is_no_repetition(tmp_path):
    (chosen,) = choose([film(tmp_path / "a.mp4", shot(1, 90))], ALL)
    assert starts(chosen) == [0, 15, 30, 45, 60, 75] and not chosen.dropped


def test_a_file_without_an_excerpt_has_a_reason(tmp_path):
    short = film(tmp_path / "short.mp4", shot(0)[:5])
    black = film(tmp_path / "black.mp4", np.zeros((30, 96, 128, 3), np.uint8))
    good = film(tmp_path / "good.mp4", shot(1))
    (tmp_path / "cut.mp4").write_bytes(good.read_bytes()[:3000])
    (tmp_path / "empty.mov").touch()
    *unused, used = choose([short, black, tmp_path / "cut.mp4", tmp_path / "empty.mov", good], ALL)
    reasons = [video.why_none() for video in unused if not video.excerpts]
    assert len(used.excerpts) == 2 and len(reasons) == 4
    assert "5 (shot too short)" in reasons[0] and "30 (flat, or a title)" in reasons[1]
    assert all("the file is damaged" in why and str(tmp_path) not in why for why in reasons[2:])


def test_damage_costs_only_its_piece(tmp_path, monkeypatch):
    options = ("-c:v", "libx264", "-g", 20, "-pix_fmt", "yuv420p")
    path = film(tmp_path / "a.mp4", shot(1, 120), *options)
    data = bytearray(path.read_bytes())
    data[len(data) // 2 : len(data) // 2 + 600] = bytes(600)
    path.write_bytes(data)
    monkeypatch.setattr(survey, "PIECE", 20)
    (chosen,) = choose([path], ALL)
    assert "damaged" in chosen.fault and 20 <= chosen.dropped["damaged"].frames <= 60
    assert min(starts(chosen)) < 20 and max(starts(chosen)) > 80
