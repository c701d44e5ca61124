"""A finished workspace is edited, damaged, debugged and merged.

Each test leaves the workspace as it found it, except for the last two. Which edits change a key is tested
in tests/pipelines/runtime/reuse.
"""

import json
import re
import shutil
import sqlite3
import subprocess
from contextlib import closing, contextmanager

import cv2
import numpy as np
import pandas as pd
import pytest
from skimage import data

import vsr as api
from pipelines.clips.store import Store
from pipelines.runtime.dvc import lockfile
from pipelines.runtime.reuse import freshness
from pipelines.runtime.storage.cache import md5_of
from pipelines.training import saved_network
from tests.support import damage
from tests.support.project import IDENTITY, stages_run, workspace

pytestmark = [pytest.mark.slow, pytest.mark.timeout(1200)]

PARAMS = """version: 3
corpora:
  own: {kind: frames, source: ../clips, split: train, hold_out: {test: 1}, splits: {}}
degradations: [bi_x4]
experiments:
  net: {method: tiny, profile: quick, corpus: own, degradation: bi_x4, prior: none, start: scratch}
baselines:
  bicubic: {method: bicubic, profile: published, prior: none}
tests:
  corpora:
    own: {split: test, passes: {window: 7, overlap: 0}, protocols: [y], metrics: [psnr]}
  degradations: [bi_x4]
suites:
  main: {title: Main, methods: [bicubic, net], corpora: [own], degradations: [bi_x4], metrics: [psnr]}
"""
RECIPES = """bicubic: {published: {}}
safmn: {published: {}}
tiny:
  base:
    training: {iterations: 2, batch: 2, crop: 8, clip_length: 1, rate: 1.0e-3, final_rate: 1.0e-6,
      precision: float32, initial: default, ema: null, clip_gradients: 1, validate_every: 2, seed: 0,
      losses: [{kind: charbonnier, weight: 1, reduction: mean}], mirror: false, recompute: false,
      optimiser: {kind: adam, betas: [0.9, 0.99], decay: 0}}
  quick: {training: {inherits: tiny.base}}
"""
NETWORK = """import os

from torch import nn

from vsr.models import Network, register


@register("tiny")
class Tiny(Network):
    scale = 4
    lookahead = 0

    def __init__(self):
        super().__init__()
        with open("kernel.txt") as file:
            self.layer = nn.Conv2d(3, 48, int(file.read()))

    def forward(self, clip):
        if self.layer.weight.grad is None and len(clip) == 2 and "STOP" in os.environ:
            breakpoint()
        if "FAIL" in os.environ:
            raise ValueError("no luck")
        return nn.functional.pixel_shuffle(self.layer(clip.flatten(0, 1)), 4).unflatten(0, clip.shape[:2])
"""
BI_X4 = {"recipes/degradations.yaml": "bi_x4: [{op: bicubic, scale: 4}]"}
"""In place of the shipped recipes, which DVC would parse for every stage."""
HERE = {"VSR_IN_PROCESS": "1"}
"""Without Ray, on which `test_repro.py` trains."""
SHARD = "data/hr/own/clips-00000.arrow"


def add_clip(root, name):
    folder = root.parent / "clips" / name
    folder.mkdir(parents=True)
    for t in range(3):
        cv2.imwrite(
            str(folder / f"{t}.png"), data.coffee()[60 * "abcde".index(name) :][:48, t : t + 64]
        )
    return folder


def edit(path, old, new):
    text = path.read_text()
    assert old in text
    path.unlink()  # an output is a read-only link into DVC's cache
    path.write_text(text.replace(old, new))


@contextmanager
def edited(path, old, new):
    before = path.read_bytes()
    edit(path, old, new)
    try:
        yield
    finally:
        path.write_bytes(before)


def outdated(root):
    return {cell.method: cell.outdated for cell in freshness.load_results(root) if cell.outdated}


def in_suite(store):
    """The names of the evaluations that MLflow shows in the suite's view."""
    query = """SELECT runs.name FROM runs JOIN tags USING (run_uuid) JOIN experiments USING (experiment_id)
        WHERE key = 'vsr.suite' AND value = '|main|' AND experiments.name = 'vsr/evaluations'"""
    with closing(sqlite3.connect(store)) as database:
        return sorted(name.split()[0] for (name,) in database.execute(query))


@pytest.fixture(scope="module")
def project(tmp_path_factory):
    files = {"params.yaml": PARAMS, "recipes/methods.yaml": RECIPES, "networks/tiny.py": NETWORK}
    project = workspace(
        tmp_path_factory.mktemp("edits") / "ws", files | BI_X4 | {"kernel.txt": "1"}
    )
    for name in "bcd":
        add_clip(project.root, name)
    project.said = project.run("vsr", "repro", "bicubic", "score@net-own-bi_x4", **HERE)
    return project


