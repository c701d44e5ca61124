"""Footage that repeats a test or validation clip is not trained on, or else is not ranked."""

import json
import shutil

import cv2
import numpy as np
import pytest
from skimage import data

from pipelines.clips import repeats
from pipelines.clips.store import Store
from pipelines.evaluation import leaks, results
from pipelines.graph import dvc_yaml
from pipelines.graph.study import Study
from pipelines.params import Suite, overlaps
from pipelines.report.analysis import answer, claims, gains
from pipelines.runtime.tracking.model_registry import best
from pipelines.support.errors import VSRError
from pipelines.training import left_out
from pipelines.training.batches.clip_sets import clip_set
from tests.support import moving
from tests.support.claims import NARROW, WIDE, checked, tree, write


def store(path, clips):
    path.parent.mkdir(parents=True, exist_ok=True)
    shutil.rmtree(path.with_name(f"{path.name}-parts"), ignore_errors=True)
    return moving.store(
        path,
        {name: (split, [{"rgb": f} for f in frames]) for name, (split, frames) in clips.items()},
    )


def pan(photo, frames=12):
    return np.stack([photo[60:204, 90 + 2 * t : 282 + 2 * t] for t in range(frames)])


def test_copies_are_found_but_not_common_bars_titles_or_black_frames(tmp_path):
    def worse(frame):
        small = cv2.resize(frame, (120, 80), interpolation=cv2.INTER_AREA)
        return cv2.imdecode(cv2.imencode(".jpg", small, [cv2.IMWRITE_JPEG_QUALITY, 30])[1], 1)

    def edited(photo):
        clip = pan(photo, 60)
        clip[:5], clip[30:] = pan(data.rocket(), 5), 0
        clip[:, :30] = clip[:, -30:] = 0
        return clip

    cat = pan(data.chelsea(), 40)
    clips = {
        "cat": ("train", cat),
        "mirrored": ("train", cat[:, :, ::-1].copy()),
        "cup": ("train", edited(data.coffee())),
        "pet": ("test", np.stack([worse(frame) for frame in cat[13:18]])),
        "astronaut": ("test", edited(data.astronaut())),
        "black": ("test", 0 * cat),
    }
    hr = store(tmp_path / "hr", clips)
    found = repeats.repeats(hr, hr.names("train"), hr, hr.names("test"))
    assert found == {"cat": "pet", "mirrored": "pet"}
    assert repeats.repeats(hr, hr.names("train"), hr, ["black"]) == {}


def test_a_frame_is_compared_with_few_others_however_many_there_are():
    """Even if all test frames look alike, which fills their buckets."""
    frame = np.random.default_rng(0).standard_normal((1, repeats.DESCRIPTOR), np.float32)
    frame /= np.linalg.norm(frame)
    for clips in 100, 1000:
        assert len(list(repeats._Index([frame] * clips).matches(frame))) == repeats._MAX_BUCKET


def test_a_copy_of_a_clip_that_is_held_out_to_select_weights_is_left_out(tmp_path):
    photos = {"a": data.chelsea(), "b": data.coffee(), "c": data.chelsea(), "d": data.astronaut()}
    hr = store(tmp_path / "hr", {name: ("train", pan(each, 2)) for name, each in photos.items()})
    chosen = clip_set(hr, "train", 8, 1, hold_out=True)
    assert [clip.name for clip in chosen.held_out] == ["c"]
    assert [clip.name for clip, _ in chosen.shots] == ["b", "d"]


def study(**wide):
    """`WIDE` is trained on REDS, and `NARROW` on `mine`. All are tested on REDS4."""
    made = tree(subject="data")
    made["corpora"] |= {
        "reds": {"kind": "reds", "source": "REDS", "partition": "official"},
        "reds4": {"kind": "reds4", "source": "REDS4"},
        "mine": {"kind": "frames", "source": "mine", "split": "train"},
        "later": {"kind": "frames", "source": "b", "split": "train", "splits": {"v": "validation"}},
    }
    made["tests"]["corpora"] = {"reds4": made["tests"]["corpora"]["parallax"]}
    for name in WIDE:
        made["experiments"][name] |= {"corpus": "reds", **wide}
    for name in NARROW:
        made["experiments"][name] |= {"corpus": "mine"}
    return made


def with_fine_tuning(made):
    tuned = made["experiments"]["narrow_1"] | {"corpus": "later", "start": "wide_1"}
    made["experiments"]["tuned"] = tuned
    return checked(made)


