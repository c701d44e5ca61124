"""The front door of the installed package: a wheel, `vsr init`, a network and two clips of one's
own, the report.
"""

import json
import os
import shutil
import subprocess
import sys
import tomllib
import zipfile

import pytest

from pipelines.runtime import job, shortcuts, submission
from tests.support import shots
from tests.support.front_door import error, film, tree
from tests.support.project import ROOT, Project, install, stages_run, wheel

pytestmark = [pytest.mark.slow, pytest.mark.timeout(1200)]

NETWORK = '''
import torch.nn.functional as F
from torch import nn

from models.common.registry import Network, register


@register("mine")
class Mine(Network):
    """One convolution beside the nearest pixel."""

    scale = 4

    def __init__(self):
        super().__init__()
        self.last = nn.Conv2d(3, 48, 3, padding=1)

    def forward(self, clip):
        frames = clip.flatten(0, 1)
        return (F.interpolate(frames, scale_factor=4) + 0.01 * F.pixel_shuffle(self.last(frames), 4)).unflatten(0, clip.shape[:2])
'''
PROFILE = """
mine:
  small:
    training: {initial: default, iterations: 4, batch: 1, crop: 8, clip_length: 2, rate: 1.0e-3, final_rate: 0, precision: float32,
               optimiser: {kind: adam, betas: [0.9, 0.99], decay: 0}, losses: [{kind: l1, weight: 1}], mirror: false, recompute: false,
               ema: null, clip_gradients: null, validate_every: 4, seed: 0}
"""
PARAMS = """
version: 3
corpora:
  own: {kind: videos, source: clips, split: train, splits: {b: test}}
degradations: [bi_x4]
priors: {}
masks: {}
flows: {}
starts: {}
joins: {}
experiments:
  mine_bi: {method: mine, profile: small, corpus: own, degradation: bi_x4, prior: none, start: scratch}
baselines: {}
tests:
  corpora:
    own: {split: test, passes: {window: 100, overlap: 10}, protocols: [y], metrics: [psnr]}
  degradations: [bi_x4]
suites: {}
"""


@pytest.fixture(scope="module")
def installed(tmp_path_factory):
    """The environment variables of a new environment with the wheel."""
    folder = tmp_path_factory.mktemp("installed")
    python = install(wheel(folder), folder / "env")
    variables = {
        key: value
        for key, value in Project(folder).environment.items()
        if not key.startswith("PYTHON")
    }
    return variables | {
        "PATH": f"{python.parent}{os.pathsep}{variables['PATH']}",
        "VSR_TRAIN_CPUS": "1",
    }


def at(folder, installed):
    project = Project(folder)
    project.environment = installed
    return project


@pytest.fixture(scope="module")
def workspace(installed, empty, tmp_path_factory):
    """In a folder that had files before, among them packages named like those of this project."""
    root = tmp_path_factory.mktemp("home") / "my study"
    for package in ("models", "stages", "pipelines"):
        (root / package).mkdir(parents=True)
        (root / package / "__init__.py").write_text(
            "raise SystemExit('the folder of the user was imported')"
        )
    (root / ".gitignore").write_text("mine")
    for number, name in enumerate("ab"):
        shots.film(root / "clips" / f"{name}.mp4", shots.shot(number, 4, (64, 96)))
    assert "with the study starter" in at(root.parent, installed).run("vsr", "init", root.name)
    (root / "params.yaml").write_text(PARAMS)
    (root / "networks/mine.py").write_text(NETWORK)
    (root / "recipes/methods.yaml").write_text(PROFILE)
    shutil.copy(empty, root)
    project = at(root, installed)
    project.run("vsr", "repro", "--jobs", "2")
    return project


def test_own_network_on_own_clips_is_reported(workspace):
    assert str(ROOT) not in workspace.run(
        "python", "-P", "-c", "import models; print(models.__file__)"
    )
    found = json.loads((workspace.root / "results/mine_bi/own/bi_x4/metrics.json").read_text())
    assert (
        found["protocols"]["y"]["metrics"]["psnr"] > 15
        and "mine_bi" in (workspace.root / "report/index.html").read_text()
    )
    assert "mine_bi" in {name for name, _ in workspace.runs()}
    assert (workspace.root / ".gitignore").read_text().startswith("mine\n/.venv/")
    assert "clips/a.mp4" not in workspace.run("git", "ls-files") and "dvc.yaml" in workspace.run(
        "git", "ls-files"
    )