def test_the_closing_line_of_a_training_has_the_last_point_of_its_curve(project):
    """The corpus has no validation clips, so the curve is named after the test clips."""
    query = "SELECT key, value FROM metrics WHERE key LIKE '%/psnr' AND step = 2"
    with closing(sqlite3.connect(project.root / "mlflow.db")) as database:
        last = dict(database.execute(query))
    shown = re.search(r"train@net\] .*step 2/2.*?psnr ([\d.]+)", project.said)[1]
    assert last == {"test/psnr": pytest.approx(float(shown), abs=1e-3)}


@pytest.mark.parametrize(
    ("file", "old", "new", "methods", "reason"),
    [
        ("networks/tiny.py", "import os", "import os  # a comment", [], ""),
        ("params.yaml", "start: scratch", "start: scratch, seed: 0", [], ""),
        ("kernel.txt", "1", "3", ["net"], "kernel.txt"),
        ("recipes/methods.yaml", "iterations: 2", "iterations: 9", ["net"], r"iterations\D+2\D+9"),
        ("splits/own.json", '"c"', '"b"', ["bicubic", "net"], "splits/own.json"),
        ("results/net/own/bi_x4/metrics.json", '"psnr": ', '"psnr": 1', ["net"], "dvc.lock"),
    ],
)
def test_an_edit_outdates_the_results_that_it_can_change(project, file, old, new, methods, reason):
    with edited(project.root / file, old, new):
        found = outdated(project.root)
    assert list(found) == methods
    assert all(re.search(reason, text) for text in found.values()), found


def test_results_are_judged_without_frames_cache_or_footage(project, tmp_path):
    root = shutil.copytree(
        project.root, tmp_path / "ws", ignore=shutil.ignore_patterns("data", "cache")
    )
    assert not outdated(root)
    edit(root / "networks/tiny.py", "lookahead = 0", "lookahead = 1")
    assert list(outdated(root)) == ["net"]


def test_an_outdated_result_is_shown_and_never_ranked(project):
    root = project.root
    with edited(root / "recipes/methods.yaml", "iterations: 2", "iterations: 9"):
        assert re.search(r"retrained: net .*iterations", project.run("vsr", "repro", "--dry"))
        assert "`vsr repro net`" in project.run("vsr", "repro", "bicubic", **HERE)
        assert api.results(root).dropna(subset="outdated").method.tolist() == ["net"]
    for file in "index.html", "report.md", "outdated.csv", "latex/main.tex":
        assert "vsr repro net" in (root / "report" / file).read_text()
    assert [row["method"] for row in json.loads((root / "report/dvc/scores.json").read_text())] == [
        "bicubic"
    ]
    assert in_suite(root / "mlflow.db") == ["bicubic"]
    project.run("dvc", "repro", "--single-item", "report")
    assert not (root / "report/outdated.csv").exists()
    assert in_suite(root / "mlflow.db") == ["bicubic", "net"]


def test_a_new_mlflow_store_gets_the_evaluations(project, empty, tmp_path):
    store = shutil.copy(empty, tmp_path / "team.db")
    project.run("dvc", "repro", "-s", "report", MLFLOW_TRACKING_URI=f"sqlite:///{store}")
    assert in_suite(store) == ["bicubic", "net"]
    query = "SELECT step, value FROM metrics WHERE key = 'test/psnr' ORDER BY step"
    old, new = (
        sqlite3.connect(each).execute(query).fetchall()
        for each in (project.root / "mlflow.db", store)
    )
    assert new == old != []
    assert list((project.root / "report/charts").glob("*-psnr.svg"))


