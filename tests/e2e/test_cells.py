"""One `dvc repro` follows each edit of the cells and of the footage, also in a clone without it."""

from __future__ import annotations

import os
import re
import shutil
import sys

import cv2
import pytest
from skimage import data

from pipelines import params
from pipelines.clips.store import Store
from pipelines.evaluation import results
from pipelines.evaluation.collected_scores import KnownScores
from pipelines.runtime import tracking
from pipelines.runtime.dvc import lineage
from pipelines.runtime.reuse import freshness
from pipelines.runtime.storage import integrity
from pipelines.runtime.tracking import mirror, stage_runs
from tests.support.project import IDENTITY, existing, stages_run, workspace

pytestmark = pytest.mark.timeout(1200)  # not `slow`: this is the one pipeline that `make test` runs

PARAMS = """version: 3
corpora:
  mine: {kind: frames, source: ../clips, split: train, splits: {b: test}}
degradations: [bi_x2, bi_x4, bd_x4]
experiments: {}
baselines:
  bicubic: {method: bicubic, profile: published, prior: none}
tests:
  corpora:
    mine: {split: test, passes: {window: 7, overlap: 0}, protocols: [y], metrics: [psnr], keep_frames: false}
  degradations: [bi_x2, bi_x4, bd_x4]
cells: named
suites:
  table: {title: Table, methods: [bicubic], corpora: [mine], degradations: [bi_x4, bi_x2], metrics: [psnr]}
"""


def ran(output):
    return stages_run(output) - {"code", "source@mine"}


def edit(project, old="", new=""):
    (project.root / "params.yaml").write_text(PARAMS.replace(old, new))


@pytest.fixture(scope="module")
def project(tmp_path_factory):
    folder = tmp_path_factory.mktemp("cells")
    for row, clip in enumerate("ab"):
        (folder / "clips" / clip).mkdir(parents=True)
        for t in range(3):
            cv2.imwrite(
                str(folder / f"clips/{clip}/{t}.png"), data.coffee()[99 * row :][:32, t : t + 64]
            )
    files = {"params.yaml": PARAMS, "recipes/methods.yaml": "bicubic: {published: {}}"}
    project = workspace(folder / "mine", files)
    project.said = project.run("dvc", "repro")
    return project


def test_only_the_named_cells_and_their_clips_are_made(project):
    stores = project.root / "data/lr/mine"
    assert not (stores / "bd_x4").exists() and Store(stores / "bi_x4").names() == ["b"]
    assert not Store(project.root / "data/restored/bicubic/mine/bi_x4").clips
    assert "restores its clips whenever they are scored" in project.said
    assert not list(project.root.glob(".vsr/work/*"))
    cells = results.load(project.root / "results")
    assert (
        [cell.cost.lr for cell in cells]
        == [cell.timing.lr for cell in cells]
        == [(16, 32), (8, 16)]
    )
    assert all(cell.samples() for cell in cells)


def test_a_result_without_frames_is_outdated_until_an_edit_is_undone(project):
    def reasons():
        return [cell.outdated for cell in freshness.load_results(project.root)]

    edit(project, "window: 7", "window: 5")
    edited = reasons()
    edit(project, "title: Table", "title: Other")
    undone = reasons()
    edit(project)
    assert edited == ["passes.window was 7 and now is 5"] * 2
    assert undone == [None, None]


def test_stored_scores_are_reused_unless_their_metric_was_edited(project):
    folder = project.root / "results/bicubic/mine/bi_x4"
    kept, edited = (KnownScores(["y"], ["psnr"], ["b"]) for _ in range(2))
    kept.add_earlier(folder, ["b"], only=["psnr"])
    edited.add_earlier(folder, ["b"], only=[])
    assert (kept.missing("b"), edited.missing("b")) == ((), ("psnr",))
    (score,) = kept.result("b", 3).scores
    assert score.values == results.read(folder).lead.metrics
    assert [row["frame"] for row in score.measured] == [0, 1, 2]


