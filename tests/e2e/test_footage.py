"""The first job through the front door: `vsr init --footage`, then `dvc repro`."""

import json
import re

import numpy as np
import pytest
from PIL import Image

from pipelines import params
from pipelines.clips.store import Store
from pipelines.evaluation import leaks, results
from pipelines.runtime import tracking
from pipelines.support.machine import cuda
from pipelines.tools import footage_study
from pipelines.workspace import creation
from tests.pipelines.runtime.ray.test_sharing import install_driver
from tests.support.front_door import error
from tests.support.project import existing
from tests.support.shots import film, shot


def run(root, *command, **variables):
    return existing(root).run(*command, **variables)


def edit(root, pattern, replacement):
    text, count = re.subn(pattern, replacement, (root / "params.yaml").read_text())
    assert count
    (root / "params.yaml").write_text(text)


def clips(root):
    stored = Store(root / "data/hr/footage").clips
    return {name: (clip.attributes.split, clip.sha256) for name, clip in stored.items()}


@pytest.fixture
def videos(tmp_path):
    """Four videos, one of them long and in a folder, and a file that is cut short."""
    for number in range(3):
        film(tmp_path / f"videos/<b>{number} & co.mp4", shot(number))
    long = [*shot(3, 100), *np.zeros((1000, 96, 128, 3), np.uint8), *shot(5, 100)]
    film(tmp_path / "videos/trip/long.mkv", long)
    (tmp_path / "videos/broken.mp4").write_bytes(b"\0\0\1\0ftypisom")
    return tmp_path / "videos"


@pytest.mark.parametrize(
    ("folder", "footage", "message"),
    [
        ("study", "nowhere", "does not exist"),
        ("study", "notes", "has no videos and no folders of frames"),
        ("study", "notes/a.txt", "is no video"),
        ("notes/study", "notes", "would be inside --footage"),
    ],
)
def test_unusable_footage_makes_no_workspace(folder, footage, message, vsr, tmp_path):
    (tmp_path / "notes").mkdir()
    (tmp_path / "notes/a.txt").touch()
    assert message in error(vsr("init", tmp_path / folder, "--footage", tmp_path / footage))
    assert not (tmp_path / folder).exists()


@pytest.mark.parametrize("size", ["small", "published"])
def test_nine_videos_or_more_give_a_test_that_can_be_significant(size, tmp_path):
    (tmp_path / "videos").mkdir()
    for count in range(1, 25):
        (tmp_path / f"videos/{count}.mp4").touch()
        study = footage_study.make(tmp_path / "study", [str(tmp_path / "videos")], size)
        tested = int(re.search(r"test: (\d+)", study.text)[1])
        assert (tested >= 3) == (count >= 9)


@pytest.mark.parametrize(
    ("driver", "is_usable", "variable", "steps"),
    [
        ([], None, "", 150),
        (["580.65.06"], True, "", 10_000),
        (["470.82"], False, "", 150),
        (["580.65.06"], None, "0", 150),
        ([], None, "8", 10_000),
    ],
)
def test_a_gpu_gets_a_larger_budget(driver, is_usable, variable, steps, tmp_path, monkeypatch):
    install_driver(monkeypatch, tmp_path, *driver)
    monkeypatch.setenv("VSR_GPUS", variable)
    if is_usable is None:  # PyTorch must not be asked
        monkeypatch.delattr(cuda, "usable")
    else:
        monkeypatch.setattr(cuda, "usable", lambda: is_usable)
    (tmp_path / "a.mp4").touch()
    study = footage_study.make(tmp_path / "study", [str(tmp_path / "a.mp4")])
    assert f"training: {{iterations: {steps}}}" in study.text
    assert ("chosen for a GPU" in study.text) == ("for a GPU" in study.size) == (steps > 150)