def test_an_own_metric_is_computed_alone_and_is_a_dependency(project):
    root, stage = project.root, "score@bicubic-own-bi_x4"
    (root / "networks/mine.py").write_text(
        "def psnr(a, b, ten): return -ten * (a - b).square().mean().log10()"
    )
    entry = 'metrics: {mine: {code: "networks/mine.py:psnr", takes: frame, reference: true, better: higher, options: {ten: 10}},'
    entry += (
        ' absent: {code: "networks/absent.py:f", takes: clip, reference: false, better: lower}}'
    )
    with (
        edited(root / "params.yaml", "\ntests:", f"\n{entry}\ntests:"),
        edited(
            root / "params.yaml",
            "metrics: [psnr]}\n  deg",
            "metrics: [mine, consistency, psnr, absent], optional: [absent], sparse: {mine: 2}}\n  deg",
        ),
    ):
        assert "except consistency, mine" in project.run("dvc", "repro", "-s", "code", stage)
        before = project.locked()
        project.run("dvc", "repro", "-sf", stage, **HERE)
        assert project.locked() == before
        cell = freshness.load_results(root)[0]
        error = (
            Store(root / cell.store).read("c") / 255 - Store(root / "data/hr/own").read("c") / 255
        )
        expected = -10 * np.log10((error[1::2] ** 2).mean((1, 2, 3))).mean()
        assert cell.lead.metrics["mine"] == pytest.approx(expected, abs=1e-3)
        assert "networks/absent.py" in cell.lead.skipped["absent"]
        edit(root / "networks/mine.py", "square", "abs")
        assert "metrics.mine" in outdated(root)["bicubic"]
    project.run("dvc", "repro", "-s", "code", stage)


def test_frames_are_on_the_disk_once_and_no_rerun_has_written_into_the_cache(project):
    cache = project.root / ".dvc/cache/files/md5"
    for file in cache.glob("*/*"):
        assert md5_of(file) == file.parent.name + file.stem
    for shard in project.root.glob("data/[hl]r/**/*.arrow"):
        md5 = md5_of(shard)
        assert shard.samefile(cache / md5[:2] / md5[2:])


def test_the_plan_names_the_size_of_the_clips(project):
    planned, prefix = re.search(r"Disk space: .*HR clips (\S+) ([kM])B", project.said).groups()
    megabytes = float(planned) / (1000 if prefix == "k" else 1)
    assert round(megabytes, 1) == round((project.root / SHARD).stat().st_size / 1e6, 1)