def test_a_shard_that_is_zeroed_in_place_is_made_again(project):
    (shard,) = project.root.glob("data/lr/mine/bi_x4/*.arrow")
    whole, before = shard.read_bytes(), shard.stat()
    shard.write_bytes(bytes(len(whole)))
    os.utime(shard, ns=(before.st_atime_ns, before.st_mtime_ns))
    _, lost = integrity.verify(project.root)
    assert list(lost.values()) == ["degrade@mine-bi_x4"]  # the cache has only a link to it
    assert ran(project.run("dvc", "repro")) == {"degrade@mine-bi_x4"}
    assert shard.read_bytes() == whole


def test_a_new_mlflow_store_gets_each_result_once_and_marks_outdated_ones(
    project, empty, tmp_path, monkeypatch
):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("MLFLOW_TRACKING_URI", f"sqlite:///{shutil.copy(empty, tmp_path)}")
    report = lineage.stage("report", project.root)
    report.work.mkdir()
    loaded = params.load(project.root / "params.yaml")
    x2, x4 = results.load(project.root / "results")

    def superseded(*cells):
        mirror.update(report, cells, loaded)
        runs = tracking.find_runs(stage_runs.EVALUATIONS).values()
        assert len(runs) == 2
        return [run["vsr.degradation"] for run in runs if run.get("vsr.superseded") == "true"]

    assert superseded(x2, x4) == []
    assert superseded(x2.model_copy(update={"outdated": "edited"}), x4) == ["bi_x2"]
    assert superseded(x2, x4) == []


def test_a_clone_without_the_footage_pulls_and_runs_nothing(project, tmp_path):
    project.run("dvc", "remote", "add", "--default", "store", str(tmp_path / "remote"))
    project.run("dvc", "push")
    project.run("git", "add", "--all")
    project.run("git", *IDENTITY, "commit", "--message", "results")
    project.run("git", "clone", ".", str(tmp_path / "clone"))
    clone = existing(tmp_path / "clone")
    said = clone.run("vsr", "repro", "--pull")
    assert "../clips is not on this machine" in said
    assert set(re.findall(r"\[(\S+)\] done", said)) <= {"code", "source@mine"}
    assert clone.locked() == project.locked() and (clone.root / "report/index.html").is_file()
    edit(clone, "b: test", "a: test")
    assert "ingest@mine needs ../clips" in clone.run("vsr", "repro", "--pull", status=1)


def test_a_changed_frame_is_noticed(project):
    folder = project.root.parent / "clips/a"
    shutil.copy(folder / "2.png", folder / "3.png")
    assert "data/sources/mine.json" in project.run("dvc", "status", "ingest@mine")
    (folder / "3.png").unlink()
    assert not ran(project.run("dvc", "repro"))


@pytest.mark.long
def test_kept_frames_have_the_same_scores(project):
    folder = project.root / "results/bicubic/mine/bi_x4"
    before = results.read(folder).protocols
    edit(project, ", keep_frames: false")
    project.run("dvc", "repro", "score@bicubic-mine-bi_x4")
    assert results.read(folder).protocols == before
    assert Store(project.root / "data/restored/bicubic/mine/bi_x4").names() == ["b"]


@pytest.mark.long
def test_the_same_network_is_timed_once(project):
    edit(
        project,
        "baselines:",
        "baselines:\n  twin: {method: bicubic, profile: published, prior: none}",
    )
    said = project.run("dvc", "repro", "measure@twin-mine")
    assert "timing of measure@bicubic-mine" in said


def test_a_dvc_without_the_hook_stops_once_and_a_removed_cell_is_not_shown(project):
    edit(project, "[bi_x4, bi_x2]", "[bi_x4]")
    foreign = sys.executable, "-c", "import dvc.cli, sys; sys.exit(dvc.cli.main())", "repro"
    said = project.run(*foreign, status=255)
    assert "run the same command again" in said and not ran(said)
    project.run(*foreign, "code")
    assert [cell.degradation for cell in results.load(project.root / "results")] == ["bi_x4"]


def test_an_experiment_gets_the_cells_of_its_values(project):
    said = project.run("dvc", "exp", "run", "degrade", "-S", "suites.table.degradations=[bd_x4]")
    assert ran(said) == {"degrade@mine-bd_x4"}


def test_a_cell_that_is_named_as_a_target_runs(project):
    edit(project)
    stage = "restore@bicubic-mine-bd_x4"
    assert stage in ran(project.run("dvc", "repro", stage))