def test_the_study_for_gpus_has_long_excerpts(tmp_path):
    (tmp_path / "a.mp4").touch()
    text = footage_study.make(tmp_path / "study", [str(tmp_path / "a.mp4")], "published").text
    loaded = creation.load_studies([], re.sub(r"\{iterations: \d+\}", "papers", text))
    longest = max(loaded.profile_of(name).training.clip_length for name in loaded.experiments)
    assert 30 <= longest <= loaded.corpora["footage"].excerpts.frames


@pytest.mark.slow
@pytest.mark.long
def test_excerpts_stay_on_any_workers_and_when_a_video_is_added(videos, tmp_path):
    run(tmp_path, "vsr", "init", "study", "--footage", "videos")
    root = tmp_path / "study"
    lines = (root / "params.yaml").read_text().splitlines()
    assert len([line for line in lines if not line.lstrip().startswith("#")]) <= 16
    said = run(root, "dvc", "repro", "ingest@footage", VSR_WORKERS="1")
    assert "broken.mp4 gives no excerpt: the file is damaged" in said
    before, recorded = clips(root), (root / "splits/footage.json").read_bytes()
    split_of = {(name.partition("@")[0], split) for name, (split, _) in before.items()}
    assert len(split_of) == 4 and {split for _, split in split_of} == {
        "train",
        "validation",
        "test",
    }

    run(root, "dvc", "repro", "--force", "ingest@footage", VSR_WORKERS="2", VSR_SMALL_SECONDS="0")
    assert (clips(root), (root / "splits/footage.json").read_bytes()) == (before, recorded)

    # Its name comes first, and half of it is a copy of a video that is there.
    film(videos / "0.mp4", [*shot(1), *shot(6)])
    said = run(root, "dvc", "repro", "ingest@footage")
    added = clips(root).items() - before.items()
    assert before.items() < clips(root).items() and f"reused {len(before)} of" in said
    assert re.search(r"split footage: 1/1 clips, 80/80 frames", said)
    assert all(name >= "0@000040" and split == "train" for name, (split, _) in added)


@pytest.mark.slow
def test_one_folder_of_frames_is_divided_with_a_warning(tmp_path):
    (tmp_path / "frames").mkdir()
    for number, frame in enumerate(shot(1, 45)):
        Image.fromarray(frame).save(tmp_path / f"frames/{number:03d}.png")
    run(tmp_path, "vsr", "init", "study", "--footage", "frames")
    said = run(tmp_path / "study", "dvc", "repro", "ingest@footage")
    assert "frames is divided by time into train, validation and test" in said
    store = Store(tmp_path / "study/data/hr/footage")
    np.testing.assert_array_equal(list(store.frames("frames@000037")), shot(1, 45)[37:44])
    assert store.clip("frames@000037").attributes.split == "test"
    assert leaks._divided_splits(tmp_path / "study", "footage") == {"validation", "test"}


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_every_cell_of_the_study_has_a_score(videos, tmp_path, monkeypatch):
    run(tmp_path, "vsr", "init", "study", "--footage", "videos")
    root = tmp_path / "study"
    edit(root, "sam: sam2_tiny, raft: raft_small", "sam: felzenszwalb, raft: dis")
    edit(root, r"height: 256, width: 384", "height: 96")
    edit(root, r"iterations: \d+", "iterations: 12, crop: 16")
    run(root, "dvc", "repro")
    scored = {(c.method, c.degradation) for c in results.load(root / "results") if c.applicable}
    for suite in params.load(root / "params.yaml").suites.values():
        assert {(m, d) for m in suite.methods for d in suite.degradations} <= scored
    page = (root / "report/index.html").read_text()
    assert "&lt;b&gt;0 &amp; co.mp4 at 0:00" in page and "<b>0 &" not in page
    assert "broken.mp4 gave no excerpt" in page and "flat, or a title" in page
    monkeypatch.chdir(root)
    assert tracking.find_runs("vsr/reports") and list(root.glob("mlruns/**/excerpts/footage.jpg"))
    assert json.loads((root / "splits/footage.json").read_text())["videos"]