@pytest.mark.long
def test_only_an_edit_of_code_makes_stages_stale(workspace):
    network = workspace.root / "networks/mine.py"
    network.write_text(NETWORK.replace("One convolution", "A single convolution") + "# a comment\n")
    assert stages_run(workspace.run("dvc", "repro")) == {"code", "source@own"}
    assert "Everything is up to date." in workspace.run("vsr", "repro", "--dry")
    network.write_text(NETWORK.replace("0.01", "0.02"))
    assert "Methods to train and test: mine_bi." in workspace.run("vsr", "repro", "--dry")
    network.write_text(NETWORK)
    workspace.run("vsr", "sources")


@pytest.mark.long
def test_the_same_bytes_without_shortcuts(workspace):
    before = workspace.locked()
    for folder in ("data/lr/own/bi_x4", "data/trained/mine_bi", ".dvc/cache"):
        subprocess.run(["rm", "-r", workspace.root / folder], check=True)
    output = workspace.run("vsr", "repro", "--jobs", "2", "train@mine_bi", VSR_SHORTCUTS="0")
    assert "[train@mine_bi] done" in output and "is cached" not in output
    assert "reused the finished training" not in output
    assert workspace.locked() == before


def test_a_job_has_the_code_and_the_networks(workspace, tmp_path):
    workspace.run("dvc", "remote", "add", "--local", "--default", "store", str(tmp_path / "remote"))
    wanted = submission.submission(workspace.root, ["adopt"], 1, {})
    assert "networks/mine.py" in wanted.files
    with submission.pack(wanted) as package:
        assert "pipelines/cli/__main__.py" in zipfile.ZipFile(package / job.CODE).namelist()
        job._check_out(package, tmp_path / "job", wanted.commit)
    where = "import models, sys; sys.exit(not models.__file__.startswith(sys.argv[1]))"
    assert job._run(tmp_path / "job", sys.executable, "-P", "-c", where, str(tmp_path / "job")) == 0
    assert (tmp_path / "job/networks/mine.py").read_text() == NETWORK


def test_footage_needs_no_workspace(installed, tmp_path):
    outside = at(tmp_path, installed)
    for name in ("params.yaml", "dvc.yaml"):  # of another project
        (tmp_path / name).write_text("stages: {train: {cmd: python train.py}}\n")
    film(tmp_path / "in.mp4", count=2, size="96x64")
    outside.run("vsr", "degrade", "in.mp4", "lr", "--recipe", "bi_x4")
    assert len(list((tmp_path / "lr").glob("*.png"))) == 2
    assert "is not in a workspace: change to one, or make one with `vsr init DIR`" in outside.run(
        "vsr", "repro", status=1
    )
    assert (
        outside.run("vsr", "--version")
        == f"vsr {tomllib.loads((ROOT / 'pyproject.toml').read_text())['project']['version']}\n"
    )


def test_init_overwrites_nothing_and_leaves_nothing(vsr, tmp_path, monkeypatch):
    (tmp_path / "params.yaml").write_text("mine")
    assert "already has params.yaml, which a workspace would overwrite" in error(
        vsr("init", tmp_path)
    )
    assert "did you mean 'seem'?" in error(vsr("init", tmp_path / "new", "--study", "seeem"))
    monkeypatch.setenv("PATH", "")
    assert "git is not installed" in error(vsr("init", tmp_path / "new/deep"))
    assert tree(tmp_path) == {"params.yaml"} and (tmp_path / "params.yaml").read_text() == "mine"


def test_shortcuts_are_off_on_another_version(monkeypatch, capsys):
    assert shortcuts.enabled("dvc") and shortcuts.enabled("ray")
    monkeypatch.setitem(shortcuts.KNOWN, "dvc", "3.0.0")
    assert not shortcuts.enabled("dvc") and not shortcuts.enabled("dvc")
    assert capsys.readouterr().err.count("the shortcuts for dvc 3.0.0 are off") == 1
