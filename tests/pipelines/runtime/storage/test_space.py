"""The estimate of a run's disk space, against closed forms. tests/e2e compares it with real files."""

import shutil
from types import SimpleNamespace

import numpy as np
import pytest
import yaml
from dvc.repo import Repo

from pipelines import params
from pipelines.clips.storage import writer
from pipelines.clips.video.reader import VideoReader
from pipelines.runtime.dvc import lineage
from pipelines.runtime.storage import corpus_sizes, space
from pipelines.support.errors import VSRError
from tests.support.front_door import film, moving, put, run_ffmpeg, store

VIDEOS = {"kind": "videos", "source": "films", "split": "train", "splits": {"b": "test"}}
FRAME = 128 * 64
"""The pixels of a frame of `films`. The video `a` has 12 frames, and `b` has 8."""
INGEST, DEGRADE = "ingest@own", "degrade@own-bi_x4"


@pytest.fixture
def root(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Repo.init(str(tmp_path), no_scm=True).close()
    (tmp_path / ".dvc/config").write_text("[core]\nno_scm = true\n[cache]\ntype = hardlink\n")
    (tmp_path / "recipes").mkdir()
    (tmp_path / "recipes/degradations.yaml").write_text("bi_x4: [{op: bicubic, scale: 4}]")
    (tmp_path / "recipes/methods.yaml").write_text("bicubic: {published: {}}")
    film(tmp_path / "films/a.mp4", 12, "128x64")
    film(tmp_path / "films/b.mkv", 8, "128x64")
    return tmp_path


def study(root, corpus=VIDEOS, **test):
    test |= {"split": "test", "passes": {"window": 9, "overlap": 0}}
    test |= {"protocols": ["y"], "metrics": ["psnr"]}
    tree = {
        "version": 3,
        "corpora": {"own": corpus},
        "degradations": ["bi_x4"],
        "priors": {"motion": {"backend": "dis", "preset": "fast", "enlarge": 1}},
        "flows": {"lr": {"prior": "motion", "frames": "lr/own/bi_x4"}},
        "experiments": {},
        "baselines": {"bicubic": {"method": "bicubic", "profile": "published", "prior": "none"}},
        "tests": {"corpora": {"own": test}, "degradations": ["bi_x4"]},
    }
    (root / "params.yaml").write_text(yaml.safe_dump(tree))
    return params.load(root / "params.yaml")


def leave_free(monkeypatch, size):
    monkeypatch.setattr(shutil, "disk_usage", lambda folder: SimpleNamespace(free=size))


def test_every_kind_of_output_is_counted_and_nothing_is_decoded(root, monkeypatch):
    monkeypatch.delattr(VideoReader, "frames")
    cell = "@bicubic-own-bi_x4"
    stages = [INGEST, DEGRADE, "flows@lr", f"restore{cell}", f"score{cell}"]
    kept = {
        "HR clips": 3 * 20 * FRAME,
        "LR clips": 3 * 20 * FRAME // 16,
        "priors": 8.25 * 20 * FRAME // 16,
    }
    needed = space.estimate(root, study(root), stages)
    assert needed.by_content == kept | {"restored frames": round(1.2 * 8 * FRAME)}
    assert needed.peak == 2 * kept["HR clips"]  # while its clips are joined
    assert space.estimate(root, study(root, keep_frames=False), stages).by_content == kept
    assert list(space.estimate(root, study(root), [DEGRADE]).by_content) == ["LR clips"]


@pytest.mark.parametrize(
    ("excerpts", "pixels"),
    [
        ({"frames": 3, "per_video": 1}, 2 * 3 * FRAME),
        ({"frames": 3, "per_video": 3, "height": 32}, (3 + 2) * 3 * 32 * 64),
        ({"frames": 3, "per_video": 1, "height": 32, "width": 40}, 2 * 3 * 32 * 40),
    ],
)
def test_excerpts_bound_the_size(root, excerpts, pixels):
    (root / "films/broken.mp4").write_bytes(b"no video")
    corpus = study(root, VIDEOS | {"excerpts": excerpts, "hold_out": {"validation": 5}}).corpora
    assert corpus_sizes.of_footage(root, corpus["own"]).hr.of() == pixels


@pytest.mark.parametrize("name", ["c.ts", "c.avi", "c.webm", "c.y4m", "c_128x64_25.yuv"])
def test_the_length_of_a_video_comes_from_its_header(root, name):
    (root / "one").mkdir()
    run_ffmpeg("-i", root / "films/a.mp4", "-r", "25", "-frames:v", 10, root / "one" / name)
    corpus = params.Footage(kind="videos", source="one", split="test")
    assert corpus_sizes.of_footage(root, corpus).hr.of() == pytest.approx(10 * FRAME, rel=0.11)


def test_pairs_have_their_own_lr_clips(root):
    put(root / "pairs/gt/a", moving(3, 32, 48))
    put(root / "pairs/lq/a", moving(3, 16, 24))
    loaded = study(root, {"kind": "pairs", "source": "pairs", "hr": "gt", "lr": "lq"})
    needed = space.estimate(root, loaded, [INGEST, "given@own"])
    assert needed.by_content == {"HR clips": 9 * 32 * 48, "LR clips": 9 * 16 * 24}


def test_only_what_is_still_to_be_computed_counts(root):
    loaded = study(root)
    work = root / lineage.WORK / "key"
    work.mkdir(parents=True)
    (work / lineage.STAGE_FILE).write_text(INGEST)
    (work / "a.arrow").write_bytes(bytes(1000 - len(INGEST)))
    assert space.estimate(root, loaded, [INGEST]).by_content.total() == 3 * 20 * FRAME - 1000

    shutil.rmtree(work)
    (root / "data/hr/own").mkdir(parents=True)
    (root / "data/hr/own/a.arrow").write_bytes(bytes(3 * 12 * FRAME))  # before `b` was added
    stage = {"foreach": ["own"], "do": {"cmd": "false", "outs": ["data/hr/own"]}}
    (root / "dvc.yaml").write_text(yaml.safe_dump({"stages": {"ingest": stage}}))
    with Repo(str(root)) as repo:
        repo.commit(INGEST, force=True)
    assert space.estimate(root, loaded, [INGEST]).by_content.total() == 3 * 8 * FRAME


def test_a_run_that_cannot_fit_is_refused_with_advice(root, monkeypatch, capsys):
    loaded = study(root)
    leave_free(monkeypatch, 2 * 3 * 20 * FRAME)
    space.announce(root, loaded, [INGEST, DEGRADE])
    assert capsys.readouterr().out == (
        "Disk space: about 522.2 kB (HR clips 491.5 kB, LR clips 30.7 kB), and up to 983.0 kB "
        "during the run; 983.0 kB are free.\n"
    )
    (root / ".dvc/config").write_text("[core]\nno_scm = true\n[cache]\ntype = copy\n")
    with pytest.raises(VSRError, match="needs about 1.0 MB.*`excerpts: .*` in corpora.own"):
        space.announce(root, loaded, [INGEST, DEGRADE])
    assert "DVC's copies 522.2 kB" in capsys.readouterr().out
    monkeypatch.setenv("VSR_CHECK_DISK", "0")
    space.announce(root, loaded, [INGEST, DEGRADE])


def test_missing_footage_is_named_as_not_counted(root, capsys):
    space.announce(root, study(root, VIDEOS | {"source": "absent"}), [INGEST])
    assert capsys.readouterr().out.endswith("Not counted: the corpus own.\n")


@pytest.mark.parametrize("added", ["0", "f2", "z"])
def test_a_new_video_counts_with_the_shards_that_it_changes(root, monkeypatch, added):
    monkeypatch.setattr(writer, "SHARD_BYTES", 3 * 30 * FRAME)
    loaded = study(root)
    stage = {"cmd": "false", "outs": ["data/hr/own"], "params": ["corpora.own"]}
    (root / "dvc.yaml").write_text(
        yaml.safe_dump({"stages": {"ingest": {"foreach": ["own"], "do": stage}}})
    )

    def cached_bytes_after_ingest():
        clips = {}
        for file in sorted((root / "films").iterdir()):
            frames = [{"rgb": np.full((64, 128, 3), ord(file.stem[0]), np.uint8)}]
            clips[file.stem] = "train", frames * (12 if file.stem == "a" else 8)
        store(root / "data/hr/own", clips)
        with Repo(str(root)) as repo:
            repo.commit(INGEST, force=True)
        return sum(file.stat().st_size for file in root.glob(".dvc/cache/files/md5/*/*"))

    for name in "cdefghijk":
        shutil.copy(root / "films/b.mkv", root / f"films/{name}.mkv")
    before = cached_bytes_after_ingest()
    shutil.copy(root / "films/b.mkv", root / f"films/{added}.mkv")
    planned = space.estimate(root, loaded, [INGEST]).by_content.total()
    assert planned == pytest.approx(cached_bytes_after_ingest() - before, rel=0.05)
    assert planned < before / 2