def test_footage_that_has_outgrown_the_disk_stops_plain_dvc_before_it_writes(project):
    """The stage `check` does not notice new footage."""
    clip = project.root.parent / "clips/long"
    clip.mkdir()
    cv2.imwrite(str(clip / "0.png"), np.zeros((4000, 6000), np.uint8))
    free = shutil.disk_usage(clip).free
    try:
        for number in range(1, 2 * free // (3 * 4000 * 6000)):
            (clip / f"{number}.png").symlink_to("0.png")
        said = project.run("dvc", "repro", "-s", "ingest@own", status=255)
    finally:
        shutil.rmtree(clip)
    assert "the run needs about" in said and not list(project.root.glob(".vsr/work/*/hr/*"))
    project.run("dvc", "repro", "-s", "ingest@own")


def test_damaged_inputs_are_repaired_before_they_change_a_result(project):
    before = project.locked()
    files = [SHARD, "data/hr/own/manifest.parquet"]
    files += [f"data/trained/net/{name}" for name in (saved_network.WEIGHTS, saved_network.RECORD)]
    for file in files:
        damage.separate(project.root / file)  # as in a cache that is made of copies
        damage.zero(project.root / file)
    said = project.run("dvc", "repro", "-sf", "restore@net-own-bi_x4", "score@net-own-bi_x4")
    assert all(f"{file} was damaged" in said for file in files), said
    assert project.locked() == before


def test_a_file_without_a_whole_copy_is_named_and_made_again(project):
    md5 = md5_of(project.root / SHARD)
    cached = project.root / f".dvc/cache/files/md5/{md5[:2]}/{md5[2:]}"
    project.run("dvc", "checkout", "--relink", "ingest@own")
    assert cached.samefile(project.root / SHARD)
    damage.zero(cached)
    said = project.run("vsr", "doctor", "--verify", status=1)
    assert SHARD in said
    project.run(*re.search(r"`(vsr repro .*)`", said)[1].split(), **HERE)
    assert md5_of(project.root / SHARD) == md5 and cached.samefile(project.root / SHARD)


def test_a_damaged_link_stops_its_reader_and_is_made_again(project):
    before = project.locked()
    damage.zero(project.root / SHARD)  # and with it the cache's file
    said = project.run("dvc", "repro", "-sf", "score@net-own-bi_x4", status=255)
    assert SHARD in said and "damaged" in said
    project.run("vsr", "repro", "score@net-own-bi_x4", **HERE)
    assert project.locked() == before


def test_a_result_that_is_edited_through_its_link_is_made_again(project):
    file = project.root / "results/net/own/bi_x4/metrics.json"
    before = file.read_text()
    project.run("dvc", "checkout", "--relink", "score@net-own-bi_x4")
    file.chmod(0o644)
    file.write_text(before.replace('"psnr": ', '"psnr": 1'))
    file.chmod(0o444)  # so DVC trusts the cache's file
    project.run("dvc", "repro", "-s", "score@net-own-bi_x4")
    assert file.read_text() == before


def test_an_error_names_the_log_with_its_traceback(project):
    said = project.run("dvc", "repro", "-sf", "restore@net-own-bi_x4", status=255, FAIL="1")
    assert "no luck" in said and "Traceback" not in said
    log = (project.root / re.search(r"Log: (\S+)", said)[1]).read_text()
    assert re.search(r'tiny.py", line \d+, in forward', log)


def test_unavailable_weights_are_named_first(project, tmp_path):
    lost = "{method: safmn, profile: published, prior: none, weights: ./lost.pth, sha256: abcdef01}"
    with (
        edited(project.root / "params.yaml", "[y], metrics: [psnr]", "[y], metrics: [psnr, niqe]"),
        edited(project.root / "params.yaml", "baselines:", f"baselines:\n  lost: {lost}"),
    ):
        said = project.run("dvc", "repro", status=255, XDG_CACHE_HOME=str(tmp_path))
    assert stages_run(said) == {"code", "check"}
    assert "baselines.lost: weights './lost.pth': the file" in said
    assert "niqe needs the weights 'niqe': put " in said


def test_a_claim_is_checked_and_judged(project):
    path = project.root / "params.yaml"
    again = "{method: tiny, profile: quick, corpus: own, degradation: bi_x4, seed: 1}"
    claim = "{with: again, without: net, degradation: bi_x4, metric: psnr}"
    with edited(path, "baselines:", f"  again: {again}\nclaims: {{luck: {claim}}}\nbaselines:"):
        assert "differ in their seeds" in project.run("dvc", "repro", status=255)
        edit(path, "metric: psnr}", "metric: psnr, subject: seeds}")
        assert "1 claim: 1 not significant." in project.run("vsr", "repro", "luck", **HERE)
        edit(path, "subject: seeds", "subject: seeds, note: Mine")
        said = project.run("dvc", "repro")
    assert stages_run(said) == {"code", "check", "source@own", "report"}
    assert "claim luck: its sides differ in\n  training.seed: [1], instead of [0]" in said
    assert pd.read_csv(project.root / "report/claims.csv")["note"].tolist() == ["Mine"]


@pytest.mark.long
def test_a_project_is_renamed_extended_debugged_and_merged(project):
    rename_and_add_a_test_clip(project)
    stop_at_a_breakpoint(project)
    merge_two_branches(project)


def rename_and_add_a_test_clip(project):
    """That trains nothing, and restores one clip."""
    root = project.root
    project.run("git", "add", "--all")
    project.run("git", *IDENTITY, "commit", "--message", "first")
    edit(root / "params.yaml", "net", "final")
    assert re.search(r"reused: final .*\bnet\b", project.run("vsr", "repro", "--dry"))
    add_clip(root, "e")
    assert "bicubic" not in outdated(root)  # it is not a test clip yet
    edit(root / "params.yaml", "splits: {}", "splits: {e: test}")
    assert "bicubic" in outdated(root)
    said = project.run("dvc", "repro", "restore@final-own-bi_x4")
    assert "step 2/2" not in said
    assert re.findall(r"reused (\d of \d) clips", said) == ["3 of 4", "3 of 4", "1 of 2"]
    before = project.locked()
    assert "reused" not in project.run(
        "dvc", "repro", "-sf", "ingest@own", "degrade@own-bi_x4", "restore@final-own-bi_x4"
    )
    assert project.locked() == before


def stop_at_a_breakpoint(project):
    """The training ends with the bytes that were reused."""
    before = project.locked()
    done = subprocess.run(
        ["vsr", "debug", "train@final"],
        input="p clip.shape\nwhere\ncontinue\n" * 9,
        cwd=project.root,
        env=project.environment | {"STOP": "1"},
        capture_output=True,
        text=True,
    )
    assert done.returncode == 0, done
    assert "torch.Size([2, 1, 3, 8, 8])" in done.stdout
    assert "training/loop.py" in done.stdout
    assert project.locked() == before


def merge_two_branches(project):
    """dvc.lock keeps the stages of both."""

    def commit():
        project.run("git", "add", "--all")
        project.run("git", *IDENTITY, "commit", "--message", "work")
        return lockfile.read(project.root)

    theirs = commit()
    project.run("git", "checkout", "-b", "other", "HEAD~")
    entries = lockfile.read(project.root)
    lockfile.write(project.root, entries | {"train@twin": entries["train@net"]})
    ours = commit()
    assert "dvc.lock" in project.run("git", *IDENTITY, "merge", "-", status=1)
    assert "up to date" in project.run("vsr", "repro", "train@final")
    assert lockfile.read(project.root) == ours | theirs