def test_repeats_are_found_between_published_corpora_and_for_every_later_training(tmp_path):
    cat, cup, pilot, stars = (
        pan(photo, 2) for photo in (data.chelsea(), data.coffee(), data.astronaut(), data.rocket())
    )
    hr = tmp_path / "data/hr"
    training = {"000": cat, "001": cup, "002": pilot, "003": stars}
    clips = {name: ("train", frames) for name, frames in training.items()}
    store(hr / "reds", clips | {"240": ("validation", cup)})
    store(hr / "reds4", {"000": ("test", cat)})
    store(hr / "later", {"t": ("train", stars), "v": ("validation", pilot)})

    found = left_out.find(tmp_path, with_fine_tuning(study()), "wide_1")
    assert [(each["clip"], each["of"], each["repeats"]) for each in found] == [
        ("002", "later", "v"),
        ("001", "reds", "240"),
        ("000", "reds4", "000"),
    ]
    assert Store(hr / "reds", left_out.clips(found)).names() == ["003", "240"]
    allowed = left_out.find(tmp_path, checked(study(overlaps=["reds4"])), "wide_1")
    assert left_out.clips(allowed) == {"001"}

    assert left_out.announce(tmp_path, with_fine_tuning(study()), "wide_1") == found
    shutil.rmtree(hr / "reds4")
    store(hr / "reds4", {"000": ("test", cat), "003": ("test", stars)})
    with pytest.raises(VSRError, match="every training clip of reds repeats.*`overlaps`"):
        left_out.announce(tmp_path, with_fine_tuning(study()), "wide_1")


def test_a_training_needs_no_corpus_that_cannot_hold_its_clips():
    assert overlaps.held_out_corpora(checked(tree()), "wide_1") == []
    assert overlaps.held_out_corpora(with_fine_tuning(study()), "narrow_1") == ["reds4"]
    with pytest.raises(VSRError, match="experiments.wide_1.*red4"):
        checked(study(overlaps=["red4"]))


def test_a_training_waits_for_the_available_test_corpora_however_many_there_are():
    def slot(made, **facts):
        item = dvc_yaml.cells(Study(checked(made), **facts))["graph"]["train"]["wide_1"]
        return {path for path in item["reads"] if path.startswith("data/hr")}, item["options"]

    made = study()
    assert slot(made) == ({"data/hr/reds4/manifest.parquet"}, " --held-out reds4")
    assert slot(made, unavailable=["reds4"]) == (set(), "")
    for number in range(5):
        made["corpora"][f"test_{number}"] = made["corpora"]["reds4"]
        made["tests"]["corpora"][f"test_{number}"] = made["tests"]["corpora"]["reds4"]
    assert slot(made)[0] == {"data/hr"}


@pytest.mark.parametrize("how", ["overlaps", "split", "video"])
def test_a_network_that_may_have_seen_the_test_clips_gets_no_rank_verdict_or_alias(how, tmp_path):
    made = study(overlaps=["reds4"] if how == "overlaps" else None)
    if how == "split":
        made["corpora"]["reds4"] = made["corpora"]["mine"]
        made["tests"]["corpora"]["reds4"]["split"] = "train"
    if how == "video":
        excerpts = {"hold_out": {"test": 1}, "excerpts": {"frames": 9, "per_video": 8}}
        made["corpora"]["reds4"] = made["corpora"]["mine"] | excerpts
        for name in WIDE:
            made["experiments"][name] |= {"corpus": "reds4"}
        record = {"clips": {"holiday@000630": "test"}, "videos": [{"name": "holiday"}]}
        (tmp_path / "splits").mkdir()
        (tmp_path / "splits/reds4.json").write_text(json.dumps(record))
    loaded = with_fine_tuning(made)
    scores = {"bicubic": 20, "tuned": 40} | dict.fromkeys(NARROW, 25) | dict.fromkeys(WIDE, 30)
    for method, value in scores.items():
        write(tmp_path, method, [value, value + 1, value + 2], corpus="reds4")
    cells = leaks.marked(results.load(tmp_path / "results"), loaded, tmp_path)

    honest = ["bicubic"] if how == "split" else ["bicubic", *NARROW]
    winner = "bicubic" if how == "split" else "narrow_1"
    assert sorted(method for method, _, _ in gains.of_cells(loaded, cells)) == honest
    ((ranking,),) = answer.by_metric(loaded, cells, fewest=1)
    assert ranking.best.method == winner
    pair = {"corpora": ["reds4"], "degradations": ["bi_x4"], "metrics": ["psnr"]}
    loaded.suites["all"] = Suite(title="All", methods=list(scores), **pair)
    assert best(loaded, "all", cells) == winner
    (finding,) = claims.findings(loaded, cells)
    assert finding.verdict == "no result" and "trained on the test clips" in finding.why
    assert len(answer.unranked(loaded, cells)) == len(scores) - len(honest)
